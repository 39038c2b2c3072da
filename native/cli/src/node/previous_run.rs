//! Recovers a restarting node's flags from its data directory.
//!
//! A node without `--bootstrap`, `--initial-cluster` or `--join` starts only if its data directory
//! has an identity, so a wrong `--data` never creates a second cluster.

use anyhow::{Result, anyhow};
use raftwerk_core::ClusterId;
use raftwerk_disk::data_dir::DataDir;
use raftwerk_disk::identity::{Addresses, Identity, read_json};
use raftwerk_disk::recover::switch;
use raftwerk_disk::volume::has_log;
use raftwerk_server::options::ClusterInfo;
use raftwerk_wire::ids::NodeId;
use std::net::SocketAddr;
use std::path::Path;

/// What the data directory records about the node and its cluster.
#[derive(Debug)]
pub struct PreviousRun {
    /// The id of the node.
    pub node: NodeId,
    /// Its cluster.
    pub cluster: ClusterId,
    /// The cluster's initial members, and the URLs of the other nodes.
    pub cluster_info: ClusterInfo,
    /// The node stopped before it learned that it is a member, so it must request to join again.
    pub is_joining: bool,
}

impl PreviousRun {
    /// Reads the data directory. Returns `None` if no node has used it yet.
    ///
    /// # Errors
    /// A file cannot be read or parsed.
    pub fn read(data: &Path) -> Result<Option<PreviousRun>> {
        if switch::is_pending(data) {
            // `raftwerk recover` has committed a new set of files for this directory, but was
            // interrupted before it had moved them into place. Finish that first.
            let _locked = DataDir::lock(data)?;
            let finished = switch::finish(data);
            finished.map_err(|error| anyhow!("{}: {error}", data.display()))?;
        }
        let unusable = |name: &str, reason: String| {
            let advice = raftwerk_disk::data_dir::advice(data, name);
            anyhow!(
                "{} cannot be used: {reason}. {advice}",
                data.join(name).display()
            )
        };
        let name = "identity.json";
        let identity: Option<Identity> =
            read_json(&data.join(name)).map_err(|err| unusable(name, err.to_string()))?;
        let Some(identity) = identity else {
            return Ok(None);
        };
        let cluster = crate::base::cluster_id(&identity.cluster)
            .map_err(|err| unusable(name, err.to_string()))?;
        let name = "addresses.json";
        let urls: Option<Addresses> =
            read_json(&data.join(name)).map_err(|err| unusable(name, err.to_string()))?;
        let others = urls.unwrap_or_default().into_iter();
        let is_initial_member = identity.initial_members.contains(&identity.node);
        // A node that joins writes `members.json` only after it has received a membership.
        let is_joining = !is_initial_member && !data.join("members.json").exists();
        let cluster_info = ClusterInfo {
            initial_members: identity.initial_members,
            urls: others.filter(|(id, _)| *id != identity.node).collect(),
        };
        Ok(Some(PreviousRun {
            node: identity.node,
            cluster,
            cluster_info,
            is_joining,
        }))
    }
}

/// The URL of a node that listens on this address.
///
/// # Errors
/// Other nodes cannot connect to this address.
pub fn url_of(listen: SocketAddr) -> Result<String> {
    if listen.ip().is_unspecified() {
        Err(anyhow!(
            "peers cannot reach this node at {listen}: add --advertise http://host:port"
        ))
    } else {
        Ok(format!("http://{listen}"))
    }
}

/// The error for a missing flag that only an existing data directory could supply.
pub fn missing(data: &Path) -> String {
    let absolute_path = std::path::absolute(data).unwrap_or_else(|_| data.to_path_buf());
    if has_log(data) {
        return format!(
            "{} has a log, but identity.json is missing. If the node's first start was \
             interrupted, start it with its original flags. {}",
            absolute_path.display(),
            raftwerk_disk::evidence::advice(data)
        );
    }
    format!(
        "{} contains no node data. To restart a node, correct --data. To create a cluster and \
         add nodes to it, run:\n  \
         raftwerk node --data n1 --bootstrap\n  \
         raftwerk node --data n2 --listen :7879 --join :7878\n  \
         raftwerk node --data n3 --listen :7880 --join :7878\n\
         A new node with --initial-cluster or --id needs both --id and --cluster",
        absolute_path.display()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn interrupted_recovery_is_finished_first() {
        let temp_dir = tempfile::tempdir().unwrap();
        let data = temp_dir.path();
        let identity = |cluster: &str| Identity {
            format: raftwerk_disk::identity::FORMAT,
            cluster: cluster.to_string(),
            node: NodeId(3),
            disk: "5".to_string(),
            initial_members: vec![NodeId(3)],
        };
        let old_cluster = identity("feed");
        let new_cluster = identity("7");
        let dir = DataDir::lock(data).unwrap();
        dir.write_identity(&old_cluster).unwrap();
        drop(dir);
        // A recovery prepares the files of a new cluster. They do not count until it commits.
        let staging_dir = switch::begin(data).unwrap();
        switch::write_identity(&staging_dir, &new_cluster).unwrap();
        assert_eq!(
            PreviousRun::read(data).unwrap().unwrap().cluster,
            ClusterId(0xfeed)
        );
        // The recovery commits, and is interrupted before it moves the new files into place.
        switch::commit(data).unwrap();
        assert_eq!(
            PreviousRun::read(data).unwrap().unwrap().cluster,
            ClusterId(7)
        );
    }
}
