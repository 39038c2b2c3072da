//! Checks a sentence of the feed against the worlds before and after its event.

use super::truth::{Truth, has, is_same, logged, term_led};
use crate::model::narration::{Claim, Deviation, Entries, NamedEntry};
use raftwerk_core::View;
use raftwerk_core::trace::{Cause, Kind, ReadProof, Role};
use raftwerk_core::{Index, NodeId};
use raftwerk_sim::{Action, LossCause, Obstacle, OperationOutcome, World};
use raftwerk_wire::view::{CommandView, EntryView, OperationView};

fn core(world: &World, node: u64) -> Option<View<'_>> {
    Some(world.main().raft(node)?.view())
}

/// Whether a node's log has an entry at the index, and it is the named one.
fn is_named_correctly(world: &World, node: u64, entry: &NamedEntry) -> bool {
    match (logged(world, node, entry.index), &entry.contents) {
        (Some(actual), Some(named)) => is_same(&actual, named),
        (Some(_), None) => true,
        (None, _) => false,
    }
}

/// The node of a client's operation, and the leader that the client knows.
fn target(world: &World, client: u64) -> (Option<u64>, Option<u64>) {
    let view = world
        .main()
        .stage(world.now(), None)
        .clients
        .swap_remove(client as usize - 1);
    (view.current.map(|op| op.node), view.leader)
}

fn first_and_last(entries: &Entries) -> (u64, u64) {
    let last = entries.named.last().unwrap().index;
    (last + 1 - entries.count, last)
}

impl Truth {
    /// The node on which the last event ran.
    fn actor(&self) -> u64 {
        self.world
            .last_step_events()
            .last()
            .map_or(0, |view| view.event.node.0)
    }

    fn has_entries(&self, node: u64, entries: &Entries) -> bool {
        entries
            .named
            .iter()
            .all(|entry| is_named_correctly(&self.world, node, entry))
    }

    pub fn feed_claim_holds(&self, claim: &Claim) -> bool {
        let group = self.group();
        let actor = self.actor();
        let before = |node: &u64| core(&self.before, *node).unwrap();
        let after = |node: &u64| core(&self.world, *node).unwrap();
        let is_from = |from: &u64| {
            let mut events = self.world.last_step_events().iter();
            events.any(|view| {
                view.event.cause
                    == Cause::Message {
                        from: NodeId(*from),
                    }
            })
        };
        match claim {
            Claim::Request { client, node, op } => {
                self.action
                    == Some(Action::Request {
                        client: *client,
                        node: *node,
                        op: op.clone(),
                    })
            }
            Claim::Redirected { client, node, to } => {
                target(&self.before, *client).0 == Some(*node)
                    && target(&self.world, *client) == (Some(*to), Some(*to))
            }
            Claim::Waiting {
                client,
                request,
                cause,
            } => {
                group
                    .pending_operation(*client)
                    .is_some_and(|(op, _)| op.label() == request.label)
                    && target(&self.world, *client).0 == Some(cause.0)
                    && self.obstacle_holds(*cause)
            }
            Claim::Retry {
                client,
                cause,
                next,
                ..
            } => {
                target(&self.before, *client).0 == Some(cause.0)
                    && target(&self.world, *client).0 == Some(*next)
                    && self.attempt_failed_for(*client, *cause)
            }
            Claim::Result { client, op, cause } => {
                self.result_holds(*client, op)
                    && cause.is_none_or(|cause| {
                        // A response is checked in the sentence about its retry.
                        let is_response = matches!(
                            cause.1,
                            Obstacle::NoResponse | Obstacle::Rejected(_) | Obstacle::Deposed
                        );
                        group.last_had_no_response(*client)
                            && (is_response || self.has_met(*client, cause))
                    })
            }
            Claim::FailedElection { node, election } => self.defeat_holds(*node, election),
            Claim::FutileElection { node, election } => {
                after(node).term().0 + u64::from(election.is_pre_vote) == election.term
                    && !self.has_quorum(*node)
            }
            Claim::SplitVote(split) => {
                self.is_split(split.term)
                    && split
                        .candidates
                        .iter()
                        .all(|node| self.votes.contains(&(*node, split.term, *node)))
            }
            Claim::Restarted { node } => self.action == Some(Action::Restart(*node)),
            Claim::Message {
                action, from, to, ..
            } => {
                let (Action::Drop(id)
                | Action::Hold(id)
                | Action::Release(id)
                | Action::Duplicate(id)
                | Action::Deliver(id)) = action
                else {
                    return false;
                };
                let stage = self.before.main().stage(0, None);
                let peers = stage
                    .flights
                    .iter()
                    .map(|sent| (sent.id, sent.from, sent.to));
                let clients = stage
                    .client_flights
                    .iter()
                    .map(|sent| (sent.id, sent.node, sent.node));
                self.action.as_ref() == Some(action)
                    && peers.chain(clients).any(|sent| sent == (*id, *from, *to))
            }
            Claim::Confirmed { node } => self.is_confirmed(*node),
            Claim::Partition { sides } => {
                let side_of = |node: u64| sides.iter().position(|side| side.contains(&node));
                let cuts = group.stage(0, None).cuts;
                sides.concat().len() == self.nodes().count()
                    && self.nodes().all(|a| {
                        self.nodes()
                            .all(|b| cuts.contains(&(a, b)) == (side_of(a) != side_of(b)))
                    })
            }
            Claim::Link {
                ends: (a, b),
                is_cut,
            } => {
                let cuts = group.stage(0, None).cuts;
                self.action.is_some()
                    && [(*a, *b), (*b, *a)]
                        .iter()
                        .all(|link| cuts.contains(link) == *is_cut)
            }
            Claim::Healed => self.action.is_some() && group.stage(0, None).cuts.is_empty(),
            Claim::Fault(marker) => self.action.is_some() && marker.action == self.action,
            Claim::Lost {
                node,
                entries,
                cause,
            } => {
                self.removal_holds(*node, entries)
                    && (*cause != LossCause::Unsynced
                        || before(node).durable().0 < entries.named[0].index)
            }
            Claim::Restored { node, entries } => entries
                .named
                .iter()
                .flat_map(|entry| &entry.contents)
                .all(|entry| !has(&self.before, *node, entry) && self.has(*node, entry)),
            Claim::Forgot {
                node,
                term,
                vote,
                kept_term,
                was_never_counted,
                ..
            } => {
                let [old, new] = [&self.before, &self.world].map(|world| {
                    let view = world
                        .main()
                        .view(0)
                        .nodes
                        .swap_remove(*node as usize - 1)
                        .view;
                    view.map_or((0, None), |view| (view.term, view.vote))
                });
                let has_counted = |view: View| {
                    view.term().0 == *term
                        && view.role() != Role::PreCandidate
                        && view.votes().contains(&(NodeId(*node), true))
                };
                let is_counted = vote
                    .and_then(|to| core(&self.before, to))
                    .is_some_and(has_counted);
                old == (*term, *vote)
                    && new.0 == *kept_term
                    && new < old
                    && !(*was_never_counted && is_counted)
            }
            // Simulated crashes close no connections.
            Claim::EarlyPreVote { .. } => false,
            Claim::Election {
                node,
                term,
                timeout,
            } => {
                let has_expired = |waited: u64| {
                    let now = group.local_time(*node, raftwerk_core::Time(self.world.now()));
                    before(node)
                        .election()
                        .is_some_and(|timer| timer.due <= now && timer.set.0 + waited == now.0)
                };
                let is_forced = self.action == Some(Action::TimeOut(*node));
                before(node).term().0 + 1 == *term
                    && after(node).vote() == Some(NodeId(*node))
                    && timeout.map_or(is_forced, has_expired)
            }
            Claim::Voted { nodes, to, term } => {
                nodes.contains(&actor)
                    && nodes
                        .iter()
                        .all(|node| self.votes.contains(&(*node, *term, *to)))
            }
            Claim::Elected { node, term, voters } => {
                before(node).role() != Role::Leader
                    && self.term_led(*node) == Some(*term)
                    && voters
                        .iter()
                        .chain([node])
                        .all(|voter| self.votes.contains(&(*voter, *term, *node)))
            }
            Claim::Deposed { node, term, from } => {
                term_led(&self.before, *node).is_some_and(|old| old < *term)
                    && after(node).role() != Role::Leader
                    && after(node).term().0 == *term
                    && is_from(from)
            }
            Claim::StaleTerm {
                nodes,
                from,
                stale,
                term,
            } => {
                stale < term
                    && after(&actor).term().0 == *term
                    && before(&actor).votes() == after(&actor).votes()
                    && is_from(from)
                    && nodes.iter().all(|node| self.highest[node].1 >= *term)
            }
            Claim::Joint { node, index } => {
                let command = logged(&self.world, *node, *index).and_then(|entry| entry.command);
                // A snapshot has the configuration, but not its entry.
                let is_in_snapshot =
                    after(node).first().0 > *index && self.members(*node).is_joint();
                is_in_snapshot
                    || matches!(command, Some(CommandView::Configuration(members)) if members.is_joint())
            }
            Claim::Appended {
                node,
                entry,
                is_repeated,
            } => {
                let body = |(_, index): &(u64, u64), other: &raftwerk_core::Entry| {
                    (*index, other.id.term, other.body.clone())
                };
                let is_second = || {
                    let own = group
                        .raft(*node)
                        .unwrap()
                        .entries(Index(entry.index), Index(entry.index))
                        .next()
                        .unwrap();
                    let mut all = self
                        .appended
                        .iter()
                        .flat_map(|(key, entries)| entries.iter().map(|other| body(key, other)));
                    all.any(|(index, term, body)| {
                        body == own.body && (index, term) != (entry.index, own.id.term)
                    })
                };
                before(node).last().index.0 < entry.index
                    && is_named_correctly(&self.world, *node, entry)
                    && (!is_repeated || is_second())
            }
            Claim::Accepted {
                nodes,
                entries,
                copies,
            } => {
                let (first, last) = first_and_last(entries);
                let last = logged(&self.world, actor, last).unwrap_or_default();
                before(&actor).last().index.0 + 1 == first
                    && self.has_entries(actor, entries)
                    && nodes.iter().all(|node| self.has_ever_had(*node, &last))
                    && copies.is_none_or(|copies| self.copies_hold(actor, &last, copies))
            }
            Claim::Overwritten {
                node,
                leader,
                index,
                deleted,
            } => {
                is_from(leader)
                    && before(node).term_at(Index(*index)) != after(node).term_at(Index(*index))
                    && self.removal_holds(*node, deleted)
            }
            Claim::Truncated { node, deleted } => {
                after(node).last().index.0 < deleted.named[0].index
                    && self.removal_holds(*node, deleted)
            }
            Claim::Committed {
                node,
                entries,
                acknowledged,
                all,
            } => {
                let (first, last) = first_and_last(entries);
                let entry = logged(&self.world, *node, last).unwrap_or_default();
                // A follower may have received the entry inside a snapshot.
                let has_received =
                    |id: &u64| self.has_ever_had(*id, &entry) || self.highest[id].0 >= last;
                // The same event may append a configuration, before or after the commit.
                let is_voter_count = |view: View| {
                    let members = &view.membership().unwrap().members;
                    members
                        .all()
                        .into_iter()
                        .filter(|id| members.is_voter(*id))
                        .count()
                        == *all
                };
                before(node).commit().0 < first
                    && after(node).commit().0 >= last
                    && self.has_entries(*node, entries)
                    && acknowledged.iter().all(has_received)
                    && (is_voter_count(before(node)) || is_voter_count(after(node)))
            }
            Claim::Learned { nodes, entry } => {
                after(&actor).commit().0 == entry.index
                    && is_named_correctly(&self.world, actor, entry)
                    && nodes.iter().all(|node| self.highest[node].0 >= entry.index)
            }
            Claim::ReadIndex { node, index, .. } => {
                self.term_led(*node).is_some() && *index <= after(node).last().index.0
            }
            Claim::Deviation(deviation) => !self.keeps_rules() && self.deviation_holds(deviation),
            Claim::Traced(event) => {
                let is_confirmed = match event.kind {
                    Kind::ReadConfirmed {
                        proof: ReadProof::Round(round),
                        ..
                    } => self.has_echoed(event.node.0, round.0),
                    _ => true,
                };
                is_confirmed
                    && self
                        .world
                        .last_step_events()
                        .iter()
                        .any(|view| view.event == **event)
            }
        }
    }

    fn is_confirmed(&self, node: u64) -> bool {
        let mut events = self.world.last_step_events().iter();
        events.any(|view| match view.event.kind {
            Kind::ReadConfirmed {
                proof: ReadProof::Round(round),
                ..
            } => self.has_echoed(node, round.0),
            _ => false,
        })
    }

    /// Whether a majority has answered a leader's heartbeat round.
    fn has_echoed(&self, node: u64, round: u64) -> bool {
        let cards = self.group().view(self.world.now()).nodes;
        let peers = &cards[node as usize - 1].view.as_ref().unwrap().peers;
        let voters = self.members(node).voters;
        let has_echoed = |id: &&NodeId| {
            id.0 == node
                || peers
                    .iter()
                    .any(|peer| peer.id == id.0 && peer.round >= round)
        };
        let count = voters.iter().filter(has_echoed).count();
        // Only this mutant's rounds are complete with half of the voters.
        2 * count > voters.len() || self.group().setup().mutant_name() == Some("r14-half")
    }

    fn result_holds(&self, client: u64, op: &OperationView) -> bool {
        let group = self.group();
        let Some(last) = group
            .last_operation(client)
            .filter(|_| group.is_idle(client) && !self.before.main().is_idle(client))
        else {
            return false;
        };
        let is_committed_write = || {
            let mut all = self.appended.values().flatten().map(EntryView::from);
            all.any(|entry| {
                self.is_committed(entry.index, entry.term)
                    && crate::model::entry::label(&entry) == op.label
            })
        };
        let outcome_holds = match (op.outcome.as_deref(), &last.outcome) {
            (Some("ok"), OperationOutcome::Written(_)) => is_committed_write(),
            (Some("ok"), OperationOutcome::Read { item, .. }) => {
                let pair = |item: &raftwerk_kv::KeyValue| {
                    format!("{}={}", last.op.key(), String::from_utf8_lossy(&item.value))
                };
                op.read == item.as_ref().map(pair)
            }
            (Some("failed"), OperationOutcome::Failed(_) | OperationOutcome::Written(_))
            | (Some("unknown"), OperationOutcome::Unknown(_)) => true,
            _ => false,
        };
        (last.node, last.started, last.op.label()) == (op.node, op.started, op.label.clone())
            && outcome_holds
    }

    fn deviation_holds(&self, deviation: &Deviation) -> bool {
        let before = |node: &u64| core(&self.before, *node).unwrap();
        let after = |node: &u64| core(&self.world, *node).unwrap();
        let is_minority = |node: &u64, count: &usize, all: &usize| {
            // The same event may append a configuration.
            let has_all = |view: View| view.membership().unwrap().members.voters.len() == *all;
            2 * count <= *all && (has_all(before(node)) || has_all(after(node)))
        };
        let lacks_own_commit = |node: &u64| after(node).noop() > Some(after(node).commit());
        match deviation {
            Deviation::SecondVote { node, term, first } => {
                self.votes.contains(&(*node, *term, *first))
                    && after(node).term().0 == *term
                    && after(node).vote().is_some_and(|to| to.0 != *first)
            }
            Deviation::VoteForOlderLog { node, to } => {
                let requests = self
                    .before
                    .main()
                    .messages()
                    .filter(|(_, _, message)| message.from.0 == *to && message.to.0 == *node);
                let mut logs = requests.filter_map(|(_, _, message)| match message.body {
                    raftwerk_core::Body::Vote { last, .. } => Some(last),
                    _ => None,
                });
                after(node).vote() == Some(NodeId(*to))
                    && logs.any(|last| last < after(node).last())
            }
            Deviation::MinorityElection { node, count, all } => {
                self.term_led(*node).is_some() && is_minority(node, count, all)
            }
            Deviation::MinorityCommit { node, count, all } => {
                after(node).commit() > before(node).commit() && is_minority(node, count, all)
            }
            Deviation::OldTermCommit { node, entry, term } => {
                let commit = after(node).commit();
                commit.0 == entry.index
                    && is_named_correctly(&self.world, *node, entry)
                    && after(node).term_at(commit).is_some_and(|old| old.0 < *term)
            }
            Deviation::EarlyAcknowledgment { node, entry } => entry
                .contents
                .as_ref()
                .is_some_and(|entry| has(&self.before, *node, entry) && !self.has(*node, entry)),
            Deviation::NeedlessTruncation { node } => {
                after(node).last().index < before(node).last().index
            }
            Deviation::UnconfirmedRead { node } => {
                self.term_led(*node).is_some() && self.members(*node).voters != [NodeId(*node)]
            }
            Deviation::ReadBeforeNoOp { node } | Deviation::ChangeBeforeNoOp { node } => {
                lacks_own_commit(node)
            }
            Deviation::LateLeaseRead { node } => {
                let timing = self.group().setup().timing;
                let now = self
                    .group()
                    .local_time(*node, raftwerk_core::Time(self.world.now()));
                let contacts = after(node).contacts();
                // Only the contacts of a minority are recent enough.
                let recent = contacts
                    .iter()
                    .filter(|(_, at)| at + timing.lease().0 > now.0)
                    .count();
                2 * recent <= self.members(*node).voters.len()
            }
            Deviation::DirectChange { node, count } => {
                let old = &before(node).membership().unwrap().members;
                let new = self.members(*node);
                let changed = self
                    .nodes()
                    .map(NodeId)
                    .filter(|id| old.is_voter(*id) != new.is_voter(*id));
                !new.is_joint() && changed.count() == *count
            }
            Deviation::ExecutedTwice { node, entry } => {
                let body = |index| {
                    self.appended[&(*node, index)]
                        .last()
                        .map(|entry| &entry.body)
                };
                let mut earlier =
                    (1..entry.index).filter(|index| self.appended.contains_key(&(*node, *index)));
                after(node).commit().0 >= entry.index
                    && earlier.any(|index| body(index) == body(entry.index))
            }
            Deviation::SnapshotWithoutSessions { node } => after(node).snapshot().is_some(),
        }
    }
}
