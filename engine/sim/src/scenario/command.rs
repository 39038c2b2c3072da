//! The text syntax of actions, used in a scenario's `do` list.
//!
//! Every [`Action`] round-trips through its text. Message IDs are hard to predict, so a [`Command`]
//! can also select messages by kind and link. Times are in microseconds.
//!
//! | command | effect |
//! |---|---|
//! | `crash 1`, `restart 1`, `freeze 1`, `thaw 1` | stops or resumes a process |
//! | `time-out 1`, `beat 1` | fires the election or heartbeat timer |
//! | `stall 1`, `resume 1`, `write 1` | stalls or resumes a disk, or completes its current write |
//! | `clock-rate 1 900000`, `clock-ahead 1 250000` | sets a clock's rate in ppm, or advances it |
//! | `fill-disk 1 500`, `free-disk 1` | limits free space in bytes, or lifts the limit |
//! | `wipe 1` | erases a disk; the machine returns with the next unused node ID |
//! | `rot 1 0`, `rot-snapshot 1` | corrupts a log record (counted from the end) or the snapshot |
//! | `rot-vote 1` | corrupts term and vote; the machine restarts with the next unused node ID |
//! | `misdirect 1 3`, `lose-write 1` | the next write lands 3 + 1 records early, or is lost |
//! | `isolate 1`, `reconnect 1`, `cut 1->2`, `restore 1->2` | cuts or restores links |
//! | `partition 1 2 \| 3 4 5`, `heal` | partitions or heals the network |
//! | `clog 1->2`, `unclog 1->2` | holds or releases all messages on a link |
//! | `link 1-2 100000 120000 50000 0` | sets minimum and maximum delay, and loss and duplication in ppm |
//! | `timeouts 150000 300000 50000` | restarts running nodes with this election timeout range and heartbeat |
//! | `timeouts adaptive` | restarts running nodes with adaptive timeouts |
//! | `join 6` | starts a node with an empty disk |
//! | `transfer 1 to 2`, `members 1: 1 2 3 learners 4` | transfers leadership or changes membership |
//! | `ask 1 at 2: put x=1` | sends a client request; also `if =0`, `if absent`, `delete x`, `get x stale` |
//! | `confirm 1`, `propose 1 WORD` | replays a sharded node's own range map read or proposal |
//! | `refused members 1: 1 2` | asserts that the command is rejected |
//!
//! `link all` sets the default for all other links. Without numbers, `link` and `timeouts` restore
//! the initial values.
//!
//! `drop`, `deliver`, `double`, `hold` and `release` take a message ID (`#7`) or a pattern
//! (`Append 1->2`, `any *->3`). A pattern selects all matching messages in flight; with `next`,
//! only the oldest; with `always`, all future ones until `always nothing`.

mod op;
mod show;

use super::error::{ScenarioError, syntax_error};
use crate::base::action::{Action, Op};
use raftwerk_wire::view::{LinkQuality, Timeouts};
pub use show::CommandText;
use std::fmt;

/// Selects messages by kind and link.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Pattern {
    /// The message kind, such as `Append`. `None` matches any kind.
    pub kind: Option<String>,
    /// The sender. `None` matches any node.
    pub from: Option<u64>,
    /// The receiver. `None` matches any node.
    pub to: Option<u64>,
}

/// An action on a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum MessageAction {
    /// Drop the message.
    Drop,
    /// Deliver the message now.
    Deliver,
    /// Send a second copy.
    Duplicate,
    /// Hold the message in flight.
    Hold,
    /// Release a held message.
    Release,
}

/// A parsed command.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Command {
    /// A single action.
    Act(Action),
    /// Applies to every matching message in flight, oldest first.
    Each(MessageAction, Pattern),
    /// Applies to the oldest matching message in flight.
    Next(MessageAction, Pattern),
    /// An action on every matching message from now on.
    Always(MessageAction, Pattern),
    /// Cancels all `always` commands.
    CancelAlways,
    /// An action that must be rejected and have no effect.
    Rejected(Action),
}

/// One example of each command, for error messages and documentation. Lesson files use the
/// keywords, so they cannot change. The less obvious ones are:
///
/// - `beat` sends a heartbeat, `write` completes a disk write, and `ask` is a client request.
/// - `rot` corrupts data on disk (bit rot), and `mend-disk` cancels `fail-disk`.
/// - `calm` ends all faults. With `calm-but-gone`, a permanently failed node stays down.
pub const COMMANDS: &[&str] = &[
    "crash 1",
    "restart 1",
    "freeze 1",
    "thaw 1",
    "time-out 1",
    "beat 1",
    "write 1",
    "stall 1",
    "resume 1",
    "isolate 1",
    "reconnect 1",
    "cut 1->2",
    "restore 1->2",
    "clog 1->2",
    "unclog 1->2",
    "partition 1 2 | 3 4 5",
    "link 1-2 100000 120000 50000 0",
    "link all",
    "timeouts 150000 300000 50000",
    "timeouts",
    "timeouts adaptive",
    "join 6",
    "heal",
    "cut-off 1 2",
    "rejoin 1 2",
    "fail-disk 1",
    "mend-disk 1",
    "fill-disk 1 500",
    "free-disk 1",
    "wipe 1",
    "rot 1 0",
    "misdirect 1 3",
    "lose-write 1",
    "rot-vote 1",
    "rot-snapshot 1",
    "clock-rate 1 900000",
    "clock-ahead 1 250000",
    "calm",
    "calm-but-gone",
    "transfer 1",
    "transfer 1 to 2",
    "members 1: 1 2 3",
    "members 1: 1 2 3 learners 4",
    "ask 1 at 2: put x=1",
    "ask 1 at 2: put x=1 if =0",
    "ask 1 at 2: put x=1 if absent",
    "ask 1 at 2: delete x",
    "ask 1 at 2: get x",
    "ask 1 at 2: get x stale",
    "drop #7",
    "deliver #7",
    "double #7",
    "hold #7",
    "release #7",
    "drop Append 1->2",
    "next drop Append 1->*",
    "always hold any *->3",
    "always nothing",
    "refused members 1: 1 2",
];

impl MessageAction {
    const ALL: [(MessageAction, &'static str); 5] = [
        (MessageAction::Drop, "drop"),
        (MessageAction::Deliver, "deliver"),
        (MessageAction::Duplicate, "double"),
        (MessageAction::Hold, "hold"),
        (MessageAction::Release, "release"),
    ];

    /// The command keyword.
    #[must_use]
    pub fn name(self) -> &'static str {
        let found = MessageAction::ALL
            .iter()
            .find(|(action, _)| *action == self);
        found.map_or("", |(_, name)| name)
    }

    fn parse(word: &str) -> Option<MessageAction> {
        let found = MessageAction::ALL.iter().find(|(_, name)| *name == word);
        found.map(|(action, _)| *action)
    }

    /// The action for the message with this ID.
    #[must_use]
    pub fn on(self, id: u64) -> Action {
        match self {
            MessageAction::Drop => Action::Drop(id),
            MessageAction::Deliver => Action::Deliver(id),
            MessageAction::Duplicate => Action::Duplicate(id),
            MessageAction::Hold => Action::Hold(id),
            MessageAction::Release => Action::Release(id),
        }
    }
}

impl Pattern {
    /// Whether a message matches.
    #[must_use]
    pub fn matches(&self, kind: &str, from: u64, to: u64) -> bool {
        self.kind.as_ref().is_none_or(|expected| expected == kind)
            && self.from.is_none_or(|expected| expected == from)
            && self.to.is_none_or(|expected| expected == to)
    }

    /// Parses a kind and a link, such as `Append 1->2` or `any *->3`.
    ///
    /// # Errors
    /// Describes the expected syntax.
    pub fn read(text: &str) -> Result<Pattern, ScenarioError> {
        let (kind, link) = text
            .trim()
            .split_once(' ')
            .ok_or_else(|| syntax_error("write Append 1->2"))?;
        Pattern::parse(kind, link.trim())
    }

    fn parse(kind: &str, link: &str) -> Result<Pattern, ScenarioError> {
        let (from, to) = link.split_once("->").ok_or_else(|| {
            syntax_error(format!(
                "{link:?} is not a link; write 1->2, or * for any node"
            ))
        })?;
        let endpoint = |text: &str| match text {
            "*" => Ok(None),
            text => number(text).map(Some),
        };
        Ok(Pattern {
            kind: (kind != "any").then(|| kind.to_string()),
            from: endpoint(from)?,
            to: endpoint(to)?,
        })
    }
}

impl fmt::Display for Pattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let endpoint = |node: Option<u64>| node.map_or("*".to_string(), |node| node.to_string());
        let kind = self.kind.as_deref().unwrap_or("any");
        write!(f, "{kind} {}->{}", endpoint(self.from), endpoint(self.to))
    }
}

fn number(text: &str) -> Result<u64, ScenarioError> {
    text.parse().map_err(|_| {
        syntax_error(format!(
            "{text:?} is not a number; nodes and clients are numbered 1, 2, 3"
        ))
    })
}

fn numbers<'a>(words: impl IntoIterator<Item = &'a str>) -> Result<Vec<u64>, ScenarioError> {
    words.into_iter().map(number).collect()
}

impl Command {
    /// Parses a command.
    ///
    /// # Errors
    /// Describes the problem and the expected syntax.
    pub fn parse(line: &str) -> Result<Command, ScenarioError> {
        let words: Vec<&str> = line.split_whitespace().collect();
        let fail = |err: ScenarioError| err.while_parsing(line);
        match words.as_slice() {
            // `always nothing` cancels all earlier `always` commands.
            ["always", "nothing"] => Ok(Command::CancelAlways),
            // `refused ACTION` asserts that the simulator rejects the action.
            ["refused", ..] => {
                let (_, rest) = line.trim().split_at("refused".len());
                Action::parse(rest).map(Command::Rejected)
            }
            ["always", action, kind, link] => pattern(action, kind, link)
                .map(|(action, pattern)| Command::Always(action, pattern))
                .map_err(fail),
            ["next", action, kind, link] => pattern(action, kind, link)
                .map(|(action, pattern)| Command::Next(action, pattern))
                .map_err(fail),
            [action, kind, link] if MessageAction::parse(action).is_some() => {
                pattern(action, kind, link)
                    .map(|(action, pattern)| Command::Each(action, pattern))
                    .map_err(fail)
            }
            _ => Action::parse(line).map(Command::Act),
        }
    }
}

fn pattern(
    action: &str,
    kind: &str,
    link: &str,
) -> Result<(MessageAction, Pattern), ScenarioError> {
    let hint = "write drop, deliver, double, hold or release";
    let action = MessageAction::parse(action)
        .ok_or_else(|| syntax_error(format!("{action:?} is not an action on messages; {hint}")))?;
    Ok((action, Pattern::parse(kind, link)?))
}

impl Action {
    /// Parses an action; see [`COMMANDS`].
    ///
    /// # Errors
    /// Describes the problem and the expected syntax.
    pub fn parse(line: &str) -> Result<Action, ScenarioError> {
        let (keyword, rest) = line.trim().split_once(' ').unwrap_or((line.trim(), ""));
        let rest = rest.trim();
        let parsed = match keyword {
            "cut" => parse_link(rest).map(|(from, to)| Action::Cut { from, to }),
            "restore" => parse_link(rest).map(|(from, to)| Action::Restore { from, to }),
            "clog" => parse_link(rest).map(|(from, to)| Action::Clog { from, to }),
            "unclog" => parse_link(rest).map(|(from, to)| Action::Unclog { from, to }),
            "partition" => rest
                .split('|')
                .map(|group| numbers(group.split_whitespace()))
                .collect::<Result<_, _>>()
                .map(Action::Partition),
            "cut-off" => numbers(rest.split_whitespace()).map(Action::CutOff),
            "rejoin" => numbers(rest.split_whitespace()).map(Action::Rejoin),
            // `calm` ends all faults. `calm-but-gone` does too, except that a node that is gone
            // (has failed permanently) stays down. Lesson files use these keywords, so they cannot
            // change.
            "calm" if rest.is_empty() => Ok(Action::StopFaults),
            "calm-but-gone" if rest.is_empty() => Ok(Action::StopTransientFaults),
            "heal" if rest.is_empty() => Ok(Action::Heal),
            "link" => parse_link_quality(rest),
            "timeouts" => parse_timeouts(rest),
            "transfer" => parse_transfer(rest),
            "members" => parse_members(rest),
            "ask" => parse_request(rest),
            "clock-rate" => parse_node_and_amount(rest).map(|(node, rate)| {
                let rate = u32::try_from(rate).unwrap_or(u32::MAX);
                Action::SetClockRate { node, rate }
            }),
            "fill-disk" => {
                parse_node_and_amount(rest).map(|(node, left)| Action::FillDisk { node, left })
            }
            // Bit rot. `before` counts log records back from the end of the log.
            "rot" => parse_node_and_amount(rest)
                .map(|(node, before)| Action::CorruptRecord { node, before }),
            "misdirect" => {
                parse_node_and_amount(rest).map(|(node, before)| Action::Misdirect { node, before })
            }
            "propose" => {
                let (node, entry) = rest.split_once(' ').unwrap_or((rest, ""));
                let entry = entry.to_string();
                number(node).map(|node| Action::Propose { node, entry })
            }
            "clock-ahead" => {
                parse_node_and_amount(rest).map(|(node, by)| Action::JumpClock { node, by })
            }
            keyword if MessageAction::parse(keyword).is_some() => {
                parse_message_id(rest).map(|id| {
                    let action = MessageAction::parse(keyword).unwrap_or(MessageAction::Deliver);
                    action.on(id)
                })
            }
            keyword => parse_node_action(keyword, rest),
        };
        parsed.map_err(|err| err.while_parsing(line))
    }
}

/// Parses the commands whose only argument is a node ID.
fn parse_node_action(keyword: &str, rest: &str) -> Result<Action, ScenarioError> {
    let constructor = match keyword {
        "crash" => Action::Crash,
        "restart" => Action::Restart,
        "freeze" => Action::Freeze,
        "thaw" => Action::Thaw,
        "time-out" => Action::TimeOut,
        "beat" => Action::Heartbeat,
        "write" => Action::CompleteWrite,
        "stall" => Action::StallDisk,
        "resume" => Action::ResumeDisk,
        "fail-disk" => Action::FailDisk,
        "mend-disk" => Action::RepairDisk,
        "free-disk" => Action::FreeDisk,
        "wipe" => Action::Wipe,
        "join" => Action::Join,
        "confirm" => Action::ConfirmMap,
        "lose-write" => Action::LoseWrite,
        "rot-vote" => Action::CorruptVote,
        "rot-snapshot" => Action::CorruptSnapshot,
        "isolate" => Action::Isolate,
        "reconnect" => Action::Reconnect,
        _ => {
            return Err(syntax_error(format!(
                "unknown command; the commands are: {}",
                COMMANDS.join(", ")
            )));
        }
    };
    number(rest).map(constructor)
}

/// Parses the two arguments of a command such as `clock-rate 1 900000`.
fn parse_node_and_amount(text: &str) -> Result<(u64, u64), ScenarioError> {
    let usage = "write the node and a number, clock-rate 1 900000";
    let (node, amount) = text.split_once(' ').ok_or_else(|| syntax_error(usage))?;
    Ok((number(node)?, number(amount.trim())?))
}

fn parse_link(text: &str) -> Result<(u64, u64), ScenarioError> {
    let (from, to) = text
        .split_once("->")
        .ok_or_else(|| syntax_error("a direction is written 1->2"))?;
    Ok((number(from.trim())?, number(to.trim())?))
}

fn parse_message_id(text: &str) -> Result<u64, ScenarioError> {
    let digits = text.strip_prefix('#').ok_or_else(|| {
        syntax_error("a message is named by its number, #7, or by kind and link, Append 1->2")
    })?;
    number(digits)
}

fn parse_link_quality(text: &str) -> Result<Action, ScenarioError> {
    let usage = "write link 1-2 100000 120000 50000 0: shortest and longest time, lost and doubled of a \
                 million; or link all";
    let mut words = text.split_whitespace();
    let ends = match words.next().ok_or_else(|| syntax_error(usage))? {
        "all" => None,
        link => {
            let (a, b) = link.split_once('-').ok_or_else(|| syntax_error(usage))?;
            Some((number(a)?, number(b)?))
        }
    };
    // An oversized rate saturates, and is rejected when the action is performed.
    let rate = |rate: u64| u32::try_from(rate).unwrap_or(u32::MAX);
    let quality = match numbers(words)?.as_slice() {
        [] => None,
        [min, max, lost, duplicated] => Some(LinkQuality {
            delay_min: *min,
            delay_max: *max,
            loss_per_million: rate(*lost),
            duplicate_per_million: rate(*duplicated),
        }),
        _ => return Err(syntax_error(usage)),
    };
    Ok(Action::Link { ends, quality })
}

fn parse_timeouts(text: &str) -> Result<Action, ScenarioError> {
    if text.trim() == "adaptive" {
        return Ok(Action::AdaptTimeouts);
    }
    match numbers(text.split_whitespace())?.as_slice() {
        [] => Ok(Action::Timeouts(None)),
        [min, max, heartbeat] => Ok(Action::Timeouts(Some(Timeouts {
            election_min: *min,
            election_max: *max,
            heartbeat: *heartbeat,
        }))),
        _ => Err(syntax_error(
            "write timeouts 150000 300000 50000: shortest, longest, heartbeat",
        )),
    }
}

fn parse_transfer(text: &str) -> Result<Action, ScenarioError> {
    let (node, to) = match text.split_once(" to ") {
        Some((node, to)) => (node, Some(number(to.trim())?)),
        None => (text, None),
    };
    let node = number(node.trim())?;
    Ok(Action::Transfer { node, to })
}

fn parse_members(text: &str) -> Result<Action, ScenarioError> {
    let (node, lists) = text
        .split_once(':')
        .ok_or_else(|| syntax_error("write members 1: 1 2 3, or members 1: 1 2 learners 3"))?;
    let (voters, learners) = lists.split_once("learners").unwrap_or((lists, ""));
    Ok(Action::Reconfigure {
        node: number(node.trim())?,
        voters: numbers(voters.split_whitespace())?,
        learners: numbers(learners.split_whitespace())?,
    })
}

fn parse_request(text: &str) -> Result<Action, ScenarioError> {
    let usage = "write ask 1 at 2: put x=1";
    let (route, rest) = text.split_once(':').ok_or_else(|| syntax_error(usage))?;
    let (client, node) = route
        .split_once(" at ")
        .ok_or_else(|| syntax_error(usage))?;
    Ok(Action::Request {
        client: number(client.trim())?,
        node: number(node.trim())?,
        op: Op::parse(rest)?,
    })
}
