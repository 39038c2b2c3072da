"""Reading keys: ranges, limits, order, filters and past revisions."""

import pytest

from client import ALL, COMPACTED, FUTURE, keys, refused

INVALID_SORT = "INVALID_ARGUMENT", "invalid sort option"


@pytest.fixture
def four(node):
    """Four keys whose order differs by every sort target."""
    values = {b"a": b"9", b"b": b"\xff", b"c": b"2", b"d": b"10"}
    for key in b"c a d b a a c c a b".split():
        node.put(key, values[key])
    return node


def listed(node, **fields):
    answer = node.Range(**ALL | fields)
    return keys(answer.kvs), answer.more, answer.count


def test_R1_an_empty_store_is_at_revision_1(fresh):
    assert (fresh.revision(), listed(fresh)) == (1, (b"", False, 0))


def test_R2_an_empty_key_is_refused(node):
    for call in node.Range, node.Put, node.DeleteRange, lambda: node.Txn(compare=[{}]):
        with refused("INVALID_ARGUMENT", "key is not provided"):
            call()


def test_R3_a_key_without_an_end_matches_only_itself(four):
    four.put(b"b\0")
    assert listed(four, key=b"b", range_end=b"") == (b"b", False, 1)


def test_R4_a_zero_byte_as_the_end_leaves_the_range_open(four):
    assert listed(four, key=b"b") == (b"b c d", False, 3)


def test_R5_a_zero_byte_as_key_and_end_matches_every_key(four):
    four.put(b"\0")
    assert listed(four) == (b"\0 a b c d", False, 5)


def test_R6_a_prefix_is_a_range_even_if_it_ends_in_0xff(four):
    for key in b"a\xff", b"a\xffz", b"\xff", b"\xff\xff":
        four.put(key)
    assert listed(four, key=b"a\xff", range_end=b"b") == (b"a\xff a\xffz", False, 2)
    assert listed(four, key=b"\xff") == (b"\xff \xff\xff", False, 2)


def test_R7_a_range_that_does_not_end_after_its_start_is_empty(four):
    for end in b"a", b"c":
        assert listed(four, key=b"c", range_end=end) == (b"", False, 0)


def test_R8_a_limit_cuts_the_keys_but_not_the_count(four):
    assert listed(four, limit=2) == (b"a b", True, 4)


def test_R9_a_limit_that_just_fits_reports_no_more(four):
    assert listed(four, limit=4) == (b"a b c d", False, 4)


def test_R10_a_negative_limit_is_no_limit(four):
    assert listed(four, limit=-1) == (b"a b c d", False, 4)


def test_R11_count_only_returns_no_keys_and_no_more(four):
    assert listed(four, count_only=True, limit=1) == (b"", False, 4)


def test_R12_keys_only_drops_the_value_and_nothing_else(node):
    node.put(b"a", lease=node.grant())
    expected = node.get(b"a")
    expected.value = b""
    assert node.get(b"a", keys_only=True) == expected


def test_R13_descending_with_limit_1_returns_the_last_key(four):
    assert listed(four, sort_order="DESCEND", limit=1) == (b"d", True, 4)


def test_R14_a_sort_target_without_an_order_ascends(four):
    assert listed(four, sort_target="VERSION", limit=3) == (b"d b c", True, 4)


@pytest.mark.unlike_etcd("without an order it sorts only the first limit + 1 keys")
def test_R14_a_sort_target_without_an_order_sorts_all_keys_before_the_limit(four):
    assert listed(four, sort_target="VERSION", limit=1) == (b"d", True, 4)


def test_R15_revisions_sort_as_numbers_and_values_as_bytes(four):
    four.put(b"c", b"2")
    for target, order in dict(CREATE=b"c a d b", MOD=b"d a b c", VALUE=b"d c a b").items():
        assert listed(four, sort_target=target, sort_order="ASCEND")[0] == order
        assert listed(four, sort_target=target, sort_order="DESCEND")[0] == order[::-1]


@pytest.mark.unlike_etcd("it ignores the order")
def test_R16_an_unknown_sort_order_is_refused(four):
    with refused(*INVALID_SORT):
        listed(four, sort_order=9)


@pytest.mark.unlike_etcd("it crashes", run=False)
def test_R17_an_unknown_sort_target_is_refused(four):
    with refused(*INVALID_SORT):
        listed(four, sort_target=9)


def test_R18_a_revision_filter_does_not_change_the_count(four):
    assert listed(four, max_mod_revision=four.get(b"c").mod_revision) == (b"c d", False, 4)


def test_R19_a_filter_applies_before_the_limit(four):
    since = four.get(b"d").create_revision
    assert listed(four, min_create_revision=since, limit=1) == (b"b", True, 4)
    assert listed(four, min_create_revision=since, limit=2) == (b"b d", False, 4)


def test_R20_a_read_of_the_past_has_the_current_revision_in_its_header(node):
    old, new = node.put(b"a", b"old"), node.put(b"a", b"new")
    answer = node.Range(key=b"a", revision=old)
    assert (answer.kvs[0].value, answer.header.revision) == (b"old", new)


def test_R21_a_revision_of_0_or_below_is_the_current_one(four):
    for revision in 0, -1:
        assert four.get(b"b", revision=revision).mod_revision == four.revision()


def test_R22_a_future_revision_cannot_be_read(node):
    with refused(*FUTURE):
        node.get(b"a", revision=node.revision() + 1)


def test_R23_a_revision_before_the_compaction_cannot_be_read(node):
    old = node.put(b"a")
    node.Compact(revision=node.put(b"a"))
    with refused(*COMPACTED):
        node.get(b"a", revision=old)


def test_R24_the_revision_of_the_compaction_can_be_read(node):
    old, _ = node.put(b"a", b"old"), node.put(b"a", b"new")
    node.Compact(revision=old, physical=True)
    assert node.get(b"a", revision=old).value == b"old"


def test_R25_a_deleted_key_exists_up_to_the_revision_before_its_deletion(four):
    deleted = four.DeleteRange(key=b"a").header.revision
    assert four.get(b"a", revision=deleted - 1).value == b"9"
    assert four.get(b"a", revision=deleted) is None
