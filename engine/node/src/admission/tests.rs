//! Operator mistakes that involve several of the rules.

mod meetings;
mod turnover;

use super::joining::{Discovery, DiscoveryRound, JoinDecision, JoinState};
use super::*;
use crate::settings::Settings;
use raftwerk_core::{ClusterId, Index, Span, Time};
use raftwerk_wire::client::{MemberStatus, Status};
use raftwerk_wire::frame::{PeerHello, initial_members_checksum};
use raftwerk_wire::ids::NodeId;
use std::assert_matches;

const OURS: ClusterId = ClusterId(1);
const OTHER: ClusterId = ClusterId(2);

fn url(port: u64) -> String {
    format!("http://host:{port}")
}

fn after(seconds: u64) -> Time {
    Time(0) + Span::millis(seconds * 1_000)
}

fn flags(mode: StartMode) -> StartFlags {
    StartFlags {
        mode,
        ..StartFlags::default()
    }
}

fn hello(node: u64, port: u64) -> PeerHello {
    PeerHello {
        cluster: OURS,
        node: NodeId(node),
        boot: 1,
        disk: node,
        to: NodeId(0),
        initial_members_checksum: initial_members_checksum([NodeId(1)]),
        url: url(port),
    }
}

/// The status of a node in a cluster of three, which node 2 leads.
fn status(cluster: ClusterId, node: u64) -> Status {
    let member = |id| MemberStatus {
        id: NodeId(id),
        url: url(id),
        connected: true,
        ..MemberStatus::default()
    };
    Status {
        cluster: cluster.to_string(),
        node: NodeId(node),
        leader: Some(NodeId(2)),
        members: (1..=3).map(member).collect(),
        ..Status::default()
    }
}

fn round(members: Vec<Status>) -> DiscoveryRound {
    DiscoveryRound {
        members,
        ..DiscoveryRound::default()
    }
}

fn wait_reason(discovery: &mut Discovery, members: Vec<Status>) -> String {
    match discovery.decide(&round(members), ClusterId(9)) {
        JoinDecision::Wait(reason) => reason,
        other => panic!("{other:?}"),
    }
}

#[test]
fn removed_directory_keeps_its_cluster() {
    let state = JoinState::first_node(OURS).after_removal(7, Some(OURS.to_string()), vec![url(2)]);
    for mode in [StartMode::Restart, StartMode::Bootstrap, StartMode::Join] {
        assert_eq!(flags(mode).plan(None, &state), Ok(StartPlan::Discover));
    }
    for (mode, cluster) in [(StartMode::Join, OTHER), (StartMode::InitialCluster, OURS)] {
        let flags = StartFlags {
            mode,
            id: Some(NodeId(1)),
            cluster: Some(cluster),
        };
        assert_eq!(flags.plan(None, &state), Err(StartError::OtherCluster));
    }
    let mut discovery = Discovery {
        state,
        join: vec![url(1)],
        ..Discovery::default()
    };
    assert_eq!(discovery.addresses(), [url(1), url(2)]);
    assert!(!wait_reason(&mut discovery, Vec::new()).contains("--bootstrap"));
    assert!(wait_reason(&mut discovery, vec![status(OTHER, 1)]).contains("another cluster"));
    let decision = discovery.decide(&round(vec![status(OTHER, 1), status(OURS, 2)]), OTHER);
    assert_matches!(decision, JoinDecision::RequestId(indexes) if indexes == [1]);
    discovery.join.clear();
    assert!(wait_reason(&mut discovery, Vec::new()).contains("without --bootstrap"));
}

#[test]
fn node_behind_a_balancer_asks_the_leader_directly() {
    let mut discovery = Discovery {
        join: vec![url(9)],
        ..Discovery::default()
    };
    assert!(wait_reason(&mut discovery, Vec::new()).contains("--bootstrap"));
    let mut round = round(vec![status(OURS, 2)]);
    assert_eq!(discovery.referrals(&round)[0].url, url(2));
    round.members.push(status(OURS, 2));
    let decision = discovery.decide(&round, OTHER);
    assert_matches!(decision, JoinDecision::RequestId(indexes) if indexes == [1, 0]);
    assert!(!wait_reason(&mut discovery, Vec::new()).contains("--bootstrap"));
}

/// A claim by a follower of a cluster that has a member at port 1.
fn claim(cluster: ClusterId) -> Introduction {
    Introduction {
        cluster: cluster.to_string(),
        url: url(2),
        peers: vec![url(1)],
        arrivals: vec![1_000],
        knew_member: true,
        is_bootstrapped: true,
        ..Introduction::default()
    }
}

#[test]
fn wiped_node_follows_a_claim_only_in_place_of_its_join_address() {
    let vacated = started(&started(&Locations::default(), 1, 7), 1, 1).former;
    for (join, is_probe, responses, follows) in [
        (1, false, vec![], true),
        (1, true, vec![], false),
        (7, false, vec![], false),
        (8, false, vec![], false),
        (1, false, vec![status(OTHER, 1)], false),
    ] {
        let mut discovery = Discovery {
            join: vec![url(join)],
            ..Discovery::default()
        };
        discovery.on_introduction(Introduction {
            leads: true,
            is_probe,
            former: vacated.clone(),
            ..claim(OURS)
        });
        if responses.is_empty() && !follows {
            assert!(wait_reason(&mut discovery, Vec::new()).contains("calling from http://host:2"));
        }
        let referrals = discovery.referrals(&round(responses));
        assert_eq!(
            referrals
                .iter()
                .any(|referral| referral.cluster == OURS.to_string()),
            follows
        );
    }
}

#[test]
fn protected_node_only_reports_a_claim() {
    for (has_flag, was_protected) in [(false, false), (true, false), (false, true)] {
        let state = JoinState {
            is_protected: was_protected,
            ..JoinState::default()
        };
        let mut discovery = Discovery {
            state: state.after_removal(1, Some(OURS.to_string()), Vec::new()),
            is_protected: has_flag,
            ..Discovery::default()
        };
        discovery.on_introduction(Introduction {
            leads: true,
            ..claim(OURS)
        });
        let follows = !discovery.referrals(&round(Vec::new())).is_empty();
        assert_eq!(follows, !has_flag && !was_protected);
        let reason = wait_reason(&mut discovery, Vec::new());
        assert_eq!(reason.contains("calling from http://host:2"), !follows);
    }
}

#[test]
fn former_members_are_passed_on_and_probed_within_bounds() {
    let disks = (1..=20).map(|id| (NodeId(id), format!("{id:016x}")));
    let admission = Admission::new(disks.collect(), Vec::new(), false);
    let probes = |locations: &Locations, unix_seconds| {
        let dialer = Dialer {
            hello: &hello(30, 30),
            admission: &admission,
            locations,
            settings: &Settings::default(),
            peers: &[(NodeId(31), url(20))].into(),
            leads: false,
            has_seen_leader: false,
            commit: Index(0),
        };
        dialer.probes(unix_seconds)
    };
    let mut witness = Locations::default();
    for id in 1..=20 {
        witness.on_peer_dropped(&admission, NodeId(id), url(id), id, |_| false);
    }
    let mut later_member = Locations::default();
    later_member.on_accepted(&probes(&witness, 20)[0].1, 20, |_| false);
    let (urls, introductions): (Vec<_>, Vec<_>) = probes(&later_member, 20).into_iter().unzip();
    let probe = &introductions[0];
    assert_eq!(
        urls,
        Vec::from_iter((5..20).rev().map(url)),
        "port 20 has a member again"
    );
    assert!(probe.invites(&hello(19, 19)));
    assert!(!probe.reports_data_loss(&hello(19, 19)));
    assert!(probe.reports_data_loss(&PeerHello {
        disk: 99,
        ..hello(19, 19)
    }));
    assert!(probes(&later_member, 8 * 24 * 3_600).is_empty());
}

/// A copy of a node's directory, after a start at `port`.
fn started(directory: &Locations, node: u64, port: u64) -> Locations {
    let mut directory = directory.clone();
    directory.on_start(&hello(node, port), &[], 1);
    directory
}

/// Node 1 dials node 2, or the reverse.
fn dial(node: u64, from: &Locations, to: &mut Locations) -> Result<(), Rejection> {
    let introduction = Introduction {
        node: NodeId(node),
        location: from.own.clone(),
        expected: from.peers.values().next().cloned(),
        ..Introduction::default()
    };
    check_process(NodeId(node), Some(&introduction), to, None).map_err(|err| err.rejection())?;
    to.on_accepted(&introduction, 0, |_| true);
    Ok(())
}

#[test]
fn moved_node_claims_only_the_addresses_of_peers_that_it_has_met_since() {
    let admission = Admission::new([(NodeId(1), "1".to_string())].into(), Vec::new(), false);
    // Whether node 2 claims port 1 while node 1 is a member, and after its removal.
    let claims = |locations: &Locations| {
        let dialer = Dialer {
            hello: &hello(2, 12),
            admission: &admission,
            locations,
            settings: &Settings::default(),
            peers: &[(NodeId(1), url(1))].into(),
            leads: true,
            has_seen_leader: true,
            commit: Index(0),
        };
        let mut after_removal = locations.clone();
        after_removal.on_peer_dropped(&admission, NodeId(1), url(1), 0, |_| false);
        (
            dialer.introduce(NodeId(1), &url(1)).knew_member,
            after_removal.former_at(&url(1)).is_some(),
        )
    };
    let first = started(&Locations::default(), 1, 1);
    let mut second = started(&Locations::default(), 2, 2);
    dial(1, &first, &mut second).unwrap();
    assert_eq!(claims(&started(&second, 2, 2)), (true, true));
    let moved = started(&second, 2, 12);
    assert_eq!(claims(&moved), (false, false));
    let mut restarted = started(&moved, 2, 12);
    assert_eq!(claims(&restarted), (false, false));
    dial(1, &first, &mut restarted).unwrap();
    assert_eq!(claims(&restarted), (true, true));
}

#[test]
fn only_one_copy_of_a_directory_continues() {
    let stopped = started(&Locations::default(), 1, 1);
    let original = started(&stopped, 1, 1);
    let copy = started(&stopped, 1, 11);
    for (first, second) in [(&original, &copy), (&copy, &original)] {
        let mut peer = Locations::default();
        assert_eq!(dial(1, &stopped, &mut peer), Ok(()));
        assert_eq!(dial(1, first, &mut peer), Ok(()));
        assert_eq!(dial(1, second, &mut peer), Err(Rejection::Superseded));
        assert_eq!(dial(1, &started(first, 1, 21), &mut peer), Ok(()));
    }
}

/// Such a directory cannot be told from an outdated copy that was made before an upgrade.
#[test]
fn directory_without_locations_moves_after_a_start_at_its_known_address() {
    let unrecorded = Locations::default();
    let mut peer = Locations::default();
    // The peer has seen no start of it either, as after an upgrade.
    assert_eq!(dial(1, &started(&unrecorded, 1, 11), &mut peer), Ok(()));
    assert_eq!(
        dial(1, &started(&unrecorded, 1, 21), &mut peer),
        Err(Rejection::Superseded)
    );
    let returned = started(&unrecorded, 1, 11);
    assert_eq!(dial(1, &returned, &mut peer), Ok(()));
    assert_eq!(dial(1, &started(&returned, 1, 21), &mut peer), Ok(()));
}

#[test]
fn copied_cluster_neither_joins_nor_stops_the_original() {
    let connect = |[mut one, mut two]: [Locations; 2]| {
        dial(1, &one, &mut two).unwrap();
        dial(2, &two, &mut one).unwrap();
        [one, two]
    };
    let [one, mut two] = connect([1, 2].map(|id| started(&Locations::default(), id, id)));
    let [copy_one, mut copy_two] = connect([started(&one, 1, 11), started(&two, 2, 12)]);
    let probe = Introduction {
        cluster: OURS.to_string(),
        is_probe: true,
        former: copy_one.former.clone(),
        ..Introduction::default()
    };
    assert!(!probe.lists(&[url(2)]) && !probe.invites(&hello(2, 2)));
    assert_eq!(dial(1, &copy_one, &mut two), Err(Rejection::Other));
    assert_eq!(dial(1, &one, &mut copy_two), Err(Rejection::Other));
}

#[test]
fn moved_node_starts_unless_its_original_responds() {
    let directory = started(&Locations::default(), 1, 1);
    let check_at = |port| {
        MoveCheck::new(
            Time(0),
            (NodeId(1), OURS),
            &url(port),
            &directory,
            vec![url(2)],
        )
    };
    assert!(check_at(1).is_none());
    let unrecorded = Locations::default();
    assert!(
        MoveCheck::new(
            Time(0),
            (NodeId(1), OURS),
            &url(1),
            &unrecorded,
            vec![url(2)]
        )
        .is_some()
    );
    let after_removal = |node| {
        let mut status = status(OURS, node);
        status.members.remove(0);
        status.used_ids = vec![[1, 3]];
        status
    };
    for (seconds, response, verdict) in [
        (0, status(OURS, 1), MoveVerdict::Copy),
        (0, status(OTHER, 1), MoveVerdict::Moved),
        (0, status(OURS, 2), MoveVerdict::Wait),
        (0, after_removal(3), MoveVerdict::Wait),
        (0, after_removal(2), MoveVerdict::Removed(0)),
        (5, status(OURS, 2), MoveVerdict::Moved),
    ] {
        assert_eq!(
            check_at(11).unwrap().on_round(after(seconds), &[response]),
            verdict
        );
    }
}

#[test]
fn only_a_lasting_duplicate_is_a_copy() {
    let mut check = DuplicateCheck::default();
    assert!(!check.on_rejected(after(0), Rejection::Duplicate));
    assert!(!check.on_rejected(after(3), Rejection::Other));
    assert!(check.on_rejected(after(3), Rejection::Duplicate));
}

#[test]
fn isolated_node_says_what_to_do_until_a_member_responds() {
    let local = Status {
        leader: None,
        ..status(OURS, 1)
    };
    let mut monitor = Monitor::default();
    monitor.addresses(after(0), &local, &[], Vec::new());
    assert_eq!(monitor.problem(after(29), &local), None);
    let problem = monitor.problem(after(30), &local).unwrap();
    assert_eq!(problem.kind, CLUSTER_NOT_FOUND);
    assert!(problem.remedy.contains("without --bootstrap"));
    monitor.on_round(&local, &[], &[status(OURS, 2)]);
    assert_eq!(monitor.problem(after(31), &local), None);
}

#[test]
fn voter_asks_its_leader_until_it_has_caught_up_once() {
    let at = |node, commit| {
        let mut status = status(OURS, node);
        status.members[0].kind = "voter".to_string();
        Status { commit, ..status }
    };
    let mut monitor = Monitor::default();
    for (round, (own, is_asked)) in (0..).zip([(4, true), (4, true), (9, false)]) {
        let local = at(1, own);
        let asked = monitor.addresses(after(5 * round), &local, &[], Vec::new());
        assert_eq!(asked.unwrap().1, Vec::from_iter(is_asked.then(|| url(2))));
        monitor.on_round(&local, &[], &[at(2, 9 + round)]);
    }
}

/// No respondent has seen the learner at this node's URL, or has applied the self-healing setting.
#[test]
fn learner_id_is_taken_only_if_all_voters_would_know_it() {
    let cluster = dated_cluster_id(1, 1);
    for (learner, respondents, takes_id) in [
        (3, &[1, 2][..], true),
        (3, &[2], false),
        (1, &[2, 3], false),
    ] {
        let mut statuses = Vec::from_iter(respondents.iter().map(|node| status(cluster, *node)));
        for member in statuses.iter_mut().flat_map(|status| &mut status.members) {
            let is_learner = member.id == NodeId(learner);
            member.kind = if is_learner { "learner" } else { "voter" }.to_string();
        }
        let mut discovery = Discovery {
            url: url(learner),
            ..Discovery::default()
        };
        match discovery.decide(&round(statuses), OTHER) {
            JoinDecision::Start(_) => assert!(takes_id),
            JoinDecision::RequestId(_) => assert!(!takes_id),
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn moved_node_asks_the_leader_of_a_follower_that_misses_its_original() {
    let locations = started(&Locations::default(), 1, 1);
    let mut check = MoveCheck::new(
        Time(0),
        (NodeId(1), OURS),
        &url(9),
        &locations,
        vec![url(3)],
    )
    .unwrap();
    let mut responses = [status(OURS, 3)];
    responses[0].members[0].connected = false;
    assert_eq!(check.on_round(Time(0), &responses), MoveVerdict::Wait);
    assert!(check.addresses.contains(&url(2)));
    assert_eq!(check.on_round(Time(0), &responses), MoveVerdict::Moved);
}

#[test]
fn unauthenticated_node_waits_until_root_has_added_it() {
    let advice = |id| {
        let applicant = Applicant {
            id: NodeId(id),
            has_assigned_id: true,
            has_expect: false,
        };
        applicant.on_unauthenticated(&url(id), &status(OURS, 2))
    };
    assert!(advice(4).unwrap().contains("member add 4 http://host:4"));
    assert_eq!(advice(3), None);
}

#[test]
fn rejected_copy_rejoins_only_at_its_original_address_and_through_a_leader() {
    let mut copy = started(&started(&Locations::default(), 1, 1), 1, 11);
    copy.is_copy = true;
    assert!(copy.is_original_address(&url(1)) && !copy.is_original_address(&url(11)));
    let mut check =
        MoveCheck::new(Time(0), (NodeId(1), OURS), &url(1), &copy, vec![url(3)]).unwrap();
    assert_eq!(
        check.on_round(after(60), &[status(OURS, 3), status(OTHER, 2)]),
        MoveVerdict::Wait
    );
    assert!(check.addresses.contains(&url(2)));
    let mut leader = [status(OURS, 2)];
    assert_eq!(check.on_round(after(60), &leader), MoveVerdict::Copy);
    leader[0].members[0].url = url(21);
    assert_eq!(check.on_round(after(60), &leader), MoveVerdict::Removed(0));
}

#[test]
fn only_a_new_directory_at_its_address_replaces_a_member() {
    let new = Locations::default();
    let mut leader = Locations::default();
    dial(2, &started(&new, 2, 2), &mut leader).unwrap();
    dial(3, &started(&started(&new, 3, 3), 3, 2), &mut leader).unwrap();
    assert_eq!(leader.replacement_of(NodeId(2), NodeId(1)), None);
    dial(4, &started(&new, 4, 2), &mut leader).unwrap();
    assert_eq!(leader.replacement_of(NodeId(2), NodeId(1)), Some(NodeId(4)));
    assert_eq!(leader.replacement_of(NodeId(4), NodeId(1)), None);
}

#[test]
fn only_a_name_that_can_move_adds_the_lookup_cache_to_the_wait() {
    for (url, millis) in [
        ("http://10.0.0.1:7878", 500),
        ("http://localhost:7878", 500),
        ("http://node1:7878", 2_500),
    ] {
        let origin = Origin {
            url: url.to_string(),
            ..Origin::default()
        };
        assert_eq!(origin.contact_time(), Span::millis(millis), "{url}");
    }
}

/// `--cluster` can repeat, so a member of an earlier cluster may call with the same ID.
#[test]
fn commit_index_counts_only_from_a_peer_of_this_directory() {
    let ours = hello(1, 11);
    let introduction = |disk| {
        let mut seen = Locations::default();
        seen.on_start(
            &PeerHello {
                disk,
                ..hello(1, 11)
            },
            &[],
            0,
        );
        Introduction {
            cluster: ours.cluster.to_string(),
            commit: 9,
            expected: seen.own,
            ..Introduction::default()
        }
    };
    assert_eq!(introduction(ours.disk).commit_for(&ours), Some(Index(9)));
    assert_eq!(introduction(ours.disk + 1).commit_for(&ours), None);
    let other_cluster = Introduction {
        cluster: dated_cluster_id(0, 0).to_string(),
        ..introduction(ours.disk)
    };
    assert_eq!(other_cluster.commit_for(&ours), None);
}
