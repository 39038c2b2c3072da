//! Receiving snapshots (paper 7 and Figure 13).

mod concurrency;
mod contents;
mod writes;

use crate::kit::*;
use raftwerk_core::trace::{IgnoreReason, InstallReason, Kind, Pace, Role, SnapshotUseless};
use raftwerk_core::*;

/// The durable indexes that a node acknowledges in its replies in flight.
fn replies(cluster: &Cluster, from: u64) -> Vec<Index> {
    let messages = cluster
        .messages
        .iter()
        .filter(|message| message.from == NodeId(from));
    let durable = |message: &Message| match message.body {
        Body::SnapshotReply { matched, .. } => Some(matched),
        Body::AppendReply {
            result: AppendResult::Accepted { durable, .. },
            ..
        } => Some(durable),
        _ => None,
    };
    messages.filter_map(durable).collect()
}
