//! With the paper's rules, the logs hold only no-ops and writes, and match the paper's figures.

use crate::lessons::{file_in, play_to_next_stop};
use raftwerk_sim::scenario::Lesson;
use raftwerk_sim::{Action, History, Setup, World, heal};
use raftwerk_wire::view::{EntryView, OperationView};

/// Performs scenario commands, and then runs for this many milliseconds. `ask 1 at 2: ...` sends a
/// request from client 1 to S2, and `beat 1` fires S1's heartbeat timer.
fn act_and_run_millis(world: &mut World, commands: &[&str], millis: u64) {
    for command in commands {
        let action = Action::parse(command).expect("the command parses");
        world.main_mut().act(&action).expect("the action is valid");
    }
    let until = world.now() + millis * 1_000;
    while world.next_time().is_some_and(|next| next <= until) {
        world.step();
    }
    assert_eq!(world.main().violation(), None);
}

/// Three nodes, led by S1.
fn cluster() -> World {
    let mut world = World::new(&Setup::playground(3, 1).with_paper_rules());
    act_and_run_millis(&mut world, &["time-out 1"], 140);
    world
}

fn logs(world: &World) -> Vec<Vec<EntryView>> {
    let nodes = world.main().view(world.now()).nodes.into_iter();
    let logs = nodes.map(|node| node.view.expect("the node has a view").log.entries);
    logs.collect()
}

fn texts(world: &World, node: usize) -> Vec<String> {
    let log = logs(world).swap_remove(node - 1);
    log.into_iter().map(|entry| entry.text).collect()
}

fn last_operation(world: &World) -> OperationView {
    let mut client = world.main().view(world.now()).clients.swap_remove(0);
    client.done.pop().expect("an operation has ended")
}

#[test]
fn first_write_is_entry_2_and_takes_one_round_trip() {
    let mut world = cluster();
    act_and_run_millis(&mut world, &["ask 1 at 1: put x=1"], 200);
    assert_eq!(texts(&world, 3), ["no-op", "put x=1"]);
    let write = last_operation(&world);
    assert_eq!(write.outcome.as_deref(), Some("ok"));
    // Four messages of at most 20 ms each, and one fsync.
    assert!(write.ended.unwrap() - write.started <= 83_000, "{write:?}");
}

#[test]
fn follower_commits_entries_as_it_catches_up() {
    let mut world = cluster();
    act_and_run_millis(&mut world, &["isolate 3", "ask 1 at 1: put x=1"], 90);
    act_and_run_millis(&mut world, &["heal", "beat 1"], 0);
    while logs(&world)[2].len() < 2 {
        world.step();
        assert!(world.now() < 2_000_000, "S3 never caught up");
    }
    let follower = world
        .main()
        .view(world.now())
        .nodes
        .swap_remove(2)
        .view
        .unwrap();
    assert_eq!(follower.commit, 2);
}

/// The leader crashes just after it receives a write. The paper's rules have no client sessions, so
/// a retry could execute the write twice. `ask 1 at 1` sends a request from client 1 to S1.
#[test]
fn unanswered_write_is_unknown_and_not_retried() {
    let mut world = cluster();
    // The request takes at most 20 ms to arrive.
    act_and_run_millis(&mut world, &["ask 1 at 1: put x=1"], 21);
    act_and_run_millis(&mut world, &["crash 1"], 6_000);
    assert_eq!(last_operation(&world).outcome.as_deref(), Some("unknown"));
    // It was applied nevertheless, and only once.
    assert_eq!(texts(&world, 2), ["no-op", "put x=1", "no-op"]);
}

/// A redirect proves that the write was not executed, so it is resent. After a leader change, its
/// outcome is unknown.
#[test]
fn write_follows_redirect_but_not_leader_change() {
    let mut world = cluster();
    act_and_run_millis(&mut world, &["ask 1 at 2: put x=1"], 200);
    assert_eq!(last_operation(&world).outcome.as_deref(), Some("ok"));
    let commands = ["isolate 1", "ask 1 at 1: put x=2", "time-out 2"];
    act_and_run_millis(&mut world, &commands, 150);
    act_and_run_millis(&mut world, &["heal"], 6_000);
    assert_eq!(last_operation(&world).outcome.as_deref(), Some("unknown"));
    assert_eq!(texts(&world, 1), ["no-op", "put x=1", "no-op"]);
}

/// With `paper_log`, no log entry holds the initial members. Random runs cover snapshots,
/// membership changes and lost disks in that mode, and with sessions in the initial log.
#[test]
fn random_runs_pass_every_check() {
    for seed in 0..48 {
        let mut setup = Setup::random(seed);
        setup.paper_log = seed < 36;
        setup.atomic_steps = (24..36).contains(&seed);
        setup.initial_sessions = !setup.paper_log;
        let mut world = World::new(&setup);
        while world.main().events() < 4_000 && world.main().violation().is_none() && world.step() {}
        if world.main().violation().is_none() {
            heal(&mut world);
        }
        world.main_mut().check_everything();
        assert_eq!(world.main().violation(), None, "seed {seed}");
    }
}

/// Plays a lesson until it shows the caption with this key, and returns each log's terms.
fn terms_at(lesson: &mut Lesson, history: &mut History, caption: &str) -> Vec<String> {
    while lesson
        .caption(history)
        .is_none_or(|shown| shown.key != caption)
    {
        assert!(play_to_next_stop(lesson, history), "no caption {caption}");
    }
    let terms = |log: Vec<EntryView>| log.iter().map(|entry| entry.term.to_string()).collect();
    logs(history.world()).into_iter().map(terms).collect()
}

#[test]
fn figure_7_matches_the_paper() {
    let (mut lesson, mut history) = Lesson::begin(file_in("scenarios", "figure-7")).unwrap();
    // Each string is one node's log, with a digit for each entry's term.
    let paper = [
        "1114455666",
        "111445566",
        "1114",
        "11144556666",
        "111445566677",
        "1114444",
        "11122233333",
    ];
    assert_eq!(terms_at(&mut lesson, &mut history, "seven"), paper);
}

/// Each string is one node's log, with a digit for each entry's term.
#[test]
fn figure_8_matches_the_paper() {
    let (mut lesson, mut history) = Lesson::begin(file_in("scenarios", "figure-8")).unwrap();
    for (caption, terms) in [
        ("a", ["12", "12", "1", "1", "1"]),
        ("b", ["12", "12", "1", "1", "13"]),
        ("c", ["124", "12", "12", "1", "13"]),
        // The paper's (d), followed by the no-op of term 5.
        ("end", ["135"; 5]),
    ] {
        assert_eq!(terms_at(&mut lesson, &mut history, caption), terms);
    }
    lesson.take_fork(&mut history, "way").unwrap();
    let terms = terms_at(&mut lesson, &mut history, "own-term");
    assert_eq!(terms, ["124", "124", "124", "1", "13"]);
}
