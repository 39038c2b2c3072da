"""The etcd API from outside: its corner cases, and random programs beside a real etcd.

    cargo xtask test etcd                                  # also installs pytest below target/etcd
    target/etcd/bin/pytest tests/etcd -k W13               # one case
    target/etcd/bin/pytest tests/etcd --real-etcd          # tests the tests: etcd takes them
    target/etcd/bin/pytest tests/etcd -k random --seeds 50

Without xtask, put target/tools/etcd/usr/bin first on the PATH, unless your etcd is 3.5 or newer.

A case has an id: Range, Put, Delete, Txn, Watch, Lease, Compaction, Hash, Alarm, Nodes, Users,
Snapshots, Faults.
"""

from contextlib import ExitStack, contextmanager

import pytest

pytest.register_assert_rewrite("client")

from client import ALL, ROOT
from cluster import Etcd, Raftwerk


def pytest_addoption(parser):
    parser.addoption("--raftwerk", default=str(ROOT / "target/debug/raftwerk"), help="the program")
    parser.addoption("--real-etcd", action="store_true", help="test the etcd on the PATH instead")
    parser.addoption("--seeds", type=int, default=2, help="number of random programs")


def pytest_generate_tests(metafunc):
    if "seed" in metafunc.fixturenames:
        metafunc.parametrize("seed", range(metafunc.config.option.seeds))


def pytest_collection_modifyitems(config, items):
    if config.option.real_etcd:
        for item in items:
            for mark in item.iter_markers("unlike_etcd"):
                item.add_marker(pytest.mark.xfail(reason=mark.args[0], strict=True, **mark.kwargs))


@pytest.fixture(scope="session")
def running(pytestconfig, tmp_path_factory):
    """`with running(size, **settings) as cluster`. The logs stay in pytest's temporary folder."""
    option = pytestconfig.option

    @contextmanager
    def run(size=1, real=option.real_etcd, **settings):
        kind, program = (Etcd, "etcd") if real else (Raftwerk, option.raftwerk)
        with ExitStack() as cleanup:
            yield kind(program, tmp_path_factory.mktemp(kind.__name__), cleanup, size, settings)

    return run


@pytest.fixture
def start(running):
    """Starts clusters that end with the test."""
    with ExitStack() as stack:
        yield lambda *size, **settings: stack.enter_context(running(*size, **settings))


@pytest.fixture
def fresh(start):
    """The only node of a new cluster."""
    return start().nodes[0]


@pytest.fixture(scope="session")
def shared(running):
    with running() as cluster:
        yield cluster.nodes[0]


@pytest.fixture
def node(shared):
    """A node without keys and without history, at any revision."""
    shared.put(b"a")
    shared.DeleteRange(**ALL)
    shared.Compact(revision=shared.revision(), physical=True)
    yield shared
    shared.reconnect()
