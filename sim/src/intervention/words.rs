//! Human-readable descriptions of operations and actions.

use super::{Intervention, Op};
use crate::text::t;
use std::fmt;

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

impl fmt::Display for Intervention {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Intervention::Crash(node) => f.write_str(&t!("action.crashes", node)),
            Intervention::Restart(node) => f.write_str(&t!("action.restarts", node)),
            Intervention::Freeze(node) => f.write_str(&t!("action.freezes", node)),
            Intervention::Thaw(node) => f.write_str(&t!("action.thaws", node)),
            Intervention::TimeOut(node) => f.write_str(&t!("action.times_out", node)),
            Intervention::Beat(node) => f.write_str(&t!("action.sends_heartbeat", node)),
            Intervention::CompleteWrite(node) => {
                f.write_str(&t!("action.disk_completes_write", node))
            }
            Intervention::StallDisk(node) => f.write_str(&t!("action.disk_hangs", node)),
            Intervention::ResumeDisk(node) => f.write_str(&t!("action.disk_goes", node)),
            Intervention::Isolate(node) => f.write_str(&t!("action.isolated", node)),
            Intervention::Reconnect(node) => f.write_str(&t!("action.reconnected", node)),
            Intervention::Cut { from, to } => f.write_str(&t!("action.cut", from, to)),
            Intervention::Restore { from, to } => f.write_str(&t!("action.restored", from, to)),
            Intervention::Partition(groups) => {
                let groups = Vec::from_iter(groups.iter().map(|group| names(group))).join(" | ");
                f.write_str(&t!("action.partition", groups))
            }
            Intervention::Heal => f.write_str(t!("action.every_link_restored")),
            Intervention::Drop(id) => f.write_str(&t!("action.message_lost", id)),
            Intervention::Deliver(id) => f.write_str(&t!("action.message_arrives_now", id)),
            Intervention::Duplicate(id) => f.write_str(&t!("action.message_doubled", id)),
            Intervention::Hold(id) => f.write_str(&t!("action.message_held", id)),
            Intervention::Release(id) => f.write_str(&t!("action.message_goes", id)),
            Intervention::Transfer { node, to: None } => f.write_str(&t!("action.transfer", node)),
            Intervention::Transfer { node, to: Some(to) } => {
                f.write_str(&t!("action.transfer_to", node, to))
            }
            Intervention::Reconfigure {
                node,
                voters,
                learners,
            } => {
                f.write_str(&t!("action.reconfigure", node, voters = names(voters)))?;
                if learners.is_empty() {
                    return Ok(());
                }
                write!(f, ", {}", t!("action.learners", learners = names(learners)))
            }
            Intervention::Ask { client, node, op } => {
                f.write_str(&t!("action.asks", client, node, op))
            }
            Intervention::Propose { node, .. } => {
                f.write_str(&t!("action.proposes_change_ranges", node))
            }
            Intervention::Confirm(node) => f.write_str(&t!("action.map_confirmed", node)),
            Intervention::CutOff(group) => f.write_str(&t!("action.cut_off", nodes = names(group))),
            Intervention::Rejoin(group) => f.write_str(&t!("action.rejoin", nodes = names(group))),
            Intervention::FailDisk(node) => f.write_str(&t!("action.disk_will_fail_write", node)),
            Intervention::MendDisk(node) => f.write_str(&t!("action.repair_disk", node)),
            Intervention::Calm => f.write_str(t!("action.every_fault_ends")),
            Intervention::CalmButGone => f.write_str(t!("action.transient_faults_end")),
            Intervention::Join(node) => f.write_str(&t!("action.starts_with_empty_disk", node)),
            Intervention::Link { ends, quality } => {
                let link = match ends {
                    Some((one, other)) => t!("action.one_link", one, other),
                    None => t!("action.every_link").to_string(),
                };
                f.write_str(&match quality {
                    Some(quality) => t!("action.link_set", link, quality),
                    None => t!("action.link_reset", link),
                })
            }
            Intervention::Timeouts(Some(timeouts)) => f.write_str(&t!("action.timeouts", timeouts)),
            Intervention::Timeouts(None) => f.write_str(t!("action.timeouts_reset")),
            Intervention::RunClock { node, rate } => {
                let rate = format!("{}.{:06}", rate / 1_000_000, rate % 1_000_000);
                f.write_str(&t!("action.clock_rate", node, rate))
            }
            Intervention::FillDisk { node, left } => {
                f.write_str(&t!("action.disk_bytes_left", node, left))
            }
            Intervention::Rot { node, before: 0 } => f.write_str(&t!("action.corrupt_last", node)),
            Intervention::Rot { node, before } => {
                f.write_str(&t!("action.corrupt_record", node, before))
            }
            Intervention::Misdirect { node, before } => {
                f.write_str(&t!("action.misdirect", node, offset = before + 1))
            }
            Intervention::LoseWrite(node) => f.write_str(&t!("action.next_write_lost", node)),
            Intervention::RotVote(node) => f.write_str(&t!("action.corrupt_vote", node)),
            Intervention::RotSnapshot(node) => f.write_str(&t!("action.corrupt_snapshot", node)),
            Intervention::Clog { from, to } => f.write_str(&t!("action.clogged", from, to)),
            Intervention::Unclog { from, to } => {
                f.write_str(&t!("action.releases_messages", from, to))
            }
            Intervention::Wipe(node) => f.write_str(&t!("action.disk_wiped_machine_comes", node)),
            Intervention::FreeDisk(node) => f.write_str(&t!("action.disk_space_again", node)),
            Intervention::JumpClock { node, by } => {
                f.write_str(&t!("action.clock_jump", node, ms = by / 1_000))
            }
        }
    }
}

impl Intervention {
    /// Explains the action's effect, unless its name already does.
    #[must_use]
    pub fn meaning(&self) -> Option<&'static str> {
        match self {
            Intervention::Clog { .. } => Some(t!("action.about_clog")),
            Intervention::Unclog { .. } => Some(t!("action.about_unclog")),
            Intervention::Heal => Some(t!("action.about_heal")),
            Intervention::Timeouts(_) => Some(t!("action.about_timeouts")),
            Intervention::Join(_) => Some(t!("action.about_join")),
            _ => None,
        }
    }
}

/// `S1 S2`.
fn names(nodes: &[u64]) -> String {
    let names: Vec<String> = nodes.iter().map(|node| format!("S{node}")).collect();
    names.join(" ")
}
