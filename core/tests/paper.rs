//! Tests for the rules in the paper and thesis. Names start with the section: `p` for the paper,
//! `t` for the thesis.

mod elections;
mod figure_2;
mod figure_2_index;
mod log;
mod reads;

use crate::kit::*;
use raftwerk_core::*;

/// A cluster in `term` whose nodes have logs with these entry terms, after the bootstrap entry.
fn with_logs(logs: &[&[u64]], term: u64) -> Cluster {
    let mut cluster = Cluster::new(logs.len() as u64);
    for (at, terms) in logs.iter().enumerate() {
        let id = at as u64 + 1;
        let node = cluster.nodes.get_mut(&id).expect("known node");
        for entry_term in *terms {
            let index = node.disk.entries.len() as u64 + 1;
            node.disk.entries.push(Entry {
                id: LogId::new(*entry_term, index),
                body: EntryBody::Command(Payload::from(format!("{entry_term}.{index}").as_bytes())),
            });
        }
        node.disk.hard_state.term = Term(term);
        cluster.restart(id);
    }
    cluster
}
