//! Tests of seeking, branching and links in the Ranges view.

use super::*;
use crate::source::ranges::changes::{merge_with_neighbor, split};
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::ranges::MAIN_GROUP;
use std::assert_matches;

fn wait(driver: &mut Driver<Sharded>, ticks: u64) {
    (0..ticks).for_each(|_| assert!(driver.forward()));
}

/// A run in which a sixth node joins, a range is added, and nodes 1 and 4 are partitioned off.
fn sample_run() -> Driver<Sharded> {
    let mut driver = Driver::of_link(&Link::free_play());
    driver.change(Event::Join).unwrap();
    wait(&mut driver, 129);
    driver.change(Event::add("zoo", "x\u{e4} &", "")).unwrap();
    driver
        .change(Event::CutOff(vec![NodeId(1), NodeId(4)]))
        .unwrap();
    wait(&mut driver, 118);
    driver
}

/// Round-trips the run through a link and a file, and checks that nothing changed.
fn reopen_from_link(driver: &Driver<Sharded>) -> Driver<Sharded> {
    let link = Link::from_token(&driver.link().to_token().unwrap()).unwrap();
    let file = driver.link().to_file();
    assert_eq!(Link::from_file(file.as_bytes()), Some(Ok(link.clone())));
    let opened = Driver::of_link(&link);
    assert_eq!(link.warning(opened.history.fingerprint()), None);
    assert_eq!(opened.link(), driver.link());
    assert_eq!(opened.history.timeline(), driver.history.timeline());
    opened
}

#[test]
fn seeking_and_links_reproduce_the_state() {
    let mut driver = sample_run();
    let final_hash = driver.history.hash();
    let final_fingerprint = driver.history.fingerprint();
    driver.seek(140);
    // The link now stores the fingerprint at tick 140, so any other gives a warning.
    assert!(driver.link().warning(final_fingerprint).is_some());
    for mut driver in [reopen_from_link(&driver), driver] {
        driver.seek(0);
        driver.seek_end();
        assert_eq!(driver.history.hash(), final_hash);
    }
}

#[test]
fn an_action_in_the_past_starts_a_branch_that_links_keep() {
    let mut driver = sample_run();
    let original = driver.history.hash();
    driver.seek(90);
    // There is no node 9, and a rejected action starts no branch.
    assert!(driver.change(Event::Crash(NodeId(9))).is_err());
    assert_eq!(driver.history.branches().len(), 1);
    let undo = driver.change(Event::Crash(NodeId(2))).unwrap().unwrap();
    wait(&mut driver, 130);
    // The range "zoo" was added after tick 90, so the new branch lacks it.
    assert!(driver.state().cluster.map().named("zoo").is_none());
    let mut opened = reopen_from_link(&driver);
    opened.undo(undo);
    opened.seek_end();
    assert_eq!(opened.history.hash(), original);
}

#[test]
fn stepping_visits_every_sentence_in_both_directions() {
    let mut driver = sample_run();
    let lines = driver.state().lines();
    let mut marks = Vec::from_iter(
        lines
            .iter()
            .flat_map(|row| row.sentences())
            .map(|step| step.position),
    );
    marks.sort_unstable();
    marks.dedup();
    assert!(marks.len() > 3);
    driver.seek(0);
    for position in &marks {
        assert!(driver.next_notable_event());
        assert_eq!(driver.history.position(), *position);
    }
    for position in marks.iter().rev().skip(1) {
        assert!(driver.previous_notable_event());
        assert_eq!(driver.history.position(), *position);
    }
}

#[test]
fn the_feed_reports_a_background_write_to_the_users_key_once() {
    let mut driver = Driver::of_link(&Link::start("scaling"));
    driver.handle_lesson_command(&LessonCommand::Leave).unwrap();
    let write = crate::source::ranges::state::client_write("pen");
    driver.change(write).unwrap();
    // The background clients cycle through their keys twice.
    wait(&mut driver, 540);
    let lines = driver.state().lines();
    let reports = lines
        .iter()
        .filter(|line| line.text.contains("also writes"));
    let reports = Vec::from_iter(reports.map(|line| &line.text));
    assert_matches!(
        reports[..], [text] if text.contains("pen"),
        "{reports:?}"
    );
}

#[test]
fn a_link_replays_splits_merges_and_aborts() {
    let mut driver = Driver::of_link(&Link::free_play());
    // The actions are in their link encoding: a letter and tab-separated arguments.
    for action in [
        // Merge "items" into "carts".
        "m\titems\tcarts",
        // Split "goods" off "carts".
        "p\tcarts\t\tgoods",
        // Remove "users".
        "r\tusers",
        // Add "tools" for the keys from "s" to "w".
        "a\ttools\ts\tw",
        // Abort the key migration, if it is still running.
        "b",
    ] {
        wait(&mut driver, 200);
        let Operation(event) = action.to_string().try_into().unwrap();
        driver.change(event).unwrap();
    }
    let mut cluster = reopen_from_link(&driver).state().cluster.clone();
    let names = cluster.map().ranges.iter().map(|range| &range.name);
    assert!(names.eq(["carts", "goods", "orders", "tools"]));
    // Heal the cluster and run the simulator's final checks.
    cluster.finish().unwrap();
}

#[test]
fn a_run_at_the_action_limit_still_has_a_link() {
    let mut driver = Driver::of_link(&Link::free_play());
    // Cutting off no nodes has no effect, but counts as an action.
    for _ in 0..MAX_ACTIONS {
        driver.change(Event::CutOff(Vec::new())).unwrap();
    }
    driver.seek(10);
    let err = driver.change(Event::Join).unwrap_err();
    assert!(err.to_string().contains("limit"));
    // This panics unless the link reproduces the run.
    reopen_from_link(&driver);
}

#[test]
fn a_lesson_step_can_be_repeated_and_resumed_after_a_detour() {
    let mut driver = Driver::of_link(&Link::start("scaling"));
    // Do the first task, skip to step 2, go back, and redo the task. That must not branch.
    for command in [
        LessonCommand::Continue,
        LessonCommand::Skip,
        LessonCommand::Previous,
        LessonCommand::Continue,
    ] {
        driver.handle_lesson_command(&command).unwrap();
    }
    // The task took one tick, and the run is still on its original branch.
    assert_eq!(driver.history.position(), 1);
    assert_eq!(driver.history.branch(), 0);
    // An action outside the script leaves the lesson, and Return resumes it.
    driver.change(Event::Crash(NodeId(2))).unwrap();
    assert!(!driver.lesson_view().unwrap().is_on_branch);
    driver
        .handle_lesson_command(&LessonCommand::Return)
        .unwrap();
    driver.handle_lesson_command(&LessonCommand::Skip).unwrap();
    let lesson = reopen_from_link(&driver).lesson_view().unwrap();
    let (step, _) = lesson.caption_number;
    assert!(lesson.is_on_branch);
    assert_eq!(step, 2);
}

/// The feed, oldest first.
fn feed(driver: &Driver<Sharded>) -> String {
    Vec::from_iter(driver.state().facts.iter().map(|(_, fact)| fact.text())).join("\n")
}

fn request(driver: &mut Driver<Sharded>, op: &str) {
    let Operation(event) = op.to_string().try_into().unwrap();
    driver.change(event).unwrap();
}

#[test]
fn a_write_is_narrated_read_back_and_replayed() {
    let mut driver = Driver::of_link(&Link::free_play());
    request(&mut driver, "v\tnut\t7");
    wait(&mut driver, 10);
    let scene = driver.scene();
    let write = scene.writes.iter().find(|write| write.label.is_some());
    assert_eq!(write.unwrap().copies.len(), 3);
    request(&mut driver, "g\tnut");
    wait(&mut driver, 10);
    request(&mut driver, "v\tzoo\t1");
    wait(&mut driver, 10);
    assert_eq!(driver.focused_name(), "main");
    let text = feed(&reopen_from_link(&driver));
    for sentence in [
        "“nut” sorts between m and s, so it belongs to orders.",
        "nut=7 to the log of orders.",
        "The client learns that orders has committed nut=7.",
        "The client reads from orders: nut=7.",
        "No range covers “zoo”, so it belongs to main.",
    ] {
        assert!(text.contains(sentence), "{sentence} is not in:\n{text}");
    }
    driver.state().cluster.clone().finish().unwrap();
}

#[test]
fn a_write_follows_its_key_through_a_merge() {
    for delay in 0..16 {
        let mut driver = Driver::of_link(&Link::free_play());
        request(&mut driver, "m\torders\titems");
        wait(&mut driver, delay);
        request(&mut driver, "v\tnut\t7");
        wait(&mut driver, 120);
        request(&mut driver, "g\tnut");
        wait(&mut driver, 10);
        let text = feed(&driver);
        assert!(text.contains("has committed nut=7."), "{text}");
        assert!(text.contains("reads from items: nut=7."), "{text}");
    }
}

#[test]
fn the_feed_reports_crashes_restarts_and_partitions() {
    let mut driver = Driver::of_link(&Link::free_play());
    let scene = driver.scene();
    let node = scene.leader(&scene.groups[0]).unwrap().node;
    for event in [
        Event::Crash(node),
        Event::Start(node),
        Event::CutOff(vec![NodeId(1), NodeId(2)]),
        Event::CutOff(Vec::new()),
    ] {
        driver.change(event).unwrap();
        wait(&mut driver, 20);
    }
    let text = feed(&driver);
    assert!(
        text.starts_with(&format!("S{node} crashes. It led carts")),
        "{text}"
    );
    for sentence in [
        &format!("S{node} restarts."),
        "now leads carts, in term",
        "separates S1 and S2 from S3, S4 and S5.",
        "The network heals.",
    ] {
        assert!(text.contains(sentence), "{sentence} is not in:\n{text}");
    }
}

#[test]
fn released_links_keep_their_fingerprints() {
    for (token, fingerprint) in [
        (
            "2AAABAAMIwJoMA3gJMjGo4koBajLQpUwGdwlraXdpAJQBAAGUAaDq4QGF1fDdAwAAbYm8jw",
            0x09c3_592b,
        ),
        // Five nodes with background writes, and a crash and a write during a split.
        (
            "2CmZpdmUtbm9kZXMAAgAAAAQBAAAEAajDAQd2CXBpbgkxBvCTCRJwCW9yZGVycwkJb3JkZXJzLTIQgLUYB3YJcGluCTIRqPgZA3gJMgB-AQF-sKHAAa_C0pgMAABxixeY",
            0x2923_2dcd,
        ),
        (
            "2EXBhcnRpdGlvbmVkLXN0b3JlAQEABwGowwEHdwl6ZWJyYQ_Y8RYLYQljYXJ0cwlhCWcdiKAsBXcJY3VwK7jOQQxhCW9yZGVycwltCXM56PxWA2QJMWGogZQBD3AJY2FydHMJYwlnb29kc3CA86oBA3gJMgCNAgABjQKIu5oDx86BxAEAACvcv8o",
            0xef70_2b33,
        ),
    ] {
        let link = Link::from_token(token).unwrap();
        let driver = Driver::of_link(&link);
        assert_eq!(driver.history.fingerprint(), fingerprint);
        assert_eq!(link.warning(driver.history.fingerprint()), None);
        assert_eq!(
            driver.link().run.map(|run| run.without_fingerprints()),
            link.run
        );
    }
}

#[test]
fn a_new_run_logs_only_its_initial_keys() {
    let mut driver = Driver::of_link(&Link::free_play());
    wait(&mut driver, 100);
    assert_eq!(feed(&driver), "");
    for card in &driver.state().logs(driver.focus()).nodes {
        let entries = card.view.iter().flat_map(|node| &node.log.entries);
        let labels = entries
            .map(crate::model::entry::label)
            .filter(|label| *label != "no-op");
        assert_eq!(Vec::from_iter(labels), ["nut=0", "pen=0"]);
    }
}

#[test]
fn only_a_node_that_leaves_loses_its_vote_in_main() {
    for (event, voters) in [(Event::Crash(NodeId(2)), 5), (Event::Stop(NodeId(2)), 4)] {
        let mut driver = Driver::of_link(&Link::free_play());
        driver.change(event).unwrap();
        wait(&mut driver, 300);
        let cluster = &driver.state().cluster;
        assert!(cluster.is_idle());
        assert_eq!(cluster.group(MAIN_GROUP).members().voters.len(), voters);
    }
}

#[test]
fn merge_undoes_a_split_from_either_half() {
    let mut driver = Driver::of_link(&Link::free_play());
    let bounds = |driver: &Driver<Sharded>| {
        let ranges = driver.state().cluster.map().ranges.iter();
        Vec::from_iter(ranges.map(|range| (range.name.clone(), range.to.clone())))
    };
    let original = bounds(&driver);
    for selected in ["orders", "orders-2"] {
        driver.change(split("orders", None, "orders-2")).unwrap();
        wait(&mut driver, 120);
        assert_ne!(bounds(&driver), original);
        let merge = merge_with_neighbor(driver.state().cluster.map(), selected);
        driver.change(merge.unwrap()).unwrap();
        wait(&mut driver, 120);
        assert_eq!(bounds(&driver), original);
    }
    assert!(
        feed(&driver).contains("The keys between p and s start moving from orders to orders-2.")
    );
    assert!(
        driver
            .state()
            .lines()
            .iter()
            .all(|line| line.reason.is_some())
    );
}

#[test]
fn the_feed_follows_a_write_and_a_split_through_a_lost_majority() {
    let mut driver = Driver::of_link(&Link::free_play());
    let scene = driver.scene();
    let orders = scene.group(scene.selected).unwrap();
    let leader = scene.leader(orders).unwrap().node;
    let members = orders.members.iter().map(|member| member.node);
    let followers = Vec::from_iter(members.filter(|node| *node != leader));
    for node in &followers {
        driver.change(Event::Crash(*node)).unwrap();
    }
    request(&mut driver, "v\tnut\t7");
    wait(&mut driver, 30);
    driver.change(Event::Start(followers[0])).unwrap();
    wait(&mut driver, 30);
    driver.change(split("orders", None, "orders-2")).unwrap();
    driver.change(Event::Crash(followers[0])).unwrap();
    wait(&mut driver, 40);
    let text = feed(&driver);
    for sentence in [
        &format!("waits for nut=7 in orders: S{leader}"),
        &format!("S{leader} steps down as leader of orders"),
        "gives up on nut=7: too few nodes of orders",
        "orders has committed nut=7 after all",
        "The requested change waits: it needs orders",
    ] {
        assert!(text.contains(sentence), "{sentence} is not in:\n{text}");
    }
}

#[test]
fn an_added_node_gets_replicas() {
    let mut driver = Driver::of_link(&Link::free_play());
    // Each range was created complete, with one decision.
    let map = driver.state().cluster.map();
    assert!(
        !map.decisions.concat().contains("gets a replica"),
        "{map:?}"
    );
    driver.change(Event::Join).unwrap();
    wait(&mut driver, 120);
    assert_eq!(driver.state().cluster.map().groups_on(NodeId(6)).count(), 2);
}

#[test]
fn a_second_partition_keeps_the_first_node_cut_off() {
    let mut driver = Driver::of_link(&Link::free_play());
    let all = Vec::from_iter(driver.state().cluster.nodes().map(|(node, _)| node.0));
    let mut cut_off = |side: &[u64]| {
        let partition = SimAction::Partition(vec![side.to_vec()]);
        Sharded::intervene(&mut driver, partition).is_ok()
    };
    assert!(cut_off(&[1]) && cut_off(&[2]));
    // The first would need a third side, and the second would heal the network.
    assert!(!cut_off(&[1]) && !cut_off(&all[2..]));
    assert_eq!(driver.state().cut_off, [NodeId(1), NodeId(2)]);
}
