//! A cluster with ranges of the released program becomes one of this build, while clients write.
//!
//! `cargo xtask test upgrade` builds that program, names it in `RAFTWERK_RELEASED` and runs this.

use super::moving::FLAGS;
use crate::load::Writers;
use crate::rig::Fleet;
use rustix::process::Signal;

/// Writes between two steps.
const BETWEEN: u64 = 150;

/// Each node converts its log when it starts, and then serves its ranges beside older nodes.
async fn upgrade(leader_first: bool) {
    let released = std::env::var("RAFTWERK_RELEASED")
        .expect("RAFTWERK_RELEASED names the released program: run `cargo xtask test upgrade`");
    let mut fleet = Fleet::down(3, &FLAGS);
    for id in fleet.ids() {
        fleet.programs.insert(id, released.clone());
        fleet.restart(id);
    }
    let view = fleet.until(1, |view| view.reports.len() == 4).await;
    fleet.settled(1, 3).await;
    let writers = Writers::start(&fleet);
    writers.go_on(BETWEEN).await;

    let leader = fleet.leader_of(&fleet.ids()).await;
    let mut order = fleet.ids();
    order.sort_by_key(|id| (*id == leader) != leader_first);
    for (id, is_first) in order.into_iter().zip([true, false, false]) {
        fleet.signal(id, Signal::TERM);
        let (status, last) = fleet.end_of(id).await;
        assert_eq!(status, Some(0), "{last}");
        fleet.programs.remove(&id);
        fleet.restart(id);
        fleet.settled(id, 3).await;
        if is_first {
            let name = &view.map.ranges[0].name;
            let refusal = fleet.run(id, &format!("range remove {name}")).unwrap_err();
            assert!(refusal.contains("upgrade it first"), "{refusal}");
        }
        writers.go_on(BETWEEN).await;
    }
    // The converted logs open again.
    fleet.ids().into_iter().for_each(|id| fleet.kill(id));
    fleet.ids().into_iter().for_each(|id| fleet.restart(id));
    writers.go_on(BETWEEN).await;
    // Keys that the released program has stored are handed over, and back.
    fleet.settled(1, 3).await;
    for line in ["range split one --new half", "range merge half one"] {
        fleet.run(1, line).unwrap();
        writers.go_on(BETWEEN).await;
    }
    writers.finish(&fleet).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the released program: `cargo xtask test upgrade`"]
async fn the_leader_of_main_is_upgraded_first() {
    upgrade(true).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the released program: `cargo xtask test upgrade`"]
async fn the_leader_of_main_is_upgraded_last() {
    upgrade(false).await;
}
