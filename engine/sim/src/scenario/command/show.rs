//! Formats actions as commands.

use crate::base::action::{Action, Op};
use std::fmt;

/// Displays an action in the syntax that [`Action::parse`] accepts.
pub struct CommandText<'a>(pub &'a Action);

impl fmt::Display for CommandText<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let list = |nodes: &[u64]| {
            let words: Vec<String> = nodes.iter().map(u64::to_string).collect();
            words.join(" ")
        };
        match self.0 {
            Action::Crash(node) => write!(f, "crash {node}"),
            Action::Restart(node) => write!(f, "restart {node}"),
            Action::Freeze(node) => write!(f, "freeze {node}"),
            Action::Thaw(node) => write!(f, "thaw {node}"),
            Action::TimeOut(node) => write!(f, "time-out {node}"),
            Action::Heartbeat(node) => write!(f, "beat {node}"),
            Action::CompleteWrite(node) => write!(f, "write {node}"),
            Action::StallDisk(node) => write!(f, "stall {node}"),
            Action::ResumeDisk(node) => write!(f, "resume {node}"),
            Action::Isolate(node) => write!(f, "isolate {node}"),
            Action::Reconnect(node) => write!(f, "reconnect {node}"),
            Action::Cut { from, to } => write!(f, "cut {from}->{to}"),
            Action::Restore { from, to } => write!(f, "restore {from}->{to}"),
            Action::Partition(groups) => {
                let groups: Vec<String> = groups.iter().map(|group| list(group)).collect();
                write!(f, "partition {}", groups.join(" | "))
            }
            Action::CutOff(group) => write!(f, "cut-off {}", list(group)),
            Action::Rejoin(group) => write!(f, "rejoin {}", list(group)),
            Action::FailDisk(node) => write!(f, "fail-disk {node}"),
            // Lesson files use these keywords, so they stay even where the action has another name.
            Action::RepairDisk(node) => write!(f, "mend-disk {node}"),
            Action::StopFaults => f.write_str("calm"),
            // Calm, except that a node that is gone (has failed permanently) stays down.
            Action::StopTransientFaults => f.write_str("calm-but-gone"),
            // The rate is in parts per million.
            Action::SetClockRate { node, rate } => write!(f, "clock-rate {node} {rate}"),
            Action::FillDisk {
                node,
                left: free_bytes,
            } => write!(f, "fill-disk {node} {free_bytes}"),
            // `rot` is short for bit rot.
            Action::CorruptRecord {
                node,
                before: records_from_end,
            } => write!(f, "rot {node} {records_from_end}"),
            Action::Misdirect {
                node,
                before: records_skipped,
            } => write!(f, "misdirect {node} {records_skipped}"),
            Action::Clog { from, to } => write!(f, "clog {from}->{to}"),
            Action::Unclog { from, to } => write!(f, "unclog {from}->{to}"),
            Action::CorruptVote(node) => write!(f, "rot-vote {node}"),
            Action::CorruptSnapshot(node) => write!(f, "rot-snapshot {node}"),
            Action::LoseWrite(node) => write!(f, "lose-write {node}"),
            Action::Wipe(node) => write!(f, "wipe {node}"),
            Action::FreeDisk(node) => write!(f, "free-disk {node}"),
            Action::JumpClock { node, by: micros } => write!(f, "clock-ahead {node} {micros}"),
            Action::Join(node) => write!(f, "join {node}"),
            Action::Link { ends, quality } => {
                match ends {
                    Some((a, b)) => write!(f, "link {a}-{b}")?,
                    None => f.write_str("link all")?,
                }
                quality.map_or(Ok(()), |quality| {
                    let min = quality.delay_min;
                    let max = quality.delay_max;
                    let lost = quality.loss_per_million;
                    let duplicated = quality.duplicate_per_million;
                    write!(f, " {min} {max} {lost} {duplicated}")
                })
            }
            Action::AdaptTimeouts => f.write_str("timeouts adaptive"),
            Action::Timeouts(None) => f.write_str("timeouts"),
            Action::Timeouts(Some(timeouts)) => {
                let min = timeouts.election_min;
                let max = timeouts.election_max;
                write!(f, "timeouts {min} {max} {}", timeouts.heartbeat)
            }
            Action::Propose { node, entry } => write!(f, "propose {node} {entry}"),
            // The node confirms that its routing table (range map) is current.
            Action::ConfirmMap(node) => write!(f, "confirm {node}"),
            Action::Heal => f.write_str("heal"),
            Action::Drop(id) => write!(f, "drop #{id}"),
            Action::Deliver(id) => write!(f, "deliver #{id}"),
            Action::Duplicate(id) => write!(f, "double #{id}"),
            Action::Hold(id) => write!(f, "hold #{id}"),
            Action::Release(id) => write!(f, "release #{id}"),
            Action::Transfer { node, to: None } => write!(f, "transfer {node}"),
            Action::Transfer { node, to: Some(to) } => write!(f, "transfer {node} to {to}"),
            Action::Reconfigure {
                node,
                voters,
                learners,
            } => {
                write!(f, "members {node}: {}", list(voters))?;
                if learners.is_empty() {
                    Ok(())
                } else {
                    write!(f, " learners {}", list(learners))
                }
            }
            Action::Request { client, node, op } => {
                write!(f, "ask {client} at {node}: ")?;
                match op {
                    Op::Get { key, mode } => write!(f, "get {key} {}", mode.name()),
                    Op::Delete { key } => write!(f, "delete {key}"),
                    // All other operations are displayed in the form that is parsed.
                    op => op.fmt(f),
                }
            }
        }
    }
}
