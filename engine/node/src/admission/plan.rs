//! What a process does at startup, given its flags and its data directory.
//!
//! A directory belongs to one cluster for life. After a removal it loses its node ID and its log,
//! but it neither creates nor joins another cluster.

use super::joining::JoinState;
use raftwerk_core::ClusterId;
use raftwerk_wire::ids::NodeId;

/// The flag that tells a new node where its cluster comes from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum StartMode {
    /// None of them.
    #[default]
    Restart,
    /// `--bootstrap`.
    Bootstrap,
    /// `--join`.
    Join,
    /// etcd's `--initial-cluster-state existing`. It joins like `--join`, but only once: as in etcd, a
    /// removed member stays removed.
    Existing,
    /// `--initial-cluster`.
    InitialCluster,
}

/// The flags that determine a node's identity.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StartFlags {
    /// Where a new node's cluster comes from.
    pub mode: StartMode,
    /// `--id`.
    pub id: Option<NodeId>,
    /// `--cluster`.
    pub cluster: Option<ClusterId>,
}

/// How a process obtains its identity.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StartPlan {
    /// The flags or the directory supply it.
    Run(NodeId, ClusterId),
    /// Persist [`JoinState::first_node`], and start with its assignment.
    Create,
    /// Start with the stored assignment, or else run a [`Discovery`](super::joining::Discovery).
    Discover,
}

/// Why a process must not start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StartError {
    /// Neither the flags nor the directory identify a node.
    #[error("neither the flags nor the data directory identify a node")]
    NoIdentity,
    /// The flags would use the directory for a second cluster.
    #[error("the data directory belongs to an existing cluster, and cannot be used for another")]
    OtherCluster,
}

impl StartFlags {
    /// Whether the cluster assigns a new node's ID.
    #[must_use]
    pub fn cluster_assigns_id(&self) -> bool {
        self.rejoins() || self.mode == StartMode::Existing
    }

    /// Whether the cluster assigns the node's ID, and a new one after a removal.
    #[must_use]
    pub fn rejoins(&self) -> bool {
        matches!(self.mode, StartMode::Bootstrap | StartMode::Join) && self.id.is_none()
    }

    /// Whether the driver archives the data of a node that has lost its ID, and stores
    /// [`JoinState::after_removal`], before it starts. Even a plain restart does if `is_forced`: files
    /// have already moved, or the ID was lost to a copy.
    #[must_use]
    pub fn must_archive(&self, is_forced: bool) -> bool {
        self.rejoins() || (self.allow_new_id() && is_forced)
    }

    /// Whether these flags would work with a new ID.
    #[must_use]
    pub fn allow_new_id(&self) -> bool {
        self.id.is_none() && self.mode != StartMode::InitialCluster
    }

    /// How to turn a stopped node with these flags into a new member of the cluster at `url`.
    #[must_use]
    pub fn replacement_advice(&self, url: &str) -> String {
        let obsolete = [
            (self.mode == StartMode::Bootstrap, "--bootstrap"),
            (self.mode == StartMode::Join, "its current --join"),
            (self.mode == StartMode::InitialCluster, "--initial-cluster"),
            (self.id.is_some(), "--id"),
            (self.cluster.is_some(), "--cluster"),
        ];
        let given = obsolete.iter().filter(|(is_given, _)| *is_given);
        let flags = Vec::from_iter(given.map(|(_, flag)| *flag)).join(" and ");
        let instead = if flags.is_empty() { "" } else { " instead of " };
        // Otherwise the node would generate a CA that no peer trusts.
        let ca = match url.starts_with("https://") {
            true => "copy any `tls` subdirectory into a new one, ",
            false => "",
        };
        format!("move its data directory aside, {ca}and start it with --join {url}{instead}{flags}")
    }

    /// Decides how to start, from the directory's identity and join state.
    ///
    /// # Errors
    /// The flags do not fit the directory.
    pub fn plan(
        &self,
        identity: Option<(NodeId, ClusterId)>,
        state: &JoinState,
    ) -> Result<StartPlan, StartError> {
        if let Some((id, cluster)) = identity {
            // Opening the directory fails if a flag differs from its identity.
            let cluster = self.cluster.unwrap_or(cluster);
            return Ok(StartPlan::Run(self.id.unwrap_or(id), cluster));
        }
        if let (Some(given), Some(own)) = (self.cluster, &state.cluster)
            && given.to_string() != *own
        {
            return Err(StartError::OtherCluster);
        }
        let can_resume = !state.addresses().is_empty()
            || (self.mode == StartMode::Bootstrap && state.assignment.is_some());
        match (self.mode, self.id, self.cluster) {
            (StartMode::Join | StartMode::Existing, None, _) => Ok(StartPlan::Discover),
            (StartMode::Bootstrap | StartMode::Restart, None, _) if can_resume => {
                Ok(StartPlan::Discover)
            }
            (StartMode::Join, Some(id), Some(cluster)) => Ok(StartPlan::Run(id, cluster)),
            _ if state.was_member => Err(StartError::OtherCluster),
            (StartMode::Bootstrap, ..) if state.plan.is_some() => Err(StartError::OtherCluster),
            (StartMode::Bootstrap, ..) => Ok(StartPlan::Create),
            (StartMode::InitialCluster, Some(id), Some(cluster)) => Ok(StartPlan::Run(id, cluster)),
            _ => Err(StartError::NoIdentity),
        }
    }
}
