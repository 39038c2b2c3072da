//! Remembers when each write entered and left a node's log, to explain a wrong acknowledgment.

use super::COMMAND_FORMAT;
use crate::cluster::Step;
use crate::protocol::{Node, Request, common_prefix};
use std::collections::BTreeMap;

/// The step numbers of one node's writes, by key and value.
#[derive(Default)]
pub struct WriteHistory {
    appended: BTreeMap<(i64, i64), usize>,
    /// With the verb for what happened.
    removed: BTreeMap<(i64, i64), (usize, &'static str)>,
}

impl WriteHistory {
    pub fn record(&mut self, step: &Step) {
        let (_, before, after) = step.parts();
        let kept = common_prefix(&before.log, &after.log);
        let verb = if after.log.len() > kept {
            "overwritten"
        } else {
            "deleted"
        };
        for write in before.log[kept..].iter().filter_map(|entry| entry.write) {
            self.removed.insert(write, (step.number, verb));
        }
        for write in after.log[kept..].iter().filter_map(|entry| entry.write) {
            self.appended.insert(write, step.number);
        }
    }

    /// Why the node's log lacks a write that it has acknowledged.
    pub fn explain_absence(&self, node: Node, request: Request) -> String {
        let write = request.value.map(|value| (request.key, value));
        match write.and_then(|write| self.appended.get(&write).zip(self.removed.get(&write))) {
            Some((appended, (removed, verb))) => format!(
                "{node} appended it in step {appended}, but the entry was {verb} in step {removed}.\n\
                 Another entry can take a request's index. Keep the `msg_id` in the entry's `command`, and \
                 respond only if the applied entry has the `msg_id` of the waiting request."
            ),
            None => format!(
                "It has never been in {node}'s log: the entry is missing or malformed. {COMMAND_FORMAT}"
            ),
        }
    }
}
