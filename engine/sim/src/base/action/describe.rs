//! Human-readable descriptions of operations and actions.

use super::{Action, Op};
use crate::base::text::t;
use raftwerk_wire::view::{CommandView, show_bytes};
use std::fmt;

impl Op {
    /// The label of its log entry, such as `x=1`, or the key of a read.
    #[must_use]
    pub fn label(&self) -> String {
        match self.command().as_ref().and_then(CommandView::of) {
            Some(CommandView::Write(label)) => label,
            _ => show_bytes(self.key().as_bytes()),
        }
    }
}

impl fmt::Display for Op {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Op::Put { key, value } => write!(f, "put {key}={value}"),
            Op::Get { key, .. } => write!(f, "get {key}"),
            Op::Delete { key } => write!(f, "delete {key}"),
            Op::CompareAndSet {
                key,
                expect: Some(expect),
                value,
            } => {
                write!(f, "put {key}={value} if ={expect}")
            }
            Op::CompareAndSet {
                key,
                expect: None,
                value,
            } => {
                write!(f, "put {key}={value} if absent")
            }
        }
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Action::Crash(node) => f.write_str(&t!("action.crashes", node)),
            Action::Restart(node) => f.write_str(&t!("action.restarts", node)),
            Action::Freeze(node) => f.write_str(&t!("action.freezes", node)),
            Action::Thaw(node) => f.write_str(&t!("action.thaws", node)),
            Action::TimeOut(node) => f.write_str(&t!("action.times_out", node)),
            Action::Heartbeat(node) => f.write_str(&t!("action.sends_heartbeat", node)),
            Action::CompleteWrite(node) => f.write_str(&t!("action.disk_completes_write", node)),
            Action::StallDisk(node) => f.write_str(&t!("action.disk_hangs", node)),
            Action::ResumeDisk(node) => f.write_str(&t!("action.disk_goes", node)),
            Action::Isolate(node) => f.write_str(&t!("action.isolated", node)),
            Action::Reconnect(node) => f.write_str(&t!("action.reconnected", node)),
            Action::Cut { from, to } => f.write_str(&t!("action.cut", from, to)),
            Action::Restore { from, to } => f.write_str(&t!("action.restored", from, to)),
            Action::Partition(groups) => {
                let groups =
                    Vec::from_iter(groups.iter().map(|group| node_list(group))).join(" | ");
                f.write_str(&t!("action.partition", groups))
            }
            Action::Heal => f.write_str(t!("action.every_link_restored")),
            Action::Drop(id) => f.write_str(&t!("action.message_lost", id)),
            Action::Deliver(id) => f.write_str(&t!("action.message_arrives_now", id)),
            Action::Duplicate(id) => f.write_str(&t!("action.message_doubled", id)),
            Action::Hold(id) => f.write_str(&t!("action.message_held", id)),
            Action::Release(id) => f.write_str(&t!("action.message_goes", id)),
            Action::Transfer { node, to: None } => f.write_str(&t!("action.transfer", node)),
            Action::Transfer { node, to: Some(to) } => {
                f.write_str(&t!("action.transfer_to", node, to))
            }
            Action::Reconfigure {
                node,
                voters,
                learners,
            } => {
                f.write_str(&t!(
                    "action.reconfigure",
                    node,
                    voters = member_list(voters)
                ))?;
                if learners.is_empty() {
                    return Ok(());
                }
                write!(
                    f,
                    ", {}",
                    t!("action.learners", learners = member_list(learners))
                )
            }
            Action::Request { client, node, op } => {
                f.write_str(&t!("action.asks", client, node, op))
            }
            Action::Propose { node, .. } => f.write_str(&t!("action.proposes_change_ranges", node)),
            Action::ConfirmMap(node) => f.write_str(&t!("action.map_confirmed", node)),
            Action::CutOff(group) => f.write_str(&t!("action.cut_off", nodes = node_list(group))),
            Action::Rejoin(group) => f.write_str(&t!("action.rejoin", nodes = node_list(group))),
            Action::FailDisk(node) => f.write_str(&t!("action.disk_will_fail_write", node)),
            Action::RepairDisk(node) => f.write_str(&t!("action.repair_disk", node)),
            Action::StopFaults => f.write_str(t!("action.every_fault_ends")),
            Action::StopTransientFaults => f.write_str(t!("action.transient_faults_end")),
            Action::Join(node) => f.write_str(&t!("action.starts_with_empty_disk", node)),
            Action::Link { ends, quality } => {
                let link = match ends {
                    Some((a, b)) => t!("action.one_link", one = a, other = b),
                    None => t!("action.every_link").to_string(),
                };
                f.write_str(&match quality {
                    Some(quality) => t!("action.link_set", link, quality),
                    None => t!("action.link_reset", link),
                })
            }
            Action::Timeouts(Some(timeouts)) => f.write_str(&t!("action.timeouts", timeouts)),
            Action::Timeouts(None) => f.write_str(t!("action.timeouts_reset")),
            Action::AdaptTimeouts => f.write_str(t!("action.timeouts_adaptive")),
            Action::SetClockRate { node, rate } => {
                let rate = format!("{}.{:06}", rate / 1_000_000, rate % 1_000_000);
                f.write_str(&t!("action.clock_rate", node, rate))
            }
            Action::FillDisk { node, left } => {
                f.write_str(&t!("action.disk_bytes_left", node, left))
            }
            Action::CorruptRecord { node, before: 0 } => {
                f.write_str(&t!("action.corrupt_last", node))
            }
            Action::CorruptRecord { node, before } => {
                f.write_str(&t!("action.corrupt_record", node, before))
            }
            Action::Misdirect { node, before } => f.write_str(&t!(
                "action.misdirect",
                node,
                offset = before.saturating_add(1)
            )),
            Action::LoseWrite(node) => f.write_str(&t!("action.next_write_lost", node)),
            Action::CorruptVote(node) => f.write_str(&t!("action.corrupt_vote", node)),
            Action::CorruptSnapshot(node) => f.write_str(&t!("action.corrupt_snapshot", node)),
            Action::Clog { from, to } => f.write_str(&t!("action.clogged", from, to)),
            Action::Unclog { from, to } => f.write_str(&t!("action.releases_messages", from, to)),
            Action::Wipe(node) => f.write_str(&t!("action.disk_wiped_machine_comes", node)),
            Action::FreeDisk(node) => f.write_str(&t!("action.disk_space_again", node)),
            Action::JumpClock { node, by } => {
                f.write_str(&t!("action.clock_jump", node, ms = by / 1_000))
            }
        }
    }
}

impl Action {
    /// Explains the action's effect, unless its name already does.
    #[must_use]
    pub fn explanation(&self) -> Option<&'static str> {
        match self {
            Action::Clog { .. } => Some(t!("action.about_clog")),
            Action::Unclog { .. } => Some(t!("action.about_unclog")),
            Action::Heal => Some(t!("action.about_heal")),
            Action::Timeouts(_) | Action::AdaptTimeouts => Some(t!("action.about_timeouts")),
            Action::Join(_) => Some(t!("action.about_join")),
            _ => None,
        }
    }
}

/// Formats node IDs as `S1, S2`.
fn member_list(nodes: &[u64]) -> String {
    let names: Vec<String> = nodes.iter().map(|node| format!("S{node}")).collect();
    names.join(", ")
}

/// Formats node IDs as `S1 S2`.
fn node_list(nodes: &[u64]) -> String {
    let node_list: Vec<String> = nodes.iter().map(|node| format!("S{node}")).collect();
    node_list.join(" ")
}
