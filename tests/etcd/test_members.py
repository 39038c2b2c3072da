"""Members and their changes, learners, and requests to followers."""

import pytest

from client import FUTURE, UNKNOWN_ID, eventually, get, put, refused
from cluster import roles

NOT_FOUND = "NOT_FOUND", "member not found"


@pytest.fixture(scope="module")
def three(running):
    with running(3) as cluster:
        yield cluster.nodes


@pytest.fixture
def growing(start):
    """A node, the id of a learner that it added and that never starts, and an unused URL."""
    cluster = start()
    [node] = cluster.nodes
    added = node.MemberAdd(peerURLs=[cluster.unused_url()], isLearner=True).member
    assert (added.isLearner, added.name, added.clientURLs) == (True, "", [])
    return node, added.ID, cluster.unused_url()


def test_N1_a_new_member_needs_a_valid_url(node):
    for urls in [], [""], ["not a url"]:
        with refused("INVALID_ARGUMENT", "given member URLs are invalid"):
            node.MemberAdd(peerURLs=urls)


def test_N2_a_peer_url_belongs_to_one_member(node):
    with refused("FAILED_PRECONDITION", "Peer URLs already exists"):
        node.MemberAdd(peerURLs=[node.peer_url])


def test_N3_a_second_learner_is_refused(growing):
    node, _, url = growing
    with refused("FAILED_PRECONDITION", "too many learner members in cluster"):
        node.MemberAdd(peerURLs=[url], isLearner=True)


def test_N4_only_a_learner_that_has_caught_up_is_promoted(growing):
    node, learner, _ = growing
    with refused(*NOT_FOUND):
        node.MemberPromote(ID=UNKNOWN_ID)
    for member, text in (node.member_id(), ""), (learner, " which is in sync with leader"):
        with refused("FAILED_PRECONDITION", "can only promote a learner member" + text):
            node.MemberPromote(ID=member)


def test_N5_an_unknown_or_removed_member_cannot_be_removed_or_updated(growing):
    node, learner, url = growing
    assert [member.ID for member in node.MemberRemove(ID=learner).members] == [node.member_id()]
    for member in UNKNOWN_ID, learner:
        with refused(*NOT_FOUND):
            node.MemberRemove(ID=member)
        with refused(*NOT_FOUND):
            node.MemberUpdate(ID=member, peerURLs=[url])


def test_N6_the_last_member_cannot_be_removed(fresh):
    text = fresh.begin("MemberRemove", ID=fresh.member_id()).details()
    assert text == "etcdserver: re-configuration failed due to not enough started members"


def test_N7_a_learner_serves_serializable_reads_and_can_be_promoted(start):
    cluster = start()
    cluster.nodes[0].put(b"a")
    learner = cluster.add_learner()
    eventually(lambda: learner.Status().isLearner and learner.get(b"a", serializable=True))
    eventually(lambda: cluster.nodes[0].MemberPromote(ID=learner.member_id()))
    assert eventually(lambda: learner.get(b"a")).version == 1


@pytest.mark.unlike_etcd("it rejects them")
def test_N7_a_learner_serves_writes_and_linearizable_reads(start):
    learner = start().add_learner()
    eventually(lambda: learner.Status().isLearner)
    learner.put(b"a")
    assert learner.get(b"a").version == 1
    assert learner.Status().isLearner


@pytest.mark.unlike_etcd("it lists the learner as a voter")
def test_N8_a_learner_with_a_new_url_stays_a_learner(growing):
    node, learner, url = growing
    node.MemberUpdate(ID=learner, peerURLs=[url])
    [member] = [member for member in node.MemberList().members if member.ID == learner]
    assert (member.peerURLs, member.isLearner) == ([url], True)


def test_N9_only_the_leader_hands_over_and_only_to_a_member(three):
    leader, follower, _ = roles(three)
    with refused("FAILED_PRECONDITION", "not leader"):
        follower.MoveLeader(targetID=follower.member_id())
    with refused("FAILED_PRECONDITION", "bad leader transferee"):
        leader.MoveLeader(targetID=UNKNOWN_ID)
    leader.MoveLeader(targetID=follower.member_id())
    assert roles(three)[0] is follower


def test_N11_a_follower_takes_writes_and_answers_in_its_own_name(three):
    leader, follower, _ = roles(three)
    header = follower.Put(key=b"a").header
    assert leader.get(b"a").mod_revision == header.revision
    assert header.member_id == follower.member_id() != leader.member_id()
    assert header.cluster_id == leader.Status().header.cluster_id != 0
    assert header.raft_term == leader.Status().raftTerm


def test_L17_a_follower_renews_leases_and_knows_their_time(three):
    leader, follower, _ = roles(three)
    lease = leader.grant()
    follower.put(b"a", lease=lease)
    assert follower.renew(lease) == 600
    assert 0 < follower.LeaseTimeToLive(ID=lease).TTL < 600


def test_H1_all_members_have_the_same_hash_at_the_same_revision(three):
    revision = three[0].put(b"a")
    assert [node.revision() for node in three] == [revision] * 3
    [before] = {node.HashKV().hash for node in three}
    three[0].put(b"a")
    assert three[0].HashKV(revision=revision).hash == before != three[0].HashKV().hash
    assert three[0].HashKV().compact_revision == -1


@pytest.mark.unlike_etcd("the members that were not asked skip the range, and write")
def test_T28_a_transaction_that_fails_by_a_range_fails_on_every_member(start):
    nodes = start(3).nodes
    with refused(*FUTURE):
        nodes[0].txn(put(b"a"), get(b"a", revision=9))
    assert [node.revision() for node in nodes] == [1, 1, 1]


def test_F5_a_client_that_moves_between_members_never_sees_the_revision_fall(three):
    for turn in range(60):
        written = three[turn % 3].put(b"a")
        assert three[turn // 3 % 3].revision() == written


def test_the_member_list_has_the_urls_at_which_clients_reach_the_members(three):
    expected = {node.member_id(): [node.url] for node in three}
    eventually(
        lambda: {each.ID: each.clientURLs for each in three[0].MemberList().members} == expected
    )
