//! Detects differences in the flags that must match on all nodes.
//!
//! These are `--autopilot`, because each leader follows its own settings, and `--lease-reads`,
//! because a leader lease relies on all nodes withholding votes for `--election-ms-min`. Each node
//! sends its flags in a header when it opens a connection.
//!
//! A mismatch is not rejected, so that flags can be changed node by node. It is reported in the
//! log, in `/v1/cluster` and by `raftwerk status` until the flags match again.

use axum::http::{HeaderMap, HeaderValue};
use raftwerk_core::{Config, Span};
use raftwerk_wire::ids::NodeId;

/// The header with all these flags.
const FLAGS: &str = "raftwerk-all-flags";

/// This node's flags, as they are sent to peers.
#[must_use]
pub fn flags(config: &Config) -> String {
    let ms = |span: Span| span.0 / 1_000;
    let autopilot = match &config.autopilot {
        Some(policy) => format!(
            "{} --autopilot-stable-ms {} --autopilot-dead-ms {}",
            policy.target,
            ms(policy.stable_after),
            ms(policy.dead_after)
        ),
        None => "off".to_string(),
    };
    let leases = if config.switches.lease_reads {
        format!("on --election-ms-min {}", ms(config.timing.election_min))
    } else {
        "off".to_string()
    };
    format!("--autopilot {autopilot}, --lease-reads {leases}")
}

/// The [`flags`] of node `me`.
pub(crate) struct ClusterFlags {
    pub me: NodeId,
    pub flags: String,
}

impl ClusterFlags {
    /// Adds this node's flags to a request.
    pub fn add_to(&self, headers: &mut HeaderMap) {
        if let Ok(value) = HeaderValue::from_str(&self.flags) {
            headers.insert(FLAGS, value);
        }
    }

    /// Describes how the flags in a peer's headers differ from this node's.
    pub fn difference(&self, headers: &HeaderMap) -> Option<String> {
        let theirs = headers.get(FLAGS)?.to_str().ok()?;
        let ours = &self.flags;
        (theirs != ours).then(|| {
            format!(
                "it was started with other flags than node {}, but they must be the same at all \
                 nodes: {theirs}, not {ours}",
                self.me
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::snapshot_transfer::tests::harness;
    use raftwerk_core::ClusterId;
    use raftwerk_wire::ids::ReplicaId;

    fn flags_with(lease_reads: bool, election_ms_min: u64) -> String {
        let mut config = Config::server(ReplicaId(1), ClusterId(1), 1);
        config.switches.lease_reads = lease_reads;
        config.timing.election_min = Span(election_ms_min * 1_000);
        flags(&config)
    }

    /// A voter with a shorter election timeout would vote while a leader still trusts its lease.
    #[tokio::test]
    async fn lease_reads_require_same_election_timeout() {
        let link = harness().peers.links.find(NodeId(2)).unwrap();
        let compare = |flags: String, theirs: &HeaderMap| {
            link.set_flag_mismatch(
                ClusterFlags {
                    me: NodeId(1),
                    flags,
                }
                .difference(theirs),
            );
            link.flag_mismatch()
        };
        let headers_with = |name, flags: &str| {
            HeaderMap::from_iter([(name, HeaderValue::from_str(flags).unwrap())])
        };
        let name = axum::http::HeaderName::from_static(FLAGS);
        // With lease reads on, a peer's 200 ms election timeout conflicts with 500 ms here.
        let peer_headers = headers_with(name.clone(), &flags_with(true, 200));
        let message = compare(flags_with(true, 500), &peer_headers).expect("they differ");
        assert!(
            message.contains("on --election-ms-min 200, not"),
            "{message}"
        );
        assert_eq!(compare(flags_with(true, 200), &peer_headers), None);
        // With lease reads off, the election timeouts may differ.
        assert_eq!(
            compare(
                flags_with(false, 500),
                &headers_with(name, &flags_with(false, 200))
            ),
            None
        );
    }
}
