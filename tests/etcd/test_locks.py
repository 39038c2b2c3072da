"""The services Lock and Election."""

import pytest

from client import ALL, LEASE_NOT_FOUND, UNKNOWN_ID, eventually, refused


def queue_up(node, method, **fields):
    """Begins a call that has to wait, and returns it as soon as it has its key."""
    lease = node.grant()
    call = node.begin(method, name=b"job", lease=lease, **fields)
    eventually(lambda: node.get(b"job/%x" % lease))
    assert not call.done()
    return call


def test_a_lock_is_a_key_named_after_its_lease_which_may_take_it_again(node):
    lease = node.grant()
    for _ in range(2):
        assert node.Lock(name=b"job", lease=lease).key == b"job/%x" % lease
    assert node.get(b"job/%x" % lease).lease == lease


def test_a_lock_without_a_lease_gets_one_of_60_seconds(node):
    lease = node.get(node.Lock(name=b"job").key).lease
    assert node.LeaseTimeToLive(ID=lease).grantedTTL == 60


def test_a_lock_with_an_unknown_lease_is_refused(node):
    with refused("UNKNOWN", LEASE_NOT_FOUND[1]):
        node.Lock(name=b"job", lease=UNKNOWN_ID)


def test_a_lock_passes_on_in_order_when_it_is_unlocked_or_its_lease_ends(node):
    first, second, third = node.Lock(name=b"job"), queue_up(node, "Lock"), queue_up(node, "Lock")
    node.Unlock(key=first.key)
    lease = node.get(second.result().key).lease
    assert not third.done()
    node.LeaseRevoke(ID=lease)
    assert node.get(third.result().key)


def test_a_waiter_that_gives_up_leaves_the_queue_and_lets_no_other_in(node):
    first, second, third = node.Lock(name=b"job"), queue_up(node, "Lock"), queue_up(node, "Lock")
    second.cancel()
    eventually(lambda: node.Range(**ALL).count == 2)
    assert node.put(b"a") and not third.done()
    node.Unlock(key=first.key)
    assert node.get(third.result().key)


def test_a_waiter_whose_lease_ended_does_not_get_the_lock(node):
    first, second = node.Lock(name=b"job"), queue_up(node, "Lock")
    node.LeaseRevoke(ID=node.get(**ALL, sort_target="CREATE", sort_order="DESCEND").lease)
    node.Unlock(key=first.key)
    with refused("UNKNOWN"):
        second.result()


def test_an_observer_sees_a_campaign_a_proclamation_and_the_successor(node):
    lease = node.grant()
    leader = node.Campaign(name=b"job", lease=lease, value=b"first").leader
    assert (leader.name, leader.key) == (b"job", b"job/%x" % lease)
    assert (leader.lease, leader.rev) == (lease, node.revision())
    observer = node.Observe(name=b"job")
    assert next(observer).kv.value == b"first"
    successor = queue_up(node, "Campaign", value=b"third")
    node.Proclaim(leader=leader, value=b"second")
    assert next(observer).kv.value == node.Leader(name=b"job").kv.value == b"second"
    node.Resign(leader=leader)
    assert next(observer).kv == node.get(successor.result().leader.key)
    with refused("UNKNOWN", "not leader", "election: "):
        node.Proclaim(leader=leader, value=b"late")


def test_an_election_without_candidates_has_no_leader(node):
    with refused("UNKNOWN", "no leader", "election: "):
        node.Leader(name=b"job")


def test_proclaiming_and_resigning_need_the_leader_key(node):
    for call in node.Proclaim, node.Resign:
        with refused("UNKNOWN", '"leader" field must be provided', ""):
            call()
