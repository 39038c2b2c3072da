//! Checks that the feed leaves out no surprise. Surprises come from comparing the simulator's state
//! before and after each event, and never from the observations that the narrator reads.

use super::{Report, Run};
use crate::model::decisions::{Story, YOU};
use crate::model::entry::{is_write, label};
use crate::model::narration::{Claim, Statement, episodes};
use raftwerk_core::Refusal;
use raftwerk_core::trace::{Kind, Role};
use raftwerk_sim::{Action, GroupView, History, Obstacle, Op};
use raftwerk_wire::view::{EntryView, NodeCondition};
use std::collections::BTreeSet;

/// The rows that fit a laptop screen. Their steps may be hidden, so only their sentences count.
const VISIBLE_ROWS: usize = 3;

/// Something that a reader who knows only Figure 2 would ask about.
#[derive(Debug)]
enum Surprise {
    /// The request is at a node that is not running, or that leads without a majority.
    Waits {
        client: u64,
        node: u64,
    },
    /// The write is at a leader whose majority needs a stalled disk.
    WaitsForDisk {
        client: u64,
        node: u64,
    },
    /// The read is at a leader that has committed nothing in its term.
    WaitsForNewLeader {
        client: u64,
        node: u64,
    },
    Retried {
        client: u64,
        node: u64,
    },
    Failed {
        client: u64,
    },
    Deleted {
        node: u64,
        entry: EntryView,
    },
    Forgot {
        node: u64,
        term: u64,
        vote: Option<u64>,
        kept_term: u64,
    },
    /// A leader has become a follower without a restart.
    SteppedDown {
        node: u64,
    },
    /// The last candidate of a term has given up, and no node leads that term now.
    NoWinner {
        term: u64,
    },
}

/// The nodes with a stalled disk, before and after an event.
type Stalled<'a> = [&'a BTreeSet<u64>; 2];

/// The surprises between two states of a group.
fn surprises(before: GroupView, after: GroupView, stalled: Stalled) -> Vec<Surprise> {
    let clients = 1..=before.setup().clients;
    let mut all =
        Vec::from_iter(clients.filter_map(|client| of_client(before, after, stalled, client)));
    all.extend((1..=before.setup().nodes).flat_map(|node| of_node(before, after, node)));
    let role = |group: GroupView, node| group.raft(node).map(|raft| raft.view().role());
    let has_booted = after
        .world
        .last_step_events()
        .iter()
        .any(|view| matches!(view.event.kind, Kind::Booted { .. }));
    let deposed = (1..=before.setup().nodes).filter(|node| {
        !has_booted
            && role(before, *node) == Some(Role::Leader)
            && role(after, *node) == Some(Role::Follower)
    });
    all.extend(deposed.map(|node| Surprise::SteppedDown { node }));
    let contested = &terms(after, Role::Candidate) | &terms(after, Role::Leader);
    let ended = &terms(before, Role::Candidate) - &contested;
    all.extend(ended.into_iter().map(|term| Surprise::NoWinner { term }));
    all
}

fn terms(group: GroupView, role: Role) -> BTreeSet<u64> {
    let views = (1..=group.setup().nodes).filter_map(|node| Some(group.raft(node)?.view()));
    views
        .filter(|view| view.role() == role)
        .map(|view| view.term().0)
        .collect()
}

fn of_client(
    before: GroupView,
    after: GroupView,
    stalled: Stalled,
    client: u64,
) -> Option<Surprise> {
    let (op, _) = before.pending_operation(client)?;
    if after.is_idle(client) {
        return after
            .last_had_no_response(client)
            .then_some(Surprise::Failed { client });
    }
    let [(node, sent), (next, in_flight)] = [before, after].map(|group| {
        let mut stage = group.stage(group.world.now(), None);
        stage
            .client_flights
            .retain(|flight| flight.client == client);
        let current = stage.clients.swap_remove(client as usize - 1).current;
        (current.unwrap().node, stage.client_flights)
    });
    if next != node || before.last_failure(client) != after.last_failure(client) {
        return Some(Surprise::Retried { client, node });
    }
    let has_arrived = in_flight.is_empty()
        && sent.iter().any(|flight| {
            !flight.content.reply
                && !flight.lost
                && flight.node == node
                && flight.due == Some(after.world.now())
        });
    let is_replicating = || {
        before
            .raft(node)
            .map(|raft| raft.view())
            .is_some_and(|view| {
                view.role() == Role::Leader
                    && view.tail(usize::MAX).iter().any(|entry| {
                        entry.id.index > view.commit()
                            && entry.id.term == view.term()
                            && label(&EntryView::from(entry)) == op.label()
                    })
            })
    };
    let gets_stuck = |[old, new]: Stalled| {
        is_stuck(after, node, new)
            && (has_arrived
                || (in_flight.is_empty() && !is_stuck(before, node, old) && is_replicating()))
    };
    let none = BTreeSet::new();
    if is_stuck(after, node, &none) {
        return gets_stuck([&none, &none]).then_some(Surprise::Waits { client, node });
    }
    if !matches!(op, Op::Get { .. }) {
        return gets_stuck(stalled).then_some(Surprise::WaitsForDisk { client, node });
    }
    let view = after.raft(node)?.view();
    let is_new = view.role() == Role::Leader && view.term_at(view.commit()) != Some(view.term());
    (has_arrived && is_new).then_some(Surprise::WaitsForNewLeader { client, node })
}

fn is_stuck(group: GroupView, node: u64, stalled: &BTreeSet<u64>) -> bool {
    let is_up = |id| matches!(group.node_status(id), Some((_, _, NodeCondition::Up)));
    let Some(raft) = group.raft(node).filter(|_| is_up(node)) else {
        return true;
    };
    raft.view().role() == Role::Leader && {
        let voters = &raft.view().membership().unwrap().members.voters;
        let reached = voters
            .iter()
            .filter(|id| is_up(id.0) && !stalled.contains(&id.0))
            .filter(|id| group.reaches(node, id.0) && group.reaches(id.0, node));
        2 * reached.count() <= voters.len()
    }
}

fn of_node(before: GroupView, after: GroupView, node: u64) -> Vec<Surprise> {
    // Full views are slow, so skip a node that has plainly lost nothing.
    let is_intact = match [before, after].map(|group| Some(group.raft(node)?.view())) {
        [Some(old), Some(new)] => {
            (new.term(), new.vote()) >= (old.term(), old.vote())
                && new.term_at(old.last().index) == Some(old.last().term)
        }
        [None, None] => true,
        _ => false,
    };
    if is_intact {
        return Vec::new();
    }
    let [Some(old), Some(new)] =
        [before, after].map(|group| group.view(0).nodes.swap_remove(node as usize - 1).view)
    else {
        return Vec::new();
    };
    let is_kept = |entry: &EntryView| {
        new.log.entries.contains(entry)
            || (entry.index < new.log.first_shown
                && after.committed_term(entry.index) == Some(entry.term))
    };
    let deleted = old
        .log
        .entries
        .into_iter()
        .filter(|entry| is_write(entry) && !is_kept(entry));
    let mut all = Vec::from_iter(deleted.map(|entry| Surprise::Deleted { node, entry }));
    if (new.term, new.vote.is_some()) < (old.term, old.vote.is_some()) {
        all.push(Surprise::Forgot {
            node,
            term: old.term,
            vote: old.vote,
            kept_term: new.term,
        });
    }
    all
}

/// A word that a sentence must have to name this cause.
fn keyword(obstacle: Obstacle) -> &'static str {
    match obstacle {
        Obstacle::Down => "down",
        Obstacle::Frozen => "frozen",
        Obstacle::NoMajority { .. } => "majority",
        Obstacle::StalledDisk => "stalled",
        Obstacle::NewLeader => "own term",
        Obstacle::Behind => "applied",
        Obstacle::NoResponse => "in time",
        Obstacle::Discarded => "discarded",
        Obstacle::NoLeader | Obstacle::Deposed | Obstacle::Rejected(Refusal::NotLeader { .. }) => {
            "leader"
        }
        Obstacle::Rejected(_) | Obstacle::KeyMoving => "rejected",
    }
}

impl Surprise {
    /// Whether a claim is about this surprise and carries its cause, and `text` names the subject.
    fn is_explained_by(&self, claim: &Claim, text: &str, before: GroupView) -> bool {
        let names_request = |client: &u64, node: &u64| {
            let (op, _) = before.pending_operation(*client).unwrap();
            text.contains(&op.label())
                && (text.contains(&format!("S{node}")) || (*node == YOU && text.contains(": you ")))
                && text.contains("read of") == matches!(op, Op::Get { .. })
        };
        let cause = match claim {
            Claim::Waiting { cause, .. } | Claim::Retry { cause, .. } => Some(*cause),
            Claim::Result { cause, .. } => *cause,
            _ => None,
        };
        if cause.is_some_and(|(_, obstacle)| !text.contains(keyword(obstacle))) {
            return false;
        }
        match (self, claim) {
            (Surprise::Waits { client, node }, Claim::Waiting { client: id, .. })
            | (
                Surprise::WaitsForDisk { client, node },
                Claim::Waiting {
                    client: id,
                    cause: (_, Obstacle::StalledDisk),
                    ..
                },
            )
            | (
                Surprise::WaitsForNewLeader { client, node },
                Claim::Waiting {
                    client: id,
                    cause: (_, Obstacle::NewLeader),
                    ..
                },
            )
            | (Surprise::Retried { client, node }, Claim::Retry { client: id, .. })
            | (
                Surprise::Failed { client },
                Claim::Result {
                    client: id,
                    cause: Some((node, _)),
                    ..
                },
            ) => client == id && names_request(client, node),
            (
                Surprise::Retried { client, node },
                Claim::Redirected {
                    client: id,
                    node: from,
                    ..
                },
            ) => (client, node) == (id, from),
            (
                Surprise::Deleted { node, entry },
                Claim::Lost { node: id, .. }
                | Claim::Overwritten { node: id, .. }
                | Claim::Truncated { node: id, .. },
            ) => node == id && text.contains(label(entry)),
            (
                Surprise::Forgot {
                    node,
                    term,
                    vote,
                    kept_term,
                },
                Claim::Forgot { node: id, .. },
            ) => {
                node == id
                    && text.contains(&format!("term {term}"))
                    && text.contains(&format!("term {kept_term}"))
                    && text.contains("disk")
                    && text.contains("vote") == vote.is_some()
            }
            (Surprise::NoWinner { term }, Claim::SplitVote(split)) => {
                split.term == *term && text.contains("split")
            }
            (Surprise::SteppedDown { node }, Claim::Deposed { node: id, .. }) => {
                node == id && text.contains("because")
            }
            (Surprise::SteppedDown { node }, Claim::Traced(event)) => {
                event.node.0 == *node && (text.contains("steps down") || text.contains("halts"))
            }
            (
                Surprise::NoWinner { term },
                Claim::FailedElection { election, .. } | Claim::FutileElection { election, .. },
            ) => election.term == *term && text.contains(&format!("erm {term}")),
            _ => false,
        }
    }
}

/// The claims that the visible rows report, each with its row's sentence.
fn visible(run: &Run, story: Option<&Story>) -> Vec<(Claim, String)> {
    run.with_sources(|sources| match story {
        None => episodes(sources)
            .iter()
            .take(VISIBLE_ROWS)
            .flat_map(|episode| {
                let text = episode.row(sources).text;
                episode
                    .reported()
                    .iter()
                    .map(move |step| (step.claim.clone(), text.clone()))
            })
            .collect(),
        // A consequence is short enough to be visible as a whole.
        Some(story) => {
            let lines = story.lines(sources, run.history.position());
            let with_text = |statement: Statement| {
                let own = lines
                    .iter()
                    .filter(|line| line.position == statement.position);
                let text = String::from_iter(own.map(|line| line.text.as_str()));
                (statement.claim, text)
            };
            story
                .statements(sources)
                .into_iter()
                .rev()
                .map(with_text)
                .collect()
        }
    })
}

/// Replays a run, and reports each surprise after position `start` that the feed does not explain.
pub(super) fn check(
    mut history: History,
    start: u64,
    story: Option<&Story>,
    name: &str,
    report: &mut Report,
) {
    history.seek(0);
    let mut run = Run::new(history);
    let mut won = BTreeSet::new();
    let mut elections = Vec::new();
    let mut stalled = BTreeSet::new();
    while run.history.position() < run.history.end() {
        let before = run.history.world().clone();
        // No view shows a stalled disk.
        let was_stalled = stalled.clone();
        match run.history.action_at(run.history.position()) {
            Some((_, Action::StallDisk(node))) => _ = stalled.insert(node),
            Some((_, Action::ResumeDisk(node))) => _ = stalled.remove(&node),
            Some((_, Action::StopFaults)) => stalled.clear(),
            _ => {}
        }
        run.history.forward();
        run.record_events();
        let position = run.history.position();
        let after = run.history.world().main();
        won.extend(terms(after, Role::Leader));
        if position <= start {
            continue;
        }
        // That an election has no winner is often reported before its last candidate gives up.
        let observations = run.history.recent_observations(1);
        let has_candidates = [before.main(), after]
            .iter()
            .any(|group| !terms(*group, Role::Candidate).is_empty());
        if has_candidates && observations.iter().any(|seen| seen.position == position) {
            elections.extend(visible(&run, story));
        }
        for surprise in surprises(before.main(), after, [&was_stalled, &stalled]) {
            let earlier = match surprise {
                Surprise::NoWinner { term } if won.contains(&term) => continue,
                Surprise::SteppedDown { .. } if story.is_some() => continue,
                Surprise::NoWinner { .. } => &elections[..],
                _ => &[],
            };
            let description = format!("{surprise:?}");
            let kind = format!("Surprise {}", description.split(' ').next().unwrap());
            let feed = visible(&run, story);
            if !feed
                .iter()
                .chain(earlier)
                .any(|(claim, text)| surprise.is_explained_by(claim, text, before.main()))
            {
                let newest = Vec::from_iter(feed.iter().map(|(_, text)| text));
                let first = format!("{name}, event {position}: {description}, with {newest:?}");
                report.omissions.entry(kind.clone()).or_insert((0, first)).0 += 1;
            }
            report.kinds.insert(kind);
        }
    }
}
