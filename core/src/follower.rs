//! The follower's side of AppendEntries (Figure 2; paper 5.3).
//!
//! Entries are deleted only on a real conflict, and never at or below `commitIndex`. A follower
//! acknowledges only entries that are on its disk and that it has matched against the current
//! leader's log. Rejections and heartbeat replies do not wait for the disk.

use crate::io::Fence;
use crate::message::{AppendResult, Body};
use crate::raft::Raft;
use crate::state::State;
use crate::trace::{CommitReason, FollowerReason, Held, IgnoreReason, Kind, Silence};
use crate::types::{Entries, Entry, EntryBody, Index, Lane, LogId, Match, NodeId, Round, Term};

impl Raft {
    /// Handles AppendEntries from the leader of the current term. `receive` has applied rule 1.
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
        // Figure 2, AppendEntries, rule 2: reply false unless the log matches `prev`.
        if !self.log.agrees(prev) {
            return self.refuse_append(from, prev);
        }
        let last = entries.last().map_or(prev.index, |entry| entry.id.index);
        let entry_count = entries.len();
        let Some(new) = self.merge(entries) else {
            return self.fence(Fence::CommittedCut);
        };
        // The logs match at least up to the last compacted entry (the base). Compacted entries were
        // committed, so the leader of this term has them too (paper 5.4).
        let last = last.max(self.log.base().index);
        self.record_match(last);
        if entry_count > 0 {
            self.trace(|_| Kind::AcceptedAppend {
                leader: from,
                prev,
                last,
                new,
            });
        }
        let received = last;
        let durable = self.durability.index;
        // An empty request needs a reply here only if it matched an index that is not acknowledged
        // yet. If it starts a heartbeat round, `note_contact` has already scheduled a reply.
        let needs_reply = entry_count > 0 || received > self.ack.acknowledged;

        // Figure 2, State: persistent state is updated on stable storage before responding. The
        // reply to entries that are not durable yet is sent by `acknowledge` after the write. Any
        // other reply is due now.
        if received > durable && entry_count > 0 {
            let what = Held::Acknowledgement {
                to: from,
                received,
                durable,
            };
            self.trace(|_| Kind::HeldForDisk { what });
        } else if needs_reply {
            self.ack.reply_due = true;
        }
        // Keep `leaderCommit` even if its entries have not arrived yet.
        self.leader_commit = self.leader_commit.max(commit);
        self.follow_commit();
    }

    /// Whether this term already has another leader.
    pub(crate) fn is_second_leader(&self, from: NodeId) -> bool {
        let other_leader = self.leader.is_some_and(|leader| leader != from);
        matches!(self.state, State::Leader(_)) || other_leader
    }

    /// Figure 2, Followers: an AppendEntries from the current leader resets the election timer.
    /// This also holds if the consistency check then fails.
    pub(crate) fn follow(&mut self, from: NodeId) {
        // There is a leader, so a learner has no reason to campaign.
        self.learner_must_campaign = false;
        if !matches!(self.state, State::Follower) {
            // Figure 2, Candidates: on AppendEntries from a new leader, convert to follower.
            let reason = FollowerReason::LeaderSpoke { leader: from };
            self.become_follower(self.hard_state.term, Some(from), reason);
        }
        if self.leader != Some(from) {
            self.leader = Some(from);
            self.leave_steady_state();
            self.trace(|_| Kind::FoundLeader { leader: from });
        } else if self.leader_heard.is_none() {
            // `become_follower` has just recorded this leader, but has not traced it.
            self.trace(|_| Kind::FoundLeader { leader: from });
        }
        self.adaptive.on_leader_known();
        self.leader_heard = Some(self.now);
        self.promise_not_to_vote(Silence::HeardLeader);
        self.reset_election_timer();
    }

    /// Schedules an immediate reply if the leader has started a new replication session (`lane`) or
    /// a new heartbeat round. The reply only confirms that this node has no higher term, so it need
    /// not wait for the disk.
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

    /// Replies false, with a hint that lets the leader skip the conflicting term.
    fn refuse_append(&mut self, leader: NodeId, prev: LogId) {
        let mine = self.log.term_at(prev.index);
        let hint = self.log.last_possible_match(prev.index.prev(), prev.term);
        self.trace(|_| Kind::RefusedAppend {
            leader,
            prev,
            mine,
            hint,
        });
        self.ack.reply_due = false;
        let lane = self.ack.lane;
        let round = self.ack.round;
        let age_token = self.age_token();
        // A node that is recovering from log corruption says so in its result.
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

    /// Merges the leader's entries into the log, and returns how many were new. Returns `None` if a
    /// committed entry conflicts, which a correct leader never causes.
    fn merge(&mut self, entries: Entries) -> Option<usize> {
        let base = self.log.base();
        let mut already_present = 0;
        for entry in entries.iter() {
            let index = entry.id.index;
            match self.log.term_at(index) {
                // Compacted entries are committed, so they match.
                _ if index < base.index => {}
                Some(term) if term == entry.id.term => {}
                Some(mine) => {
                    if index <= self.commit_index {
                        return None;
                    }
                    // Figure 2, AppendEntries, rule 3: delete a conflicting entry and all that
                    // follow it.
                    self.truncate_log(index, mine, entry.id.term);
                    break;
                }
                // The log ends before this entry.
                None => break,
            }
            already_present += 1;
        }
        // Figure 2, AppendEntries, rule 4: append the entries that are not already in the log.
        let new = if already_present == 0 {
            entries
        } else {
            entries[already_present..].into()
        };
        let count = new.len();
        if count > 0 {
            self.append_run(new);
        }
        Some(count)
    }

    /// Appends a batch of entries. A membership among them takes effect immediately.
    fn append_run(&mut self, run: Entries) {
        let is_membership = |entry: &Entry| matches!(entry.body, EntryBody::Membership(_));
        if !run.iter().any(is_membership) {
            return self.log.append(run);
        }
        for entry in run.iter() {
            self.log.push(entry.clone());
            if is_membership(entry) {
                let rolled_back = false;
                self.note_membership(rolled_back);
            }
        }
    }

    /// Deletes the entries from index `at` on. At that index, this node's entry has term `mine` and
    /// the leader's has term `theirs`. The deleted entries must not be committed, or already known
    /// to match the current leader's log (`leader_match`).
    fn truncate_log(&mut self, at: Index, mine: Term, theirs: Term) {
        assert!(
            at > self.commit_index,
            "a committed entry is never cut (paper 5.4)"
        );
        assert!(
            self.leader_match.leader_term < self.hard_state.term || self.leader_match.index < at,
            "the leader of this term proved this entry already"
        );
        let before = self.membership().map(|membership| membership.id);
        let removed = self.log.cut(at);
        self.durability.cut(at);
        // The prefix that matched an older leader may extend into the deleted entries.
        self.leader_match.index = self.leader_match.index.min(at.prev());
        self.trace(|_| Kind::CutLog {
            at,
            mine,
            theirs,
            removed,
        });
        if self.membership().map(|membership| membership.id) != before {
            let rolled_back = true;
            self.note_membership(rolled_back);
        }
    }

    /// Records that the latest membership in the log has changed. `rolled_back` means that a
    /// truncation restored an earlier one.
    pub(crate) fn note_membership(&mut self, rolled_back: bool) {
        self.leave_steady_state();
        if let Some(latest) = self.membership().cloned() {
            let id = latest.id;
            let members = latest.members;
            self.was_member |= members.contains(self.id());
            self.trace(|_| Kind::MembershipInForce {
                id,
                members,
                rolled_back,
            });
        }
    }

    /// Records that the log matches the current leader's up to `last`.
    pub(crate) fn record_match(&mut self, last: Index) {
        let new_match = Match {
            leader_term: self.hard_state.term,
            index: last,
        };
        // A delayed request must not shorten the match.
        self.leader_match = self.leader_match.max(new_match);
    }

    /// Figure 2, AppendEntries, rule 5: set `commitIndex` to the minimum of `leaderCommit` and the
    /// last index that matches the leader's log.
    fn follow_commit(&mut self) {
        if self.leader_match.leader_term != self.hard_state.term {
            return;
        }
        let to = self.leader_commit.min(self.leader_match.index);
        if to > self.commit_index {
            let from = self.commit_index;
            self.commit_index = to;
            let leader = self.leader.expect("a leader sent the commit index");
            let reason = CommitReason::Leader(leader);
            self.trace(|_| Kind::Committed { from, to, reason });
        }
    }

    /// Sends a successful AppendEntries result if more entries are durable or a reply is due. A
    /// snapshot announcement (an offer) gets a reply of its own kind.
    #[inline(always)]
    pub(crate) fn acknowledge(&mut self) {
        let Some(leader) = self.leader.filter(|leader| *leader != self.id()) else {
            return;
        };
        // `proven` is the last index known to match the current leader's log. Entries that matched
        // an earlier leader do not count, because the current leader may lack them.
        let is_current = self.leader_match.leader_term == self.hard_state.term;
        let proven = if is_current {
            self.leader_match.index
        } else {
            Index(0)
        };
        let durable = self.durability.index.min(proven);
        if std::mem::take(&mut self.ack.offer_reply_due) {
            self.reply_to_offer(leader, durable);
        }
        if !self.ack.reply_due && durable <= self.ack.acknowledged {
            return;
        }
        // If no reply was due, this one is sent because a write has completed. Trace that, except
        // for the first acknowledgement of a replication session.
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
        // `lane` and `round` echo the leader's replication session and heartbeat round. The leader
        // echoes `token` in turn, which lets this node bound the age of its stale reads.
        let lane = self.ack.lane;
        let round = self.ack.round;
        let token = self.age_token();
        // A node that is recovering from log corruption (a suspect node) reports success as
        // `Regaining`, so that the leader knows of the corruption.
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

/// Whether the entries follow `prev` without a gap, at possible indexes, and their terms neither
/// decrease nor exceed the leader's.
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
