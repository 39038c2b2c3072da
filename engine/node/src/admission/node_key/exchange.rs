//! The messages of an exchange, and the texts that their HMACs cover.

use super::Stance;
use crate::access::Secret;
use crate::used_ids::UsedIds;
use hmac::{Hmac, KeyInit, Mac};
use raftwerk_wire::ids::NodeId;
use serde::{Deserialize, Serialize};
use sha2::Sha256;

/// A nonce, or the first half of an HMAC-SHA-256. It has no `==`, whose duration could reveal it.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Tag(pub u128);

impl Tag {
    pub(super) fn truncate(bytes: &[u8; 32]) -> Tag {
        Tag(u128::from_be_bytes(std::array::from_fn(|index| {
            bytes[index]
        })))
    }
}

/// What a connection is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Purpose {
    /// Raft messages, or a probe.
    Link,
    /// Only the exchange, such as beside a link that was opened before its ends shared a key.
    Keys,
    /// Forwarded requests. Its [`Response`] has only a proof.
    Forwarding,
}

/// The dialer's first message.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Opening {
    pub(super) node: NodeId,
    /// Its [`Situation::is_protected`](super::Situation::is_protected).
    pub(super) is_protected: bool,
    /// What the connection is for.
    pub purpose: Purpose,
    pub(super) nonce: Tag,
}

impl Opening {
    /// Begins an exchange that ends with the challenge: see [`Keyring::recognizes`](super::Keyring::recognizes).
    #[must_use]
    pub fn one_way(node: NodeId, random: &Secret) -> Opening {
        Opening {
            node,
            is_protected: true,
            purpose: Purpose::Keys,
            nonce: Tag::truncate(&random.0),
        }
    }
}

/// The acceptor's message.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Challenge {
    pub(super) node: NodeId,
    pub(super) boot: u64,
    /// The URL that it advertises.
    pub(super) url: String,
    pub(super) nonce: Tag,
    pub(super) stance: Stance,
    pub(super) proofs: Vec<Tag>,
}

/// The dialer's second message.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Response {
    /// Absent unless the acceptor has proved itself.
    pub proof: Option<Tag>,
    /// The keys that the acceptor lacks. Without a proof, they are an offer.
    pub(super) keys: Vec<Secret>,
    pub(super) holders: UsedIds,
}

/// What both ends know before the [`Response`].
#[derive(Clone, Debug)]
pub struct Exchange {
    /// The first message.
    pub opening: Opening,
    /// The introduction that came with it, if any.
    pub introduction: Vec<u8>,
    /// The second message.
    pub challenge: Challenge,
}

/// What a dialer has proved.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Proof {
    /// Nothing.
    None,
    /// A node of this cluster wrote the introduction. It did not mean to reach this node at that
    /// address, so an impostor may be relaying the connection.
    Introduction,
    /// A node of this cluster has opened the connection to this one.
    Connection,
}

/// Keeps one end's HMAC from serving as another's.
#[derive(Clone, Copy, Serialize)]
pub(super) enum Role {
    Acceptor,
    Dialer,
    Introducer,
    Requester,
}

fn encode(fields: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(fields).expect("there are no maps")
}

impl Exchange {
    pub(super) fn text(&self, cluster: &str, role: Role) -> Vec<u8> {
        let Challenge {
            node,
            boot,
            url,
            nonce,
            stance,
            proofs: _,
        } = &self.challenge;
        let acceptor = (node, boot, url, nonce, stance);
        let length = self.introduction.len();
        let mut text = encode(&(role, cluster, self.opening, acceptor, length));
        text.extend(&self.introduction);
        text
    }
}

impl Response {
    /// A response without keys.
    #[must_use]
    pub fn with_proof(proof: Tag) -> Response {
        Response {
            proof: Some(proof),
            ..Response::default()
        }
    }

    /// Whether it reveals a key.
    #[must_use]
    pub fn has_keys(&self) -> bool {
        !self.keys.is_empty()
    }

    pub(super) fn text(&self, exchange: &Exchange, cluster: &str, role: Role) -> Vec<u8> {
        let mut text = exchange.text(cluster, role);
        text.extend(encode(&(&self.keys, &self.holders)));
        text
    }
}

pub(super) fn request_text(cluster: &str, receiver: NodeId, boot: u64) -> Vec<u8> {
    encode(&(Role::Requester, cluster, receiver, boot))
}

fn hmac(key: &Secret, text: &[u8]) -> Hmac<Sha256> {
    let hmac = Hmac::new_from_slice(&key.0).expect("HMAC accepts keys of any length");
    Mac::chain_update(hmac, text)
}

/// The `index`-th secret of a seed.
pub(super) fn derive(seed: &Secret, index: u64) -> Secret {
    let digest = hmac(seed, &index.to_be_bytes()).finalize();
    Secret(digest.into_bytes().into())
}

pub(super) fn sign(key: &Secret, text: &[u8]) -> Tag {
    Tag::truncate(&hmac(key, text).finalize().into_bytes().into())
}

/// Whether one of `proofs` is the HMAC of `text`. Each comparison takes constant time.
pub(super) fn is_signed(key: &Secret, text: &[u8], proofs: &[Tag]) -> bool {
    let expected = hmac(key, text);
    proofs.iter().any(|proof| {
        let bytes = proof.0.to_be_bytes();
        expected.clone().verify_truncated_left(&bytes).is_ok()
    })
}
