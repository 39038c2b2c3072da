//! The order, timers and retries with which a node starts, joins, moves and rejoins.
//!
//! ```text
//! start:    plan --+-- new, --bootstrap ----> store the assignment -----------+
//!                  +-- new, no --id --------> discover a cluster, get an ID --+--> run the node
//!                  +-- new, --id, --join ---> fetch the members --------------+
//!                  +-- has run before ------> look for its original, if moved +--> or exit, or rejoin
//!
//! running:  join      ask to be added until it is a member
//!           monitor   poll until it learns that it was removed or is a copy ------> or exit, or rejoin
//!
//! rejoin:   restart, archive the data, and start as a new node of the same cluster
//! ```
//!
//! Each of the three is an `async fn`, which the compiler turns into a state machine. It has no
//! runtime, clock or randomness: every effect is a call to a trait of [`driver`]. The server
//! implements those with sockets and files, and the lab with delays and losses.

mod discover;
pub mod driver;
mod join;
mod monitor;
mod removal;
mod start;

pub use start::{Start, Stored};

use super::joining::Referral;
use super::{Applicant, StartFlags};
use driver::{Directory, Network, Survey};
use raftwerk_core::{ClusterId, Span};
use raftwerk_wire::ids::NodeId;

/// How long a new node waits for its cluster to respond.
pub const JOIN_TIMEOUT: Span = Span::millis(60_000);

/// The delay between the rounds of a join or of a search for the original.
const RETRY_DELAY: Span = Span::millis(500);

/// A process's flags, as far as they concern its place in a cluster.
#[derive(Clone, Debug, Default)]
pub struct Lifecycle {
    /// The flags that determine its identity.
    pub flags: StartFlags,
    /// The cluster assigns its ID. That may hold without `--join`, for a node that resumes a join.
    pub cluster_assigns_id: bool,
    /// `--data`, for messages.
    pub data: String,
    /// The URL that it advertises.
    pub url: String,
    /// `--join`.
    pub join: Vec<String>,
    /// The same with IP addresses, which members advertise by default.
    pub resolved_join: Vec<String>,
    /// `--expect`.
    pub expect: Option<u8>,
    /// See [`stands_by`](super::joining::stands_by).
    pub stands_by: bool,
    /// Its clients need a certificate, but its peers do not, because `--listen` has no TLS.
    pub is_protected: bool,
    /// It has TLS or `--trusted-network`, whatever an earlier run has recorded.
    pub waives_node_key: bool,
}

/// Why the process must exit.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Exit {
    /// Its flags do not fit the cluster.
    #[error("{0}")]
    Flags(String),
    /// The cluster has not responded in time. A later start may succeed.
    #[error("{0}")]
    Timeout(String),
    /// Its data directory can no longer be a member's.
    #[error("{0}")]
    Data(String),
    /// Its data directory is a copy.
    #[error("{0}")]
    Copy(String),
}

impl Lifecycle {
    fn applicant(&self, id: NodeId) -> Applicant {
        Applicant {
            id,
            has_assigned_id: self.cluster_assigns_id,
            has_expect: self.expect.is_some(),
        }
    }

    /// Whether a rejected copy waits for a leader and rejoins, instead of exiting.
    fn rejoins_as_copy(&self, is_at_original_address: bool) -> bool {
        self.flags.allow_new_id() && is_at_original_address
    }

    fn describe_copy(&self, (id, cluster): (NodeId, ClusterId)) -> String {
        format!(
            "{}: this data directory was copied, and another copy has run as node {id} of cluster \
             {cluster}, so this one cannot use that ID",
            self.data
        )
    }

    fn exit_as_copy(&self, identity: (NodeId, ClusterId), dir: &impl Directory) -> Exit {
        let mut members = dir.stored_urls().join(",");
        if members.is_empty() {
            members = "MEMBER_URL".to_string();
        }
        Exit::Copy(format!(
            "{}. To add this node to the cluster, {}",
            self.describe_copy(identity),
            self.flags.replacement_advice(&members)
        ))
    }
}

/// Queries the referrals, and appends the responses that are from the expected clusters.
async fn follow<N: Network>(network: &N, survey: &mut Survey<N::Address>, referrals: &[Referral]) {
    let urls = Vec::from_iter(referrals.iter().map(|referral| referral.url.clone()));
    let found = network.survey(&urls).await;
    for (address, status) in found.addresses.into_iter().zip(found.round.members) {
        if referrals
            .iter()
            .any(|referral| referral.cluster == status.cluster)
        {
            survey.addresses.push(address);
            survey.round.members.push(status);
        }
    }
}
