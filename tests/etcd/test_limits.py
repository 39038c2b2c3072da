"""The limits that flags set: of the history, of requests and of transactions."""

import pytest

from client import ALL, COMPACTED, FUTURE, eventually, refused
from cluster import roles


def puts(count, first=0):
    return [dict(request_put=dict(key=b"%06d" % key)) for key in range(first, first + count)]


def metric(node, name):
    with node.http("GET", "/metrics") as response:
        lines = response.read().decode().splitlines()
    return next(float(line.split()[-1]) for line in lines if line.startswith(name))


def await_compaction(node, revision):
    eventually(lambda: metric(node, "etcd_debugging_mvcc_compact_revision") == revision)


def test_history_ends_by_time_at_all_members_alike(start):
    nodes = start(3, history_seconds=1).nodes
    old, new = nodes[0].put(b"a", b"old"), nodes[0].put(b"a", b"new")
    for node in nodes:
        await_compaction(node, new)
        with refused(*COMPACTED):
            node.get(b"a", revision=old)
    assert len({node.HashKV().hash for node in nodes}) == 1


@pytest.mark.unlike_etcd("etcd has no such bound")
def test_a_watcher_gets_the_old_values_of_a_revision_that_exceeds_the_bound(start):
    node = start(history_bytes="1MB").nodes[0]
    for key in range(8):
        node.put(b"%d" % key, bytes(500_000))
    stream = node.watch(prev_kv=True)
    deleted = node.DeleteRange(**ALL).header.revision
    await_compaction(node, deleted)
    assert [len(event.prev_kv.value) for event in stream.read().events] == [500_000] * 8
    assert metric(node, "raftwerk_compactions_forced_total") == 1
    eventually(lambda: "raise --history-bytes" in node.data.with_suffix(".log").read_text())


def test_a_long_history_is_compacted_whole_or_not_at_all(start):
    node = start(operations=5_000).nodes[0]
    revisions = [node.txn(*puts(5_000)).header.revision for _ in range(4)]
    with refused(*FUTURE):
        node.Compact(revision=revisions[-1] + 1)
    assert node.get(b"000000", revision=revisions[0]).version == 1
    node.Compact(revision=revisions[-1])
    with refused(*COMPACTED):
        node.get(b"000000", revision=revisions[-2])


@pytest.mark.parametrize("most", [3, 2_000])
def test_the_number_of_operations_can_be_set(start, most):
    node = start(operations=most).nodes[0]
    assert len(node.txn(*puts(most)).responses) == most
    with refused("INVALID_ARGUMENT", "too many operations in txn request"):
        node.txn(*puts(most + 1))


def test_a_large_request_passes_a_follower_and_survives_a_restart(start):
    leader, follower, other = roles(start(3, request_bytes=10 << 20).nodes)
    value = bytes((10 << 20) - 1_000)
    eventually(lambda: follower.put(b"a", value))
    with refused("INVALID_ARGUMENT", "request is too large"):
        follower.put(b"a", bytes(10 << 20))
    eventually(lambda: other.get(b"a"))
    other.kill()
    other.start()
    assert eventually(lambda: other.get(b"a")).value == value
