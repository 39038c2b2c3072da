//! Actions that change a run: faults, message manipulation and client operations. Each counts as
//! one event.
//!
//! A run is its setup plus its actions, so actions are plain data that can be stored in a file or
//! URL and mean the same everywhere. Node, client and message IDs are validated when an action is
//! applied. An invalid action returns an error and changes nothing.

mod describe;
pub(crate) mod entry;
mod error;

pub use error::ActionError;
use raftwerk_kv::{Command, Expect};
use raftwerk_wire::client::ReadMode;
use raftwerk_wire::view::{LinkQuality, Timeouts};
use serde::{Deserialize, Serialize};

/// A key-value operation that a simulated client sends.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Op {
    /// Set a key.
    Put {
        /// The key to operate on.
        key: String,
        /// The value.
        value: String,
    },
    /// Read a key.
    Get {
        /// The key to operate on.
        key: String,
        /// The consistency mode.
        mode: ReadMode,
    },
    /// Remove a key.
    Delete {
        /// The key to operate on.
        key: String,
    },
    /// Set a key if it has the expected value.
    CompareAndSet {
        /// The key to operate on.
        key: String,
        /// The expected value; `None`: the key must be absent.
        expect: Option<String>,
        /// The new value.
        value: String,
    },
}

/// An external action on a run.
///
/// A run shared as a URL stores a variant by its position, and a run file stores it by its name. So
/// add new variants at the end, and keep the serialized names.
///
/// A bare number is a node ID or, for message actions, a message ID.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Action {
    /// Crash a node, losing its unsynced writes.
    Crash(u64),
    /// Start a crashed node from its disk.
    Restart(u64),
    /// Pause a node without losing any state.
    Freeze(u64),
    /// Resume a frozen node.
    Thaw(u64),
    /// Fire a node's election timer now.
    TimeOut(u64),
    /// Fire a leader's heartbeat timer now.
    #[serde(rename = "Beat", alias = "Heartbeat")]
    Heartbeat(u64),
    /// Complete a node's pending write now, even if its disk is stalled.
    CompleteWrite(u64),
    /// Stall a node's disk, so that no write completes (pitfall D8).
    StallDisk(u64),
    /// Resume a stalled disk.
    ResumeDisk(u64),
    /// Cut both directions of every link of a node.
    Isolate(u64),
    /// Restore both directions of every link of a node.
    Reconnect(u64),
    /// Cut one direction between two nodes.
    Cut {
        /// The sender.
        from: u64,
        /// The receiver.
        to: u64,
    },
    /// Undo a cut of one direction.
    Restore {
        /// The sender.
        from: u64,
        /// The receiver.
        to: u64,
    },
    /// Cut all links between groups; the remaining nodes form another group.
    Partition(Vec<Vec<u64>>),
    /// Undo every cut; clogged links release their messages.
    Heal,
    /// Drop an in-flight message.
    Drop(u64),
    /// Deliver an in-flight message now.
    Deliver(u64),
    /// Duplicate an in-flight message.
    Duplicate(u64),
    /// Hold an in-flight message until it is released.
    Hold(u64),
    /// Release a held message; it arrives after the shortest delay.
    Release(u64),
    /// Ask a node to transfer leadership.
    Transfer {
        /// The node that receives the request, which must be the leader.
        node: u64,
        /// The new leader; `None`: the node chooses.
        to: Option<u64>,
    },
    /// Ask a node to change the members.
    Reconfigure {
        /// The node that receives the request, which must be the leader.
        node: u64,
        /// The voters.
        voters: Vec<u64>,
        /// The learners, which receive the log but do not vote.
        learners: Vec<u64>,
    },
    /// Let a client send an operation to a node.
    #[serde(rename = "Ask")]
    Request {
        /// The client.
        client: u64,
        /// The node that the client contacts first.
        node: u64,
        /// The operation.
        op: Op,
    },
    /// Cut all links between these nodes and all others; other cuts stay.
    CutOff(Vec<u64>),
    /// Undo [`Action::CutOff`].
    Rejoin(Vec<u64>),
    /// Fail a node's next disk write. The node then stops working (*fences* itself) until it is
    /// restarted (pitfall D2).
    FailDisk(u64),
    /// Cancel [`Action::FailDisk`].
    #[serde(rename = "MendDisk", alias = "RepairDisk")]
    RepairDisk(u64),
    /// End every fault and every random operation, and start no new ones: nodes run, disks and
    /// links work, no message is lost.
    #[serde(rename = "Calm", alias = "StopFaults")]
    StopFaults,
    /// Like `StopFaults`, but a permanently failed node stays down.
    #[serde(rename = "CalmButGone", alias = "StopTransientFaults")]
    StopTransientFaults,
    /// Set a node's clock `rate`. The nominal rate is 1,000,000.
    #[serde(rename = "RunClock")]
    SetClockRate {
        /// The node whose clock changes.
        node: u64,
        /// Local microseconds per simulated second.
        rate: u32,
    },
    /// Move a node's clock forward.
    JumpClock {
        /// The node whose clock jumps.
        node: u64,
        /// The size of the jump, in microseconds.
        by: u64,
    },
    /// Limit the free space for a node's log. A write that needs more fails, and the node stops
    /// working until it is restarted (pitfalls D2, D7).
    FillDisk {
        /// The node whose disk fills up.
        node: u64,
        /// The remaining free space, in bytes.
        left: u64,
    },
    /// Remove a disk's space limit.
    FreeDisk(u64),
    /// Wipe a node's disk. A node that has forgotten its votes must not return under its ID, so its
    /// machine restarts with an empty disk under the next unused ID (pitfall D9).
    Wipe(u64),
    /// Corrupt a log record. The node detects it at its next start (pitfall D3).
    #[serde(rename = "Rot")]
    CorruptRecord {
        /// The node.
        node: u64,
        /// The record's offset from the end of the log; 0 is the last record.
        before: u64,
    },
    /// Misdirect the last entry of a node's next write, so that it overwrites an earlier record.
    Misdirect {
        /// The node.
        node: u64,
        /// The number of records between the intended and the overwritten position.
        before: u64,
    },
    /// Drop the last entry of a node's next write, while the disk reports success.
    LoseWrite(u64),
    /// Hold back all messages from one node to another.
    Clog {
        /// The sender.
        from: u64,
        /// The receiver.
        to: u64,
    },
    /// Release all messages of a clogged direction at once.
    Unclog {
        /// The sender.
        from: u64,
        /// The receiver.
        to: u64,
    },
    /// Corrupt a node's currentTerm and votedFor. The node cannot restart safely, so its machine
    /// restarts with an empty disk under an unused ID (pitfall D9).
    #[serde(rename = "RotVote")]
    CorruptVote(u64),
    /// Corrupt a byte of a node's snapshot. The node detects it on startup or when sending it.
    #[serde(rename = "RotSnapshot")]
    CorruptSnapshot(u64),
    /// Start a node with the next ID and an empty disk. It is not a member until a leader adds it.
    Join(u64),
    /// Set the delay, loss and duplication between nodes, in both directions.
    Link {
        /// The endpoints of one link; `None`: every link without its own override.
        ends: Option<(u64, u64)>,
        /// `None` removes this link's override or, without `ends`, all overrides.
        quality: Option<LinkQuality>,
    },
    /// Restart all running nodes with these timeouts. `None` restores the initial timeouts.
    Timeouts(Option<Timeouts>),
    /// Make a node propose a new routing table (range map) or a step of a key migration. In a
    /// sharded cluster, nodes make these proposals on their own. A replay of just one of its Raft
    /// groups lacks that logic, so it repeats each proposal with this action.
    Propose {
        /// The node.
        node: u64,
        /// The log entry, encoded as a delta against the cluster settings in the node's store.
        entry: String,
    },
    /// Make a node repeat the read with which it confirms that its routing table is current. Like
    /// `Propose`, this is for replaying one Raft group of a sharded cluster.
    #[serde(rename = "Confirm")]
    ConfirmMap(u64),
    /// Restart all running nodes with [adaptive timeouts](crate::Setup::adaptive_timeouts).
    AdaptTimeouts,
}

impl Op {
    /// The command for the log; `None` for reads, which do not go through it.
    #[must_use]
    pub fn command(&self) -> Option<Command> {
        let bytes = |text: &str| text.as_bytes().into();
        match self {
            Op::Put { key, value } => Some(Command::put(key, value)),
            Op::Delete { key } => Some(Command::delete(key)),
            Op::CompareAndSet { key, expect, value } => Some(Command::CompareAndSet {
                key: bytes(key),
                expect: match expect {
                    Some(value) => Expect::Value(bytes(value)),
                    None => Expect::Absent,
                },
                value: Some(bytes(value)),
            }),
            Op::Get { .. } => None,
        }
    }

    /// The key that the operation reads or writes.
    #[must_use]
    pub fn key(&self) -> &str {
        match self {
            Op::Put { key, .. }
            | Op::Get { key, .. }
            | Op::Delete { key }
            | Op::CompareAndSet { key, .. } => key,
        }
    }

    /// Checks that the store would accept the operation.
    ///
    /// # Errors
    /// [`ActionError::InvalidOperation`] if it would not.
    pub fn validate(&self) -> Result<(), ActionError> {
        // A read has no command. To validate its key, use a delete of the same key.
        let command = self
            .command()
            .unwrap_or_else(|| Command::delete(self.key()));
        command
            .validate()
            .map_err(|err| ActionError::InvalidOperation(err.to_string()))
    }
}

/// An action and the time at which it is performed.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct TimedAction {
    /// The time in microseconds since the start of the run.
    pub at: u64,
    /// The action to perform.
    #[serde(rename = "what")]
    pub action: Action,
}

impl Action {
    /// Whether this action ends all random faults.
    #[must_use]
    pub fn stops_faults(&self) -> bool {
        matches!(self, Action::StopFaults | Action::StopTransientFaults)
    }

    /// Whether this action may cut or restore a link.
    pub(crate) fn changes_links(&self) -> bool {
        self.stops_faults()
            || matches!(
                self,
                Self::Isolate(_)
                    | Self::Reconnect(_)
                    | Self::Cut { .. }
                    | Self::Restore { .. }
                    | Self::Partition(_)
                    | Self::Heal
                    | Self::CutOff(_)
                    | Self::Rejoin(_)
            )
    }

    /// Whether this action undoes `fault`, as a restart undoes a crash of the same node.
    #[must_use]
    pub fn undoes(&self, fault: &Action) -> bool {
        match (fault, self) {
            (Self::Crash(earlier), Self::Restart(later))
            | (Self::FailDisk(earlier), Self::Restart(later) | Self::RepairDisk(later))
            | (Self::FillDisk { node: earlier, .. }, Self::FreeDisk(later))
            | (Self::Freeze(earlier), Self::Thaw(later))
            | (Self::StallDisk(earlier), Self::ResumeDisk(later))
            | (Self::Isolate(earlier), Self::Reconnect(later)) => earlier == later,
            (Self::CutOff(earlier), Self::Rejoin(later)) => earlier == later,
            (Self::Cut { from, to }, Self::Restore { from: a, to: b }) => (from, to) == (a, b),
            (Self::Clog { from, to }, Self::Unclog { from: a, to: b }) => (from, to) == (a, b),
            (Self::Link { ends: earlier, .. }, Self::Link { ends: later, .. }) => earlier == later,
            // New timeouts, like new settings for a link, replace the earlier ones.
            (Self::Partition(_), Self::Heal) | (Self::Timeouts(_), Self::Timeouts(_)) => true,
            _ => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn actions_round_trip_through_json() {
        let op = Op::CompareAndSet {
            key: "x".into(),
            expect: None,
            value: "1".into(),
        };
        for action in [
            Action::Partition(vec![vec![1, 2], vec![3]]),
            Action::Cut { from: 1, to: 2 },
            Action::StallDisk(3),
            Action::CutOff(vec![1, 2]),
            Action::StopFaults,
            Action::Transfer { node: 1, to: None },
            Action::Join(6),
            Action::Link {
                ends: Some((1, 2)),
                quality: Some(LinkQuality::default()),
            },
            Action::Timeouts(None),
            Action::Reconfigure {
                node: 1,
                voters: vec![1, 2],
                learners: vec![3],
            },
            Action::Request {
                client: 1,
                node: 2,
                op,
            },
        ] {
            let text = serde_json::to_string(&action).unwrap();
            assert_eq!(serde_json::from_str::<Action>(&text).unwrap(), action);
        }
    }

    #[test]
    fn actions_display_as_sentences() {
        let split = Action::Partition(vec![vec![1, 2], vec![3]]);
        assert_eq!(split.to_string(), "the network is split: S1 S2 | S3");
        let op = Op::Put {
            key: "x".into(),
            value: "1".into(),
        };
        let request = Action::Request {
            client: 1,
            node: 2,
            op,
        };
        assert_eq!(request.to_string(), "Client 1 sends to S2: put x=1");
        let node = 1;
        let voters = vec![1, 2];
        let change = |learners| Action::Reconfigure {
            node,
            voters: voters.clone(),
            learners,
        };
        assert_eq!(
            change(vec![]).to_string(),
            "S1 receives a request to change the voters to S1, S2"
        );
        assert_eq!(
            change(vec![3]).to_string(),
            "S1 receives a request to change the voters to S1, S2, the learners to S3"
        );
        let transfer = |to| Action::Transfer { node, to }.to_string();
        assert_eq!(
            transfer(None),
            "S1 receives a request to transfer leadership"
        );
        assert_eq!(
            transfer(Some(2)),
            "S1 receives a request to transfer leadership to S2"
        );
    }

    #[test]
    fn read_of_empty_key_is_rejected() {
        let get = Op::Get {
            key: String::new(),
            mode: ReadMode::Leader,
        };
        assert!(
            get.validate()
                .unwrap_err()
                .to_string()
                .contains("key is empty")
        );
    }
}
