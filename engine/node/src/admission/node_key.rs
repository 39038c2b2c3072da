//! How nodes prove that they are nodes on a connection without TLS.
//!
//! Every cluster has a secret from its first start on, whether or not it has authentication. So a
//! member that is down when authentication is enabled needs nothing new, and may also move or be
//! rolled back meanwhile. The secret is a file beside the log, and never an entry in it.
//!
//! # The exchange
//!
//! ```text
//! dialer                                                          acceptor
//!   |-- Opening:   nonce ------------------------------------------->|  in the upgrade request
//!   |<- Challenge: nonce, and an HMAC under each of its keys --------|  in the response
//!   |-- Response:  an HMAC under one of those, if it has that key -->|  the first frame
//! ```
//!
//! Each HMAC covers both nonces, both node IDs, the cluster, the sender's role, the acceptor's URL and
//! the dialer's introduction. So none can be replayed or reflected. An impostor at a dead member's
//! address gets no HMAC at all. If it relays the exchange to a live member, the dialer sees another ID
//! than it has dialed, and vouches only for its introduction ([`Proof::Introduction`]). It does the
//! same if the impostor has reported that the live member moved, because the URLs then differ.
//!
//! A request that shares a connection with others carries [`Verified::request_proof`] instead. That
//! is valid only for one run of its receiver, and opens no connection.
//!
//! A node that is told of its removal checks only the leader's challenge ([`Keyring::recognizes`]).
//!
//! # How a member gets a key
//!
//! Node 4 joins nodes 1, 2 and 3.
//!
//! 1. Node 1 dials it at its recorded URL. Node 4 has never proved itself, so node 1 *offers* its keys.
//! 2. Anyone can send an offer, so node 4 only keeps it in memory. It adopts the keys once a member
//!    that *it* has dialed proves to have them. It stores them before it uses them.
//! 3. Node 4 proves itself, and becomes a *holder*. Nodes tell each other the holders, and never make
//!    an offer to one. From then on, node 4's address is worth nothing to an impostor.
//!
//! A caller that can only open connections thus neither gets a key nor plants one.
//!
//! Nodes that start together cannot agree on one key without talking first. So each initial member,
//! and each node that is upgraded from 0.11.0, creates its own, and adopts those of the peers that it
//! had at that time. Any key that two nodes share is a proof.
//!
//! # Who needs a proof
//!
//! See [`Stance`]. Introductions from other clusters need none, so that a second cluster is detected.
//!
//! A follower's log may lag far behind the entry that enables authentication. So each opening says
//! whether the dialer demands proofs, a follower does as its leader does, and a connected node repeats
//! the exchange whenever it [has news](NodeKeys::has_news).

mod exchange;
mod keyring;
#[cfg(test)]
mod tests;

pub use exchange::{Challenge, Exchange, Opening, Proof, Purpose, Response, Tag};
pub use keyring::Keyring;

use super::{StartState, is_same_address};
use crate::access::Secret;
use crate::used_ids::UsedIds;
use exchange::{Role, is_signed, sign};
use raftwerk_core::{Span, Time};
use raftwerk_wire::client::health::{HealthProblem, Severity};
use raftwerk_wire::frame::PeerHello;
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::peer_url::PeerUrl;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// The kind of problem if a node's peers demand a proof that it cannot give.
pub const NODE_UNPROVEN: &str = "node_unproven";

/// The kind of problem if a protected node accepts nodes without a proof.
pub const UNPROVEN_ACCEPTED: &str = "unproven_nodes_accepted";

/// How long a [`Finding`] counts. A member that restarts for its upgrade may return at another
/// address, but a dead one must not keep the cluster open.
const FINDING_LIFETIME: Span = Span::millis(30_000);

/// The limit on offers that await their confirmation.
const MAX_OFFERS: usize = 8;

/// What a node knows besides its keys.
#[derive(Clone, Copy, Debug)]
pub struct Situation {
    /// The monotonic time.
    pub now: Time,
    /// Authentication may be enabled, or clients need a certificate.
    pub is_protected: bool,
    /// `--trusted-network`.
    pub trusts_network: bool,
    /// The leader of `main`.
    pub leader: Option<NodeId>,
    /// Whether it has had one in this run.
    pub has_seen_leader: bool,
}

/// What a node does with a peer that gives no proof.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Stance {
    /// Accepts it, because any client may do everything too.
    Open,
    /// Accepts no new connection. The node has no leader, so it may have missed that authentication
    /// was enabled, and an impostor could give it a forged log. A member can end this by responding
    /// as an open node without a shared key.
    Undecided,
    /// Accepts it and warns, because of `--trusted-network` or because a member runs 0.11.0.
    Tolerant,
    /// Rejects it, and closes the connections that were accepted without a proof.
    Strict,
}

impl Stance {
    /// Whether a new connection needs no proof.
    #[must_use]
    pub fn accepts_unproven(self) -> bool {
        matches!(self, Stance::Open | Stance::Tolerant)
    }

    /// Whether the first address of a member may come from another node's status. That address is
    /// [trusted](super::PeerAddress::is_trusted), but a status carries no proof.
    #[must_use]
    pub fn accepts_reported_address(self) -> bool {
        self != Stance::Strict
    }

    /// Whether the used IDs in a status count. An impostor could use up all of them permanently, so the
    /// status must come from where its node is connected.
    #[must_use]
    pub fn accepts_reported_ids(self, is_connected_there: bool) -> bool {
        is_connected_there || self.accepts_unproven()
    }

    /// Whether a node may look for members at the address in a probe. Otherwise any caller could have
    /// itself dialed, and end [`Stance::Undecided`].
    #[must_use]
    pub fn accepts_invitation(self, proof: Proof) -> bool {
        proof != Proof::None || self.accepts_unproven()
    }
}

/// Whom a node has dialed.
#[derive(Clone, Copy, Debug)]
pub struct Target<'a> {
    /// The peer.
    pub node: NodeId,
    /// Where it was dialed.
    pub url: &'a PeerUrl,
    /// See [`PeerAddress::is_trusted`](super::PeerAddress::is_trusted).
    pub is_trusted_address: bool,
    /// The newest committed members, if the dialer has seen any in this run.
    pub members: Option<&'a BTreeSet<NodeId>>,
}

/// The dialer's evidence that it has reached its target.
#[derive(Clone, Copy, Debug)]
pub struct Verified {
    /// What proves a forwarded or relayed request to that process.
    pub request_proof: Tag,
    /// What the target has learned: [`Situation::is_protected`], and the version of the holders.
    is_protected: bool,
    holders_version: u64,
}

/// How a dialed member has responded, if it was not with a proof.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Finding {
    /// As 0.11.0, at an address that would have been offered the keys.
    OldRelease,
    /// As a node that needs no proof.
    Open,
    /// As a node that needs a proof with other keys.
    Protected,
}

/// A node's keys, and its decisions about proofs.
#[derive(Debug)]
pub struct NodeKeys {
    node: NodeId,
    boot: u64,
    url: String,
    keyring: Keyring,
    /// How many of the keys are on disk. A node that forgot a key after its first proof would be
    /// locked out, so only these are used.
    stored_keys: usize,
    is_unsaved: bool,
    has_started_without_key: bool,
    /// See [`StartState::is_new`].
    is_new: bool,
    /// It gets its keys from the cluster, and its first addresses from a status.
    is_joining: bool,
    /// Rises with each new holder or key.
    holders_version: u64,
    /// The peers whose last proven opening said that they demand proofs.
    protected_peers: BTreeSet<NodeId>,
    /// They stand for the members until those are known.
    first_peers: BTreeSet<NodeId>,
    offers: VecDeque<Keyring>,
    findings: BTreeMap<NodeId, (Time, Finding)>,
    seed: Secret,
    draws: u64,
}

impl NodeKeys {
    /// `seed` is random and secret. `peers` are those that the node starts with, except the ones that
    /// were [absent](super::joining::Assignment::absent) when it joined.
    #[must_use]
    pub fn new(
        hello: &PeerHello,
        stored: Option<Keyring>,
        peers: BTreeSet<NodeId>,
        seed: Secret,
    ) -> NodeKeys {
        let cluster = hello.cluster.to_string();
        let keyring = stored.filter(|stored| stored.cluster == cluster);
        let is_joining = keyring.as_ref().is_some_and(|stored| !stored.has_key());
        let keyring = keyring.unwrap_or_else(|| Keyring::new(cluster));
        NodeKeys {
            node: hello.node,
            boot: hello.boot,
            url: hello.url.clone(),
            stored_keys: keyring.keys.len(),
            is_unsaved: false,
            has_started_without_key: !keyring.has_key(),
            is_new: false,
            is_joining,
            holders_version: 0,
            protected_peers: BTreeSet::new(),
            keyring,
            first_peers: peers,
            offers: VecDeque::new(),
            findings: BTreeMap::new(),
            seed,
            draws: 0,
        }
    }

    /// Call it before the node connects, and store the keys.
    pub fn start(&mut self, start: &StartState) {
        self.is_new = start.is_new;
        if start.is_joining() {
            self.is_joining = true;
            // A file without keys tells the next run that the node was not upgraded from 0.11.0. If it
            // created a key then, it would offer that at a dead member's address.
            self.is_unsaved |= !self.keyring.has_key();
        }
        if !self.is_joining {
            self.ensure_key(None);
        }
    }

    /// Creates a key if the node has none. Call it whenever the node leads: all members may have
    /// joined a cluster that ran 0.11.0.
    pub fn ensure_key(&mut self, members: Option<&BTreeSet<NodeId>>) {
        if self.keyring.has_key() {
            return;
        }
        let key = self.draw();
        self.keyring.keys.push(key);
        self.keyring.partners = members.unwrap_or(&self.first_peers).clone();
        self.is_unsaved = true;
    }

    /// What the driver must store, if it has changed. Call [`Self::on_stored`] afterward.
    pub fn take_unsaved(&mut self) -> Option<Keyring> {
        std::mem::take(&mut self.is_unsaved).then(|| self.keyring.clone())
    }

    /// Whether [`Self::take_unsaved`] has something.
    #[must_use]
    pub fn is_unsaved(&self) -> bool {
        self.is_unsaved
    }

    /// Whether a key waits for [`Self::on_stored`].
    #[must_use]
    pub fn has_unused_keys(&self) -> bool {
        self.stored_keys < self.keyring.keys.len()
    }

    /// Puts the keys to use, even if the write has failed: a cluster with full disks must be able to
    /// free some space.
    pub fn on_stored(&mut self, keyring: &Keyring) {
        self.stored_keys = self.stored_keys.max(keyring.keys.len());
    }

    /// Makes [`Self::take_unsaved`] return the keys again.
    pub fn on_store_failed(&mut self) {
        self.is_unsaved = true;
    }

    fn keys(&self) -> &[Secret] {
        &self.keyring.keys[..self.stored_keys]
    }

    fn draw(&mut self) -> Secret {
        self.draws += 1;
        exchange::derive(&self.seed, self.draws)
    }

    fn nonce(&mut self) -> Tag {
        Tag::truncate(&self.draw().0)
    }

    fn members_with(&self, now: Time, wanted: Finding) -> impl Iterator<Item = NodeId> {
        let is_wanted = move |(at, finding): (Time, Finding)| {
            finding == wanted && now.since(at) < FINDING_LIFETIME
        };
        let found = self.findings.iter();
        found.filter_map(move |(node, entry)| is_wanted(*entry).then_some(*node))
    }

    fn has_found(&self, now: Time, finding: Finding) -> bool {
        self.members_with(now, finding).next().is_some()
    }

    /// A joining node has neither settings nor a key, so it relies on what any member says.
    fn is_protected(&self, situation: Situation) -> bool {
        let is_protected = |leader| self.protected_peers.contains(&leader);
        situation.is_protected
            || situation.leader.is_some_and(is_protected)
            || (self.keys().is_empty() && self.has_found(situation.now, Finding::Protected))
    }

    /// What to do with a peer that gives no proof.
    #[must_use]
    pub fn stance(&self, situation: Situation) -> Stance {
        let now = situation.now;
        let is_tolerant = situation.trusts_network || self.has_found(now, Finding::OldRelease);
        if self.is_protected(situation) {
            return match is_tolerant {
                true => Stance::Tolerant,
                false => Stance::Strict,
            };
        }
        // These have missed nothing, and have no peers yet that could prove themselves.
        let is_first_run = self.is_new && !situation.has_seen_leader;
        let is_alone =
            !self.is_joining && self.first_peers.is_empty() && self.keyring.holders.is_empty();
        let is_open = situation.leader.is_some() || self.has_found(now, Finding::Open);
        match is_tolerant || is_first_run || is_alone || is_open {
            true => Stance::Open,
            false => Stance::Undecided,
        }
    }

    /// Whether an unproven peer of this cluster may tell the node that it has lost its data, is
    /// outdated or is a copy. A wiped node has lost its keys too, and must hear that before it leads.
    #[must_use]
    pub fn believes_unproven(&self, situation: Situation) -> bool {
        self.stance(situation) != Stance::Strict || self.may_be_wiped(situation)
    }

    /// Whether the node may lack its keys because it has lost its data.
    #[must_use]
    pub fn may_be_wiped(&self, situation: Situation) -> bool {
        self.has_started_without_key && !situation.has_seen_leader
    }

    /// Whether a status without a proof may make the node archive its data. One without a key has none.
    #[must_use]
    pub fn believes_removal(&self, situation: Situation) -> bool {
        self.stance(situation) != Stance::Strict || self.keys().is_empty()
    }

    /// At the dialer: whether to repeat the exchange with a connected peer. Holders spread through the
    /// leader, because an exchange on every link for each new member would not scale.
    #[must_use]
    pub fn has_news(&self, situation: Situation, peer: NodeId, last: Verified) -> bool {
        let has_leader_end = [Some(self.node), Some(peer)].contains(&situation.leader);
        last.is_protected != situation.is_protected
            || (has_leader_end && last.holders_version != self.holders_version)
    }

    /// At the dialer: begins an exchange.
    pub fn open(&mut self, situation: Situation, purpose: Purpose) -> Opening {
        Opening {
            node: self.node,
            is_protected: situation.is_protected,
            purpose,
            nonce: self.nonce(),
        }
    }

    /// At the acceptor: continues it. `introduction` is the dialer's, as it was sent.
    pub fn challenge(
        &mut self,
        situation: Situation,
        opening: Opening,
        introduction: &[u8],
    ) -> Exchange {
        let mut exchange = Exchange {
            opening,
            introduction: introduction.to_vec(),
            challenge: Challenge {
                node: self.node,
                boot: self.boot,
                url: self.url.clone(),
                nonce: self.nonce(),
                stance: self.stance(situation),
                proofs: Vec::new(),
            },
        };
        let text = exchange.text(&self.keyring.cluster, Role::Acceptor);
        exchange.challenge.proofs = Vec::from_iter(self.keys().iter().map(|key| sign(key, &text)));
        exchange
    }

    fn is_member(&self, target: Target) -> bool {
        let members = target.members.unwrap_or(&self.first_peers);
        members.contains(&target.node)
    }

    /// Whether the target is trusted for its address alone.
    fn is_first_contact(&self, target: Target) -> bool {
        target.is_trusted_address
            && self.is_member(target)
            && !self.keyring.holders.contains(target.node.0)
    }

    /// At the dialer: adopts the offer that the challenge confirms, if any. Store it, then respond.
    pub fn adopt(&mut self, exchange: &Exchange, target: Target) {
        // A node that has joined may have got its keys from an impostor, so nobody merges them.
        let may_adopt = !self.keyring.has_key() || self.keyring.partners.contains(&target.node);
        if !may_adopt || !self.is_first_contact(target) || exchange.challenge.node != target.node {
            return;
        }
        let text = exchange.text(&self.keyring.cluster, Role::Acceptor);
        let is_proven = |key| is_signed(key, &text, &exchange.challenge.proofs);
        let mut offers = self.offers.iter();
        let confirmed = offers.position(|offer| offer.keys.iter().all(is_proven));
        if let Some(offer) = confirmed.and_then(|index| self.offers.remove(index)) {
            self.merge(&offer.keys, &offer.holders);
        }
    }

    /// At the dialer: checks the challenge. A probe has no `target`.
    pub fn respond(
        &mut self,
        situation: Situation,
        exchange: &Exchange,
        target: Option<Target>,
    ) -> (Response, Option<Verified>) {
        let now = situation.now;
        let challenge = &exchange.challenge;
        let cluster = self.keyring.cluster.clone();
        let text = exchange.text(&cluster, Role::Acceptor);
        let is_shared = |key: &Secret| is_signed(key, &text, &challenge.proofs);
        let shared_key = self.keys().iter().find(|key| is_shared(key)).cloned();
        let mut response = Response::default();
        let is_strict = [self.stance(situation), challenge.stance].contains(&Stance::Strict);
        let may_be_relayed = |target: &Target| {
            let is_own_address = is_same_address(&target.url.to_string(), &challenge.url);
            let is_trusted = target.is_trusted_address && !self.is_joining;
            let is_doubtful = is_strict && !is_trusted && !is_own_address;
            target.node != challenge.node || (is_doubtful && shared_key.is_some())
        };
        let Some(target) = target.filter(|target| !may_be_relayed(target)) else {
            let text = response.text(exchange, &cluster, Role::Introducer);
            response.proof = shared_key.map(|key| sign(&key, &text));
            return (response, None);
        };
        let shares_keys = exchange.opening.purpose != Purpose::Forwarding;
        // The status at a `--join` address may have invented a member.
        let knows_members = !self.is_joining || target.members.is_some();
        let may_offer = knows_members && self.is_first_contact(target);
        if shares_keys && (shared_key.is_some() || may_offer) {
            let missing = self.keyring.keys.iter().filter(|key| !is_shared(key));
            response.keys = missing.cloned().collect();
            response.holders = self.keyring.holders.clone();
        }
        let Some(key) = shared_key else {
            // A node without keys is joining, and knows nothing about the cluster.
            if !challenge.proofs.is_empty() {
                self.on_other_keys(now, target, challenge.stance);
            }
            return (response, None);
        };
        self.on_proven(target.node);
        response.proof = Some(sign(&key, &response.text(exchange, &cluster, Role::Dialer)));
        let text = exchange::request_text(&cluster, challenge.node, challenge.boot);
        let verified = Verified {
            request_proof: sign(&key, &text),
            is_protected: exchange.opening.is_protected,
            holders_version: self.holders_version,
        };
        (response, Some(verified))
    }

    /// At the dialer: the target has keys, but none that this node has.
    fn on_other_keys(&mut self, now: Time, target: Target, stance: Stance) {
        let is_member = self.is_member(target);
        let has_key = !self.keys().is_empty();
        match stance {
            Stance::Open if is_member => self.record(now, target.node, Finding::Open),
            // Members with different keys must not wait for each other, but a node without one may.
            Stance::Undecided if is_member && has_key => {
                self.record(now, target.node, Finding::Open);
            }
            // This opens nothing, so it counts also from a peer that was absent when the node joined.
            Stance::Tolerant | Stance::Strict if is_member || !has_key => {
                self.record(now, target.node, Finding::Protected);
            }
            _ => {}
        }
    }

    /// At the dialer: the target has sent no challenge, so it runs 0.11.0.
    pub fn on_old_release(&mut self, now: Time, target: Target) {
        if self.is_first_contact(target) {
            self.record(now, target.node, Finding::OldRelease);
        } else if self.is_member(target) {
            self.record(now, target.node, Finding::Open);
        }
    }

    /// At the dialer: its unproven connection to `peer` is still open.
    pub fn on_still_connected(&mut self, now: Time, peer: NodeId) {
        if let Some((at, _)) = self.findings.get_mut(&peer) {
            *at = now;
        }
    }

    fn record(&mut self, now: Time, peer: NodeId, finding: Finding) {
        self.findings
            .retain(|_, (at, _)| now.since(*at) < FINDING_LIFETIME);
        // An upgraded member needs a moment to exchange keys, and may have moved.
        let is_upgrading = self
            .members_with(now, Finding::OldRelease)
            .any(|old| old == peer);
        if finding == Finding::OldRelease || !is_upgrading {
            self.findings.insert(peer, (now, finding));
        }
    }

    fn on_proven(&mut self, peer: NodeId) {
        self.findings.remove(&peer);
        let mut both = UsedIds::default();
        both.add([peer, self.node].map(|NodeId(id)| [id, id]));
        self.merge(&[], &both);
    }

    fn merge(&mut self, keys: &[Secret], holders: &UsedIds) {
        if self.keyring.merge(keys, holders) {
            self.is_unsaved = true;
            self.holders_version += 1;
        }
    }

    /// At the acceptor: ends an exchange.
    pub fn verify(&mut self, exchange: &Exchange, response: Response) -> Proof {
        let is_valid = |role| {
            let text = response.text(exchange, &self.keyring.cluster, role);
            let mut keys = self.keys().iter();
            keys.any(|key| is_signed(key, &text, response.proof.as_slice()))
        };
        if is_valid(Role::Dialer) {
            let opening = exchange.opening;
            self.on_proven(opening.node);
            self.merge(&response.keys, &response.holders);
            // A forwarding connection may have been opened before a link's newer exchange.
            if opening.purpose != Purpose::Forwarding {
                match opening.is_protected {
                    true => self.protected_peers.insert(opening.node),
                    false => self.protected_peers.remove(&opening.node),
                };
            }
            return Proof::Connection;
        }
        if is_valid(Role::Introducer) {
            return Proof::Introduction;
        }
        let mut offer = Keyring::new(String::new());
        offer.merge(&response.keys, &response.holders);
        if offer.has_key() && !self.offers.contains(&offer) {
            self.offers.push_front(offer);
            self.offers.truncate(MAX_OFFERS);
        }
        Proof::None
    }

    /// Whether `proof` is a peer's [`Verified::request_proof`] for this process.
    #[must_use]
    pub fn verifies_request(&self, proof: Tag) -> bool {
        let text = exchange::request_text(&self.keyring.cluster, self.node, self.boot);
        let mut keys = self.keys().iter();
        keys.any(|key| is_signed(key, &text, &[proof]))
    }

    /// What the log and the status should report.
    #[must_use]
    pub fn problem(&self, situation: Situation) -> Option<HealthProblem> {
        let now = situation.now;
        let refusing = self.members_with(now, Finding::Protected).next();
        let problem = if let Some(peer) = refusing.filter(|_| situation.leader.is_none()) {
            let message = format!(
                "it cannot prove to node {peer} that it is a member: it lacks the node key"
            );
            let remedy = "A new node gets the key once root has run `raftwerk member add`, and it \
                          and a member can reach each other. Otherwise stop the node. If it is still a \
                          member, copy node-key.json from a working member's data directory to its \
                          own. If it was removed, move its data directory aside. Then start it again.";
            Severity::Degraded.problem(NODE_UNPROVEN, &message, remedy)
        } else if self.stance(situation) == Stance::Tolerant {
            let (reason, remedy) = match self.members_with(now, Finding::OldRelease).next() {
                Some(peer) if !situation.trusts_network => (
                    format!("node {peer} runs an older release"),
                    "Finish the upgrade.",
                ),
                _ => (
                    "it has --trusted-network".to_string(),
                    "Restart it without that flag, unless you are rolling back.",
                ),
            };
            let message = format!(
                "it accepts nodes without a proof, because {reason}. Anyone who can reach its \
                 --listen address has full access"
            );
            Severity::Warning.problem(UNPROVEN_ACCEPTED, &message, remedy)
        } else {
            return None;
        };
        Some(problem.on(self.node))
    }
}
