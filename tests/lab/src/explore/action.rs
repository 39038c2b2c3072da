//! The model checker's actions. Each packs into 32 bits, so that millions can be stored.

use raftwerk_core::ReadPath;

/// One step of a world. Nodes are numbered from zero, and messages by their index in the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Action {
    /// A message is delivered and leaves the network.
    Deliver(u32),
    /// A message arrives, and a copy stays in flight.
    Duplicate(u32),
    /// Delays the next message in the queue: it may now arrive at any time, or never.
    Delay(u32),
    /// Delays a node's pending writes in the same way.
    StallWrites(u8),
    /// A faulty network delivers a copy of a granted vote under another voter's ID.
    Forge { message: u32, voter: u8 },
    /// The oldest `count` writes reach the disk.
    Persist { node: u8, count: u8 },
    /// The election timer fires.
    Timeout(u8),
    /// The heartbeat timer fires.
    Heartbeat(u8),
    /// A leader's check-quorum timer expires without responses.
    CheckQuorumTimeout(u8),
    /// A leadership transfer times out.
    TransferTimeout(u8),
    /// The host reports that a follower's leader has stopped, which may be false.
    Hint(u8),
    /// The next early pre-vote after a hint is due.
    EarlyPreVote(u8),
    /// A client proposes a command. `ticket` is the core's request ID, and doubles as the command.
    Propose { node: u8, ticket: u8 },
    /// A request to change the membership to one of the scope's targets.
    Change { node: u8, target: u8, ticket: u8 },
    /// A request to a leader to transfer leadership.
    Transfer { node: u8, to: u8, ticket: u8 },
    /// A client reads. `path` is an encoded [`ReadPath`].
    Read { node: u8, ticket: u8, path: u8 },
    /// A node's clock advances by one step.
    Tick(u8),
    /// Crash and restart; `kept` pending writes survive.
    Reboot { node: u8, kept: u8 },
    /// Crash and restart with a corrupt log, of which only `kept` entries are readable.
    Corrupt { node: u8, kept: u8 },
    /// The disk fails permanently; `kept` pending writes survive.
    FailDisk { node: u8, kept: u8 },
    /// The host reports that a connection broke.
    LinkDown { node: u8, peer: u8 },
    /// The host reports that the connection is restored.
    LinkUp { node: u8, peer: u8 },
}

/// The position of the tag in an action's code.
const TAG_SHIFT: u32 = 27;

/// The tags that identify each kind of action in its code.
mod tag {
    pub const DELIVER: u32 = 0;
    pub const DUPLICATE: u32 = 1;
    pub const DELAY: u32 = 3;
    pub const FORGE: u32 = 4;
    pub const PERSIST: u32 = 5;
    pub const TIMEOUT: u32 = 6;
    pub const HEARTBEAT: u32 = 7;
    pub const CHECK_QUORUM_TIMEOUT: u32 = 8;
    pub const PROPOSE: u32 = 9;
    pub const READ: u32 = 10;
    pub const REBOOT: u32 = 11;
    pub const LINK_DOWN: u32 = 12;
    pub const LINK_UP: u32 = 13;
    pub const STALL_WRITES: u32 = 14;
    pub const TRANSFER_TIMEOUT: u32 = 15;
    pub const CHANGE: u32 = 16;
    pub const TRANSFER: u32 = 17;
    pub const FAIL_DISK: u32 = 18;
    pub const TICK: u32 = 19;
    pub const CORRUPT: u32 = 20;
    pub const HINT: u32 = 21;
    pub const EARLY_PRE_VOTE: u32 = 22;
}

impl Action {
    /// Packs the action into one word. The top five bits hold its kind. The rest holds either a
    /// 24-bit message number, or the node in bits 8 to 15 and small arguments around it.
    pub fn code(self) -> u32 {
        let pack = |kind: u32, node: u8, argument: u8| {
            kind << TAG_SHIFT | u32::from(node) << 8 | u32::from(argument)
        };
        let pack_message = |kind: u32, message: u32| {
            assert!(message < 1 << 24, "fewer than 16 million messages");
            kind << TAG_SHIFT | message
        };
        match self {
            Action::Deliver(message) => pack_message(tag::DELIVER, message),
            Action::Duplicate(message) => pack_message(tag::DUPLICATE, message),
            Action::Delay(message) => pack_message(tag::DELAY, message),
            Action::Forge { message, voter } => {
                pack_message(tag::FORGE, message) | u32::from(voter) << 24
            }
            Action::Persist { node, count } => pack(tag::PERSIST, node, count),
            Action::Timeout(node) => pack(tag::TIMEOUT, node, 0),
            Action::Heartbeat(node) => pack(tag::HEARTBEAT, node, 0),
            Action::CheckQuorumTimeout(node) => pack(tag::CHECK_QUORUM_TIMEOUT, node, 0),
            Action::Propose { node, ticket } => pack(tag::PROPOSE, node, ticket),
            Action::Read { node, ticket, path } => pack(tag::READ, node, ticket << 2 | path),
            Action::Tick(node) => pack(tag::TICK, node, 0),
            Action::Reboot { node, kept } => pack(tag::REBOOT, node, kept),
            Action::Corrupt { node, kept } => pack(tag::CORRUPT, node, kept),
            Action::LinkDown { node, peer } => pack(tag::LINK_DOWN, node, peer),
            Action::LinkUp { node, peer } => pack(tag::LINK_UP, node, peer),
            Action::StallWrites(node) => pack(tag::STALL_WRITES, node, 0),
            Action::TransferTimeout(node) => pack(tag::TRANSFER_TIMEOUT, node, 0),
            Action::Hint(node) => pack(tag::HINT, node, 0),
            Action::EarlyPreVote(node) => pack(tag::EARLY_PRE_VOTE, node, 0),
            Action::Change {
                node,
                target,
                ticket,
            } => pack(tag::CHANGE, node, ticket) | u32::from(target) << 16,
            Action::FailDisk { node, kept } => pack(tag::FAIL_DISK, node, kept),
            Action::Transfer { node, to, ticket } => {
                pack(tag::TRANSFER, node, ticket) | u32::from(to) << 16
            }
        }
    }

    /// The node that takes a step in this action. `None` for an action on a message, which names only
    /// the message, and for `StallWrites`, which only reorders the queue without running the node.
    pub fn node(self) -> Option<u8> {
        match self {
            Action::Deliver(_)
            | Action::Duplicate(_)
            | Action::Delay(_)
            | Action::StallWrites(_)
            | Action::Forge { .. } => None,
            Action::Persist { node, .. }
            | Action::Timeout(node)
            | Action::Heartbeat(node)
            | Action::CheckQuorumTimeout(node)
            | Action::TransferTimeout(node)
            | Action::Hint(node)
            | Action::EarlyPreVote(node)
            | Action::Tick(node)
            | Action::Change { node, .. }
            | Action::Transfer { node, .. }
            | Action::Propose { node, .. }
            | Action::Read { node, .. }
            | Action::Reboot { node, .. }
            | Action::Corrupt { node, .. }
            | Action::FailDisk { node, .. }
            | Action::LinkDown { node, .. }
            | Action::LinkUp { node, .. } => Some(node),
        }
    }

    /// The same action, performed by the node `other`. Unchanged if [`Action::node`] is `None`.
    pub fn with_node(mut self, other: u8) -> Action {
        match &mut self {
            Action::Deliver(_)
            | Action::Duplicate(_)
            | Action::Delay(_)
            | Action::StallWrites(_)
            | Action::Forge { .. } => {}
            Action::Persist { node, .. }
            | Action::Timeout(node)
            | Action::Heartbeat(node)
            | Action::CheckQuorumTimeout(node)
            | Action::TransferTimeout(node)
            | Action::Hint(node)
            | Action::EarlyPreVote(node)
            | Action::Tick(node)
            | Action::Change { node, .. }
            | Action::Transfer { node, .. }
            | Action::Propose { node, .. }
            | Action::Read { node, .. }
            | Action::Reboot { node, .. }
            | Action::Corrupt { node, .. }
            | Action::FailDisk { node, .. }
            | Action::LinkDown { node, .. }
            | Action::LinkUp { node, .. } => *node = other,
        }
        self
    }

    /// The inverse of [`Action::code`]. The top five bits select the kind of action, and the lower
    /// bits hold its fields.
    pub fn from_code(code: u32) -> Action {
        let message = code & 0x00ff_ffff;
        let node = (code >> 8) as u8;
        let argument = code as u8;
        match code >> TAG_SHIFT {
            tag::DELIVER => Action::Deliver(message),
            tag::DUPLICATE => Action::Duplicate(message),
            tag::DELAY => Action::Delay(message),
            // Bits 24 to 26 lie between the message number and the tag.
            tag::FORGE => Action::Forge {
                message,
                voter: (code >> 24) as u8 & 7,
            },
            tag::PERSIST => Action::Persist {
                node,
                count: argument,
            },
            tag::TIMEOUT => Action::Timeout(node),
            tag::HEARTBEAT => Action::Heartbeat(node),
            tag::CHECK_QUORUM_TIMEOUT => Action::CheckQuorumTimeout(node),
            tag::PROPOSE => Action::Propose {
                node,
                ticket: argument,
            },
            // The argument holds the request ID above two bits for the read path.
            tag::READ => Action::Read {
                node,
                ticket: argument >> 2,
                path: argument & 3,
            },
            tag::TICK => Action::Tick(node),
            tag::REBOOT => Action::Reboot {
                node,
                kept: argument,
            },
            tag::LINK_DOWN => Action::LinkDown {
                node,
                peer: argument,
            },
            tag::LINK_UP => Action::LinkUp {
                node,
                peer: argument,
            },
            tag::STALL_WRITES => Action::StallWrites(node),
            tag::TRANSFER_TIMEOUT => Action::TransferTimeout(node),
            // These two actions have a second argument, in bits 16 to 23.
            tag::CHANGE => Action::Change {
                node,
                target: (code >> 16) as u8,
                ticket: argument,
            },
            tag::TRANSFER => Action::Transfer {
                node,
                to: (code >> 16) as u8,
                ticket: argument,
            },
            tag::FAIL_DISK => Action::FailDisk {
                node,
                kept: argument,
            },
            tag::CORRUPT => Action::Corrupt {
                node,
                kept: argument,
            },
            tag::HINT => Action::Hint(node),
            tag::EARLY_PRE_VOTE => Action::EarlyPreVote(node),
            kind => unreachable!("no action of kind {kind}"),
        }
    }
}

/// The read paths, by number.
const PATHS: [ReadPath; 4] = [
    ReadPath::Leader,
    ReadPath::Follower,
    ReadPath::Quorum,
    ReadPath::Lease,
];

/// Decodes a read path.
pub(crate) fn decode_read_path(number: u8) -> ReadPath {
    PATHS[usize::from(number)]
}

/// Encodes a read path.
pub(crate) fn encode_read_path(path: ReadPath) -> u8 {
    let index = PATHS.iter().position(|candidate| *candidate == path);
    index.expect("every variant is listed") as u8
}

#[cfg(test)]
mod tests {
    use super::Action;

    #[test]
    fn actions_round_trip_through_their_codes() {
        let node = 2;
        let peer = 5;
        let ticket = 19;
        let message = (1 << 24) - 1;
        for action in [
            Action::Deliver(message),
            Action::Duplicate(message),
            Action::Delay(message),
            Action::StallWrites(node),
            Action::Forge { message, voter: 4 },
            Action::Persist { node, count: 2 },
            Action::Timeout(node),
            Action::Heartbeat(node),
            Action::CheckQuorumTimeout(node),
            Action::TransferTimeout(node),
            Action::Hint(node),
            Action::EarlyPreVote(node),
            Action::Tick(node),
            Action::Propose { node, ticket: 7 },
            Action::Change {
                node,
                target: 3,
                ticket: 11,
            },
            Action::Transfer {
                node,
                to: peer,
                ticket: 15,
            },
            Action::Read {
                node,
                ticket,
                path: 3,
            },
            Action::Reboot { node, kept: 1 },
            Action::Corrupt { node, kept: 3 },
            Action::FailDisk { node, kept: 2 },
            Action::LinkDown { node, peer },
            Action::LinkUp { node, peer },
        ] {
            assert_eq!(Action::from_code(action.code()), action);
        }
    }
}
