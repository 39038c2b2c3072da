//! Recovery from log corruption (FAST 2018). A node is *suspect* until it has recovered the lost
//! entries.
//!
//! `restrictions` tests what it may do meanwhile, `trust` when that ends, and `leader` how the
//! leader treats it.

mod leader;
mod restrictions;
mod trust;

use crate::kit::*;
use raftwerk_core::*;

/// S1 leads term 1, and all have "a" at 3 and "b" at 4 on disk and know them to be committed.
fn cluster_with_b_at_index_4(size: u64) -> Cluster {
    let mut cluster = Cluster::new(size);
    cluster.elect(S1);
    cluster.commit_all(S1, &["a", "b"]);
    cluster
}

/// Sends a vote or pre-vote request to `voter`, and returns whether it was granted.
fn request_vote(
    cluster: &mut Cluster,
    voter: u64,
    from: u64,
    term: Term,
    body: Body,
) -> Option<bool> {
    cluster.messages.clear();
    cluster.inject(from, voter, term, body);
    let reply = cluster
        .messages
        .iter()
        .find_map(|message| match message.body {
            Body::VoteReply { granted } | Body::PreVoteReply { granted, .. } => Some(granted),
            _ => None,
        });
    cluster.messages.clear();
    reply
}
