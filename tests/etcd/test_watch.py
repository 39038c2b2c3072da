"""Watches: creating, events, canceling, progress.

To show that something is not sent, a test causes a later message and finds it first.
"""

import pytest

from client import ALL, COMPACTED, KeyValue, delete, keys, put, revisions

PUT, DELETE = 0, 1


def assert_rejected(answer, reason):
    assert (answer.watch_id, answer.created, answer.canceled) == (-1, True, True)
    assert answer.cancel_reason == reason


def test_W1_the_first_response_confirms_the_watch_at_the_current_revision(node):
    now = node.put(b"a")
    answer = node.Watch().create(key=b"a", start_revision=now)
    assert (answer.created, answer.header.revision, len(answer.events)) == (True, now, 0)


def test_W2_ids_count_from_0_in_each_stream_unless_the_client_chooses_them(node):
    for stream in node.Watch(), node.Watch():
        ids = [stream.create(key=b"a", watch_id=wanted).watch_id for wanted in (0, 2, 0, 0)]
        assert ids == [0, 2, 1, 3]


def test_W3_an_id_in_use_is_rejected(node):
    answer = node.watch(watch_id=7).create(key=b"a", watch_id=7)
    assert_rejected(answer, "mvcc: duplicate watch ID provided on the WatchStream")


def test_W4_without_a_start_revision_only_later_changes_are_sent(node):
    node.put(b"a")
    assert keys(node.watch().events_until(node.put(b"b"))) == b"b"


def test_W5_history_is_sent_in_revision_order(fresh):
    written = [fresh.put(key) for key in (b"c", b"a", b"b")]
    assert revisions(fresh.watch(start_revision=1).events_until(4)) == written
    assert revisions(fresh.watch(start_revision=3).events_until(4)) == written[1:]


def test_W6_nothing_is_sent_before_a_future_start_revision(node):
    watch = node.watch(start_revision=node.revision() + 2)
    node.put(b"a")
    assert keys(watch.events_until(node.put(b"b"))) == b"b"


def test_W7_a_watch_from_a_compacted_revision_is_created_and_then_canceled(node):
    node.Compact(revision=(compacted := node.put(b"a")))
    answer = node.watch(start_revision=compacted - 1).read()
    assert (answer.canceled, answer.compact_revision) == (True, compacted)
    assert (answer.header.revision, answer.cancel_reason) == (0, "")


@pytest.mark.parametrize("change", [put, delete])
def test_W8_a_change_at_the_compaction_revision_is_sent_without_prev_kv(node, change):
    node.put(b"a")
    compacted = node.txn(change(b"a")).header.revision
    node.Compact(revision=compacted, physical=True)
    events = node.watch(start_revision=compacted, prev_kv=True).events_until(node.put(b"b"))
    assert keys(events) == b"a b" and not events[0].HasField("prev_kv")


@pytest.mark.unlike_etcd("it accepts the watch, and may lose its first events", run=False)
def test_W9_a_negative_start_revision_is_accepted_or_rejected_as_compacted(fresh):
    stream = fresh.Watch()
    answer = stream.create(key=b"a", start_revision=-1)
    if answer.canceled:
        assert_rejected(answer, "etcdserver: " + COMPACTED[1])
    else:
        assert keys(stream.events_until(fresh.put(b"a"))) == b"a"


def test_W10_an_empty_key_is_the_zero_byte(node):
    watch = node.watch(key=b"")
    node.txn(put(b"a"), put(b"\0"))
    assert keys(watch.read().events) == b"\0"


def test_W11_a_zero_byte_as_key_and_end_watches_every_key(node):
    watch = node.watch(**ALL)
    node.put(b"\0")
    assert keys(watch.events_until(node.put(b"\xff"))) == b"\0 \xff"


def test_W12_an_empty_range_is_rejected(node):
    for end in b"a", b"b":
        assert_rejected(
            node.Watch().create(key=b"b", range_end=end), "mvcc: watcher range is empty"
        )


def test_W13_a_transaction_is_one_response_in_the_order_of_its_operations(node):
    watch = node.watch()
    revision = node.txn(put(b"c"), put(b"a"), put(b"b")).header.revision
    events = watch.read().events
    assert (keys(events), revisions(events)) == (b"c a b", [revision] * 3)


def test_W14_a_delete_event_has_only_key_and_revision(node):
    node.put(b"a", lease=node.grant())
    watch, revision = node.watch(), node.DeleteRange(key=b"a").header.revision
    [event] = watch.read().events
    assert (event.type, event.kv) == (DELETE, KeyValue(key=b"a", mod_revision=revision))


def life_of_a_key(node):
    node.put(b"a", b"1")
    node.put(b"a", b"2")
    node.DeleteRange(key=b"a")
    return node.put(b"a", b"3")


def test_W15_updates_and_deletes_have_a_prev_kv_and_creations_have_none(node):
    created, updated, deleted, again = node.watch(prev_kv=True).events_until(life_of_a_key(node))
    assert (updated.prev_kv, deleted.prev_kv) == (created.kv, updated.kv)
    assert not created.HasField("prev_kv") and not again.HasField("prev_kv")


def test_W16_a_revision_whose_events_are_all_filtered_sends_nothing(node):
    deletes, puts = node.watch(filters=["NOPUT"]), node.watch(filters=["NODELETE"])
    assert [event.type for event in puts.events_until(life_of_a_key(node))] == [PUT] * 3
    assert [event.type for event in deletes.read().events] == [DELETE]


def test_W17_a_creation_has_equal_create_and_mod_revisions(node):
    events = node.watch().events_until(life_of_a_key(node))
    created = [event.kv.create_revision == event.kv.mod_revision for event in events]
    assert created == [True, False, False, True]


def test_W18_a_canceled_watcher_is_confirmed_and_gets_no_more_events(node):
    stream = node.watch(watch_id=7)
    answer = stream.send(cancel_request=dict(watch_id=7)).read()
    assert (answer.watch_id, answer.canceled) == (7, True)
    assert (answer.compact_revision, answer.cancel_reason) == (0, "")
    node.put(b"a")
    assert stream.create(key=b"b").created
    assert keys(stream.events_until(node.put(b"b"))) == b"b"


def test_W19_canceling_an_unknown_id_has_no_answer(node):
    assert node.watch().send(cancel_request=dict(watch_id=7)).create(key=b"a").created


def test_W20_a_progress_request_is_answered_with_the_current_revision(node):
    watch, now = node.watch(key=b"a"), node.put(b"b")
    answer = watch.send(progress_request={}).read()
    assert (answer.watch_id, answer.header.revision, len(answer.events)) == (-1, now, 0)


@pytest.mark.unlike_etcd("it answers at once, in a race with the history", run=False)
def test_W21_no_progress_is_reported_while_a_watcher_lags(node):
    written = [node.put(b"a", bytes(50_000)) for _ in range(40)]
    stream = node.Watch().send(create_request=dict(key=b"a", start_revision=written[0]))
    assert stream.send(progress_request={}).read().created
    seen = []
    while seen != written:
        answer = stream.read()
        assert answer.events
        seen += revisions(answer.events)


@pytest.mark.unlike_etcd("it answers")
def test_W22_no_progress_is_reported_while_a_watcher_starts_in_the_future(node):
    stream = node.watch(start_revision=node.revision() + 100).send(progress_request={})
    assert stream.create(key=b"a").created
    node.put(b"a")
    assert keys(stream.read().events) == b"a"


@pytest.mark.unlike_etcd("its progress sometimes overtakes events", run=False)
def test_W23_progress_comes_after_the_events_of_every_watcher_of_the_stream(node):
    stream = node.watch()
    seen = dict.fromkeys([0, stream.create(**ALL).watch_id], node.revision())
    for _ in range(50):
        last = node.put(b"a", bytes(10_000))
        stream.send(progress_request={})
    reported = 0
    while reported < last:
        answer = stream.read()
        if answer.events:
            seen[answer.watch_id] = revisions(answer.events)[-1]
            stream.send(progress_request={})
        else:
            reported = answer.header.revision
            assert reported <= min(seen.values())


def test_W24_an_idle_watcher_that_asks_for_it_is_notified_of_progress(node):
    now, stream = node.put(b"b"), node.watch(key=b"a")
    stream.create(key=b"a", watch_id=7, progress_notify=True)
    answer = stream.read()
    assert (answer.watch_id, answer.header.revision, len(answer.events)) == (7, now, 0)


def watch_4_megabytes(node, fragment):
    for key in b"a", b"b", b"c", b"d":
        node.put(key, bytes(1_000_000))
    watch = node.watch(prev_kv=True, fragment=fragment)
    node.DeleteRange(**ALL)
    return watch


def test_W25_a_large_revision_comes_in_fragments_on_request(node):
    watch = watch_4_megabytes(node, fragment=True)
    parts = [watch.read()]
    while parts[-1].fragment:
        parts.append(watch.read())
    assert max(part.ByteSize() for part in parts) <= 2 << 20
    assert keys(event for part in parts for event in part.events) == b"a b c d"


def test_W26_a_large_revision_is_one_response_by_default(node):
    answer = watch_4_megabytes(node, fragment=False).read()
    assert (keys(answer.events), answer.fragment) == (b"a b c d", False)


@pytest.mark.parametrize("revoked", [True, False])
def test_W27_the_end_of_a_lease_deletes_its_keys_in_one_revision_in_key_order(node, revoked):
    watch, lease = node.watch(filters=["NOPUT"]), node.grant(600 if revoked else 3)
    before = node.txn(*(put(key, lease=lease) for key in (b"c", b"a", b"b"))).header.revision
    if revoked:
        node.LeaseRevoke(ID=lease)
    events = watch.read().events
    assert (keys(events), revisions(events)) == (b"a b c", [before + 1] * 3)


def test_W28_events_go_on_after_the_client_closes_its_side(node):
    watch = node.watch().half_close()
    for key in b"a", b"b", b"c":
        assert keys(watch.events_until(node.put(key))) == key
