"""Putting and deleting keys."""

from client import (
    ALL,
    KEY_NOT_FOUND,
    LEASE_NOT_FOUND,
    UNKNOWN_ID,
    KeyValue,
    keys,
    put,
    refused,
    revisions,
)


def numbers(kv):
    return kv.version, kv.create_revision, kv.mod_revision


def test_P1_a_new_key_has_version_1_and_the_next_revision(node):
    following = node.revision() + 1
    assert node.put(b"a") == following
    assert numbers(node.get(b"a")) == (1, following, following)


def test_P2_a_second_put_raises_the_version_and_keeps_the_create_revision(node):
    first, second = node.put(b"a"), node.put(b"a")
    assert numbers(node.get(b"a")) == (2, first, second)


def test_P3_a_put_after_a_delete_starts_again(node):
    node.put(b"a")
    node.DeleteRange(key=b"a")
    again = node.put(b"a")
    assert numbers(node.get(b"a")) == (1, again, again)


def test_P4_a_new_key_has_no_prev_kv(node):
    assert not node.Put(key=b"a", prev_kv=True).HasField("prev_kv")


def test_P5_prev_kv_is_the_whole_old_pair(node):
    lease = node.grant()
    old = node.put(b"a", lease=lease)
    assert node.Put(key=b"a", prev_kv=True).prev_kv == KeyValue(
        key=b"a", value=b"v", version=1, create_revision=old, mod_revision=old, lease=lease
    )


def test_P6_ignore_value_and_ignore_lease_need_an_existing_key(node):
    for flag in "ignore_value", "ignore_lease":
        with refused(*KEY_NOT_FOUND):
            node.Put(key=b"a", **{flag: True})


def test_P6_a_missing_lease_is_reported_before_a_missing_key(node):
    for lease, error in (UNKNOWN_ID, LEASE_NOT_FOUND), (node.grant(), KEY_NOT_FOUND):
        with refused(*error):
            node.Put(key=b"a", ignore_value=True, lease=lease)


def test_P7_ignore_value_takes_no_value(node):
    with refused("INVALID_ARGUMENT", "value is provided"):
        node.put(b"a", ignore_value=True)


def test_P8_ignore_lease_takes_no_lease(node):
    with refused("INVALID_ARGUMENT", "lease is provided"):
        node.put(b"a", lease=node.grant(), ignore_lease=True)


def test_P9_ignore_value_writes_a_new_version_with_the_old_value(node):
    first, second = node.put(b"a", b"old"), node.put(b"a", b"", ignore_value=True)
    assert (node.get(b"a").value, numbers(node.get(b"a"))) == (b"old", (2, first, second))


def test_P10_ignore_lease_keeps_the_lease(node):
    node.put(b"a", lease=(lease := node.grant()))
    node.put(b"a", b"new", ignore_lease=True)
    assert (node.get(b"a").value, node.get(b"a").lease) == (b"new", lease)


def test_P11_a_put_with_an_unknown_lease_changes_nothing(node):
    before = node.revision()
    with refused(*LEASE_NOT_FOUND):
        node.put(b"a", lease=UNKNOWN_ID)
    assert node.revision() == before


def test_P12_a_put_without_a_lease_detaches_the_key(node):
    node.put(b"a", lease=(lease := node.grant()))
    node.put(b"a")
    node.LeaseRevoke(ID=lease)
    assert node.get(b"a").lease == 0


def test_P13_an_empty_value_is_stored_and_omitted_in_json(node):
    node.put(b"a", b"")
    [kv] = node.json("/v3/kv/range", {"key": "YQ=="})[1]["kvs"]
    assert set(kv) == {"key", "create_revision", "mod_revision", "version"}


def test_P14_a_value_of_1400_kB_is_stored(node):
    node.put(b"a", bytes(1_400_000))
    assert len(node.get(b"a").value) == 1_400_000


def test_P14_a_value_of_1600_kB_is_too_large_for_the_log_and_one_of_2200_kB_for_grpc(node):
    with refused("INVALID_ARGUMENT", "request is too large"):
        node.put(b"a", bytes(1_600_000))
    with refused(
        "RESOURCE_EXHAUSTED", "received message larger than max (2200008 vs. 2097152)", "grpc: "
    ):
        node.put(b"a", bytes(2_200_000))


def test_P15_keys_are_any_bytes_in_unsigned_order(node):
    node.txn(put(b"\xff"), put(b"\0"), put(b"\x80"), put(b"a"))
    assert keys(node.Range(**ALL).kvs) == b"\0 a \x80 \xff"


def test_D1_deleting_nothing_takes_no_revision(node):
    before, answer = node.revision(), node.DeleteRange(key=b"a")
    assert (answer.deleted, answer.header.revision, node.revision()) == (0, before, before)


def test_D2_a_range_is_deleted_in_one_revision(node):
    before = node.txn(put(b"a"), put(b"b"), put(b"c")).header.revision
    watch, answer = node.watch(), node.DeleteRange(**ALL)
    assert (answer.deleted, answer.header.revision) == (3, before + 1)
    assert revisions(watch.read().events) == [before + 1] * 3


def test_D3_deleted_pairs_are_returned_in_key_order(node):
    node.txn(put(b"c"), put(b"a"), put(b"b"))
    assert keys(node.DeleteRange(**ALL, prev_kv=True).prev_kvs) == b"a b c"


def test_D4_an_inverted_range_deletes_nothing(node):
    node.txn(put(b"a"), put(b"b"), put(b"c"))
    assert node.DeleteRange(key=b"c", range_end=b"a").deleted == 0


def test_D5_a_lease_outlives_its_deleted_key(node):
    node.put(b"a", lease=(lease := node.grant()))
    node.DeleteRange(key=b"a")
    answer = node.LeaseTimeToLive(ID=lease, keys=True)
    assert answer.TTL > 0 and not answer.keys
