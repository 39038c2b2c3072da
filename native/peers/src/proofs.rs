//! Carries the exchanges of [`raftwerk_node::admission::node_key`], which has the rules, and stores
//! the keys.
//!
//! The opening and the challenge are JSON in a header of the upgrade request and of its response. The
//! response to the challenge is the first frame. 0.11.0 ignores the header, and sends none.
//! A connection with TLS has no exchange, because both ends have shown a certificate.

use crate::{Peers, connector, introduction};
use hyper::http::{HeaderMap, HeaderValue};
use parking_lot::Mutex;
use raftwerk_channels::clock;
use raftwerk_net::client::Client;
use raftwerk_node::access::Secret;
use raftwerk_node::admission::StartState;
use raftwerk_node::admission::node_key::{
    Exchange, NodeKeys, Opening, Proof, Purpose, Response, Situation, Stance, Tag, Target, Verified,
};
use raftwerk_wire::client::HEADER_PROOF;
use raftwerk_wire::client::health::HealthProblem;
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::peer_url::PeerUrl;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::client::IntoClientRequest;
use tracing::warn;

/// The header with the opening or the challenge.
const HEADER: &str = "raftwerk-challenge";

const CHALLENGE_TIMEOUT: Duration = Duration::from_secs(4);

/// How a node starts with proofs.
#[derive(Clone, Debug, Default)]
pub struct ProofOptions {
    /// Whether `--listen` accepts nodes without TLS.
    pub accepts_plaintext: bool,
    /// `--require-client-cert`.
    pub requires_client_cert: bool,
    /// `--trusted-network`.
    pub trusts_network: bool,
    /// See [`Assignment::absent`](raftwerk_node::admission::joining::Assignment::absent).
    pub absent: BTreeSet<NodeId>,
    /// Random bytes.
    pub seed: Secret,
}

/// A peer has not proved itself, and this node needs a proof.
#[derive(Debug, thiserror::Error)]
#[error("node {0} is not connected, or has not proved that it is a member")]
pub struct Unproven(pub NodeId);

/// What the dialer has learned from the response to its upgrade request.
#[derive(Debug, Default)]
pub struct Outcome {
    /// What to send first, if the acceptor has sent a challenge.
    pub response: Option<Response>,
    /// The acceptor is a node of this cluster.
    pub is_proven: bool,
    pub(crate) verified: Option<Verified>,
}

/// What the acceptor knows once it has responded to an upgrade request.
#[derive(Debug)]
pub enum Pending {
    /// The dialer has shown a node's certificate.
    Certified,
    /// Its first frame must be the response to this.
    Challenged(Box<Exchange>),
    /// It has sent no opening.
    Unproven,
}

pub(crate) struct Proofs {
    keys: Mutex<NodeKeys>,
    /// Held from taking the keyring until it is written, so that an older one never replaces a newer.
    /// It says whether the last write has failed.
    saving: Mutex<bool>,
    /// Notified when the keyring has changed.
    pub changes: watch::Sender<()>,
    options: ProofOptions,
}

impl Proofs {
    pub fn new(keys: NodeKeys, options: ProofOptions) -> Proofs {
        Proofs {
            keys: Mutex::new(keys),
            saving: Mutex::default(),
            changes: watch::Sender::default(),
            options,
        }
    }
}

fn read<T: DeserializeOwned>(headers: &HeaderMap) -> Option<T> {
    serde_json::from_slice(headers.get(HEADER)?.as_bytes()).ok()
}

fn write(message: &impl Serialize, headers: &mut HeaderMap) {
    let json = serde_json::to_string(message).unwrap_or_default();
    if let Ok(value) = HeaderValue::try_from(json) {
        headers.insert(HEADER, value);
    }
}

/// Runs an exchange up to the challenge. It needs no running node.
pub async fn request_challenge(
    client: &Client,
    url: &PeerUrl,
    opening: Opening,
) -> Option<Exchange> {
    let exchange = async {
        let (stream, _) = connector::attempt(client, url, CHALLENGE_TIMEOUT)
            .await
            .ok()?;
        let request = format!("ws://{}/v1/peer", url.authority).into_client_request();
        let mut request = request.ok()?;
        write(&opening, request.headers_mut());
        let upgraded = tokio_tungstenite::client_async(request, stream).await;
        Some(Exchange {
            opening,
            introduction: Vec::new(),
            challenge: read(upgraded.ok()?.1.headers())?,
        })
    };
    timeout(CHALLENGE_TIMEOUT, exchange).await.ok()?
}

impl Peers {
    fn situation(&self) -> Situation {
        let options = &self.proofs.options;
        let progress = self.groups.main.progress();
        Situation {
            now: clock::now(),
            is_protected: options.requires_client_cert || self.settings.may_require_auth(),
            trusts_network: options.trusts_network,
            leader: progress.leader().map(NodeId::of_main_replica),
            has_seen_leader: progress.has_seen_leader(),
        }
    }

    /// What this node does with a peer that gives no proof.
    #[must_use]
    pub fn stance(&self) -> Stance {
        self.proofs.keys.lock().stance(self.situation())
    }

    /// See [`NodeKeys::believes_unproven`].
    pub(crate) fn believes_unproven(&self) -> bool {
        self.proofs.keys.lock().believes_unproven(self.situation())
    }

    /// Whether this node has TLS, or see [`NodeKeys::believes_removal`].
    #[must_use]
    pub fn believes_removal(&self) -> bool {
        self.requires_tls() || self.proofs.keys.lock().believes_removal(self.situation())
    }

    /// See [`NodeKeys::has_news`].
    pub(crate) fn has_news(&self, peer: NodeId, last: Verified) -> bool {
        let keys = self.proofs.keys.lock();
        keys.has_news(self.situation(), peer, last)
    }

    /// See [`NodeKeys::may_be_wiped`].
    pub(crate) fn may_be_wiped(&self) -> bool {
        self.proofs.keys.lock().may_be_wiped(self.situation())
    }

    /// What the status should report about proofs.
    #[must_use]
    pub fn proof_problem(&self) -> Option<HealthProblem> {
        let problem = self.proofs.keys.lock().problem(self.situation());
        problem.filter(|_| self.proofs.options.accepts_plaintext)
    }

    /// See [`NodeKeys::start`]. It blocks until a new key is stored.
    pub fn start_proofs(&self, start: &StartState) {
        if self.proofs.options.accepts_plaintext {
            self.proofs.keys.lock().start(start);
            self.save_keys();
        }
    }

    /// Call regularly.
    pub(crate) fn maintain_keys(self: &Arc<Self>) {
        if self.proofs.options.accepts_plaintext && self.groups.main.progress().is_leader() {
            let members = self.roster.members();
            self.proofs.keys.lock().ensure_key(members.as_ref());
        }
        drop(self.save_keys_in_background());
    }

    fn save_keys(&self) {
        let mut has_failed = self.proofs.saving.lock();
        let Some(keyring) = self.proofs.keys.lock().take_unsaved() else {
            return;
        };
        let saved = self.records.save_keyring(&keyring);
        self.proofs.keys.lock().on_stored(&keyring);
        if let Err(err) = &saved {
            self.proofs.keys.lock().on_store_failed();
            if !*has_failed {
                warn!(parent: &self.span, "{err}");
            }
        }
        *has_failed = saved.is_err();
    }

    /// The receiver completes once the keys are stored, or at once if there is nothing to store.
    fn save_keys_in_background(self: &Arc<Self>) -> tokio::sync::oneshot::Receiver<()> {
        let (done, saved) = tokio::sync::oneshot::channel();
        if self.proofs.keys.lock().is_unsaved() {
            self.proofs.changes.send_replace(());
            let peers = Arc::clone(self);
            self.tasks.save_in_background(move |_| {
                peers.save_keys();
                drop(done);
                Ok(())
            });
        }
        saved
    }

    /// At the dialer: adds an opening to an upgrade request for `url`, unless that has TLS.
    pub fn open_exchange(
        &self,
        url: &PeerUrl,
        purpose: Purpose,
        request: &mut HeaderMap,
    ) -> Option<(Opening, Vec<u8>)> {
        if url.tls {
            return None;
        }
        let opening = self.proofs.keys.lock().open(self.situation(), purpose);
        write(&opening, request);
        Some((opening, introduction::bytes(request).to_vec()))
    }

    /// At the dialer: checks the `response` to its upgrade request. `opened` is the result of
    /// [`Self::open_exchange`], and `dialed` is absent for a probe.
    pub async fn continue_exchange(
        self: &Arc<Self>,
        opened: Option<(Opening, Vec<u8>)>,
        dialed: Option<(NodeId, &PeerUrl)>,
        response: &HeaderMap,
    ) -> Outcome {
        let Some((opening, introduction)) = opened else {
            return Outcome {
                is_proven: true,
                ..Outcome::default()
            };
        };
        let members = self.roster.members();
        // Only a node of another cluster responds with an introduction.
        let dialed = dialed.filter(|_| introduction::read(response).is_none());
        let target = dialed.map(|(node, url)| Target {
            node,
            url,
            is_trusted_address: self
                .links
                .find(node)
                .is_some_and(|link| link.address().is_trusted(url)),
            members: members.as_ref(),
        });
        // Other upgrades do not reveal which cluster has responded.
        let is_peer_route = opening.purpose != Purpose::Forwarding;
        let Some(challenge) = read(response) else {
            if let Some(target) = target.filter(|_| is_peer_route)
                && !crate::dial::is_other_member(response, target.node)
            {
                self.proofs.keys.lock().on_old_release(clock::now(), target);
            }
            return Outcome::default();
        };
        let exchange = Exchange {
            opening,
            introduction,
            challenge,
        };
        if let Some(target) = target.filter(|_| is_peer_route) {
            self.proofs.keys.lock().adopt(&exchange, target);
        }
        // A slow disk must not delay a connection that works without a proof.
        let has_unused_keys = self.proofs.keys.lock().has_unused_keys();
        if has_unused_keys && !self.stance().accepts_unproven() {
            let _ = self.save_keys_in_background().await;
        }
        let (response, verified) =
            self.proofs
                .keys
                .lock()
                .respond(self.situation(), &exchange, target);
        drop(self.save_keys_in_background());
        Outcome {
            response: Some(response),
            is_proven: verified.is_some(),
            verified,
        }
    }

    /// See [`NodeKeys::on_still_connected`].
    pub(crate) fn on_still_connected(&self, peer: NodeId) {
        let mut keys = self.proofs.keys.lock();
        keys.on_still_connected(clock::now(), peer);
    }

    /// At the acceptor: adds a challenge to the `response` to an upgrade `request`.
    pub fn challenge(
        &self,
        is_certified: bool,
        request: &HeaderMap,
        response: &mut HeaderMap,
    ) -> Pending {
        if is_certified {
            return Pending::Certified;
        }
        let Some(opening) = read(request) else {
            return Pending::Unproven;
        };
        let mut keys = self.proofs.keys.lock();
        let exchange = keys.challenge(self.situation(), opening, introduction::bytes(request));
        write(&exchange.challenge, response);
        Pending::Challenged(Box::new(exchange))
    }

    /// At the acceptor: checks the response to its challenge.
    pub fn verify(self: &Arc<Self>, exchange: &Exchange, response: Response) -> Proof {
        let proof = self.proofs.keys.lock().verify(exchange, response);
        if proof == Proof::Connection {
            drop(self.save_keys_in_background());
        }
        proof
    }

    /// Adds the proof to a request that is forwarded or relayed to `node`.
    ///
    /// # Errors
    /// The request must not be sent. An impostor may have the address, and would get its credentials.
    pub fn prove_request(&self, node: NodeId, request: &mut HeaderMap) -> Result<(), Unproven> {
        let link = self.links.find(node);
        if let Some(verified) = link.as_ref().and_then(|link| *link.verified.lock()) {
            let proof = HeaderValue::try_from(verified.request_proof.0.to_string());
            request.insert(HEADER_PROOF, proof.map_err(|_| Unproven(node))?);
            return Ok(());
        }
        let has_tls = self.requires_tls() || link.is_some_and(|link| link.url().tls);
        if has_tls || node == self.hello.node || self.stance() != Stance::Strict {
            return Ok(());
        }
        Err(Unproven(node))
    }

    /// Whether a plaintext request with this [`HEADER_PROOF`] may act as a node's.
    #[must_use]
    pub fn admits_request(&self, proof: Option<&[u8]>) -> bool {
        let proof = proof.and_then(|proof| str::from_utf8(proof).ok()?.parse().ok());
        let keys = self.proofs.keys.lock();
        keys.stance(self.situation()) != Stance::Strict
            || proof.is_some_and(|proof| keys.verifies_request(Tag(proof)))
    }
}
