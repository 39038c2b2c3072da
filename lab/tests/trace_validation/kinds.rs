//! Shorthand constructors for trace events, which take plain integers for node IDs, terms and indexes.

use raftwerk_core::trace::{
    Cause, CommitReason, ElectionReason, Event, FollowerReason, Held, InstallReason, Kind, Role,
    Step, TransferReason, VoteRefusal,
};
use raftwerk_core::{Index, LogId, Members, NodeId, Span, Term, Ticket, Time, WriteSeq};

pub fn log_id(term: u64, index: u64) -> LogId {
    LogId::new(term, index)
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

pub fn booted(term: u64, vote: Option<u64>, last: LogId) -> Kind {
    let term = Term(term);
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
pub fn saw_higher_term(was: Role, from: u64, mine: u64, theirs: u64) -> Kind {
    let from = NodeId(from);
    let mine = Term(mine);
    let theirs = Term(theirs);
    let reason = FollowerReason::HigherTerm { from, mine, theirs };
    Kind::BecameFollower { was, reason }
}

/// A vote for candidate `to`, after comparing its last entry with the voter's.
pub fn granted(to: u64, proposed: u64, theirs: LogId, mine: LogId) -> Kind {
    Kind::GrantedVote {
        to: NodeId(to),
        pre: false,
        proposed: Term(proposed),
        theirs,
        mine,
    }
}

/// A candidate counts a granted vote, which brings its total to `yes`.
pub fn counted_vote(from: u64, yes: usize) -> Kind {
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

pub fn persisted(durable: u64) -> Kind {
    Kind::Persisted {
        seq: WriteSeq(1),
        durable: Index(durable),
    }
}

/// A follower accepts an AppendEntries that ends at index `last` and has `new` new entries.
pub fn accepted(leader: u64, prev: LogId, last: u64, new: usize) -> Kind {
    let leader = NodeId(leader);
    let last = Index(last);
    Kind::AcceptedAppend {
        leader,
        prev,
        last,
        new,
    }
}

pub fn matched(peer: u64, to: u64) -> Kind {
    let peer = NodeId(peer);
    let to = Index(to);
    Kind::Matched { peer, to }
}

pub fn committed(from: u64, to: u64, reason: CommitReason) -> Kind {
    let from = Index(from);
    let to = Index(to);
    Kind::Committed { from, to, reason }
}

/// A leader advances its commit index, given each voter's matchIndex.
pub fn committed_by_quorum(from: u64, to: u64, matched: &[(u64, u64)]) -> Kind {
    let copies = matched.iter().map(|(node, to)| (NodeId(*node), Index(*to)));
    let matched = copies.collect();
    committed(from, to, CommitReason::Quorum { matched })
}

pub fn committed_by_leader(from: u64, to: u64, leader: u64) -> Kind {
    committed(from, to, CommitReason::Leader(NodeId(leader)))
}

pub fn applying(from: u64, to: u64) -> Kind {
    let from = Index(from);
    let to = Index(to);
    Kind::Applying { from, to }
}

pub fn command(id: LogId) -> Kind {
    let ticket = Ticket(1);
    Kind::AppendedCommand { ticket, id }
}

pub fn refused_vote(to: u64, proposed: u64, reason: VoteRefusal) -> Kind {
    let to = NodeId(to);
    let proposed = Term(proposed);
    Kind::RefusedVote {
        to,
        pre: false,
        proposed,
        reason,
    }
}

/// A follower truncates its log at index `from`, where its term conflicts with the leader's.
pub fn truncated(from: u64, mine: u64, theirs: u64, removed: u64) -> Kind {
    Kind::CutLog {
        at: Index(from),
        mine: Term(mine),
        theirs: Term(theirs),
        removed,
    }
}

pub fn appended(id: LogId, step: Step) -> Kind {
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
pub fn backtracked(peer: u64, next: u64) -> Kind {
    Kind::Backtracked {
        peer: NodeId(peer),
        probe: log_id(0, 1),
        hint: log_id(0, 1),
        next: Index(next),
    }
}

pub fn installing(last: LogId, end: LogId) -> Kind {
    Kind::InstallingSnapshot {
        last,
        reason: InstallReason::Ahead { end },
        removed: 0,
    }
}
