//! Checks that no row contradicts the order of the events. It reads the rows as a user does, by their
//! text, and compares them with the trace.

use super::{Report, Run};
use crate::model::headline::Tried;
use crate::model::narration::narrate;
use crate::model::setup::{default_setup, preset, with_switches};
use raftwerk_core::trace::{CommitReason, Kind};
use raftwerk_sim::{Action, History, Setup};

/// The nodes with which a sentence begins, and the rest of it.
fn subject(text: &str) -> (Vec<u64>, String) {
    let mut words = text.split(' ').peekable();
    let id = |word: &str| word.strip_prefix('S')?.trim_end_matches(',').parse().ok();
    let mut nodes = Vec::new();
    while let Some(word) = words.next_if(|word| *word == "and" || id(word).is_some()) {
        nodes.extend::<Option<u64>>(id(word));
    }
    (nodes, Vec::from_iter(words).join(" "))
}

/// Recognizes the event that a sentence reports of its subject, if it names one.
fn reported_event(predicate: &str) -> Option<fn(&Kind) -> bool> {
    use Kind::*;
    let (verb, rest) = predicate.split_once(' ')?;
    Some(match verb.trim_end_matches('s') {
        "time" if rest.starts_with("out, and run") => |kind| {
            matches!(
                kind,
                ElectionTimedOut { .. } | StartedElection { .. } | StartedPreVote { .. }
            )
        },
        "win" if rest.starts_with("term") => |kind| matches!(kind, BecameLeader { .. }),
        "step" if rest.starts_with("down, because S") => {
            |kind| matches!(kind, BecameFollower { .. })
        }
        "delete" if rest.contains("log differs") => |kind| matches!(kind, CutLog { .. }),
        "receive" if rest.starts_with("missing") => |kind| matches!(kind, AcceptedAppend { .. }),
        _ => return None,
    })
}

pub(super) fn assert_rows_in_order(run: &Run) {
    let rows = run.with_sources(narrate);
    let feed = || Vec::from_iter(rows.iter().map(|row| (row.position, &row.text)));
    assert!(
        rows.is_sorted_by(|newer, older| newer.position >= older.position),
        "{:#?}",
        feed()
    );
    for (index, row) in rows.iter().enumerate() {
        // Neither a forced timeout nor the effect of a broken rule stops a node from acting.
        let mut older = rows[index + 1..].iter();
        let fault = older.find(|older| {
            older.is_fault
                && !older.text.ends_with("times out.")
                && !older.text.contains("broken rule")
        });
        let since = fault.map_or(0, |fault| fault.position);
        let events = run.listed_events().iter();
        let events = events.filter(|view| (since..=row.position).contains(&view.step));
        let (nodes, predicate) = subject(&row.text);
        let has_acted = |node: &u64| {
            let mut own = events.clone().filter(|view| view.event.node.0 == *node);
            reported_event(&predicate)
                .is_none_or(|is_reported| own.any(|view| is_reported(&view.event.kind)))
        };
        let commits_here = events.clone().any(|view| {
            view.step == row.position
                && matches!(
                    view.event.kind,
                    Kind::Committed {
                        reason: CommitReason::Quorum { .. },
                        ..
                    }
                )
        });
        let reports_commit = ["is committed, because", "is committed after all"]
            .iter()
            .any(|words| row.text.contains(words));
        let confirms_here = events.clone().any(|view| {
            view.step == row.position && matches!(view.event.kind, Kind::ReadConfirmed { .. })
        });
        assert!(
            nodes.iter().all(has_acted)
                && (commits_here || !reports_commit)
                && (confirms_here || !row.text.contains("still leads")),
            "seed {}: {:?} is out of place in {:#?}",
            run.history.setup().seed,
            row.text,
            feed()
        );
    }
}

fn act(run: &mut Run, command: &str) {
    // A fault may not apply, such as the crash of a node that is down.
    if run
        .history
        .act(Action::parse(command).unwrap(), run.history.now())
        .is_ok()
    {
        run.record_events();
    }
}

/// Plays for `ms` simulated milliseconds. Calls `read` after each narrated event.
fn play(run: &mut Run, ms: u64, mut read: impl FnMut(&mut Run)) {
    let until = run.history.now() + ms * 1_000;
    while run.history.now() < until && run.history.forward() {
        if run.record_events() {
            read(run);
        }
    }
}

fn fork(run: &Run) -> Run {
    Run {
        history: run.history.clone(),
        events: run.events.clone(),
        said: Default::default(),
        rows: Default::default(),
    }
}

/// A cluster with a leader that has committed its no-op.
fn settled(setup: Setup) -> (Run, u64) {
    let mut run = Run::new(History::new(setup));
    while run.history.world().main().committed() == 0 && run.history.forward() {
        run.record_events();
    }
    play(&mut run, 60, |_| {});
    let leader = run.history.world().main().newest_leader().unwrap();
    (run, leader)
}

#[test]
fn a_fault_between_any_two_steps_keeps_the_rows_in_order() {
    for seed in super::seeds(4) {
        let mut setup = Setup {
            seed,
            ..default_setup()
        };
        if seed % 2 == 1 {
            setup = with_switches(setup.clone(), preset(setup.switches, true));
        }
        let (mut run, leader) = settled(setup);
        let mut moments = Vec::new();
        act(&mut run, &format!("ask 1 at {leader}: put x=1"));
        play(&mut run, 120, |run| moments.push(fork(run)));
        act(&mut run, &format!("ask 1 at {leader}: get x"));
        play(&mut run, 120, |run| moments.push(fork(run)));
        for command in [
            format!("crash {leader}"),
            format!("time-out {}", leader % 5 + 1),
        ] {
            act(&mut run, &command);
        }
        act(&mut run, &format!("time-out {}", (leader + 1) % 5 + 1));
        play(&mut run, 400, |run| moments.push(fork(run)));
        for moment in &moments {
            // The fault hits the node that has just acted.
            let node = moment.events.last().unwrap().event.node.0;
            for fault in ["crash", "freeze", "isolate"] {
                let mut run = fork(moment);
                act(&mut run, &format!("{fault} {node}"));
                play(&mut run, 50, |run| assert_rows_in_order(run));
                play(&mut run, 300, |_| {});
                assert_rows_in_order(&run);
            }
        }
    }
}

#[test]
fn a_node_that_is_blamed_has_timed_out_for_the_given_reason() {
    let mut report = Report::default();
    let mut reasons = std::collections::BTreeSet::new();
    for seed in super::seeds(32) {
        let (mut run, leader) = settled(Setup {
            seed,
            ..default_setup()
        });
        let first = leader % 5 + 1;
        let second = first % 5 + 1;
        let mut read = |run: &mut Run| run.read_headline_and_marks(Tried::default());
        let cut_link = |other: u64| {
            [(leader, other), (other, leader)].map(|(from, to)| Action::Cut { from, to })
        };
        let faults = match seed % 4 {
            0 => cut_link(first).into(),
            1 => vec![Action::Partition(vec![vec![first, second]])],
            // One node links the leader to the others.
            2 => Vec::from_iter(
                [first, second, second % 5 + 1]
                    .into_iter()
                    .flat_map(cut_link),
            ),
            _ => vec![
                Action::Cut {
                    from: first,
                    to: leader,
                },
                Action::TimeOut(first),
            ],
        };
        for fault in faults {
            run.history.act(fault, run.history.now()).unwrap();
            run.record_events();
        }
        play(&mut run, 120 + 30 * (seed % 32), &mut read);
        act(&mut run, "heal");
        play(&mut run, 350, &mut read);
        run.check(&format!("seed {seed}"), &mut report);
        reasons.extend(run.said.values().flatten().filter_map(|said| match said {
            super::Said::Headline(super::Claim::Disrupted { reason, .. }) => {
                Some(format!("{reason:?}"))
            }
            _ => None,
        }));
    }
    report.assert_all_true();
    for reason in ["NoMajority", "Forced", "LinkCut"] {
        assert!(reasons.contains(reason), "never blamed: {reason}");
    }
}
