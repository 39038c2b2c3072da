//! Checks the headline in chosen situations. `claim_tests` checks it in random ones.

use super::*;
use raftwerk_core::trace::Role;
use raftwerk_sim::{Op, Setup};
use raftwerk_wire::view::{ClusterView, EntryView, NodeCard, NodeCondition, NodeView};

#[test]
fn only_copies_on_voters_count() {
    let write = EntryView {
        index: 1,
        term: 1,
        kind: "command".to_string(),
        text: "x=1".to_string(),
        ..EntryView::default()
    };
    // The write is on the leader S1, the learner S4 and the non-member S5.
    let card = |id: u64| {
        let mut node = NodeView {
            id,
            role: if id == 1 {
                Role::Leader
            } else {
                Role::Follower
            },
            term: 2,
            voters: vec![1, 2, 3],
            learners: vec![4],
            ..NodeView::default()
        };
        if [1, 4, 5].contains(&id) {
            node.log.entries.push(write.clone());
        }
        NodeCard {
            id,
            condition: NodeCondition::Up,
            view: Some(node),
            age: 0,
            last_event: None,
        }
    };
    let view = ClusterView {
        nodes: (1..=5).map(card).collect(),
        ..ClusterView::default()
    };
    let headline = Sources::with(&History::new(Setup::playground(5, 1)), |sources| {
        Headline::of(
            &Sources {
                view: &view,
                ..sources
            },
            Foresight::Safety,
            Tried::default(),
        )
    });
    assert_eq!(
        headline.title.text(),
        "S1 leads term 2 and is replicating x=1"
    );
}

/// Isolates the leader, writes to it and heals the network, and checks the title at each stage.
#[test]
fn the_headline_follows_a_partition() {
    let nodes = 5;
    let seed = 1;
    let mut setup = Setup::playground(nodes, seed);
    let production = false;
    setup.switches = crate::model::setup::preset(setup.switches, production);
    // Without a session, the client does not repeat the write.
    setup.paper_log = true;
    let mut history = History::new(setup);
    // Steps the simulation until the title contains the expected text.
    let play_until = |history: &mut History, text: &str| {
        while !Headline::of_run(history).title.text().contains(text) {
            assert!(
                history.forward() && history.position() < 5_000,
                "never: {text}"
            );
        }
    };
    play_until(&mut history, "requesting votes in term 1");
    play_until(&mut history, "leads term 1");
    let node = history.world().main().newest_leader().unwrap();
    let write = |history: &mut History, client, value: &str| {
        let key = "x".to_string();
        let value = value.to_string();
        let op = Op::Put { key, value };
        history
            .act(Action::Request { client, node, op }, history.now())
            .unwrap();
    };
    write(&mut history, 1, "1");
    play_until(&mut history, "is replicating x=1");
    play_until(&mut history, "x=1 is committed");
    history.run_until(history.now() + 100_000, u64::MAX);
    // The isolated leader cannot commit, and the majority elects a second leader.
    history.act(Action::Isolate(node), history.now()).unwrap();
    write(&mut history, 1, "2");
    play_until(
        &mut history,
        &format!("S{node} still leads, but cannot commit x=2"),
    );
    play_until(&mut history, "Two leaders, but only");
    assert_eq!(
        Headline::of_run(&history).advice.unwrap().text(),
        "Press Heal to see what happens to x=2."
    );
    // After healing, the old leader steps down and loses its uncommitted write.
    history.run_until(history.now() + 100_000, u64::MAX);
    history.act(Action::Heal, history.now()).unwrap();
    play_until(
        &mut history,
        &format!("S{node} steps down, and entry x=2 will be overwritten"),
    );
    play_until(&mut history, "Entry x=2 is gone: S");
}
