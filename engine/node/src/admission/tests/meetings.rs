//! Which meetings with another cluster stop a node.

use super::*;

/// A node at port 1, and its next meeting.
struct Case {
    admission: Admission,
    meeting: Meeting,
    tenure: Tenure<'static>,
}

impl Case {
    /// The leader of an older cluster dials a restarted sole voter.
    fn accidental() -> Case {
        let cluster = dated_cluster_id(2_000, 0).to_string();
        let mut admission = Admission::default();
        admission.origin = Origin {
            flags: flags(StartMode::Bootstrap),
            cluster: cluster.clone(),
            created_cluster: true,
            url: url(1),
        };
        Case {
            admission,
            meeting: Meeting {
                side: Side::Acceptor,
                ours: Introduction {
                    cluster,
                    url: url(1),
                    first_url: Some(url(1)),
                    ..Introduction::default()
                },
                theirs: Introduction {
                    leads: true,
                    ..claim(dated_cluster_id(1_000, u64::MAX))
                },
            },
            tenure: Tenure {
                age: None,
                voters: 1,
                is_voter: true,
                has_leader: true,
                has_keys: true,
                is_restored: &|| false,
            },
        }
    }

    /// The other node was recovered from `cluster`, whose members ran at ports 1 and 2.
    fn recover(&mut self, cluster: &str, unix_millis: u64) {
        let recovered =
            Locations::default().after_recovery(cluster, vec![url(1), url(2)], unix_millis);
        self.meeting.theirs = Introduction {
            predecessor: recovered.predecessor,
            knew_member: false,
            is_probe: true,
            leads: true,
            ..claim(OTHER)
        };
    }

    fn stops_after(&mut self, seconds: u64) -> bool {
        self.admission
            .on_meeting(after(seconds), &self.meeting, &self.tenure)
    }

    fn reported(&self, seconds: u64) -> Option<String> {
        Some(self.admission.problem(after(seconds), NodeId(1))?.kind)
    }

    /// Restarts the node without a marker file.
    fn restart(&mut self) {
        let before = std::mem::take(&mut self.admission);
        self.admission = Admission::default().with_verdicts(before.verdicts().clone());
        self.admission.origin = before.origin;
    }
}

#[test]
fn accidental_cluster_stops_until_the_operator_overrules_it() {
    let mut case = Case::accidental();
    assert!(case.stops_after(0));
    let advice = case.admission.exclusion(String::new).unwrap().to_string();
    assert!(advice.contains(&case.meeting.theirs.cluster), "{advice}");
    assert!(
        advice.contains("--join http://host:2 instead of --bootstrap"),
        "{advice}"
    );

    let mut joiner = Case::accidental();
    joiner.admission.origin.flags = flags(StartMode::Join);
    joiner.meeting.theirs = Introduction {
        verdicts: case.admission.verdicts().clone(),
        ..case.meeting.ours.clone()
    };
    assert!(joiner.stops_after(0));

    case.restart();
    assert!(!case.stops_after(0));
}

#[test]
fn only_an_accidental_cluster_is_told_how_to_keep_its_store() {
    let advice = |admission: &Admission| {
        let exclusion = admission.exclusion(|| "MARKER".to_string());
        exclusion.unwrap().to_string()
    };
    let mut accidental = Case::accidental();
    assert!(accidental.stops_after(0));
    assert!(advice(&accidental.admission).contains("delete MARKER"));

    let mut old_member = Case::accidental();
    old_member.recover(&old_member.meeting.ours.cluster.clone(), 0);
    old_member.tenure.has_leader = false;
    old_member.meeting.side = Side::Dialer;
    old_member.meeting.ours.knew_member = true;
    assert!(old_member.stops_after(0));
    let wiped = Admission::new(PeerDiskIds::new(), vec![NodeId(2)], false);
    for admission in [&old_member.admission, &wiped] {
        assert!(!advice(admission).contains("MARKER"));
    }
}

#[test]
fn doubtful_meeting_only_warns() {
    let doubts: [fn(&mut Case); 10] = [
        |case| {
            case.admission.origin.created_cluster = false;
            case.meeting.theirs.arrivals = vec![3_000];
        },
        |case| case.meeting.ours.has_moved = true,
        |case| case.tenure.is_restored = &|| true,
        |case| case.admission.origin.flags = flags(StartMode::Restart),
        |case| case.meeting.theirs.member_since = 3_000,
        |case| case.meeting.theirs.cluster = dated_cluster_id(3_000, 0).to_string(),
        |case| case.admission.origin.cluster = OURS.to_string(),
        |case| {
            case.meeting.theirs.leads = false;
            case.tenure.voters = 3;
        },
        |case| {
            case.meeting.theirs.leads = false;
            case.meeting.theirs.location = started(&started(&Locations::default(), 2, 9), 2, 2).own;
        },
        |case| {
            case.admission.origin.created_cluster = false;
            case.meeting.ours.first_url = Some(url(9));
        },
    ];
    for (index, doubt) in doubts.iter().enumerate() {
        let mut case = Case::accidental();
        doubt(&mut case);
        assert!(!case.stops_after(0) && !case.stops_after(5), "{index}");
        assert_eq!(case.reported(5).as_deref(), Some(OTHER_CLUSTER), "{index}");
        assert_eq!(case.reported(60), None);
    }
}

#[test]
fn follower_has_to_repeat_its_claim_unless_the_cluster_is_unused() {
    let mut case = Case::accidental();
    case.meeting.theirs.leads = false;
    assert!(!case.stops_after(0) && !case.stops_after(60) && case.stops_after(62));
    let mut unused = Case::accidental();
    unused.meeting.theirs.leads = false;
    unused.meeting.theirs.peers.push(url(3));
    unused.tenure.has_keys = false;
    unused.tenure.age = Some(Span::millis(100));
    assert!(unused.stops_after(0));
}

#[test]
fn restarted_member_stops_a_used_cluster_only_after_it_has_seen_a_leader() {
    let mut case = Case::accidental();
    case.meeting.theirs.leads = false;
    case.meeting.theirs.peers.push(url(3));
    assert!(!case.stops_after(0) && !case.stops_after(5));
    assert_eq!(case.reported(5).as_deref(), Some(OTHER_CLUSTER));
    case.meeting.theirs.has_seen_leader = true;
    assert!(!case.stops_after(6) && case.stops_after(8));
}

#[test]
fn undated_sole_voter_yields_only_to_an_undated_leader() {
    for leads in [false, true] {
        let mut case = Case::accidental();
        case.admission.origin.cluster = OURS.to_string();
        case.meeting.theirs = Introduction {
            leads,
            ..claim(OTHER)
        };
        assert_eq!(case.stops_after(0) || case.stops_after(5), leads);
    }
}

#[test]
fn recovered_cluster_stops_only_later_clusters_and_only_from_a_members_address() {
    for (recovered_at, port, stops) in [(1_500, 2, true), (2_500, 2, false), (1_500, 9, false)] {
        let mut case = Case::accidental();
        case.recover(&OURS.to_string(), recovered_at);
        case.meeting.theirs.url = url(port);
        assert_eq!(case.stops_after(0), stops, "{recovered_at} {port}");
    }
}

#[test]
fn old_member_yields_to_its_successor_unless_it_has_met_it_with_a_leader() {
    for had_leader in [false, true] {
        let mut case = Case::accidental();
        // The clock of the recovered host is slow.
        case.recover(&case.meeting.ours.cluster.clone(), 0);
        case.tenure.has_leader = false;
        assert!(
            !case.stops_after(0) && case.reported(0).is_none(),
            "a test copy probes too"
        );
        case.meeting.side = Side::Dialer;
        case.meeting.ours.knew_member = true;
        if had_leader {
            case.tenure.has_leader = true;
            assert!(!case.stops_after(0));
            assert_eq!(case.reported(0).as_deref(), Some(SPLIT_CLUSTER));
            case.restart();
        }
        case.tenure.has_leader = false;
        assert_eq!(case.stops_after(0), !had_leader);
    }
}

#[test]
fn overruled_cluster_that_runs_outlasts_later_verdicts() {
    let overrule = |case: &mut Case, cluster: String| {
        let mut verdicts = case.admission.verdicts().clone();
        verdicts.tolerate(&cluster);
        case.admission = std::mem::take(&mut case.admission).with_verdicts(verdicts);
    };
    let mut case = Case::accidental();
    let rival = case.meeting.theirs.cluster.clone();
    overrule(&mut case, rival);
    for number in 100..140 {
        overrule(&mut case, ClusterId(number).to_string());
        let saved = case.admission.verdicts().clone();
        assert!(!case.stops_after(0));
        assert!(!case.admission.verdicts().differ_from(&saved));
    }

    // A peer reports a full table of other clusters at once.
    let saved = case.admission.verdicts().clone();
    let running = std::mem::replace(&mut case.meeting.theirs, case.meeting.ours.clone());
    let reported = (200..216).map(|number| ClusterId(number).to_string());
    case.meeting.theirs.verdicts.tolerated = reported.collect();
    assert!(!case.stops_after(0));
    assert!(case.admission.verdicts().differ_from(&saved));
    assert_eq!(case.admission.verdicts().tolerated.len(), 16);
    case.meeting.theirs = running;
    assert!(!case.stops_after(0));
}

#[test]
fn new_node_keeps_the_order_of_adopted_verdicts() {
    let mut case = Case::accidental();
    case.meeting.theirs = case.meeting.ours.clone();
    let reported = Vec::from_iter((200..216).map(|number| ClusterId(number).to_string()));
    case.meeting.theirs.verdicts.tolerated = reported.clone();
    assert!(!case.stops_after(0));
    assert_eq!(case.admission.verdicts().tolerated, reported);
}

#[test]
fn running_successor_is_tolerated_after_many_other_clusters() {
    let mut case = Case::accidental();
    let ours = case.meeting.ours.cluster.clone();
    case.recover(&ours, 0);
    case.meeting.side = Side::Dialer;
    case.meeting.ours.knew_member = true;
    assert!(!case.stops_after(0));
    let mut successor = case.meeting.theirs.clone();
    // The successor has reached the same verdict.
    successor.verdicts.tolerate(&ours);

    for number in 100..140 {
        case.meeting.theirs = case.meeting.ours.clone();
        let verdicts = &mut case.meeting.theirs.verdicts;
        verdicts.tolerate(&ClusterId(number).to_string());
        assert!(!case.stops_after(1));
    }
    assert_eq!(case.admission.verdicts().tolerated.len(), 16);

    case.restart();
    case.tenure.has_leader = false;
    case.meeting.theirs = successor;
    assert!(!case.stops_after(2));
    let tolerated = &case.admission.verdicts().tolerated;
    assert!(tolerated.contains(&OTHER.to_string()));
}

#[test]
fn full_table_of_sightings_drops_only_expired_ones() {
    let fill = |case: &mut Case, seconds| {
        let follower = case.meeting.theirs.clone();
        case.meeting.theirs.cluster = dated_cluster_id(3_000, 0).to_string();
        for port in 100..140 {
            case.meeting.theirs.url = url(port);
            assert!(!case.stops_after(seconds));
        }
        case.meeting.theirs = follower;
    };
    // A follower's claim counts only if its first sighting is still there.
    let mut early = Case::accidental();
    early.meeting.theirs.leads = false;
    assert!(!early.stops_after(0));
    fill(&mut early, 1);
    assert!(early.stops_after(2));

    let mut late = Case::accidental();
    late.meeting.theirs.leads = false;
    fill(&mut late, 0);
    assert!(!late.stops_after(1) && !late.stops_after(3));
    assert!(!late.stops_after(9) && late.stops_after(11));
}
