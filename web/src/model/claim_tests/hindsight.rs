//! Checks that the sentences on screen agree with what has happened since. The other checks compare
//! a claim only with the moment that it is about.

use super::{Report, Run};
use crate::model::foresight::Foresight;
use crate::model::headline::{Headline, Tried};
use crate::model::narration::{Claim, Statement, narrate};
use crate::model::setup::{default_setup, preset, with_switches};
use raftwerk_core::trace::{Event, Kind};
use raftwerk_sim::{Action, Defeat, History};

/// The term that an event wins, and the winner.
fn win(event: &Event) -> Option<(u64, u64)> {
    matches!(event.kind, Kind::BecameLeader { .. }).then_some((event.term.0, event.node.0))
}

/// A row must not name a node that joins after it, or a write that is sent after it.
pub(super) fn assert_no_row_names_the_future(run: &Run) {
    let history = &run.history;
    let name = |action| match action {
        Action::Join(node) => Some(format!("S{node}")),
        Action::Request { op, .. } => Some(op.label()).filter(|label| label.contains("=v")),
        _ => None,
    };
    let positions = 0..history.position();
    let names = positions.filter_map(|at| Some((at, name(history.action_at(at)?.1)?)));
    let rows = run.with_sources(narrate);
    for (at, name) in names {
        for row in rows.iter().filter(|row| row.position <= at) {
            assert!(!super::fates::names(&row.text, &name), "{name} in {row:?}");
        }
    }
}

pub(super) fn assert_nothing_is_refuted(run: &Run, feed: &[Statement]) {
    for statement in feed {
        let views = run.events.iter();
        let later = views
            .filter(|view| view.step > statement.position)
            .map(|view| &view.event);
        let is_campaign = |event: &&Event| {
            matches!(
                event.kind,
                Kind::StartedElection { .. } | Kind::StartedPreVote { .. }
            )
        };
        let is_refuted = match &statement.claim {
            // "It starts no new term."
            Claim::FutileElection { node, election } if election.is_pre_vote => later
                .filter(|event| event.node.0 == *node)
                .find(is_campaign)
                .is_some_and(|next| {
                    matches!(next.kind, Kind::StartedElection { .. })
                        && next.term.0 == election.term
                }),
            Claim::FutileElection { node, election } => later
                .filter(|event| event.node.0 == *node)
                .take_while(|event| !is_campaign(event))
                .any(|event| win(event) == Some((election.term, *node))),
            Claim::SplitVote(split) => later.filter_map(win).any(|(term, _)| term == split.term),
            Claim::FailedElection { election, .. }
                if matches!(election.reason, Defeat::SplitVote(_)) =>
            {
                later.filter_map(win).any(|(term, _)| term == election.term)
            }
            _ => false,
        };
        assert!(!is_refuted, "{:?} in {:#?}", statement.claim, run.rows());
    }
}

impl Run {
    pub(super) fn perform(&mut self, command: &str) {
        let action = Action::parse(command).unwrap();
        self.history.act(action, self.history.now()).unwrap();
        self.record_events();
    }

    pub(super) fn wait(&mut self, millis: u64) {
        let until = self.history.now() + millis * 1_000;
        while self.history.run_until(until, 1) > 0 {
            self.record_events();
        }
    }

    pub(super) fn leader(&self) -> u64 {
        self.history.world().main().newest_leader().unwrap()
    }

    fn rows(&self) -> Vec<String> {
        let rows = self.with_sources(narrate).into_iter();
        rows.map(|row| row.text).collect()
    }
}

/// Random runs rarely restart a node while the requests for votes are in flight.
#[test]
fn a_campaign_that_succeeds_is_no_longer_called_futile() {
    for is_production in [false, true] {
        let setup = default_setup();
        let switches = preset(setup.switches, is_production);
        let mut run = Run::new(History::new(with_switches(setup, switches)));
        run.wait(1_000);
        let leader = run.leader();
        let down = [leader, leader % 5 + 1, (leader + 1) % 5 + 1];
        for node in down {
            run.perform(&format!("crash {node}"));
        }
        let says_futile = |run: &Run| run.rows().concat().contains("reaches no majority");
        while !says_futile(&run) {
            run.history.forward();
            run.record_events();
        }
        for node in down {
            run.perform(&format!("restart {node}"));
        }
        run.wait(140);
        assert!(!says_futile(&run), "{:#?}", run.rows());
        run.read_feed();
    }
}

/// The last headline of the guided path, after x=1 is committed and two other writes are lost.
fn conclusion(lost: [&str; 2]) -> Headline {
    let mut run = Run::new(History::new(default_setup()));
    run.wait(1_000);
    let old = run.leader();
    run.perform(&format!("ask 1 at {old}: put x=1"));
    run.wait(200);
    run.perform(&format!("isolate {old}"));
    run.perform(&format!("ask 1 at {old}: put {}", lost[0]));
    run.wait(50);
    run.perform(&format!("ask 2 at {old}: put {}", lost[1]));
    run.wait(1_000);
    run.perform("heal");
    run.wait(5_000);
    let tried = Tried {
        crash: true,
        partition: true,
    };
    run.perform(&format!("ask 1 at {}: get x", run.leader()));
    run.wait(200);
    run.read_headline_and_marks(tried);
    let mut report = Report::default();
    run.check("two lost writes", &mut report);
    report.assert_all_true();
    run.with_sources(|sources| Headline::of(sources, Foresight::Progress, tried))
}

#[test]
fn the_guided_path_accounts_for_every_lost_write() {
    let title = conclusion(["x=2", "x=3"]).title.text();
    assert_eq!(title, "x=1 survived, and x=2 and x=3 did not");
}

#[test]
fn the_conclusion_compares_only_writes_to_one_key() {
    let title = conclusion(["x=2", "y=3"]).title.text();
    assert_eq!(title, "x=1 survived, and x=2 did not");
    let headline = conclusion(["y=2", "z=3"]);
    let text = format!("{}. {}", headline.title.text(), headline.detail());
    assert!(
        !text.contains("survived") && text.contains("entries y=2 and z=3"),
        "{text}"
    );
}
