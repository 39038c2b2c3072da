//! The follower's side of replication: accepting and refusing appends, and removing conflicts
//! (paper 5.3; figure 2, AppendEntries).
//!
//! Guarantees: entries are removed only at a real conflict and never at or below the commit
//! index (trap R1); what is acknowledged was proven by this leader's own messages (R2) and is
//! on disk (D1); the answer to a probe never depends on the disk.

use crate::io::Fence;
use crate::message::{AppendResult, Body};
use crate::raft::Raft;
use crate::state::State;
use crate::trace::{CommitReason, FollowerReason, Held, IgnoreReason, Kind, Silence};
use crate::types::{Entries, Entry, EntryBody, Index, Lane, LogId, Match, NodeId, Round, Term};

impl Raft {
    /// Handles entries or a heartbeat from the leader of the current term.
    pub(crate) fn on_append(
        &mut self,
        from: NodeId,
        lane: Lane,
        round: Round,
        prev: LogId,
        entries: Entries,
        commit: Index,
    ) {
        if self.is_second_leader(from) {
            return self.fence(Fence::TwoLeaders);
        }
        if !well_formed(prev, &entries, self.hard_state.term) {
            return self.ignore(from, IgnoreReason::Malformed);
        }
        self.follow(from);
        self.note_contact(lane, round);
        // The consistency check of paper 5.3.
        if !self.log.agrees(prev) {
            return self.refuse_append(from, prev);
        }
        let last = entries.last().map_or(prev.index, |entry| entry.id.index);
        let carried = entries.len();
        let Some(new) = self.merge(entries) else {
            return self.fence(Fence::CommittedCut);
        };
        // Trimmed entries were committed, so the leader of this term has them (paper 5.4).
        let last = last.max(self.log.base().index);
        self.prove(last);
        if carried > 0 {
            self.trace(|_| Kind::AcceptedAppend {
                leader: from,
                prev,
                last,
                new,
            });
        }
        let (received, durable) = (last, self.durability.index);
        // An append without entries is one of three things: a heartbeat, which has a new round; a
        // probe, which names a position that was not acknowledged yet; or a notice of the commit
        // index. A notice needs no reply: the leader waits for none, and if the notice is lost, the
        // next heartbeat repeats it.
        let asks = carried > 0 || received > self.ack.acknowledged;
        if received > durable && carried > 0 {
            let what = Held::Acknowledgement {
                to: from,
                received,
                durable,
            };
            self.trace(|_| Kind::HeldForDisk { what });
        } else if asks {
            self.ack.reply_due = true;
        }
        // A commit index that cannot be used yet is kept (trap R20).
        self.leader_commit = self.leader_commit.max(commit);
        self.follow_commit();
    }

    /// Whether this term already has another leader (trap E19).
    pub(crate) fn is_second_leader(&self, from: NodeId) -> bool {
        let other_leader = self.leader.is_some_and(|leader| leader != from);
        matches!(self.state, State::Leader(_)) || other_leader
    }

    /// Notes contact with the leader of this term. It counts even if the entries do not fit (trap
    /// E8).
    pub(crate) fn follow(&mut self, from: NodeId) {
        self.blocks_election.0 = false;
        if !matches!(self.state, State::Follower) {
            let reason = FollowerReason::LeaderSpoke { leader: from };
            self.become_follower(self.hard_state.term, Some(from), reason);
        }
        if self.leader != Some(from) {
            self.leader = Some(from);
            self.unsettle();
            self.trace(|_| Kind::FoundLeader { leader: from });
        } else if self.leader_heard.is_none() {
            self.trace(|_| Kind::FoundLeader { leader: from });
        }
        self.leader_heard = Some(self.now);
        self.keep_quiet(Silence::HeardLeader);
        self.reset_election_timer();
    }

    /// A new lane or round is answered at once. An echo only says "my term is not above yours",
    /// which is true whatever is on disk.
    pub(crate) fn note_contact(&mut self, lane: Lane, round: Round) {
        if lane > self.ack.lane {
            self.ack.lane = lane;
            self.ack.round = Round(0);
            self.ack.acknowledged = Index(0);
            self.ack.reply_due = true;
        }
        if round > self.ack.round {
            self.ack.round = round;
            self.ack.reply_due = true;
        }
    }

    fn refuse_append(&mut self, leader: NodeId, prev: LogId) {
        let mine = self.log.term_at(prev.index);
        let hint = self.log.meeting_point(prev.index.prev(), prev.term);
        self.trace(|_| Kind::RefusedAppend {
            leader,
            prev,
            mine,
            hint,
        });
        self.ack.reply_due = false;
        let (lane, round, age_token) = (self.ack.lane, self.ack.round, self.age_token());
        let result = if self.is_suspect() {
            AppendResult::Lacking { probe: prev, hint }
        } else {
            AppendResult::Refused { probe: prev, hint }
        };
        self.send(
            leader,
            Body::AppendReply {
                lane,
                round,
                result,
                token: age_token,
            },
        );
    }

    /// Appends what is new, after cutting the log at the first conflict. Returns how many entries
    /// were new. `None`: a committed entry conflicts, which no correct leader causes.
    fn merge(&mut self, entries: Entries) -> Option<usize> {
        let base = self.log.base();
        let mut known = 0;
        for entry in entries.iter() {
            let index = entry.id.index;
            match self.log.term_at(index) {
                _ if index < base.index => {}
                Some(term) if term == entry.id.term => {}
                Some(mine) => {
                    if index <= self.commit {
                        return None;
                    }
                    self.cut_log(index, mine, entry.id.term);
                    break;
                }
                // From here on all is new.
                None => break,
            }
            known += 1;
        }
        let new = if known == 0 {
            entries
        } else {
            entries[known..].into()
        };
        let count = new.len();
        if count > 0 {
            self.append_run(new);
        }
        Some(count)
    }

    /// Appends a run. Each membership in it comes into force.
    fn append_run(&mut self, run: Entries) {
        let is_membership = |entry: &Entry| matches!(entry.body, EntryBody::Membership(_));
        if !run.iter().any(is_membership) {
            return self.log.append(run);
        }
        for entry in run.iter() {
            self.log.push(entry.clone());
            if is_membership(entry) {
                self.note_membership(false);
            }
        }
    }

    fn cut_log(&mut self, at: Index, mine: Term, theirs: Term) {
        assert!(
            at > self.commit,
            "a committed entry is never cut (paper 5.4)"
        );
        assert!(
            self.proven.leader_term < self.hard_state.term || self.proven.index < at,
            "the leader of this term proved this entry already"
        );
        let before = self.membership().map(|m| m.id);
        let removed = self.log.cut(at);
        self.durability.cut(at);
        // What an older leader proved beyond the cut is no longer in the log.
        self.proven.index = self.proven.index.min(at.prev());
        self.trace(|_| Kind::CutLog {
            at,
            mine,
            theirs,
            removed,
        });
        if self.membership().map(|m| m.id) != before {
            self.note_membership(true);
        }
    }

    /// Notes that another membership is in force.
    pub(crate) fn note_membership(&mut self, rolled_back: bool) {
        self.unsettle();
        if let Some(now) = self.membership().cloned() {
            let (id, members) = (now.id, now.members);
            self.was_member |= members.contains(self.id());
            self.trace(|_| Kind::MembershipInForce {
                id,
                members,
                rolled_back,
            });
        }
    }

    pub(crate) fn prove(&mut self, last: Index) {
        let proven = Match {
            leader_term: self.hard_state.term,
            index: last,
        };
        self.proven = self.proven.max(proven);
    }

    /// Commits what the leader has committed, as far as its messages proved the log. The rest waits
    /// (trap R20).
    fn follow_commit(&mut self) {
        if self.proven.leader_term != self.hard_state.term {
            return;
        }
        let to = self.leader_commit.min(self.proven.index);
        if to > self.commit {
            let from = self.commit;
            self.commit = to;
            let leader = self.leader.expect("a leader sent the commit index");
            let reason = CommitReason::Leader(leader);
            self.trace(|_| Kind::Committed { from, to, reason });
        }
    }

    /// Acknowledges to the leader what is on disk, if that is new or a reply is due. Called while
    /// draining.
    #[inline(always)]
    pub(crate) fn acknowledge(&mut self) {
        let Some(leader) = self.leader.filter(|leader| *leader != self.id()) else {
            return;
        };
        // What an earlier leader proved need not be in the log of this one (trap R2).
        let by_this = self.proven.leader_term == self.hard_state.term;
        let proven = if by_this { self.proven.index } else { Index(0) };
        let durable = self.durability.index.min(proven);
        if std::mem::take(&mut self.ack.offer_reply_due) {
            self.answer_offer(leader, durable);
        }
        if !self.ack.reply_due && durable <= self.ack.acknowledged {
            return;
        }
        if self.ack.acknowledged > Index(0) && !self.ack.reply_due {
            let what = Held::Acknowledgement {
                to: leader,
                received: proven,
                durable,
            };
            self.trace(|_| Kind::Released { what });
        }
        self.ack.reply_due = false;
        self.ack.acknowledged = self.ack.acknowledged.max(durable);
        let (lane, round, token) = (self.ack.lane, self.ack.round, self.age_token());
        let received = proven;
        let result = if self.is_suspect() {
            AppendResult::Regaining { durable, received }
        } else {
            AppendResult::Accepted { durable, received }
        };
        self.send(
            leader,
            Body::AppendReply {
                lane,
                round,
                result,
                token,
            },
        );
    }
}

/// Whether the entries follow `prev` without a gap, at possible positions (trap E18), and their
/// terms neither decrease nor exceed the leader's (trap R7).
fn well_formed(prev: LogId, entries: &[Entry], leader_term: Term) -> bool {
    let mut before = prev;
    for entry in entries {
        let next = before.index.following();
        let follows = next == Some(entry.id.index) && entry.id.term >= before.term;
        if !follows || entry.id.term > leader_term {
            return false;
        }
        before = entry.id;
    }
    before.term <= leader_term
}
