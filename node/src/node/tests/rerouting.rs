//! Requests that wait for a newer map.

use super::*;

impl Rig {
    fn reroute(&mut self, at: usize, rerouting: Rerouting) -> Option<Rerouting> {
        self.nodes[at].reroute(self.now, rerouting, Asker::Client);
        self.until(|rig| !rig.rerouted.is_empty());
        self.rerouted.remove(0)
    }
}

#[test]
fn a_request_that_no_change_of_the_map_explains_is_routed_eight_times() {
    let mut rig = Rig::new();
    let first = Some(Rerouting::new(rig.now, None));
    let attempts = std::iter::successors(first, |last| rig.reroute(0, *last));
    assert_eq!(attempts.count(), 8);
}

#[test]
fn a_request_gives_up_if_main_cannot_be_read() {
    let mut rig = Rig::new();
    let at = (rig.leader() + 1) % 3;
    rig.silent = Some(at);
    assert!(rig.reroute(at, Rerouting::new(rig.now, None)).is_none());
}

#[test]
fn a_request_waits_for_a_hand_over_and_goes_on_with_each_of_its_steps() {
    let mut rig = Rig::new();
    rig.begin_put(0, MAIN, "b1");
    rig.answer().unwrap();
    let (name, from, to) = ("r".into(), "b".into(), "c".into());
    rig.nodes[0].change_ranges(rig.now, RangeChange::Add { name, from, to }, Asker::Client);
    rig.until(|rig| rig.nodes[0].view().map.hand_over.is_some());
    let mut rerouting = Rerouting::new(rig.now, None);
    while let known @ Some(_) = rig.nodes[0].view().map.hand_over.clone() {
        rerouting = rig.reroute(0, rerouting).unwrap();
        assert_ne!(rig.nodes[0].view().map.hand_over, known);
    }
    assert_eq!(rig.nodes[0].view().map.group_of(b"b1"), 1);
}

#[test]
fn an_unreachable_replica_is_retried_without_a_leader_until_the_timeout() {
    let mut rig = Rig::new();
    rig.silent = Some(0);
    let (began, mut next) = (rig.now, Some(Rerouting::new(rig.now, None)));
    while let Some(last) = next {
        rig.nodes[0].reroute(rig.now, last.after_unreachable(), Asker::Client);
        rig.until(|rig| !rig.rerouted.is_empty());
        next = rig.rerouted.remove(0);
    }
    assert_eq!(rig.now.since(began), crate::forward::FORWARD);
}
