"""Leases on one node. Times are only compared with bounds that a slow machine cannot break."""

import time

from client import ALL, LEASE_NOT_FOUND, UNKNOWN_ID, eventually, put, refused


def test_L1_a_ttl_is_raised_to_one_and_a_half_election_timeouts(node):
    assert [node.LeaseGrant(TTL=ttl).TTL for ttl in (1, 0, -1)] == [2, 2, 2]


def test_L2_the_longest_ttl_is_nine_billion_seconds(node):
    assert node.LeaseGrant(TTL=9_000_000_000).TTL == 9_000_000_000
    with refused("OUT_OF_RANGE", "too large lease TTL"):
        node.grant(9_000_000_001)


def test_L3_the_server_picks_distinct_positive_ids(node):
    ids = {node.grant() for _ in range(20)}
    assert len(ids) == 20 and min(ids) > 0


def test_L4_the_client_may_pick_any_id(node):
    for lease in 4000, -4000, 2**63 - 1, -(2**63):
        assert node.LeaseGrant(ID=lease, TTL=600).ID == lease
        assert lease in [each.ID for each in node.LeaseLeases().leases]


def test_L5_an_id_cannot_be_granted_twice(node):
    with refused("FAILED_PRECONDITION", "lease already exists"):
        node.LeaseGrant(ID=node.grant(), TTL=600)


def test_L6_a_lease_without_keys_takes_no_revision(node):
    assert node.revision() == node.LeaseRevoke(ID=node.grant()).header.revision == node.revision()


def lease_with_two_keys(node):
    lease = node.grant()
    node.txn(put(b"b", lease=lease), put(b"a", lease=lease))
    return lease


def test_L7_revoking_deletes_the_keys_in_one_revision(node):
    lease = lease_with_two_keys(node)
    assert node.revision() + 1 == node.LeaseRevoke(ID=lease).header.revision
    assert node.Range(**ALL).count == 0


def test_L8_an_unknown_lease_cannot_be_revoked(node):
    with refused(*LEASE_NOT_FOUND):
        node.LeaseRevoke(ID=UNKNOWN_ID)


def test_L9_the_remaining_time_is_rounded_down(node):
    began = time.monotonic()
    answer = node.LeaseTimeToLive(ID=node.grant(60))
    assert int(60 - (time.monotonic() - began)) <= answer.TTL < answer.grantedTTL == 60


def test_L10_an_unknown_lease_has_minus_1_second_to_live(node):
    answer = node.LeaseTimeToLive(ID=UNKNOWN_ID)
    assert (answer.ID, answer.TTL, answer.grantedTTL) == (UNKNOWN_ID, -1, 0)


def test_L11_a_lease_lists_its_keys_on_request(node):
    lease = lease_with_two_keys(node)
    assert sorted(node.LeaseTimeToLive(ID=lease, keys=True).keys) == [b"a", b"b"]
    assert not node.LeaseTimeToLive(ID=lease).keys


def test_L12_renewing_an_unknown_lease_answers_0_and_keeps_the_stream(node):
    stream = node.LeaseKeepAlive()
    for lease, ttl in (UNKNOWN_ID, 0), (node.grant(), 600):
        answer = stream.send(ID=lease).read()
        assert (answer.ID, answer.TTL) == (lease, ttl)


def test_L13_renewing_restores_the_granted_time(node):
    lease = node.grant(60)
    eventually(lambda: node.LeaseTimeToLive(ID=lease).TTL < 59)
    began = time.monotonic()
    assert node.renew(lease) == 60
    assert node.LeaseTimeToLive(ID=lease).TTL >= int(60 - (time.monotonic() - began))


def test_L14_a_lease_expires_and_never_early(node):
    began = time.monotonic()
    node.put(b"a", lease=node.grant(3))
    eventually(lambda: node.get(b"a") is None)
    assert time.monotonic() - began >= 3


def test_L15_a_renewal_that_races_with_expiry_saves_the_key_or_finds_it_deleted(node):
    granted = {}
    for _ in range(30):
        lease = node.grant(3)
        granted[lease] = time.monotonic()
        node.put(b"%d" % lease, lease=lease)
    saved = {}
    for step, (lease, when) in enumerate(granted.items()):
        time.sleep(max(0, when + 2.9 + step / 100 - time.monotonic()))
        asked = time.monotonic()
        if node.renew(lease):
            saved[lease] = asked
        else:
            assert (node.get(b"%d" % lease), node.renew(lease)) == (None, 0)
    for lease, asked in saved.items():
        assert node.get(b"%d" % lease) or time.monotonic() >= asked + 3


def test_L21_a_key_that_moved_to_another_lease_outlives_the_first(node):
    first, second = lease_with_two_keys(node), node.grant()
    node.put(b"a", lease=second)
    node.LeaseRevoke(ID=first)
    assert (node.get(b"a").lease, node.get(b"b")) == (second, None)
