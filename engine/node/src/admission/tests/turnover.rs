//! Full tables. Nodes 1 to 3 stay, while many others join and are removed.

use super::*;

const DAY: u64 = 24 * 3_600;

fn is_permanent(id: NodeId) -> bool {
    id.0 <= 3
}

fn introduction(node: u64, directory: &Locations) -> Introduction {
    Introduction {
        node: NodeId(node),
        location: directory.own.clone(),
        ..Introduction::default()
    }
}

/// Node `id` connects from its own port, and is removed.
fn visit(observer: &mut Locations, id: u64, unix_seconds: u64) {
    let theirs = introduction(id, &started(&Locations::default(), id, id));
    let needed = |node| is_permanent(node) || node == NodeId(id);
    observer.on_accepted(&theirs, unix_seconds, needed);
    let admission = Admission::new([(NodeId(id), "1".to_string())].into(), Vec::new(), false);
    observer.on_peer_dropped(&admission, NodeId(id), url(id), unix_seconds, is_permanent);
}

/// Node 3 moves from port 3 to port 13. Returns its old directory, restarted at port 3.
fn move_node_3(observer: &mut Locations) -> Introduction {
    let old = started(&Locations::default(), 3, 3);
    for directory in [&old, &started(&old, 3, 13)] {
        observer.on_accepted(&introduction(3, directory), 0, is_permanent);
    }
    introduction(3, &started(&old, 3, 3))
}

#[test]
fn outdated_directory_is_rejected_after_any_turnover() {
    let mut observer = Locations::default();
    let outdated = move_node_3(&mut observer);
    (100..300).for_each(|id| visit(&mut observer, id, 1));
    assert_eq!(observer.peers.len(), 64);
    assert_eq!(
        observer.check(&outdated),
        Err(HandshakeError::Superseded(NodeId(3)))
    );
}

/// Releases up to 0.9.0 evicted the permanent nodes, and so left such tables behind.
#[test]
fn table_full_of_removed_members_admits_a_permanent_node() {
    let mut observer = Locations::default();
    (100..164).for_each(|id| visit(&mut observer, id, 0));
    let outdated = move_node_3(&mut observer);
    assert_eq!(observer.peers.len(), 64);
    assert_eq!(
        observer.check(&outdated),
        Err(HandshakeError::Superseded(NodeId(3)))
    );
    let replacement = introduction(164, &started(&Locations::default(), 164, 13));
    observer.on_accepted(&replacement, 0, is_permanent);
    assert_eq!(
        observer.replacement_of(NodeId(3), NodeId(1)),
        Some(NodeId(164))
    );
}

#[test]
fn members_move_outlasts_later_removals_for_seven_days() {
    let mut observer = Locations::default();
    move_node_3(&mut observer);
    (100..200).for_each(|id| visit(&mut observer, id, 6 * DAY));
    assert_eq!(observer.former.len(), 16);
    // A node that has missed the move learns of it from any peer.
    let mut absent = Locations::default();
    let old = started(&Locations::default(), 3, 3);
    absent.on_accepted(&introduction(3, &old), 0, is_permanent);
    let news = Introduction {
        former: observer.former.clone(),
        ..Introduction::default()
    };
    absent.on_accepted(&news, 6 * DAY, is_permanent);
    assert!(!absent.may_claim(NodeId(3), &url(3)));
    visit(&mut observer, 200, 7 * DAY);
    assert_eq!(observer.removed(7 * DAY).count(), 16);
}

#[test]
fn borrowed_address_is_guarded_after_its_members_return_and_removal() {
    let mut observer = Locations::default();
    let member = started(&Locations::default(), 3, 3);
    let borrower = started(&Locations::default(), 4, 3);
    observer.on_accepted(&introduction(3, &member), 0, |_| true);
    for directory in [&borrower, &started(&borrower, 4, 4)] {
        observer.on_accepted(&introduction(4, directory), 0, |_| true);
    }
    observer.on_accepted(&introduction(3, &started(&member, 3, 3)), 1, |_| true);
    assert!(observer.may_claim(NodeId(3), &url(3)));
    let admission = Admission::new([(NodeId(3), "1".to_string())].into(), Vec::new(), false);
    observer.on_peer_dropped(&admission, NodeId(3), url(3), 2, |_| true);
    let probed = Vec::from_iter(observer.removed(2).map(|member| member.url.clone()));
    assert_eq!(probed, [url(3)]);
}

#[test]
fn moves_of_many_members_leave_room_for_removals() {
    let mut observer = Locations::default();
    let admission = Admission::new([(NodeId(99), "1".to_string())].into(), Vec::new(), false);
    for id in 1..=20 {
        let old = started(&Locations::default(), id, id);
        for directory in [&old, &started(&old, id, 100 + id)] {
            observer.on_accepted(&introduction(id, directory), 0, |_| true);
        }
    }
    observer.on_peer_dropped(&admission, NodeId(99), url(99), 1, |id| id.0 <= 20);
    assert_eq!(observer.former.len(), 16);
    assert_eq!(observer.removed(1).count(), 1);
}

#[test]
fn rejoining_node_keeps_the_addresses_of_its_latest_peers() {
    let mut state = JoinState::default();
    for visitor in 100..300 {
        state = state.after_removal(7, Some(OURS.to_string()), vec![url(1), url(visitor)]);
    }
    assert_eq!(state.former_peers.len(), 64);
    assert_eq!(state.former_peers[..2], [url(1), url(299)]);
}

#[test]
fn recovery_keeps_the_members_addresses_before_those_of_removed_ones() {
    let mut directory = started(&Locations::default(), 1, 1);
    (100..200).for_each(|id| visit(&mut directory, id, 0));
    let recovered = directory.after_recovery(&OURS.to_string(), vec![url(2), url(3)], 0);
    let urls = recovered.predecessor.unwrap().urls;
    assert_eq!(urls.len(), 16);
    assert_eq!(urls[..3], [1, 2, 3].map(url));
}

#[test]
fn rejoining_node_keeps_its_latest_ids() {
    let mut state = JoinState::default();
    for id in 1..=2_000 {
        state = state.after_removal(7, Some(OURS.to_string()), Vec::new());
        state.remember_id(NodeId(id));
    }
    let latest = Vec::from_iter((1..=2_000).rev().take(1_024).map(NodeId));
    assert_eq!(state.earlier_ids_in(OURS), latest);
}
