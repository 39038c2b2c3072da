//! How a node that has an ID becomes a member.
//!
//! It asks every address that it knows to add it, after a status has shown that its own cluster
//! responds there.

use super::JoinRequest;
use super::joining::{UrlTaken, check_url};
use raftwerk_core::ClusterId;
use raftwerk_wire::client::Status;
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::problem::ErrorKind;

/// A node that is not known to be a member yet.
#[derive(Clone, Copy, Debug)]
pub struct Applicant {
    /// Its ID.
    pub id: NodeId,
    /// The cluster has assigned that ID.
    pub has_assigned_id: bool,
    /// It has `--expect`, so its cluster removes dead members.
    pub has_expect: bool,
}

/// What a node does after a member has declined to add it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AfterRejection {
    /// Ask again.
    Retry,
    /// Stop asking, and keep running.
    Done,
    /// Exit, because it can never join.
    Fail,
}

impl Applicant {
    /// Checks that no other member has this node's URL. In a self-healing cluster, such a member
    /// must be dead, and the leader removes it.
    ///
    /// # Errors
    /// Another member has it.
    pub fn check_url(&self, url: &str, status: &Status) -> Result<(), UrlTaken> {
        if self.has_expect || status.self_healing {
            return Ok(());
        }
        check_url(Some(self.id), url, &status.members)
    }

    /// The conflict that the leader must confirm before this node gives up, if any. A lagging follower
    /// may still list a removed member at this node's URL.
    #[must_use]
    pub fn unconfirmed_conflict(
        &self,
        cluster: ClusterId,
        url: &str,
        status: &Status,
    ) -> Option<UrlTaken> {
        let is_own_follower =
            status.leader != Some(status.node) && status.cluster == cluster.to_string();
        self.check_url(url, status)
            .err()
            .filter(|_| is_own_follower)
    }

    /// Handles a member's demand for credentials, given its status. Without TLS a new node cannot
    /// prove its identity, so it waits for an operator. Returns what to do, or `None` once it was added.
    #[must_use]
    pub fn on_unauthenticated(&self, url: &str, status: &Status) -> Option<String> {
        let id = self.id;
        let is_added = status.members.iter().any(|member| member.id == id);
        (!is_added).then(|| {
            format!(
                "the cluster needs credentials, so root must run `raftwerk member add {id} {url}`"
            )
        })
    }

    /// Handles any other error with which a member has responded.
    #[must_use]
    pub fn on_rejected(&self, request: JoinRequest, error: ErrorKind) -> AfterRejection {
        let is_id_taken = matches!(error, ErrorKind::IdUsed | ErrorKind::IdInUse);
        if is_id_taken && request == JoinRequest::Unconfirmed {
            // The request from before the restart did succeed.
            AfterRejection::Done
        } else if (is_id_taken && !self.has_assigned_id)
            || (error == ErrorKind::UrlInUse && !self.has_expect)
        {
            AfterRejection::Fail
        } else {
            // Only this node can have taken an assigned ID. Either the cluster has yet to learn its
            // new address, or has removed it, which the monitor detects.
            AfterRejection::Retry
        }
    }
}
