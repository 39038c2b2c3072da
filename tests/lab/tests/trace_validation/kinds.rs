//! Shorthand constructors for trace events, which take plain integers for node IDs.

use raftwerk_core::trace::{
    Cause, CommitReason, ElectionReason, Event, FollowerReason, Held, InstallReason, Kind, Role,
    Step, TransferReason, VoteRefusal,
};
use raftwerk_core::{Index, LogId, Members, NodeId, Span, Term, Ticket, Time, WriteSeq};

/// The entry that every log starts with. It holds the initial membership.
pub const INITIAL_ENTRY: LogId = LogId {
    term: Term(0),
    index: Index(1),
};

/// The number of entries in an AppendEntries that the follower did not have yet.
#[derive(Clone, Copy)]
pub struct NewEntries(pub usize);

/// The number of granted votes that a candidate has counted, including the latest.
#[derive(Clone, Copy)]
pub struct VotesSoFar(pub usize);

pub fn log_id(term: Term, index: Index) -> LogId {
    LogId { term, index }
}

pub fn event(node: u64, term: u64, kind: Kind) -> Event {
    Event {
        node: NodeId(node),
        at: Time(0),
        term: Term(term),
        cause: Cause::Boot,
        kind,
    }
}

pub fn voters(ids: &[u64]) -> Members {
    Members::of_voters(ids.iter().copied().map(NodeId))
}

pub fn booted(term: Term, vote: Option<u64>, last: LogId) -> Kind {
    let vote = vote.map(NodeId);
    Kind::Booted { term, vote, last }
}

pub fn timed_out() -> Kind {
    Kind::ElectionTimedOut {
        waited: Span(1),
        leader: None,
    }
}

pub fn started_election(last: LogId) -> Kind {
    let reason = ElectionReason::Timeout;
    Kind::StartedElection { reason, last }
}

pub fn started_election_for(reason: ElectionReason, last: LogId) -> Kind {
    Kind::StartedElection { reason, last }
}

pub fn released(what: Held) -> Kind {
    Kind::Released { what }
}

/// A node in role `was` steps down, because a message from `from` has a higher term.
pub fn saw_higher_term(was: Role, from: u64, mine: Term, theirs: Term) -> Kind {
    let from = NodeId(from);
    let reason = FollowerReason::HigherTerm { from, mine, theirs };
    Kind::BecameFollower { was, reason }
}

/// A vote for candidate `to`, after comparing its last entry with the voter's.
pub fn granted_vote(to: u64, proposed: Term, theirs: LogId, mine: LogId) -> Kind {
    Kind::GrantedVote {
        to: NodeId(to),
        pre: false,
        proposed,
        theirs,
        mine,
    }
}

/// A candidate counts a granted vote, which brings its total to `yes`.
pub fn counted_vote(from: u64, VotesSoFar(yes): VotesSoFar) -> Kind {
    Kind::CountedVote {
        from: NodeId(from),
        pre: false,
        granted: true,
        yes,
        need: 2,
    }
}

pub fn became_leader(votes: &[u64]) -> Kind {
    let votes = votes.iter().copied().map(NodeId).collect();
    Kind::BecameLeader { votes }
}

pub fn persisted(durable: Index) -> Kind {
    Kind::Persisted {
        seq: WriteSeq(1),
        durable,
    }
}

/// A follower accepts an AppendEntries that ends at index `last` and has `new` new entries.
pub fn accepted_append(leader: u64, prev: LogId, last: Index, NewEntries(new): NewEntries) -> Kind {
    let leader = NodeId(leader);
    Kind::AcceptedAppend {
        leader,
        prev,
        last,
        new,
    }
}

pub fn matched(peer: u64, to: Index) -> Kind {
    let peer = NodeId(peer);
    Kind::Matched { peer, to }
}

pub fn committed(from: Index, to: Index, reason: CommitReason) -> Kind {
    Kind::Committed { from, to, reason }
}

/// A leader advances its commit index, given each voter's matchIndex.
pub fn committed_by_quorum(from: Index, to: Index, matched: &[(u64, u64)]) -> Kind {
    let copies = matched.iter().map(|(node, to)| (NodeId(*node), Index(*to)));
    let matched = copies.collect();
    committed(from, to, CommitReason::Quorum { matched })
}

pub fn committed_by_leader(from: Index, to: Index, leader: u64) -> Kind {
    committed(from, to, CommitReason::Leader(NodeId(leader)))
}

pub fn applying(from: Index, to: Index) -> Kind {
    Kind::Applying { from, to }
}

pub fn appended_command(id: LogId) -> Kind {
    let ticket = Ticket(1);
    Kind::AppendedCommand { ticket, id }
}

pub fn refused_vote(to: u64, proposed: Term, reason: VoteRefusal) -> Kind {
    let to = NodeId(to);
    Kind::RefusedVote {
        to,
        pre: false,
        proposed,
        reason,
    }
}

/// A leader appends a membership entry.
pub fn appended_membership(id: LogId, step: Step) -> Kind {
    Kind::AppendedMembership { id, step }
}

pub fn membership_activated(id: LogId, members: Members) -> Kind {
    let rolled_back = false;
    Kind::MembershipInForce {
        id,
        members,
        rolled_back,
    }
}

pub fn sent_timeout_now(to: u64, last: LogId) -> Kind {
    let to = NodeId(to);
    Kind::SentTimeoutNow { to, last }
}

pub fn transfer_started(to: u64) -> Kind {
    Kind::TransferStarted {
        to: NodeId(to),
        why: TransferReason::Asked,
        matched: Index(2),
        last: Index(2),
    }
}

/// A leader lowers a peer's nextIndex.
pub fn backtracked(peer: u64, next: Index) -> Kind {
    Kind::Backtracked {
        peer: NodeId(peer),
        probe: INITIAL_ENTRY,
        hint: INITIAL_ENTRY,
        next,
    }
}

/// A follower installs a snapshot that ends with entry `last`, because its own log ends at `end`.
pub fn installing_snapshot(last: LogId, end: LogId) -> Kind {
    Kind::InstallingSnapshot {
        last,
        reason: InstallReason::Ahead { end },
        removed: 0,
    }
}
