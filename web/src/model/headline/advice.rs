//! The next step to suggest.

use super::{Situation, Suggestion, Tried};
use crate::base::text::t;
use crate::model::{entry, nodes};
use raftwerk_wire::view::OperationView;

impl<'a> Situation<'a> {
    fn latest_operation(self) -> Option<&'a OperationView> {
        let clients = self.view.clients.iter();
        let operations =
            clients.filter_map(|client| client.current.as_ref().or(client.done.last()));
        operations.max_by_key(|op| op.started)
    }

    /// Returns the advice text and the button to highlight. Repairing a fault comes first, then
    /// whatever the user has not tried yet.
    pub(super) fn next_step(self, tried: Tried) -> (String, Option<Suggestion>) {
        let leaders = nodes::leaders(self.view);
        let latest = self.latest_operation();
        let has_down_nodes = !self.down().is_empty();
        let has_majority = self.running().any(|node| self.has_quorum(node));
        let (advice, suggestion) = if !self.view.cuts.is_empty() {
            // An uncommitted write on the older of two leaders will be overwritten after healing.
            let stale_write = leaders
                .get(1)
                .and_then(|older| self.last_pending_write(older));
            match (stale_write, &leaders[..]) {
                (Some(write), _) => {
                    return (
                        t!("advice.heal_entry", entry = entry::label(write)),
                        Some(Suggestion::Heal),
                    );
                }
                // The leader is cut off. Suggest a write to it, unless one is already pending.
                (_, [leader])
                    if has_majority
                        && !self.has_quorum(leader)
                        && latest.is_none_or(|op| op.ended.is_some()) =>
                {
                    (t!("advice.write_minority"), Some(Suggestion::Write))
                }
                (_, [leader]) if has_majority && !self.has_quorum(leader) => {
                    (t!("advice.watch_majority"), None)
                }
                _ => (t!("advice.heal"), Some(Suggestion::Heal)),
            }
        } else if !has_majority {
            (t!("advice.restart"), None)
        } else if leaders.len() != 1
            || self.conflicting_write(leaders[0]).is_some()
            || latest.is_some_and(|op| op.ended.is_none() || self.is_committing_no_op(leaders[0]))
        {
            // An election, a log repair or a request is in progress, so let the user watch it. A
            // new leader's uncommitted no-op counts too, but does not delay the very first write.
            ("", None)
        } else if latest.is_none() && !self.view.clients.is_empty() {
            (t!("advice.write"), Some(Suggestion::Write))
        } else if !tried.crash {
            (t!("advice.crash"), Some(Suggestion::Crash))
        } else if !tried.partition {
            (t!("advice.partition"), Some(Suggestion::Partition))
        } else if latest.is_some_and(|op| op.mode.is_none()) {
            // The latest operation was a write, since only reads have a mode.
            (t!("advice.read"), Some(Suggestion::Read))
        } else if has_down_nodes {
            (t!("advice.restart"), None)
        } else {
            (t!("advice.explore"), None)
        };
        (advice.to_string(), suggestion)
    }
}
