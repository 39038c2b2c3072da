"""What the last node of three answers."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from client import eventually, get, refused
from cluster import roles

NO_LEADER = "UNAVAILABLE", "no leader"
TIMED_OUT = "UNAVAILABLE", "request timed out"


@pytest.fixture(scope="module")
def last(running):
    """The node. Calls that take long are begun together, and kept in its `calls`."""
    with running(3) as cluster, ThreadPoolExecutor() as pool:
        leader, follower, node = roles(cluster.nodes)
        node.calls = dict(
            watch=node.watch(key=b"b"), strict_watch=node.sending(hasleader="true").watch(key=b"b")
        )
        node.put(b"a", lease=(lease := node.grant(5)))
        node.revision()
        leader.kill()
        follower.kill()
        eventually(lambda: node.Status().leader == 0)
        node.calls |= dict(
            read=node.begin("Range", key=b"a"),
            put=node.begin("Put", key=b"c"),
            members=node.begin("MemberList", linearizable=True),
            time_to_live=node.begin("LeaseTimeToLive", ID=lease),
            renewal=node.LeaseKeepAlive().send(ID=lease),
            gateway=pool.submit(node.json, "/v3/lease/keepalive", {"ID": lease}),
        )
        yield node


def test_R26_a_serializable_read_needs_no_leader(last):
    assert last.get(b"a", serializable=True).value == b"v"


def test_R27_a_linearizable_read_times_out_or_fails_fast_with_hasleader(last):
    with refused(*NO_LEADER):
        last.sending(hasleader="true").get(b"a")
    with refused(*TIMED_OUT):
        last.calls["read"].result()


def test_R28_hasleader_also_fails_a_serializable_read(last):
    with refused(*NO_LEADER):
        last.sending(hasleader="true").get(b"a", serializable=True)


def test_T32_a_transaction_of_serializable_reads_needs_no_leader(last):
    assert last.txn(get(b"a", serializable=True)).responses[0].response_range.count == 1


def test_W29_losing_the_leader_ends_only_watches_with_hasleader(last):
    with refused(*NO_LEADER):
        last.calls["strict_watch"].read()
    assert last.calls["watch"].create(key=b"b").created


def test_L20_without_a_leader_leases_neither_answer_nor_expire(last):
    for answer in last.calls["renewal"].read, last.calls["time_to_live"].result:
        with refused(*NO_LEADER):
            answer()
    last.calls["read"].exception()  # By then the lease is older than its TTL.
    assert last.get(b"a", serializable=True)


def test_N10_the_member_list_needs_no_leader(last):
    assert len(last.MemberList().members) == 3


def test_N10_a_linearizable_member_list_times_out_without_a_leader(last):
    with refused(*TIMED_OUT):
        last.calls["members"].result()


@pytest.mark.unlike_etcd("it answers Unknown, context deadline exceeded")
def test_F1_a_put_times_out_without_a_leader(last):
    with refused(*TIMED_OUT):
        last.calls["put"].result()


def test_F2_a_put_with_hasleader_fails_fast_without_a_leader(last):
    with refused(*NO_LEADER):
        last.sending(hasleader="true").put(b"a")


def test_status_and_health_report_that_there_is_no_leader(last):
    assert last.Status().errors == ["etcdserver: no leader"]
    status, body = last.json("/health", method="GET")
    assert (status, body["health"]) == (503, "false")


@pytest.mark.unlike_etcd("Debian builds it with a newer gateway")
def test_a_gateway_stream_that_fails_before_a_result_has_the_status_of_its_error(last):
    status, body = last.calls["gateway"].result()
    expected = dict(
        grpc_code=14,
        http_code=503,
        http_status="Service Unavailable",
        message="etcdserver: no leader",
    )
    assert status == 503 and expected.items() <= body["error"].items()
