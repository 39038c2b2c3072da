"""Nodes that are killed, restarted or left behind."""

import itertools
import re
import threading
from concurrent.futures import ThreadPoolExecutor

from client import ALL, COMPACTED, eventually, refused, revisions
from cluster import roles


def test_F3_killing_the_leader_loses_no_acknowledged_write_and_repeats_none(start):
    leader, *others = roles(start(3).nodes)
    acknowledged, numbers, done = {}, itertools.count(), threading.Event()

    def write(node):
        while not done.wait(0.002):
            key = b"%d" % next(numbers)
            call = node.begin("Put", key=key)
            if call.exception() is None:
                acknowledged[key] = call.result().header.revision
            elif node is leader:
                break

    with ThreadPoolExecutor(6) as pool:
        writers = pool.map(write, [leader, *others] * 2)
        try:
            eventually(lambda: len(acknowledged) > 100)
            leader.kill()
            goal = len(acknowledged) + 100
            eventually(lambda: len(acknowledged) > goal)
        finally:
            done.set()
        list(writers)
    for node in others:
        stored = node.Range(**ALL).kvs
        assert acknowledged.items() <= {kv.key: kv.mod_revision for kv in stored}.items()
        assert {kv.version for kv in stored} == {1}


def test_F6_keys_leases_compaction_and_users_survive_a_restart_of_all_members(start):
    nodes = start(3, snapshot_entries=10).nodes
    first, lease = nodes[0], nodes[0].grant()
    first.Compact(revision=first.put(b"a", lease=lease))
    first.enable_auth()
    root = first.login("root")
    written = [root.put(b"b") for _ in range(15)]
    before = root.Range(**ALL).kvs
    for node in nodes:
        node.kill()
    for node in nodes:
        node.start()
    for node in nodes:
        root = eventually(lambda node=node: node.login("root"))
        assert (eventually(root.revision), root.Range(**ALL).kvs) == (written[-1], before)
        assert root.LeaseTimeToLive(ID=lease, keys=True).keys == [b"a"]
        with refused(*COMPACTED):
            root.get(b"a", revision=1)
        with refused("INVALID_ARGUMENT", "user name is empty"):
            node.get(b"a")


def test_W31_a_watch_goes_on_when_its_node_catches_up_by_a_snapshot(start, pytestconfig):
    leader, behind, _ = roles(start(3, snapshot_entries=10).nodes)
    watch = behind.watch(key=b"a")
    written = [leader.put(b"a")]
    behind.freeze()
    # More than the leader sends without an acknowledgement.
    written += [leader.put(b"a") for _ in range(60)]
    behind.thaw()
    assert revisions(watch.events_until(written[-1])) == written
    assert revisions(watch.events_until(leader.put(b"a"))) == [written[-1] + 1]
    # etcd keeps 5,000 entries before its snapshot, so it catches up without one.
    if not pytestconfig.option.real_etcd:
        with behind.http("GET", "/metrics") as response:
            assert re.search(rb"snapshots_installed_total\S* [1-9]", response.read())
