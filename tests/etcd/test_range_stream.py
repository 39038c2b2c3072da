"""RangeStream: the result of Range in several responses."""

import pytest

from client import ALL, refused
from test_limits import puts

pytestmark = pytest.mark.unlike_etcd("RangeStream is newer than etcd 3.5")


def fill(node):
    """More keys than a page of RangeStream, of which the first are too large for one response."""
    for first in 0, 6_000:
        node.txn(*puts(6_000, first))
    for key in range(6):
        node.put(b"%06d" % key, bytes(700_000))
    return node


@pytest.fixture(scope="module")
def many_keys(running):
    with running(operations=6_000) as cluster:
        yield fill(cluster.nodes[0])


@pytest.mark.parametrize(
    "fields",
    [
        {},
        dict(limit=10_000),
        dict(limit=10_001),
        dict(count_only=True),
        dict(revision=3),
        dict(key=b"z"),
        dict(sort_target="MOD"),
        dict(sort_target="VERSION", limit=10_001),
    ],
)
def test_a_range_stream_adds_up_to_the_range(many_keys, fields):
    parts = [part.range_response for part in many_keys.RangeStream(**ALL | fields)]
    assert not any(part.HasField("header") or part.count or part.more for part in parts[:-1])
    assert max(part.ByteSize() for part in parts) < 2 << 20
    whole = type(parts[0])()
    for part in parts:
        whole.MergeFrom(part)
    assert whole == many_keys.Range(**ALL | fields)


def test_a_range_stream_stays_at_its_revision(start):
    node = fill(start(operations=6_000).nodes[0])
    before, stream = node.Range(**ALL), node.RangeStream(**ALL)
    found = list(next(stream).range_response.kvs)
    node.DeleteRange(**ALL)
    assert found + [kv for part in stream for kv in part.range_response.kvs] == list(before.kvs)
    for fields in dict(sort_order="DESCEND"), dict(sort_target="MOD", sort_order="ASCEND"):
        with refused("UNIMPLEMENTED"):
            next(node.RangeStream(**ALL | fields))
