//! Compares the flags that must be the same at all nodes of a cluster, and reports differences.
//!
//! These are `--autopilot`, since each leader follows its own settings, and `--lease-reads`, since
//! a lease relies on votes that all nodes withhold for the time of `--election-ms-min`. Each node
//! sends its flags in a header of the request that opens a connection.
//!
//! A node with other flags is not refused, because it must be
//! possible to change the flags of a cluster node by node. The difference is shown in the log, in
//! `/v1/cluster` and by `raftwerk status`, until that node comes back with the same flags.

use axum::http::{HeaderMap, HeaderValue};
use raftwerk_core::{Config, Span};

/// The header with all these flags.
const FLAGS: &str = "raftwerk-all-flags";

/// This node's flags, as they are sent to peers.
#[must_use]
pub fn flags(config: &Config) -> String {
    let ms = |span: Span| span.0 / 1_000;
    let pilot = match &config.autopilot {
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
    format!("--autopilot {pilot}, --lease-reads {leases}")
}

/// The [`flags`] of node `me`.
pub(crate) struct ClusterFlags {
    pub me: u64,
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
        let (theirs, ours) = (headers.get(FLAGS)?.to_str().ok()?, &self.flags);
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
    use crate::snapshot_transfer::tests::rig;
    use raftwerk_core::{ClusterId, NodeId};

    fn started(lease_reads: bool, election_ms_min: u64) -> String {
        let mut config = Config::server(NodeId(1), ClusterId(1), 1);
        config.switches.lease_reads = lease_reads;
        config.timing.election_min = Span(election_ms_min * 1_000);
        flags(&config)
    }

    /// A voter with a shorter election timeout would vote while a leader still trusts its lease.
    #[tokio::test]
    async fn leases_need_the_same_election_timeout() {
        let link = rig().peers.links.find(2).expect("known");
        let says = |flags: String, theirs: &HeaderMap| {
            link.note_flags(ClusterFlags { me: 1, flags }.difference(theirs));
            link.other_flags()
        };
        let of = |name, flags: &str| {
            HeaderMap::from_iter([(name, HeaderValue::from_str(flags).expect("text"))])
        };
        let all = axum::http::HeaderName::from_static(FLAGS);
        let short = of(all.clone(), &started(true, 200));
        let why = says(started(true, 500), &short).expect("they differ");
        assert!(why.contains("on --election-ms-min 200, not"), "{why}");
        assert_eq!(says(started(true, 200), &short), None);
        assert_eq!(
            says(started(false, 500), &of(all, &started(false, 200))),
            None
        );
    }
}
