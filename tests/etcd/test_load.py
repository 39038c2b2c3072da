"""Many watchers, many leases, concurrent writers, and readers that are slow."""

import random
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from client import ALL, Client, delete, eventually, keys, put, revisions


def test_W30_a_watch_that_moves_between_nodes_replays_every_revision_whole_and_once(start):
    nodes = start(3).nodes

    def write(node):
        rng = random.Random(node.name)
        for _ in range(40):
            a, b, c = rng.sample([b"a", b"b", b"c", b"d", b"e"], 3)
            node.txn(put(a, rng.randbytes(4)), delete(b), put(c, rng.randbytes(4)))

    state, last, events, end = {}, 1, [], 1 + 3 * 40
    puts = nodes[0].watch(filters=["NODELETE"])
    with ThreadPoolExecutor() as pool:
        writers = pool.map(write, nodes)
        while last < end:
            # If a response ended inside a revision, the rest of that revision would be lost here.
            watch = nodes[last % 3].watch(start_revision=last + 1, prev_kv=True)
            events += watch.events_until(min(last + 4, end))
            watch.responses.cancel()
            last = events[-1].kv.mod_revision
        list(writers)
    assert revisions(events) == sorted(revisions(events))
    for revision in range(2, end + 1):
        for event in (event for event in events if event.kv.mod_revision == revision):
            old = state.pop(event.kv.key, None)
            assert old == (event.prev_kv if event.HasField("prev_kv") else None)
            if event.type == event.PUT:
                assert (event.kv.create_revision == revision) == (old is None)
                state[event.kv.key] = event.kv
        assert state == {kv.key: kv for kv in nodes[0].Range(**ALL, revision=revision).kvs}
    assert [event.kv for event in puts.events_until(end)] == [
        event.kv for event in events if event.type == event.PUT
    ]


def resident_bytes(node):
    status = Path(f"/proc/{node.process.pid}/status").read_text()
    return int(status.split("RssAnon:")[1].split()[0]) << 10


@pytest.mark.skipif(sys.platform != "linux", reason="reads /proc")
def test_W32_slow_readers_cost_little_memory_and_catch_up_later(fresh):
    streams = [Client(fresh.port).watch() for _ in range(40)]
    before = resident_bytes(fresh)
    written = [fresh.put(b"a", bytes(100_000)) for _ in range(160)]
    unread = len(streams) * len(written) * 100_000
    assert resident_bytes(fresh) - before < unread / 3
    assert revisions(streams[0].events_until(written[-1])) == written


def test_each_of_10000_watchers_on_one_node_gets_its_event_and_no_other(fresh):
    names = [b"%d" % (number % 100) for number in range(1000)]
    streams = [fresh.Watch() for _ in range(10)]
    for stream in streams:
        for name in names:
            stream.send(create_request=dict(key=name))
        assert [stream.read().watch_id for _ in names] == list(range(1000))
    fresh.txn(*map(put, names[:100]))
    for stream in streams:
        answers = [stream.read() for _ in names]
        assert {each.watch_id: keys(each.events) for each in answers} == dict(enumerate(names))
        assert stream.send(progress_request={}).read().watch_id == -1


def test_L22_writes_go_on_while_1500_leases_expire(fresh):
    for _ in range(15):
        grants = [fresh.begin("LeaseGrant", TTL=3) for _ in range(100)]
        assert all(grant.result().TTL == 3 for grant in grants)
    writes = []

    def all_expired():
        writes.append(fresh.begin("Put", key=b"a").exception())
        return not fresh.LeaseLeases().leases

    eventually(all_expired)
    assert set(writes) == {None}
