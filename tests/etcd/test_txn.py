"""Transactions: revisions, duplicate keys, compares, limits, and all or nothing."""

import pytest

from client import (
    COMPACTED,
    FUTURE,
    KEY_NOT_FOUND,
    LEASE_NOT_FOUND,
    UNKNOWN_ID,
    as_json,
    delete,
    get,
    nested,
    put,
    refused,
)

DUPLICATE = "INVALID_ARGUMENT", "duplicate key given in txn request"
TOO_MANY = "INVALID_ARGUMENT", "too many operations in txn request"


def inner(answer):
    return [getattr(response, response.WhichOneof("response")) for response in answer.responses]


def advances(node, *operations):
    """How far the header of each operation is ahead of the revision before the transaction."""
    before = node.revision()
    return [response.header.revision - before for response in inner(node.txn(*operations))]


def holds(node, target, result="EQUAL", **fields):
    return node.Txn(compare=[dict(key=b"a", target=target, result=result, **fields)]).succeeded


def assert_refused(node, error, *success, **fields):
    before = node.revision()
    with refused(*error):
        node.Txn(success=success, **fields)
    assert (node.revision(), node.get(b"a")) == (before, None)


def test_T1_an_empty_transaction_succeeds_and_takes_no_revision(node):
    before, answer = node.revision(), node.Txn()
    assert (answer.succeeded, answer.header.revision, inner(answer)) == (True, before, [])


def test_T2_the_header_of_an_operation_has_only_the_revision(node):
    before, answer = node.revision(), node.txn(put(b"a"))
    assert (answer.succeeded, answer.header.revision) == (True, before + 1)
    assert as_json(inner(answer)[0].header) == {"revision": str(before + 1)}


def test_T3_two_puts_share_one_revision(node):
    assert advances(node, put(b"a"), put(b"b")) == [1, 1]
    assert node.get(b"a").mod_revision == node.get(b"b").mod_revision


def test_T4_a_key_cannot_be_put_twice(node):
    assert_refused(node, DUPLICATE, put(b"a"), put(b"a"))


def test_T5_a_key_cannot_be_put_and_deleted(node):
    assert_refused(node, DUPLICATE, put(b"a"), delete(b"a"))
    assert_refused(node, DUPLICATE, delete(b"a"), put(b"a"))
    assert_refused(node, DUPLICATE, delete(b"a", range_end=b"c"), put(b"b"))


@pytest.mark.unlike_etcd("it overlooks the duplicate, and changes the key twice in one revision")
@pytest.mark.parametrize(
    "operations",
    [(put(b"b"), delete(b"a", range_end=b"\0")), (nested(put(b"a")), nested(delete(b"a")))],
    ids=["open range", "later child"],
)
def test_T5_a_put_key_cannot_be_deleted_by_an_open_range_or_a_later_child(node, operations):
    assert_refused(node, DUPLICATE, *operations)


def test_T6_a_key_can_be_deleted_twice(node):
    node.put(b"a")
    assert [each.deleted for each in inner(node.txn(delete(b"a"), delete(b"a")))] == [1, 0]


def test_T7_a_duplicate_is_refused_in_the_branch_that_is_not_taken(node):
    assert_refused(node, DUPLICATE, failure=[put(b"a"), put(b"a")])


def test_T8_both_branches_of_a_child_can_put_the_same_key(node):
    node.txn(nested(put(b"a", b"then"), failure=[put(b"a", b"else")]))
    assert node.get(b"a").value == b"then"


def test_T9_a_child_cannot_put_the_key_of_its_parent_or_sibling(node):
    assert_refused(node, DUPLICATE, put(b"a"), nested(put(b"a")))
    assert_refused(node, DUPLICATE, nested(put(b"a")), nested(put(b"a")))


def test_T10_a_range_sees_the_puts_before_it(node):
    old = node.put(b"a", b"old")
    first, _, second = inner(node.txn(get(b"a"), put(b"a", b"new"), get(b"a")))
    assert (first.kvs[0].value, first.header.revision) == (b"old", old)
    assert (second.kvs[0].value, second.header.revision) == (b"new", old + 1)


def test_T11_deleting_nothing_before_a_put_reports_the_old_revision(node):
    assert advances(node, delete(b"b"), put(b"a")) == [0, 1]


def test_T12_deleting_nothing_after_a_put_reports_the_new_revision(node):
    assert advances(node, put(b"a"), delete(b"b")) == [1, 1]


def test_T13_a_transaction_that_deletes_nothing_takes_no_revision(node):
    assert node.revision() == node.txn(delete(b"a")).header.revision == node.revision()


def test_T14_a_child_compares_with_the_state_before_the_whole_transaction(node):
    answer = node.txn(put(b"a"), nested(compare=[dict(key=b"a", version=0)]))
    assert inner(answer)[1].succeeded


def test_T15_the_header_of_a_child_is_present_and_empty(node):
    assert as_json(inner(node.txn(nested(put(b"a"))))[0])["header"] == {}


def test_T16_the_numbers_of_a_missing_key_are_0(node):
    assert holds(node, "VERSION", version=0) and holds(node, "CREATE", create_revision=0)
    assert holds(node, "MOD", mod_revision=0) and holds(node, "LEASE", lease=0)


def test_T17_the_value_of_a_missing_key_is_neither_equal_nor_unequal(node):
    assert not holds(node, "VALUE", value=b"")
    assert not holds(node, "VALUE", "NOT_EQUAL", value=b"x")


def test_T18_a_compare_without_an_operand_uses_0_or_the_empty_value(node):
    node.put(b"a", b"")
    assert holds(node, "VALUE") and holds(node, "LEASE") and not holds(node, "VERSION")


def test_T19_an_operand_for_another_target_counts_as_0(node):
    assert holds(node, "MOD", version=7)
    assert not holds(node, "MOD", version=node.put(b"a"))


def test_T20_a_compare_over_a_range_must_hold_for_every_key(node):
    node.txn(put(b"a"), put(b"b"), put(b"c", b"other"))
    assert holds(node, "VALUE", value=b"v", range_end=b"c")
    assert not holds(node, "VALUE", value=b"v", range_end=b"d")


def test_T21_an_empty_range_compares_like_a_missing_key(node):
    assert holds(node, "VERSION", version=0, range_end=b"z")
    assert not holds(node, "VERSION", version=1, range_end=b"z")
    assert not holds(node, "VALUE", value=b"", range_end=b"z")


@pytest.mark.unlike_etcd("it takes the compare as true")
def test_T22_an_unknown_compare_target_or_result_is_refused(node):
    for target, result in (9, "EQUAL"), ("MOD", 9):
        with refused("INVALID_ARGUMENT"):
            holds(node, target, result)


def test_T23_a_transaction_has_up_to_128_operations_and_compares(node):
    puts, compares = [put(b"%d" % number) for number in range(129)], [dict(key=b"a")] * 129
    assert len(node.Txn(compare=compares[1:], success=puts[1:], failure=puts[1:]).responses) == 128
    assert_refused(node, TOO_MANY, *puts)
    assert_refused(node, TOO_MANY, compare=compares)


def test_T24_a_child_has_the_operations_that_its_parent_leaves(node):
    assert node.txn(put(b"b"), nested(*[get(b"a")] * 126)).succeeded
    assert_refused(node, TOO_MANY, put(b"a"), nested(*[get(b"a")] * 127))


def test_T25_an_empty_operation_is_refused(node):
    assert_refused(node, KEY_NOT_FOUND, {})


def test_T26_an_unknown_lease_fails_the_whole_transaction(node):
    assert_refused(node, LEASE_NOT_FOUND, put(b"a"), put(b"b", lease=UNKNOWN_ID))


def test_T27_ignore_value_on_a_missing_key_fails_the_whole_transaction(node):
    assert_refused(node, KEY_NOT_FOUND, put(b"a"), put(b"b", b"", ignore_value=True))


def test_T28_a_transaction_cannot_name_its_own_revision_in_a_range(node):
    assert_refused(node, FUTURE, put(b"a"), get(b"a", revision=node.revision() + 1))


def test_T29_a_compacted_range_fails_the_whole_transaction(node):
    assert_refused(node, COMPACTED, put(b"a"), get(b"a", revision=1))


@pytest.mark.unlike_etcd("it checks all puts first; its later versions go in order")
def test_T29_the_first_of_two_failing_operations_gives_the_error(node):
    assert_refused(node, COMPACTED, get(b"a", revision=1), put(b"a", lease=UNKNOWN_ID))


def test_T30_a_false_compare_takes_the_failure_branch(node):
    answer = node.Txn(
        compare=[dict(key=b"a", version=1)], success=[put(b"a")], failure=[put(b"b"), get(b"b")]
    )
    assert (answer.succeeded, inner(answer)[1].count, node.get(b"a")) == (False, 1, None)


def test_T31_each_operation_chooses_whether_it_returns_prev_kv(node):
    node.txn(put(b"a", b"1"), put(b"b", b"2"), put(b"c", b"3"))
    a, b, c = inner(node.txn(put(b"a", prev_kv=True), delete(b"b", prev_kv=True), put(b"c")))
    assert (a.prev_kv.value, b.prev_kvs[0].value, c.HasField("prev_kv")) == (b"1", b"2", False)


def test_T33_responses_are_in_the_order_of_the_operations(node):
    answer = node.txn(delete(b"a"), nested(), get(b"a"), put(b"b"))
    kinds = [response.WhichOneof("response") for response in answer.responses]
    assert kinds == ["response_delete_range", "response_txn", "response_range", "response_put"]
