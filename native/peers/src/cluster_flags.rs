//! Detects differences in the flags that must match on all nodes.
//!
//! These are `--autopilot`, because each leader follows its own settings, `--lease-reads`, because a
//! leader lease relies on all nodes withholding votes for `--election-ms-min`, and `--audit-prefixes`,
//! because a client may write through any node. Each node sends its flags in headers when it opens a
//! connection.
//!
//! A mismatch is not rejected, so that flags can be changed node by node. It is reported in the
//! log, in `/v1/cluster` and by `raftwerk status` until the flags match again.

use crate::link::Link;
use axum::http::{HeaderMap, HeaderValue};
use raftwerk_core::{Config, Span};
use raftwerk_wire::ids::NodeId;
use std::sync::atomic::Ordering::SeqCst;

/// The headers with these flags. 0.11.0 sends and compares only the first.
const HEADERS: [&str; 2] = ["raftwerk-all-flags", "raftwerk-audit-flags"];

/// The values of those headers.
pub type Flags = [String; HEADERS.len()];

/// This node's flags, as they are sent to peers. `audit` describes its `--audit-prefixes`.
#[must_use]
pub fn flags(config: &Config, audit: String) -> Flags {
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
    [
        format!("--autopilot {autopilot}, --lease-reads {leases}"),
        audit,
    ]
}

/// The [`flags`] of node `me`.
pub(crate) struct ClusterFlags {
    pub me: NodeId,
    pub flags: Flags,
}

impl ClusterFlags {
    /// Adds this node's flags to a request.
    pub fn add_to(&self, headers: &mut HeaderMap) {
        for (name, flags) in HEADERS.into_iter().zip(&self.flags) {
            if let Ok(value) = HeaderValue::from_str(flags) {
                headers.insert(name, value);
            }
        }
    }

    /// Records on a peer's link how the flags in its headers differ from this node's.
    pub fn compare(&self, headers: &HeaderMap, link: &Link) {
        let differences: [_; HEADERS.len()] = std::array::from_fn(|index| {
            let theirs = headers.get(HEADERS[index])?.to_str().ok()?;
            let ours = &self.flags[index];
            (theirs != ours).then(|| {
                format!(
                    "it was started with other flags than node {}, but they must be the same at \
                     all nodes: {theirs}, not {ours}",
                    self.me
                )
            })
        });
        let [raft, audit] = differences;
        link.has_other_raft_flags.store(raft.is_some(), SeqCst);
        link.set_flag_mismatch(raft.or(audit));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::snapshot_transfer::tests::harness;
    use raftwerk_core::ClusterId;
    use raftwerk_wire::ids::ReplicaId;

    fn flags_with(lease_reads: bool, election_ms_min: u64) -> Flags {
        let mut config = Config::server(ReplicaId(1), ClusterId(1), 1);
        config.switches.lease_reads = lease_reads;
        config.timing.election_min = Span(election_ms_min * 1_000);
        flags(&config, "no --audit-prefixes".to_string())
    }

    /// A voter with a shorter election timeout would vote while a leader still trusts its lease.
    #[tokio::test]
    async fn lease_reads_require_same_election_timeout() {
        let link = harness().peers.links.find(NodeId(2)).unwrap();
        let compare = |flags: Flags, theirs: &HeaderMap| {
            let me = NodeId(1);
            ClusterFlags { me, flags }.compare(theirs, &link);
            link.flag_mismatch()
        };
        let headers_with = |name, flags: &Flags| {
            HeaderMap::from_iter([(name, HeaderValue::from_str(&flags[0]).unwrap())])
        };
        // Like 0.11.0, the peer sends only this header.
        let name = axum::http::HeaderName::from_static(HEADERS[0]);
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
