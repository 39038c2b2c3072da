"""Leaders that lose their office, and do not know it yet."""

import time

import pytest

from client import eventually, refused
from cluster import roles


@pytest.mark.unlike_etcd("its new leader gives every lease its full time")
def test_L16_a_new_leader_goes_on_counting_the_time_of_a_lease(start):
    leader, follower, _ = roles(start(3).nodes)
    before_grant = time.monotonic()
    lease = leader.grant(60)
    eventually(lambda: leader.LeaseTimeToLive(ID=lease).TTL < 57)
    leader.MoveLeader(targetID=follower.member_id())
    eventually(lambda: follower.put(b"a"))
    left = follower.LeaseTimeToLive(ID=lease).TTL
    assert int(60 - (time.monotonic() - before_grant)) <= left < 58


@pytest.fixture(scope="module")
def cut_off(running):
    """A read and a renewal at a leader that has just lost contact with all others."""
    with running(3) as cluster:
        leader, *others = roles(cluster.nodes)
        lease = leader.grant()
        for node in others:
            node.freeze()
        yield leader.begin("Range", key=b"a"), leader.LeaseKeepAlive().send(ID=lease)


def test_F4_a_leader_that_is_cut_off_serves_no_linearizable_read(cut_off):
    with refused("UNAVAILABLE"):
        cut_off[0].result()


@pytest.mark.unlike_etcd("it renews without asking the others")
def test_L18_a_leader_that_is_cut_off_renews_no_lease(cut_off):
    with refused("UNAVAILABLE"):
        cut_off[1].read()


@pytest.mark.unlike_etcd("it sometimes revokes the lease", run=False)
def test_L19_a_deposed_leader_cannot_expire_a_lease_that_its_successor_renews(start):
    nodes = start(3).nodes
    old, *others = roles(nodes)
    old.put(b"a", lease=(lease := old.grant(4)))
    old.freeze()
    overdue = time.monotonic() + 4.5
    new, _ = roles(others)

    def renew_until(moment):
        eventually(lambda: new.renew(lease) == 0 or time.monotonic() > moment)

    renew_until(overdue)
    old.thaw()
    renew_until(time.monotonic() + 1)
    roles(nodes)
    assert old.get(b"a") and old.renew(lease) == 4
