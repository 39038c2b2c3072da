//! Tests of the playback controls.

use super::Driver;
use crate::model::action::{Action, LessonCommand};
use crate::model::cluster::Cluster;
use crate::model::setup::default_setup;
use raftwerk_sim::Action as SimAction;

fn playground() -> Driver {
    let mut driver = Driver::new(default_setup());
    driver.skip_first_election();
    driver
}

#[test]
fn a_new_run_opens_with_a_leader_and_no_message() {
    use crate::model::setup::{preset, with_switches};
    let paper = default_setup();
    let production = with_switches(paper.clone(), preset(paper.switches, true));
    for setup in [paper, production] {
        let mut driver = Driver::new(setup);
        driver.skip_first_election();
        let view = driver.view();
        let mut nodes = view.nodes.iter().flat_map(|card| &card.view);
        assert!(nodes.all(|node| node.leader.is_some() && node.commit == node.log.last));
        assert!(view.flights.is_empty() && view.now < 500_000, "{view:?}");
    }
}

#[test]
fn an_action_ends_only_an_automatic_pause() {
    for (pause, resumes) in [
        (Action::TogglePlay, false),
        (Action::NextNotableEvent, false),
        (Action::Play(false), true),
    ] {
        let mut driver = playground();
        driver.navigate(&pause);
        driver.act(SimAction::Crash(1)).unwrap();
        driver.navigate(&Action::Resume);
        assert_eq!(driver.playing(), resumes, "{pause:?}");
    }
}

#[test]
fn pause_survives_an_action_in_a_challenge() {
    let mut driver = Driver::of_lesson("two-crowns").unwrap();
    driver.act(SimAction::Isolate(5)).unwrap();
    assert!(driver.playing());
    driver.navigate(&Action::TogglePlay);
    driver.act(SimAction::Heal).unwrap();
    assert!(!driver.playing());
}

#[test]
fn a_step_that_finds_nothing_records_nothing() {
    let mut driver = playground();
    while driver.next_notable_event() {}
    assert_eq!(driver.history().end(), driver.history().position());
}

#[test]
fn a_lesson_is_answered_once_a_choice_is_made() {
    let mut driver = Driver::of_lesson("cold-start").unwrap();
    assert!(!driver.earns_credit());
    let choose = LessonCommand::ChooseAnswer(0);
    driver.handle_lesson_command(&choose).unwrap();
    assert!(driver.earns_credit());
}

#[test]
#[cfg(feature = "mutants")]
fn every_answer_opens_a_paused_run_that_shows_its_point() {
    use raftwerk_sim::scenario::{EvalContext, Expression, Trace};
    let mut failures = Vec::new();
    for answer in crate::model::answers::all() {
        let mut driver = Driver::of_lesson(&answer.lesson).unwrap();
        let is_found = driver.jump_to_caption(&answer.caption).is_ok();
        let context = EvalContext {
            view: &driver.history().view(driver.playhead() as u64),
            trace: &Trace::default(),
        };
        let holds = Expression::parse(&answer.expect).and_then(|expect| expect.holds(context));
        if !is_found || driver.playing() || holds != Ok(true) {
            failures.push((&answer.id, is_found, holds));
        }
    }
    assert!(failures.is_empty(), "{failures:?}");
}

#[test]
fn an_unknown_caption_leaves_a_lesson_or_challenge_at_its_beginning() {
    for id in ["no-op", "two-crowns"] {
        let mut driver = Driver::of_lesson(id).unwrap();
        let before = driver.recording();
        assert!(driver.jump_to_caption("missing").is_err());
        assert_eq!(driver.recording(), before);
    }
}

#[test]
fn only_the_readers_own_work_earns_credit() {
    let opened = |author: &Driver| {
        let mut driver = playground();
        assert_eq!(driver.open(&author.recording()), None);
        driver.mark_borrowed(&[]);
        driver
    };
    let choose = LessonCommand::ChooseAnswer(0);
    let mut author = Driver::of_lesson("cold-start").unwrap();
    // A teacher's link to the start of a lesson has no work in it.
    let mut student = opened(&author);
    student.handle_lesson_command(&choose).unwrap();
    assert!(student.earns_credit());
    assert!(!opened(&student).earns_credit());
    let is_own_in_a_new_tab = |author: &Driver| {
        let mut driver = opened(author);
        driver.mark_borrowed(author.own_work().as_slice());
        driver.earns_credit()
    };
    assert!(is_own_in_a_new_tab(&student));

    author = Driver::of_lesson("two-crowns").unwrap();
    author.act(SimAction::Isolate(1)).unwrap();
    while author
        .lesson()
        .unwrap()
        .challenge
        .unwrap()
        .verdict
        .is_none()
    {
        author.forward();
    }
    assert!(author.earns_credit());
    assert!(is_own_in_a_new_tab(&author));
    let mut viewer = opened(&author);
    assert_eq!(viewer.own_work(), None);
    viewer.act(SimAction::Heal).unwrap();
    assert!(!viewer.earns_credit(), "the challenge was already solved");
    viewer.seek(viewer.lesson().unwrap().challenge.unwrap().start);
    viewer.forward();
    assert!(!viewer.earns_credit(), "a replay is no work");
    viewer.act(SimAction::Isolate(2)).unwrap();
    assert!(viewer.earns_credit());
}

#[test]
fn a_branch_reopens_where_it_was_left() {
    let mut driver = playground();
    let end = driver.history().end();
    driver.seek(end / 2);
    driver.act(SimAction::Crash(1)).unwrap();
    driver.forward();
    driver.forward();
    driver.back();
    let left_at = driver.history().position();
    for (branch, position) in [(0, end), (1, left_at), (0, end)] {
        driver.navigate(&Action::Branch(branch));
        assert_eq!(driver.history().position(), position);
    }
}

#[test]
fn a_lease_read_is_sent_only_if_leases_are_on() {
    use crate::model::setup::{preset, with_switches};
    let op = raftwerk_sim::Op::Get {
        key: "x".to_string(),
        mode: raftwerk_wire::client::ReadMode::Lease,
    };
    let read = SimAction::Request {
        client: 1,
        node: 1,
        op,
    };
    for lease_reads in [false, true] {
        let mut switches = preset(default_setup().switches, true);
        switches.lease_reads = lease_reads;
        let mut driver = Driver::new(with_switches(default_setup(), switches));
        assert_eq!(Cluster::intervene(&mut driver, &read).is_ok(), lease_reads);
    }
}

#[test]
fn a_new_run_keeps_the_network_and_timeouts_but_no_fault() {
    let mut driver = playground();
    let settings = |driver: &Driver| driver.complete_view().settings.unwrap();
    let mut quality = settings(&driver).links;
    for (ends, loss) in [(None, 100_000), (Some((1, 2)), 200_000), (Some((1, 5)), 0)] {
        quality.loss_per_million = loss;
        let quality = Some(quality);
        driver.act(SimAction::Link { ends, quality }).unwrap();
    }
    let mut timeouts = settings(&driver).timeouts;
    timeouts.election_max *= 2;
    driver.act(SimAction::Timeouts(Some(timeouts))).unwrap();
    driver.act(SimAction::Isolate(1)).unwrap();
    let mut expected = settings(&driver);
    let mut setup = driver.history().setup().clone();
    driver.restart_with_settings(setup.clone());
    assert_eq!(settings(&driver), expected);
    assert!(driver.view().cuts.is_empty());
    setup.nodes = 3;
    driver.restart_with_settings(setup);
    expected.link_overrides.pop();
    assert_eq!(settings(&driver), expected);
}
