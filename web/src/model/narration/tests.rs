//! Checks the narration against simulated runs.

use super::*;
use raftwerk_sim::{History, Setup};

/// A simulated run whose narration the tests read.
struct Run(History);

impl Run {
    /// Five nodes with the paper's election rules and a committed `x=1`.
    fn new() -> Run {
        let mut setup = Setup::playground(5, 1);
        let production = false;
        setup.switches = crate::model::setup::preset(setup.switches, production);
        let mut run = Run(History::new(setup));
        run.play_until("wins term 1");
        run.write("1");
        run.play_until("x=1 is written");
        run
    }

    fn leader(&self) -> u64 {
        self.0.world().main().newest_leader().unwrap()
    }

    fn act(&mut self, action: SimAction) {
        self.0.act(action, self.0.now()).unwrap();
    }

    fn write(&mut self, value: &str) {
        let key = "x".to_string();
        let value = value.to_string();
        let node = self.leader();
        let op = Op::Put { key, value };
        self.act(SimAction::Request {
            client: 1,
            node,
            op,
        });
    }

    fn lines(&self) -> Vec<Line> {
        let history = &self.0;
        let max_events = 400;
        let max_actions = 9;
        narrate(&Sources {
            is_sampled: false,
            view: &history.view(history.now()),
            events: &history.recent_events(max_events),
            actions: &[
                history.recent_faults(max_actions),
                history.requests(history.position(), max_actions),
            ]
            .concat(),
            writes: &history.recent_writes(),
            is_notable: &|view| is_narrated(&view.event.kind),
            position_at: &|time| history.position_of_time(time).min(history.position()),
        })
    }

    fn has(&self, text: &str) -> bool {
        self.lines().iter().any(|line| line.text.contains(text))
    }

    /// Steps the simulation until a sentence contains `text`.
    fn play_until(&mut self, text: &str) {
        while !self.has(text) {
            assert!(
                self.0.forward() && self.0.position() < 3_000,
                "no {text:?} in {:#?}",
                self.lines()
            );
        }
    }
}

#[test]
fn narrates_write_from_request_to_response() {
    let run = Run::new();
    for text in [
        "The client sends x=1 to",
        "appends x=1 at index",
        "commits x=1 with 3 of 5 acknowledgments",
    ] {
        assert!(run.has(text), "{text}: {:#?}", run.lines());
    }
}

#[test]
fn an_overwritten_entry_keeps_its_name() {
    let mut run = Run::new();
    let old = run.leader();
    run.act(SimAction::Isolate(old));
    run.write("2");
    // The vote in term 2 is split.
    run.play_until("wins term 3");
    run.act(SimAction::Heal);
    run.play_until(&format!("S{old} deletes x=2"));
    assert!(run.has(&format!("S{old} appends x=2")) && run.has("steps down"));
    assert!(run.has("and stores the term 3 no-op"), "{:#?}", run.lines());
}

#[test]
fn older_follower_commits_are_omitted() {
    let mut run = Run::new();
    run.play_until("committed through index 4 (x=1)");
    run.write("2");
    assert!(!run.has("committed through"), "{:#?}", run.lines());
}

#[test]
fn a_retry_is_explained() {
    let mut run = Run::new();
    run.write("2");
    run.play_until("appends x=2");
    run.act(SimAction::Crash(run.leader()));
    run.play_until("appends x=2 again");
}

#[test]
fn stale_leader_is_rejected() {
    let mut run = Run::new();
    let old = run.leader();
    run.act(SimAction::Isolate(old));
    // Term 2 ends in a split vote.
    run.play_until("wins term 3");
    run.act(SimAction::Heal);
    // `beat` fires the old leader's heartbeat timer.
    run.act(SimAction::parse(&format!("beat {old}")).unwrap());
    run.play_until(&format!("a message from S{old}, because term 1 is stale"));
}
