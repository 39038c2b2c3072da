//! Runs exchanges between nodes, and between nodes and impostors.

use super::*;
use raftwerk_core::ClusterId;
use std::sync::LazyLock;

/// The address that the tests dial. No node advertises it, as with a proxy.
static URL: LazyLock<PeerUrl> = LazyLock::new(|| PeerUrl::parse("http://proxy:1").unwrap());

const PROTECTED: Situation = Situation {
    now: Time(0),
    is_protected: true,
    trusts_network: false,
    leader: None,
    has_seen_leader: false,
};

const UNPROTECTED: Situation = Situation {
    is_protected: false,
    ..PROTECTED
};

/// A process of node `id`, in a cluster whose members are 1 to 4. `boot` also determines its secrets.
fn start(id: u64, boot: u8, stored: Option<Keyring>) -> NodeKeys {
    let hello = PeerHello {
        cluster: ClusterId(7),
        node: NodeId(id),
        boot: boot.into(),
        disk: 1,
        to: NodeId(id),
        initial_members_checksum: 0,
        url: format!("http://node:{id}"),
    };
    let peers = (1..=4).map(NodeId).collect();
    NodeKeys::new(&hello, stored, peers, Secret([boot; 32]))
}

fn store(node: &mut NodeKeys) {
    if let Some(keyring) = node.take_unsaved() {
        node.on_stored(&keyring);
    }
}

fn creator(id: u64, boot: u8) -> NodeKeys {
    let mut node = start(id, boot, None);
    node.ensure_key(None);
    store(&mut node);
    node
}

fn restart(node: &NodeKeys, boot: u8) -> NodeKeys {
    start(node.node.0, boot, Some(node.keyring.clone()))
}

fn target(node: NodeId) -> Target<'static> {
    Target {
        node,
        url: &URL,
        is_trusted_address: true,
        members: None,
    }
}

/// Runs an exchange up to the dialer's response.
fn begin(dialer: &mut NodeKeys, acceptor: &mut NodeKeys, target: Target) -> (Exchange, Response) {
    let exchange = acceptor.challenge(
        PROTECTED,
        dialer.open(PROTECTED, Purpose::Link),
        b"introduction",
    );
    dialer.adopt(&exchange, target);
    store(dialer);
    let (response, _) = dialer.respond(PROTECTED, &exchange, Some(target));
    (exchange, response)
}

fn dial(dialer: &mut NodeKeys, acceptor: &mut NodeKeys) -> Proof {
    let (exchange, response) = begin(dialer, acceptor, target(acceptor.node));
    let proof = acceptor.verify(&exchange, response);
    store(acceptor);
    proof
}

fn introduce(first: &mut NodeKeys, second: &mut NodeKeys) {
    assert_eq!(dial(first, second), Proof::None);
    assert_eq!(dial(second, first), Proof::Connection);
    assert_eq!(dial(first, second), Proof::Connection);
}

/// Node 1, and node 2 that has joined it.
fn pair() -> (NodeKeys, NodeKeys) {
    let mut first = creator(1, 1);
    let mut second = start(2, 2, None);
    introduce(&mut first, &mut second);
    (first, second)
}

#[test]
fn nodes_that_created_keys_separately_all_connect() {
    let [mut one, mut two, mut three, mut four] = [1, 2, 3, 4].map(|id| creator(id, id as u8));
    introduce(&mut one, &mut two);
    introduce(&mut three, &mut four);
    introduce(&mut two, &mut three);
    assert_eq!(dial(&mut four, &mut one), Proof::None);
    assert_eq!(dial(&mut one, &mut four), Proof::Connection);
}

#[test]
fn responses_and_challenges_cannot_be_replayed() {
    let (mut first, mut second) = pair();
    let (old, response) = begin(&mut first, &mut second, target(NodeId(2)));
    let again = second.challenge(PROTECTED, old.opening, &old.introduction);
    assert_eq!(second.verify(&again, response), Proof::None);
    let reflected = Response::with_proof(again.challenge.proofs[0]);
    assert_eq!(second.verify(&again, reflected), Proof::None);
    let replayed = Exchange {
        opening: first.open(PROTECTED, Purpose::Link),
        ..old
    };
    let (response, verified) = first.respond(PROTECTED, &replayed, Some(target(NodeId(2))));
    assert!(verified.is_none() && response.proof.is_none() && !response.has_keys());
}

#[test]
fn proof_covers_the_keys_and_the_introduction() {
    let (mut first, mut second) = pair();
    let (mut exchange, response) = begin(&mut first, &mut second, target(NodeId(2)));
    let mut planted = response.clone();
    planted.keys.push(Secret([9; 32]));
    assert_eq!(second.verify(&exchange, planted), Proof::None);
    exchange.introduction.push(b'!');
    assert_eq!(second.verify(&exchange, response), Proof::None);
}

#[test]
fn request_proof_ends_with_the_run_of_its_receiver() {
    let (mut first, mut second) = pair();
    let exchange = second.challenge(PROTECTED, first.open(PROTECTED, Purpose::Link), b"");
    let (_, verified) = first.respond(PROTECTED, &exchange, Some(target(NodeId(2))));
    let proof = verified.unwrap().request_proof;
    assert!(second.verifies_request(proof));
    assert!(!first.verifies_request(proof));
    assert!(!restart(&second, 3).verifies_request(proof));
}

#[test]
fn impostor_at_a_dead_members_address_gets_and_plants_nothing() {
    let (mut first, _) = pair();
    // Node 3 has never met node 2.
    let mut third = start(3, 3, None);
    introduce(&mut first, &mut third);
    for node in [&mut first, &mut third] {
        let mut impostor = creator(2, 9);
        assert_eq!(dial(&mut impostor, node), Proof::None);
        let (_, response) = begin(node, &mut impostor, target(NodeId(2)));
        assert!(response.proof.is_none() && !response.has_keys());
        assert_eq!(node.keyring.keys.len(), 1);
        node.on_old_release(Time(0), target(NodeId(2)));
        assert_eq!(node.stance(PROTECTED), Stance::Strict);
    }
}

#[test]
fn exchange_that_is_relayed_to_another_member_opens_no_connection() {
    let (mut first, mut second) = pair();
    let (exchange, response) = begin(&mut first, &mut second, target(NodeId(3)));
    assert!(!response.has_keys());
    assert_eq!(second.verify(&exchange, response), Proof::Introduction);
}

#[test]
fn reported_address_counts_only_if_the_member_advertises_it() {
    let (mut first, mut second) = pair();
    let advertised = PeerUrl::parse("http://node:2").unwrap();
    for (url, expected) in [
        (&*URL, Proof::Introduction),
        (&advertised, Proof::Connection),
    ] {
        let reported = Target {
            url,
            is_trusted_address: false,
            ..target(NodeId(2))
        };
        let (exchange, response) = begin(&mut first, &mut second, reported);
        assert_eq!(second.verify(&exchange, response), expected);
        let mut forged = exchange;
        forged.challenge.url = "http://PROXY:1".to_string();
        let (response, _) = first.respond(PROTECTED, &forged, Some(reported));
        assert!(response.proof.is_none());
    }
}

/// Discovery finds a pod's IP address before its name resolves.
#[test]
fn cluster_without_authentication_connects_at_any_address() {
    let (first, second) = pair();
    let [mut first, mut second] = [restart(&first, 3), restart(&second, 4)];
    assert_eq!(first.stance(UNPROTECTED), Stance::Undecided);
    let reported = Target {
        is_trusted_address: false,
        ..target(NodeId(2))
    };
    let exchange = second.challenge(UNPROTECTED, first.open(UNPROTECTED, Purpose::Link), b"");
    let (response, _) = first.respond(UNPROTECTED, &exchange, Some(reported));
    assert_eq!(second.verify(&exchange, response), Proof::Connection);
}

#[test]
fn keys_are_offered_only_to_members_at_a_trusted_address() {
    let mut first = creator(1, 1);
    let suggested = Target {
        is_trusted_address: false,
        ..target(NodeId(2))
    };
    for target in [suggested, target(NodeId(9))] {
        let (_, response) = begin(&mut first, &mut start(target.node.0, 9, None), target);
        assert!(!response.has_keys());
    }
}

#[test]
fn offer_is_adopted_only_from_a_dialed_member() {
    let mut first = creator(1, 1);
    let mut joiner = start(2, 2, None);
    assert_eq!(dial(&mut creator(1, 9), &mut joiner), Proof::None);
    assert_eq!(dial(&mut joiner, &mut first), Proof::None);
    assert_eq!(joiner.stance(UNPROTECTED), Stance::Strict);
    assert_eq!(joiner.problem(UNPROTECTED).unwrap().kind, NODE_UNPROVEN);
    introduce(&mut first, &mut joiner);
    assert_eq!(joiner.keyring.keys, first.keyring.keys);
    assert_eq!(joiner.problem(UNPROTECTED), None);
}

#[test]
fn keys_of_a_deceived_joiner_do_not_spread() {
    let mut first = start(1, 1, None);
    first.ensure_key(Some(&BTreeSet::new()));
    store(&mut first);
    let mut joiner = start(2, 2, None);
    introduce(&mut creator(3, 9), &mut joiner);
    for _ in 0..2 {
        assert_eq!(dial(&mut joiner, &mut first), Proof::None);
        assert_eq!(dial(&mut first, &mut joiner), Proof::None);
    }
}

#[test]
fn key_is_used_only_once_it_is_stored() {
    let mut first = creator(1, 1);
    let mut joiner = start(2, 2, None);
    dial(&mut first, &mut joiner);
    let exchange = first.challenge(PROTECTED, joiner.open(PROTECTED, Purpose::Link), b"");
    joiner.adopt(&exchange, target(NodeId(1)));
    let (response, _) = joiner.respond(PROTECTED, &exchange, Some(target(NodeId(1))));
    assert!(response.proof.is_none() && joiner.is_unsaved());
}

#[test]
fn node_without_a_leader_may_have_missed_authentication() {
    let upgraded = creator(1, 1);
    assert_eq!(upgraded.stance(UNPROTECTED), Stance::Undecided);
    let mut node = restart(&pair().0, 3);
    assert_eq!(node.stance(UNPROTECTED), Stance::Undecided);
    let led = Situation {
        leader: Some(NodeId(2)),
        ..UNPROTECTED
    };
    assert_eq!(node.stance(led), Stance::Open);
    // Without authentication, a rollback needs no flag.
    node.on_old_release(Time(0), target(NodeId(2)));
    assert_eq!(node.stance(UNPROTECTED), Stance::Open);
}

#[test]
fn lagging_follower_does_as_its_leader_does() {
    let (mut leader, mut follower) = pair();
    let led = |situation| Situation {
        leader: Some(NodeId(1)),
        ..situation
    };
    let mut last = None;
    for (situation, expected) in [(PROTECTED, Stance::Strict), (UNPROTECTED, Stance::Open)] {
        let situation = led(situation);
        assert!(last.is_none_or(|last| leader.has_news(situation, NodeId(2), last)));
        let opening = leader.open(situation, Purpose::Keys);
        let exchange = follower.challenge(led(UNPROTECTED), opening, b"");
        let (response, verified) = leader.respond(situation, &exchange, Some(target(NodeId(2))));
        follower.verify(&exchange, response);
        assert_eq!(follower.stance(led(UNPROTECTED)), expected);
        assert!(!leader.has_news(situation, NodeId(2), verified.unwrap()));
        last = verified;
    }
    // Node 2 must also learn that node 3 has the key.
    introduce(&mut leader, &mut start(3, 3, None));
    assert!(leader.has_news(led(UNPROTECTED), NodeId(2), last.unwrap()));
}

/// The status at a `--join` address may name an impostor's URL as a member's.
#[test]
fn joining_node_connects_only_at_advertised_addresses() {
    let (mut first, mut joiner) = pair();
    joiner.start(&StartState {
        is_new: false,
        has_no_history: true,
        required_peers: Vec::new(),
    });
    assert_eq!(dial(&mut joiner, &mut first), Proof::Introduction);
    let (_, response) = begin(&mut joiner, &mut start(4, 9, None), target(NodeId(4)));
    assert!(!response.has_keys());
}

/// It takes no key from a peer that was absent when it joined, so it must say why it stays out.
#[test]
fn joining_node_that_reaches_only_absent_peers_reports_it() {
    let mut joiner = start(2, 2, None);
    joiner.first_peers.clear();
    let mut first = creator(1, 1);
    assert_eq!(dial(&mut first, &mut joiner), Proof::None);
    assert_eq!(dial(&mut joiner, &mut first), Proof::None);
    assert!(!joiner.keyring.has_key());
    assert_eq!(joiner.problem(UNPROTECTED).unwrap().kind, NODE_UNPROVEN);
}

#[test]
fn keyring_recognizes_only_a_member_at_its_own_address() {
    let (mut first, second) = pair();
    let opening = Opening::one_way(NodeId(2), &Secret([1; 32]));
    let exchange = first.challenge(PROTECTED, opening, &[]);
    let recognizes = |exchange, id, url| second.keyring.recognizes(exchange, NodeId(id), url);
    assert!(recognizes(&exchange, 1, "http://node:1"));
    assert!(!recognizes(&exchange, 3, "http://node:1"));
    assert!(!recognizes(&exchange, 1, "http://relay:1"));
    let replayed = Exchange {
        opening: Opening::one_way(NodeId(2), &Secret([2; 32])),
        ..exchange.clone()
    };
    assert!(!recognizes(&replayed, 1, "http://node:1"));
    let forged = creator(1, 9).challenge(PROTECTED, opening, &[]);
    assert!(!recognizes(&forged, 1, "http://node:1"));
}

#[test]
fn node_that_has_joined_creates_no_key_after_a_restart() {
    let state = |has_no_history| StartState {
        is_new: false,
        has_no_history,
        required_peers: Vec::new(),
    };
    let mut joiner = start(2, 2, None);
    joiner.start(&state(true));
    for (stored, keys) in [(joiner.take_unsaved(), 0), (None, 1)] {
        let mut restarted = start(2, 3, stored);
        restarted.start(&state(false));
        assert_eq!(restarted.keyring.keys.len(), keys);
    }
}

#[test]
fn old_release_keeps_the_cluster_open_only_while_it_runs() {
    let mut node = creator(1, 1);
    node.on_old_release(Time(0), target(NodeId(2)));
    assert_eq!(node.problem(PROTECTED).unwrap().kind, UNPROVEN_ACCEPTED);
    let later = Situation {
        now: Time(0) + FINDING_LIFETIME,
        ..PROTECTED
    };
    assert_eq!(node.stance(later), Stance::Strict);
    node.on_still_connected(later.now, NodeId(2));
    assert_eq!(node.stance(later), Stance::Tolerant);
    introduce(&mut node, &mut creator(2, 2));
    assert_eq!(node.stance(later), Stance::Strict);
}

#[test]
fn only_a_node_that_may_have_been_wiped_believes_impostors() {
    let node = creator(1, 1);
    assert!(node.believes_unproven(PROTECTED));
    assert!(!restart(&node, 2).believes_unproven(PROTECTED));
    assert!(!node.believes_unproven(Situation {
        has_seen_leader: true,
        ..PROTECTED
    }));
}
