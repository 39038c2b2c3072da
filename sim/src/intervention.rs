//! What a person can do to a run: faults, messages, client operations. Each counts as one event.
//!
//! A run is its setup plus its interventions, so interventions are plain data: they can be stored
//! in a file or a URL and mean the same everywhere. The numbers of nodes, clients and messages are
//! checked when an intervention is carried out. An invalid one returns an error and changes
//! nothing.

pub(crate) mod entry;
mod words;

use raftwerk_kv::{Command, Expect};
use raftwerk_wire::client::ReadMode;
use raftwerk_wire::view::{LinkQuality, Timeouts};
use serde::{Deserialize, Serialize};

/// An operation of a client.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Op {
    /// Set a key.
    Put {
        /// The key.
        key: String,
        /// The value.
        value: String,
    },
    /// Read a key.
    Get {
        /// The key.
        key: String,
        /// How fresh the answer must be.
        mode: ReadMode,
    },
    /// Remove a key.
    Delete {
        /// The key.
        key: String,
    },
    /// Set a key if it is as expected.
    CompareAndSet {
        /// The key.
        key: String,
        /// The expected value; `None`: the key must be absent.
        expect: Option<String>,
        /// The new value.
        value: String,
    },
}

/// One thing a person does to a run.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Intervention {
    /// Stop a node; what its disk had not synced is lost.
    Crash(u64),
    /// Start a crashed node from its disk.
    Restart(u64),
    /// Stop a node without losing anything.
    Freeze(u64),
    /// Let a frozen node go on.
    Thaw(u64),
    /// Let a node's election timer expire now.
    TimeOut(u64),
    /// Let a leader's heartbeat be due now.
    Beat(u64),
    /// Complete the current write of a node's disk now, even if the disk hangs.
    CompleteWrite(u64),
    /// Let a node's disk hang: it finishes no write (trap D8).
    StallDisk(u64),
    /// Let a hanging disk continue.
    ResumeDisk(u64),
    /// Cut both directions of every link of a node.
    Isolate(u64),
    /// Restore both directions of every link of a node.
    Reconnect(u64),
    /// Cut one direction between two nodes.
    Cut {
        /// From.
        from: u64,
        /// To.
        to: u64,
    },
    /// Undo a cut of one direction.
    Restore {
        /// From.
        from: u64,
        /// To.
        to: u64,
    },
    /// Cut all links between groups; the remaining nodes form another group.
    Partition(Vec<Vec<u64>>),
    /// Undo every cut; clogged links release their messages.
    Heal,
    /// Lose a message that is on the way.
    Drop(u64),
    /// Let a message that is on the way arrive now.
    Deliver(u64),
    /// Send a second copy of a message that is on the way.
    Duplicate(u64),
    /// Keep a message on the way until it is released.
    Hold(u64),
    /// Release a held message; it arrives after the shortest delay.
    Release(u64),
    /// Ask a node to transfer leadership.
    Transfer {
        /// The node asked, which must lead.
        node: u64,
        /// The new leader; `None`: the node chooses.
        to: Option<u64>,
    },
    /// Ask a node to change the members.
    Reconfigure {
        /// The node asked, which must lead.
        node: u64,
        /// The voters.
        voters: Vec<u64>,
        /// The learners, which receive the log without a vote.
        learners: Vec<u64>,
    },
    /// Let a client send an operation to a node.
    Ask {
        /// The client.
        client: u64,
        /// The node it asks first.
        node: u64,
        /// The operation.
        op: Op,
    },
    /// Cut all links between these nodes and all others; other cuts stay.
    CutOff(Vec<u64>),
    /// Undo [`Intervention::CutOff`].
    Rejoin(Vec<u64>),
    /// Let a node's disk fail its next write: the node stops for good (trap D2).
    FailDisk(u64),
    /// Cancel [`Intervention::FailDisk`].
    MendDisk(u64),
    /// End every fault and every random operation, and start no new ones: nodes run, disks and
    /// links work, no message is lost.
    Calm,
    /// The same, but a node that died for good stays down.
    CalmButGone,
    /// From now on a node's clock advances by `rate` microseconds in a million; 1,000,000 is
    /// correct.
    RunClock {
        /// The node.
        node: u64,
        /// Parts per million.
        rate: u32,
    },
    /// A node's clock jumps ahead.
    JumpClock {
        /// The node.
        node: u64,
        /// Microseconds.
        by: u64,
    },
    /// Leave this much space for the log on a node's disk; a write that needs more fails, and the
    /// node stops for good (traps D2, D7).
    FillDisk {
        /// The node.
        node: u64,
        /// Bytes.
        left: u64,
    },
    /// A node's disk has space again.
    FreeDisk(u64),
    /// Wipe a node's disk. The node never returns; its machine returns as the next newcomer, with
    /// an empty disk (trap D9).
    Wipe(u64),
    /// A record of a node's log rots; the node finds it when it starts (trap D3).
    Rot {
        /// The node.
        node: u64,
        /// Its distance before the last record.
        before: u64,
    },
    /// The last entry of a node's next write lands in the place of another, and its own place stays
    /// unchanged.
    Misdirect {
        /// The node.
        node: u64,
        /// The distance between the two places.
        before: u64,
    },
    /// The last entry of a node's next write is never written, though the disk reports it.
    LoseWrite(u64),
    /// Hold back all messages from one node to another.
    Clog {
        /// From.
        from: u64,
        /// To.
        to: u64,
    },
    /// Release all messages of a clogged direction at once.
    Unclog {
        /// From.
        from: u64,
        /// To.
        to: u64,
    },
    /// Term and vote of a node rot. When it starts, it cannot know what it promised, so it does not
    /// return; its machine returns as the next newcomer (trap D9).
    RotVote(u64),
    /// A byte of a node's snapshot rots; the node finds it when it starts or sends the snapshot.
    RotSnapshot(u64),
    /// A new node starts with an empty disk, under the next number. It is not a member until a leader
    /// is asked to make it one.
    Join(u64),
    /// From now on messages between nodes travel like this, both ways.
    Link {
        /// The ends of one link; `None`: every link that has no quality of its own.
        ends: Option<(u64, u64)>,
        /// `None`: like all others, or, for all links, as at the start of the run.
        quality: Option<LinkQuality>,
    },
    /// Every running node restarts with these timeouts; `None`: those of the start of the run.
    Timeouts(Option<Timeouts>),
    /// A node proposes a map of ranges, or a step of a hand-over of keys, as it did in its cluster.
    Propose {
        /// The node.
        node: u64,
        /// The entry, as a word that says how it differs from the settings of that node.
        entry: String,
    },
    /// A node has the leader confirm that its map of ranges is the newest.
    Confirm(u64),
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

    /// The key.
    #[must_use]
    pub fn key(&self) -> &str {
        match self {
            Op::Put { key, .. }
            | Op::Get { key, .. }
            | Op::Delete { key }
            | Op::CompareAndSet { key, .. } => key,
        }
    }

    /// Whether the store would accept it.
    ///
    /// # Errors
    /// What is wrong, in one sentence.
    pub fn validate(&self) -> Result<(), String> {
        let command = self
            .command()
            .unwrap_or_else(|| Command::delete(self.key()));
        command
            .validate()
            .map_err(|wrong| format!("This cannot be asked: {wrong}."))
    }
}

impl Intervention {
    /// Whether it ends all random faults.
    #[must_use]
    pub fn calms(&self) -> bool {
        matches!(self, Intervention::Calm | Intervention::CalmButGone)
    }

    pub(crate) fn changes_links(&self) -> bool {
        use Intervention as It;
        self.calms()
            || matches!(
                self,
                It::Isolate(_)
                    | It::Reconnect(_)
                    | It::Cut { .. }
                    | It::Restore { .. }
                    | It::Partition(_)
                    | It::Heal
                    | It::CutOff(_)
                    | It::Rejoin(_)
            )
    }

    /// Whether this ends what `other` began.
    #[must_use]
    pub fn ends(&self, other: &Intervention) -> bool {
        use Intervention as It;
        match (other, self) {
            (It::Crash(one), It::Restart(two))
            | (It::FailDisk(one), It::Restart(two) | It::MendDisk(two))
            | (It::FillDisk { node: one, .. }, It::FreeDisk(two))
            | (It::Freeze(one), It::Thaw(two))
            | (It::StallDisk(one), It::ResumeDisk(two))
            | (It::Isolate(one), It::Reconnect(two)) => one == two,
            (It::CutOff(one), It::Rejoin(two)) => one == two,
            (It::Cut { from, to }, It::Restore { from: a, to: b }) => (from, to) == (a, b),
            (It::Clog { from, to }, It::Unclog { from: a, to: b }) => (from, to) == (a, b),
            (It::Link { ends: one, .. }, It::Link { ends: two, .. }) => one == two,
            (It::Partition(_), It::Heal) | (It::Timeouts(_), It::Timeouts(_)) => true,
            _ => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn interventions_survive_json() {
        let op = Op::CompareAndSet {
            key: "x".into(),
            expect: None,
            value: "1".into(),
        };
        for what in [
            Intervention::Partition(vec![vec![1, 2], vec![3]]),
            Intervention::Cut { from: 1, to: 2 },
            Intervention::StallDisk(3),
            Intervention::CutOff(vec![1, 2]),
            Intervention::Calm,
            Intervention::Transfer { node: 1, to: None },
            Intervention::Join(6),
            Intervention::Link {
                ends: Some((1, 2)),
                quality: Some(LinkQuality::default()),
            },
            Intervention::Timeouts(None),
            Intervention::Reconfigure {
                node: 1,
                voters: vec![1, 2],
                learners: vec![3],
            },
            Intervention::Ask {
                client: 1,
                node: 2,
                op,
            },
        ] {
            let text = serde_json::to_string(&what).unwrap();
            assert_eq!(serde_json::from_str::<Intervention>(&text).unwrap(), what);
        }
    }

    #[test]
    fn they_read_as_sentences() {
        let split = Intervention::Partition(vec![vec![1, 2], vec![3]]);
        assert_eq!(split.to_string(), "the network is split: S1 S2 | S3");
        let op = Op::Put {
            key: "x".into(),
            value: "1".into(),
        };
        let ask = Intervention::Ask {
            client: 1,
            node: 2,
            op,
        };
        assert_eq!(ask.to_string(), "C1 asks S2: put x=1");
        let (node, voters) = (1, vec![1, 2]);
        let change = |learners| Intervention::Reconfigure {
            node,
            voters: voters.clone(),
            learners,
        };
        assert_eq!(
            change(vec![]).to_string(),
            "S1 is asked to change the voters to S1 S2"
        );
        assert_eq!(
            change(vec![3]).to_string(),
            "S1 is asked to change the voters to S1 S2, the learners to S3"
        );
        let transfer = |to| Intervention::Transfer { node, to }.to_string();
        assert_eq!(transfer(None), "S1 is asked to transfer leadership");
        assert_eq!(
            transfer(Some(2)),
            "S1 is asked to transfer leadership to S2"
        );
    }

    #[test]
    fn an_empty_key_is_refused_for_reads_too() {
        let get = Op::Get {
            key: String::new(),
            mode: ReadMode::Leader,
        };
        assert!(get.validate().unwrap_err().contains("key is empty"));
    }
}
