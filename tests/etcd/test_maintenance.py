"""Compaction, hashes, alarms and health."""

import re

import pytest

from client import ALL, COMPACTED, FUTURE, delete, eventually, get, put, refused

NO_SPACE = "RESOURCE_EXHAUSTED", "mvcc: database space exceeded"
QUOTA = 1_000_000


def test_C1_a_future_revision_cannot_be_compacted(node):
    with refused(*FUTURE):
        node.Compact(revision=node.revision() + 1)


def test_C2_a_first_compaction_at_0_has_no_effect(fresh):
    fresh.put(b"a")
    assert fresh.Compact(revision=0).header.revision == 2
    assert fresh.get(b"a", revision=1) is None


def test_C3_a_negative_revision_counts_as_compacted(fresh):
    with refused(*COMPACTED):
        fresh.Compact(revision=-1)


def test_C4_a_compaction_must_be_later_than_the_last(node):
    node.Compact(revision=(last := node.put(b"a")))
    for revision in last, last - 1, 0:
        with refused(*COMPACTED):
            node.Compact(revision=revision)


def test_C5_compaction_keeps_the_latest_version_of_every_key(node):
    for change in put(b"a"), put(b"b"), put(b"b", b"new"), put(b"c"), delete(b"c"):
        node.txn(change)
    before = node.Range(**ALL)
    node.Compact(revision=before.header.revision, physical=True)
    assert node.Range(**ALL) == before


def test_C6_the_revision_survives_a_crash_right_after_compacting_at_a_delete(fresh):
    for physical in False, True:
        fresh.put(b"a")
        deleted = fresh.DeleteRange(key=b"a").header.revision
        fresh.Compact(revision=deleted, physical=physical)
        fresh.kill()
        fresh.start()
        assert eventually(fresh.revision) == deleted


def test_C7_a_physical_compaction_returns_when_the_space_can_be_reclaimed(fresh):
    for _ in range(10):
        fresh.put(b"a", bytes(100_000))
    eventually(lambda: fresh.Status().dbSizeInUse >= 1_000_000)
    fresh.Compact(revision=fresh.put(b"a"), physical=True)
    fresh.Defragment()
    assert fresh.Status().dbSizeInUse < 100_000


def test_C8_of_two_compactors_that_compare_a_version_one_wins_each_round(node):
    for version in range(10):
        claim = dict(compare=[dict(key=b"a", version=version)], success=[put(b"a")])
        calls = [node.begin("Txn", **claim, failure=[get(b"a")]) for _ in range(2)]
        assert sorted(call.result().succeeded for call in calls) == [False, True]
        node.Compact(revision=calls[0].result().header.revision)


def test_H2_a_future_or_compacted_revision_has_no_hash(node):
    for revision, error in (node.revision() + 1, FUTURE), (1, COMPACTED):
        with refused(*error):
            node.HashKV(revision=revision)


@pytest.fixture
def full(start):
    """A node that was written to until it refused; the key `a` has the lease 1."""
    [node] = start(quota=QUOTA).nodes
    node.put(b"a", lease=node.LeaseGrant(ID=1, TTL=600).ID)
    with refused(*NO_SPACE):
        for number in range(100):
            node.put(b"%d" % number, bytes(QUOTA // 10))
            # etcd measures its file, which it writes late unless something makes it.
            node.Hash()
    eventually(lambda: node.Alarm().alarms)
    return node


def clean_up(node):
    node.Compact(revision=node.DeleteRange(**ALL).header.revision, physical=True)
    node.Defragment()


def test_A1_a_full_store_refuses_only_what_could_make_it_grow(full):
    for call in (
        lambda: full.put(b"b"),
        lambda: full.txn(put(b"b")),
        lambda: full.Txn(failure=[put(b"b")]),
        full.grant,
    ):
        with refused(*NO_SPACE):
            call()
    assert full.get(b"a") and full.txn(get(b"a")).succeeded
    assert full.txn(delete(b"0")).succeeded and full.DeleteRange(key=b"1").deleted == 1
    full.Compact(revision=full.LeaseRevoke(ID=1).header.revision)
    assert full.Status().errors == [f"memberID:{full.member_id()} alarm:NOSPACE "]


def test_A2_the_alarm_outlasts_the_lack_of_space(full):
    clean_up(full)
    with refused(*NO_SPACE):
        full.put(b"a")


def test_A3_disarming_member_0_does_nothing(full):
    assert not full.Alarm(action="DEACTIVATE", alarm="NOSPACE").alarms
    assert len(full.Alarm().alarms) == 1


def test_A4_disarming_returns_the_alarm_and_allows_writes(full):
    clean_up(full)
    [alarm] = full.Alarm().alarms
    answer = full.Alarm(action="DEACTIVATE", alarm="NOSPACE", memberID=full.member_id())
    assert list(answer.alarms) == [alarm]
    assert full.put(b"a") and not full.Alarm().alarms


def test_A5_a_corrupt_cluster_refuses_writes(fresh):
    fresh.Alarm(action="ACTIVATE", alarm="CORRUPT", memberID=fresh.member_id())
    for call in lambda: fresh.put(b"a"), fresh.grant:
        with refused("DATA_LOSS", "corrupt cluster"):
            call()


def test_A6_writes_one_after_the_other_stop_near_the_quota(full):
    assert QUOTA // 10 < sum(len(kv.value) for kv in full.Range(**ALL).kvs) <= QUOTA * 1.1 + 1


def test_a_working_node_is_healthy_over_grpc_and_http(node):
    for answer in node.HealthCheck(), next(node.HealthWatch()):
        assert answer.status == answer.SERVING
    status, body = node.json("/health", method="GET")
    assert (status, body["health"]) == (200, "true")
    with node.http("POST", "/health") as response:
        assert response.status == 405 and "GET" in response.headers["Allow"]


@pytest.mark.unlike_etcd("Health/List is newer than etcd 3.5")
def test_the_health_list_has_only_the_unnamed_service(node):
    assert dict(node.HealthList().statuses) == {"": node.HealthCheck()}


def test_an_alarm_makes_a_node_unhealthy_unless_it_is_excluded(full):
    assert full.json("/health", method="GET") == (503, dict(health="false", reason="ALARM NOSPACE"))
    assert full.json("/health?exclude=NOSPACE", method="GET")[0] == 200


def test_the_version_is_three_numbers_even_if_the_get_has_a_body(node):
    _, body = node.json("/version", {}, method="GET")
    assert body["etcdserver"] == node.Status().version
    assert all(re.fullmatch(r"3\.\d+\.\d+", body[part]) for part in ("etcdserver", "etcdcluster"))
