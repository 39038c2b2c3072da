//! Checks the narration against simulated runs.

use super::*;
use crate::model::headline::Headline;
use crate::model::setup::default_setup;
use raftwerk_sim::scenario::{Advance, Lesson};
use raftwerk_sim::{Action as SimAction, History, Op, Setup};
use std::assert_matches;

/// A simulated run whose narration the tests read.
struct Run(History);

impl Run {
    /// Five nodes with the paper's election rules and a committed `x=1`.
    fn new() -> Run {
        let mut setup = Setup::playground(5, 1);
        let production = false;
        setup.switches = crate::model::setup::preset(setup.switches, production);
        Run::of(setup)
    }

    fn of(setup: Setup) -> Run {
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

    fn rows(&self) -> Vec<Line> {
        Sources::with(&self.0, |sources| narrate(&sources))
    }

    /// The steps of all rows, newest first.
    fn lines(&self) -> Vec<Line> {
        let mut steps = Vec::from_iter(self.rows().iter().rev().flat_map(Line::sentences).cloned());
        steps.sort_by_key(|step| step.position);
        steps.reverse();
        steps
    }

    fn wait(&mut self, ms: u64) {
        self.0.run_until(self.0.now() + ms * 1_000, u64::MAX);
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
    run.play_until(&format!("S{old} deletes the entry x=2"));
    assert!(run.has(&format!("S{old} appends x=2")) && run.has("steps down"));
    assert!(
        run.has("That entry was not committed."),
        "{:#?}",
        run.lines()
    );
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
    run.play_until("x=2 is written");
    let rows = run.rows();
    let mut top = rows[..3].iter().map(|row| &row.text);
    assert!(
        top.any(|text| text.contains("appends x=2 again") && text.contains("only once")),
        "{rows:#?}"
    );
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

#[test]
fn a_redirect_is_narrated() {
    let mut run = Run::new();
    let leader = run.leader();
    let follower = leader % 5 + 1;
    run.act(SimAction::parse(&format!("ask 1 at {follower}: put x=2")).unwrap());
    run.play_until(&format!(
        "redirected: S{follower} is not the leader, and points to S{leader}."
    ));
    run.play_until("x=2 is written");
    let row = &run.rows()[0].text;
    assert!(
        row.contains("x=2 is committed") && row.contains(&format!("S{follower} had redirected")),
        "{row}"
    );
    assert_eq!(
        Headline::of_run(&run.0).detail(),
        format!("S{follower} was not the leader, so it redirected the client to S{leader}.")
    );
}

#[test]
fn an_unsynced_entry_is_lost_and_no_longer_counted() {
    let mut run = Run::new();
    let leader = run.leader();
    run.write("2");
    run.play_until("appends x=2");
    run.act(SimAction::Crash(leader));
    let lost = format!("S{leader} loses the entry x=2, which was not yet synced to its disk.");
    assert!(run.has(&lost), "{:#?}", run.lines());
    run.play_until("x=2 to its log. So far 1 of 5 nodes has it");
}

#[test]
fn a_request_follows_the_result_that_shares_its_time() {
    let mut run = Run::new();
    run.write("2");
    let lines = run.lines();
    assert!(
        lines[0].text.contains("sends x=2") && lines[1].text.contains("x=1 is written"),
        "{lines:#?}"
    );
}

#[test]
fn a_missing_key_and_a_forced_timeout_get_proper_sentences() {
    let mut run = Run::new();
    let leader = run.leader();
    run.act(SimAction::parse(&format!("ask 1 at {leader}: get y")).unwrap());
    run.play_until(&format!("receives S{leader}'s response: y is not set."));
    let follower = leader % 5 + 1;
    run.act(SimAction::TimeOut(follower));
    assert_eq!(
        run.lines()[0].text,
        format!("S{follower} starts an election for term 2.")
    );
}

#[test]
fn follower_read_is_not_attributed_to_the_leader() {
    let mut run = Run::new();
    let follower = run.leader() % 5 + 1;
    run.act(SimAction::parse(&format!("ask 1 at {follower}: get x follower")).unwrap());
    run.play_until(&format!(
        "A majority confirms that S{} still leads.",
        run.leader()
    ));
    run.play_until(&format!("reads x=1 from S{follower}"));
}

/// Crashes the leader, and restarts the first voter in the step after its vote.
fn restart_voter(mut run: Run) -> (Run, u64) {
    run.act(SimAction::Crash(run.leader()));
    let candidate = run.leader() % 5 + 1;
    run.act(SimAction::TimeOut(candidate));
    run.play_until(&format!("votes for S{candidate} in term 2"));
    let voter = run.0.world().last_step_events()[0].event.node.0;
    run.act(SimAction::Crash(voter));
    run.act(SimAction::Restart(voter));
    (run, voter)
}

#[test]
fn vote_survives_an_immediate_crash_in_a_new_paper_run() {
    let (run, voter) = restart_voter(Run::of(default_setup()));
    let view = run.0.world().main().raft(voter).unwrap().view();
    assert!(view.term().0 == 2 && view.vote().is_some() && !run.has("forgets"));
}

#[test]
fn vote_that_a_slow_disk_loses_is_explained() {
    let (run, voter) = restart_voter(Run::new());
    assert!(run.has(&format!("S{voter} forgets the vote")) && run.has("can safely vote again"));
}

#[test]
fn follower_replies_once_in_a_new_paper_run() {
    use raftwerk_core::{AppendResult, Body};
    let mut history = History::new(default_setup());
    while history.world().main().committed() == 0 {
        assert!(history.forward());
        for (_, _, message) in history.world().main().messages() {
            if let Body::AppendReply {
                result: AppendResult::Accepted { durable, received },
                ..
            } = message.body
            {
                assert_eq!(durable, received);
            }
        }
    }
}

#[test]
fn read_without_a_majority_is_explained_in_a_few_rows() {
    let mut run = Run::of(default_setup());
    let leader = run.leader();
    for node in (1..=5).filter(|node| *node != leader).take(3) {
        run.act(SimAction::Crash(node));
    }
    let follower = (1..=5).rfind(|node| *node != leader).unwrap();
    run.act(SimAction::parse(&format!("ask 1 at {follower}: get x")).unwrap());
    run.play_until("was down");
    assert!(run.has("needs a majority"));
    run.play_until("gives up its read of x");
    let lines = run.lines();
    assert!(
        lines[0].text.contains("reached only 2 of 5 nodes"),
        "{lines:#?}"
    );
    assert!(
        lines[..6]
            .iter()
            .any(|line| line.text.contains("sends a read")),
        "{lines:#?}"
    );
}

#[test]
fn split_vote_is_called_one() {
    let mut run = Run::new();
    run.act(SimAction::Isolate(run.leader()));
    run.play_until("Term 2 has a split vote");
    assert!(run.has("it already voted for itself"));
}

#[test]
fn no_op_is_explained_before_it_is_named() {
    let lines = Run::of(default_setup()).lines();
    let first = lines
        .iter()
        .rfind(|line| line.text.contains("no-op"))
        .unwrap();
    assert!(first.text.contains("an empty entry"), "{first:?}");
}

#[test]
fn an_election_and_a_write_are_one_row_each() {
    let mut run = Run::of(default_setup());
    run.wait(200);
    run.act(SimAction::Crash(5));
    run.act(SimAction::TimeOut(2));
    run.play_until("votes for S2");
    assert!(run.rows()[0].is_running);
    run.wait(600);
    let rows = run.rows();
    let texts = Vec::from_iter(rows.iter().map(|row| &row.text));
    let expected = [
        "wins term",
        "S5 crashes",
        "x=1 is committed",
        "S5 wins term 1.",
    ];
    assert!(
        texts.len() == 4
            && texts
                .iter()
                .zip(expected)
                .all(|(text, part)| text.contains(part)),
        "{texts:#?}"
    );
    assert!(rows.iter().all(|row| !row.is_running));
}

#[test]
fn cause_of_a_disruption_outlasts_the_election() {
    let mut run = Run::of(default_setup());
    run.wait(200);
    run.act(SimAction::Isolate(3));
    run.wait(900);
    assert!(run.rows()[0].text.contains("in vain") && run.rows()[1].is_fault);
    run.act(SimAction::Heal);
    run.wait(1_000);
    let headline = Headline::of_run(&run.0);
    assert!(
        headline.title.text().contains("was healthy"),
        "{headline:?}"
    );
    let detail = headline.detail();
    assert!(
        detail.starts_with("S3 ") && detail.contains("its higher term deposed S5"),
        "{detail}"
    );
    assert!(
        run.rows()[..3]
            .iter()
            .any(|row| row.text.contains("S5 steps down, because S3"))
    );
}

#[test]
fn a_leader_that_was_cut_off_is_not_called_healthy() {
    let mut run = Run::of(default_setup());
    run.act(SimAction::Isolate(5));
    run.play_until("election for term 2");
    run.act(SimAction::Heal);
    run.wait(1_000);
    assert!(run.has("S5 steps down") && !Headline::of_run(&run.0).title.text().contains("healthy"));
}

#[test]
fn a_repeated_write_is_not_called_gone() {
    let mut run = Run::new();
    run.act(SimAction::Isolate(run.leader()));
    run.write("2");
    run.play_until("x=2 is written");
    run.act(SimAction::Heal);
    run.play_until("deletes the entry x=2");
    let expected = "That entry was not committed. The client's retry of x=2 was committed instead.";
    // A client remembers only its last 20 operations.
    for _ in 0..22 {
        assert!(run.has(expected), "{:#?}", run.lines());
        assert!(!Headline::of_run(&run.0).title.text().contains("gone"));
        run.wait(50);
        assert_eq!(run.0.view(run.0.now()).lost, None, "the logs strike it out");
        let read = format!("ask 1 at {}: get x", run.leader());
        run.act(SimAction::parse(&read).unwrap());
        while !run.0.world().main().is_idle(1) {
            run.0.forward();
        }
    }
}

#[test]
fn a_dropped_vote_is_named() {
    let mut run = Run::of(default_setup());
    run.wait(200);
    run.act(SimAction::Crash(5));
    run.act(SimAction::TimeOut(2));
    run.play_until("votes for S2");
    let (id, _, vote) = run.0.world().main().messages().last().unwrap();
    let expected = format!("{}'s vote for S2 is lost.", vote.from);
    run.act(SimAction::Drop(id));
    assert_eq!(run.rows()[0].text, expected);
    let mut markers = run.0.recent_faults(1);
    name_messages(&mut markers, &run.0.recent_observations(MAX_OBSERVATIONS));
    assert_eq!(format!("{}.", markers[0].text), expected);
    name_messages(&mut markers, &[]);
    assert_eq!(markers[0].text, "A message is lost");
}

#[test]
fn a_request_that_a_crash_lost_is_explained_beside_the_new_leader() {
    let mut run = Run::of(default_setup());
    run.write("2");
    run.play_until("appends x=2");
    run.act(SimAction::Crash(5));
    run.act(SimAction::Restart(5));
    assert!(run.rows()[0].event.is_some() && run.has("must relearn what is committed"));
    run.act(SimAction::TimeOut(5));
    run.wait(200);
    // Two followers have rejected the first AppendEntries, and get a row for catching up.
    let top = Vec::from_iter(run.rows().into_iter().take(3).map(|row| row.text));
    assert!(
        top.concat().contains("x=2 is committed after all"),
        "{top:#?}"
    );
    assert!(
        Headline::of_run(&run.0)
            .detail()
            .contains("A retry could write x=2 twice")
    );
}

#[test]
fn only_a_slow_network_is_blamed() {
    for (delay, is_blamed) in [(200_000, true), (40_000, false)] {
        let mut run = Run::of(default_setup());
        let mut quality = run.0.world().main().settings().links;
        quality.delay_min = delay;
        quality.delay_max = delay;
        run.act(SimAction::Link {
            ends: None,
            quality: Some(quality),
        });
        run.act(SimAction::Crash(5));
        run.play_until("election for term 2");
        assert_eq!(
            Headline::of_run(&run.0).detail().contains("round trip"),
            is_blamed
        );
    }
}

#[test]
fn a_leader_does_not_call_itself_its_leader() {
    let mut run = Run::of(Setup::playground(5, 1));
    let leader = run.leader();
    run.act(SimAction::TimeOut(leader % 5 + 1));
    run.play_until(&format!("S{leader} denies it: it is still the leader"));
}

#[test]
fn a_commit_stays_below_the_crash_that_follows_it() {
    let mut run = Run::of(default_setup());
    run.write("2");
    run.play_until("commits x=2");
    run.act(SimAction::Crash(5));
    run.play_until("x=2 is written");
    let rows = run.rows();
    assert!(
        rows[0].is_fault && rows[1].text.starts_with("x=2 is committed, because"),
        "{rows:#?}"
    );
}

#[test]
fn a_cut_link_is_one_row_and_cuts_no_node_off() {
    let mut run = Run::of(default_setup());
    run.wait(200);
    for (from, to) in [(5, 1), (1, 5)] {
        run.act(SimAction::Cut { from, to });
    }
    let rows = run.rows();
    assert!(rows[0].text == "The link between S1 and S5 is cut." && !rows[1].is_fault);
    let mut markers = run.0.recent_faults(2);
    join_link_markers(&mut markers);
    let labels = Vec::from_iter(markers.iter().map(|marker| &marker.text));
    assert_eq!(labels, ["link S1–S5 cut"]);
    assert_eq!(
        Headline::of_run(&run.0).detail(),
        "The link from S5 to S1 is cut."
    );
    for (old, by) in [(5, 1), (1, 5)] {
        run.play_until(&format!("S{old} steps down"));
        let detail = Headline::of_run(&run.0).detail();
        assert!(
            detail.starts_with(&format!("S{by} could not hear S{old}, timed out")),
            "{detail}"
        );
    }
}

#[test]
fn message_loss_is_blamed_instead_of_a_node() {
    for (loss, is_blamed) in [(500_000, true), (1_000, false)] {
        let mut run = Run::of(default_setup());
        let mut quality = run.0.world().main().settings().links;
        quality.loss_per_million = loss;
        run.act(SimAction::Link {
            ends: None,
            quality: Some(quality),
        });
        run.act(SimAction::Crash(5));
        run.play_until("election for term 2");
        assert_eq!(
            Headline::of_run(&run.0)
                .detail()
                .contains("of all messages"),
            is_blamed
        );
    }
}

#[test]
fn a_late_message_to_a_deposed_leader_gets_no_row() {
    for wait in (300..900).step_by(35) {
        let mut run = Run::of(default_setup());
        run.act(SimAction::Isolate(3));
        run.wait(wait);
        run.act(SimAction::Heal);
        run.wait(150);
        let rows = run.rows();
        assert!(
            rows.iter()
                .all(|row| !row.text.contains("S5 rejects a message")),
            "{rows:#?}"
        );
    }
}

#[test]
fn a_step_that_repeats_its_row_is_marked() {
    let row = Run::of(default_setup()).rows().pop().unwrap();
    let repeats = row.steps.iter().filter(|step| row.is_repeated_by(step));
    let repeats = Vec::from_iter(repeats.map(|step| &step.text));
    assert_matches!(
        repeats[..], [text] if text.starts_with("S5 wins term 1 with"),
        "{row:#?}"
    );
}

#[test]
fn a_restart_of_all_nodes_lists_their_losses_as_steps() {
    let mut setup = default_setup();
    setup.atomic_steps = false;
    setup.disk.sync_min = 400_000;
    setup.disk.sync_max = 400_000;
    let mut run = Run(History::new(setup));
    run.wait(1_000);
    run.act(SimAction::AdaptTimeouts);
    let rows = run.rows();
    let row = rows
        .iter()
        .find(|row| row.text.contains("back-off"))
        .unwrap();
    assert!(!row.text.contains("forgets"), "{row:#?}");
    assert!(
        row.steps.iter().any(|step| step.text.contains("forgets")),
        "{row:#?}"
    );
}

/// Plays a lesson, and calls `read` with the rows at each caption.
fn read_lesson(id: &str, mut read: impl FnMut(Vec<String>)) {
    let file = crate::model::lessons::find(id).unwrap();
    let (mut lesson, history) = Lesson::begin(file).unwrap();
    let mut run = Run(history);
    loop {
        lesson.perform_task();
        match lesson.advance(&mut run.0, u64::MAX) {
            Advance::Played => {}
            Advance::Stop => read(run.rows().into_iter().map(|row| row.text).collect()),
            _ => break,
        }
    }
}

#[test]
fn slow_disks_blames_the_disks_and_its_terms_only_rise() {
    let mut last = Vec::new();
    read_lesson("slow-disks", |rows| {
        let term = |row: &String| {
            let (_, rest) = row.split_once("erm ")?;
            rest.split([' ', ':', '.']).next()?.parse::<u64>().ok()
        };
        let oldest_first = rows.iter().rev().filter_map(term);
        assert!(oldest_first.is_sorted(), "{rows:#?}");
        last = rows;
    });
    let blamed = last.iter().filter(|row| row.contains("waiting for a disk"));
    assert!(2 * blamed.count() > last.len(), "{last:#?}");
}

#[test]
fn a_lost_reply_is_no_split_vote() {
    let mut all = Vec::new();
    read_lesson("vote-once", |rows| all.extend(rows));
    let has = |text| all.iter().any(|row| row.contains(text));
    assert!(has("S3 crashes") && !has("split"), "{all:#?}");
}

#[test]
fn a_term_that_a_crash_has_lost_gets_a_new_row() {
    let mut setup = default_setup();
    setup.atomic_steps = false;
    setup.disk.sync_min = 400_000;
    setup.disk.sync_max = 400_000;
    let mut run = Run(History::new(setup));
    run.play_until("for term 1");
    run.act(SimAction::AdaptTimeouts);
    let restart = run.0.position();
    run.wait(350);
    let rows = run.rows();
    let has_row = |is_later: bool| {
        let mut of_term = rows.iter().filter(|row| row.text.contains("erm 1"));
        of_term.any(|row| {
            let mut steps = row.steps.iter();
            steps.all(|step| (step.position > restart) == is_later)
        })
    };
    assert!(has_row(false) && has_row(true), "{rows:#?}");
}

#[test]
fn a_finished_membership_change_names_the_removed_node() {
    let mut run = Run::new();
    let node = run.leader();
    let removed = node % 5 + 1;
    run.act(SimAction::Reconfigure {
        node,
        voters: (1..=5).filter(|id| *id != removed).collect(),
        learners: Vec::new(),
    });
    run.wait(140);
    let rows = Vec::from_iter(run.rows().into_iter().map(|row| row.text));
    let expected = format!("as its voters. S{removed} is not in it.");
    assert!(rows.concat().contains(&expected), "{rows:#?}");
}

#[test]
fn a_membership_row_stays_the_same_when_another_node_joins() {
    let mut run = Run::new();
    let mut rows = Vec::new();
    for learner in [6, 7] {
        run.act(SimAction::Join(learner));
        run.act(SimAction::Reconfigure {
            node: run.leader(),
            voters: (1..=5).collect(),
            learners: (6..=learner).collect(),
        });
        run.wait(200);
        let mut texts = run.rows().into_iter().map(|row| row.text);
        rows.push(texts.rfind(|text| text.contains("as its voters")).unwrap());
    }
    assert_eq!(rows[0], rows[1]);
    assert!(rows[0].ends_with("S6 is a learner."), "{rows:?}");
}
