//! The I/O that a [`Lifecycle`](super::Lifecycle) asks of its driver. No method retries.

#![expect(
    async_fn_in_trait,
    reason = "the server's futures are `Send`, and the lab's are not"
)]

use super::Exit;
use crate::admission::joining::{Discovery, DiscoveryRound, JoinState};
use crate::admission::node_key::{Exchange, Keyring};
use crate::admission::{Introduction, Locations};
use raftwerk_core::{Span, Time};
use raftwerk_wire::client::Status;
use raftwerk_wire::client::health::HealthProblem;
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::peer_url::PeerUrl;
use raftwerk_wire::problem::ErrorKind;
use std::collections::BTreeSet;
use std::fmt::Display;

/// The responses of one round.
#[derive(Debug)]
pub struct Survey<A> {
    /// The responses.
    pub round: DiscoveryRound,
    /// The address of each of the round's members, in the same order.
    pub addresses: Vec<A>,
}

/// Why a node was not added.
#[derive(Debug)]
pub enum AddError {
    /// A retry may succeed, possibly at another node.
    Temporary(String),
    /// A member has responded with this error.
    Rejected(ErrorKind, String),
}

/// Time, the log, and requests to other nodes. Each request ends within its own timeout.
pub trait Network {
    /// One of the nodes that a URL resolves to.
    type Address: Display;

    /// The monotonic time.
    fn now(&self) -> Time;

    /// Waits.
    async fn sleep(&self, span: Span);

    /// Logs at info level.
    fn info(&self, message: &str);

    /// Logs a warning.
    fn warn(&self, message: &str);

    /// Resolves the URLs. Returns the addresses, and a message for each failure.
    async fn resolve(&self, urls: &[String]) -> (Vec<Self::Address>, Vec<String>);

    /// Resolves the URLs, and waits for the status of all their nodes.
    async fn survey(&self, urls: &[String]) -> Survey<Self::Address>;

    /// `GET /v1/cluster`.
    async fn status(&self, node: &Self::Address) -> Result<Status, String>;

    /// `GET /readyz`, which needs a quorum.
    async fn is_ready(&self, node: &Self::Address) -> bool;

    /// Sends an [`Opening::one_way`](crate::admission::node_key::Opening::one_way) of node `id`, and
    /// receives the challenge.
    async fn request_challenge(&self, url: &PeerUrl, id: NodeId) -> Option<Exchange>;

    /// `POST /v1/cluster/ids`.
    async fn reserve_id(&self, node: &Self::Address) -> Result<NodeId, String>;

    /// `POST /v1/cluster/members`, to add node `id` at `url` as a learner.
    async fn add_member(&self, node: &Self::Address, id: NodeId, url: &str)
    -> Result<(), AddError>;
}

/// The data directory. A write is durable when it returns.
pub trait Directory {
    /// Why the process exits.
    type Error: From<Exit>;

    /// The stored URLs of its peers.
    fn stored_urls(&self) -> Vec<String>;

    /// Its stored node keys, if it can read any.
    fn keyring(&self) -> Option<Keyring>;

    /// The stored join state, if there is one.
    fn join_state(&self) -> Result<Option<JoinState>, Self::Error>;

    /// Replaces the join state.
    fn store_join_state(&self, state: &JoinState) -> Result<(), Self::Error>;

    /// Makes the next start archive the data.
    fn schedule_archive(&self) -> Result<(), Self::Error>;
}

/// A process that runs no node yet.
pub trait Starting: Directory {
    /// The network during a [`search`](Self::search).
    type Network: Network;

    /// The monotonic time, and the time in Unix milliseconds.
    fn clocks(&self) -> (Time, u64);

    /// A random number of at least 53 bits.
    fn random(&self) -> Result<u64, Self::Error>;

    /// Replaces the stored locations.
    fn store_locations(&self, locations: &Locations) -> Result<(), Self::Error>;

    /// Runs `search`. Meanwhile, the node's address passes liveness probes and rejects requests.
    async fn search<T>(
        &self,
        search: impl AsyncFnOnce(&Self::Network) -> Result<T, Self::Error>,
    ) -> Result<T, Self::Error>;

    /// From now on, those rejections show this state to other new nodes, and their introductions go
    /// to [`Discovery::on_introduction`] of this copy.
    fn publish(&self, discovery: &Discovery);

    /// The claim in that copy.
    fn claim(&self) -> Option<Introduction>;

    /// Tells the service manager that the start is complete. The search has no deadline, and the
    /// nodes that it waits for may be started only after this one.
    fn notify_ready(&self);

    /// Tells it what such a search waits for.
    fn notify_waiting(&self, reason: &str);
}

/// A process that runs a node.
pub trait Running: Directory {
    /// Its status, with the URLs of its members. Returns `None` while the node is overloaded.
    async fn status(&self) -> Option<Status>;

    /// See [`KnownAddresses`](crate::admission::KnownAddresses).
    fn known_addresses(&self) -> Vec<String>;

    /// The newest committed members that it has seen in this run.
    fn members(&self) -> Option<BTreeSet<NodeId>>;

    /// Whether it has had a leader in this run.
    fn has_seen_leader(&self) -> bool;

    /// Why it is excluded from its cluster, if it is.
    fn exclusion(&self) -> Option<String>;

    /// See [`Admission::has_lost_data`](crate::admission::Admission::has_lost_data).
    fn has_lost_data(&self) -> bool;

    /// Whether it has TLS, or [`believes_removal`](crate::admission::node_key::NodeKeys::believes_removal).
    fn believes_removal(&self) -> bool;

    /// Waits until its directory is durably marked as a copy. Returns
    /// [`Locations::is_original_address`].
    async fn copy_detected(&self) -> bool;

    /// Replaces the lifecycle's problem in its status.
    fn report(&self, problem: Option<HealthProblem>);
}
