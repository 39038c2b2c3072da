"""Patroni's etcd3 driver, unchanged, as two database servers use it. The steps are ours."""

from patroni.dcs.etcd3 import Etcd3
from patroni.postgresql.mpp import Null

from rig import Cluster, leader, until


def member(cluster, name, **more):
    config = {"scope": "db", "name": name, "ttl": 60, "loop_wait": 0, "retry_timeout": 20}
    driver = Etcd3(config | {"hosts": list(cluster.endpoints)} | more, Null())
    driver.get_cluster()
    assert driver.touch_member({"conn_url": f"postgres://{name}/", "state": "running"})
    return driver


def sees(driver, condition):
    """The driver reads from a cache that its watch fills."""
    until("the watch of the driver", lambda: condition(driver.get_cluster()))
    return driver.get_cluster()


def sees_primary(driver, name):
    return sees(driver, lambda view: (view.leader.name if view.leader else None) == name)


def bootstrap(cluster):
    a, b = member(cluster, "a"), member(cluster, "b")
    assert a.initialize()
    assert not b.initialize()
    assert a.initialize(create_new=False, sysid="42")
    sees(b, lambda view: view.initialize == "42" and len(view.members) == 2)
    assert a.delete_cluster()
    sees(b, lambda view: view.initialize is None and not view.members)


def compare_and_set(cluster):
    a, b = member(cluster, "a"), member(cluster, "b")
    assert a.set_config_value('{"ttl":60}')
    version = sees(b, lambda view: view.config).config.version
    assert b.set_config_value('{"ttl":61}', version)
    assert not a.set_config_value('{"ttl":62}', version)
    sees(a, lambda view: view.config and view.config.data == {"ttl": 61})
    sync = a.write_sync_state("a", ["b"], 0)
    sees(b, lambda view: view.sync.leader == "a")
    assert not b.delete_sync_state(version)
    assert b.delete_sync_state(sync.version)


def switchover(cluster, **login):
    a, b = member(cluster, "a", **login), member(cluster, "b", **login)
    assert a.attempt_to_acquire_leader()
    assert not b.attempt_to_acquire_leader()
    assert a.update_leader(sees_primary(a, "a"), 1234)
    sees(b, lambda view: view.status.last_lsn == 1234)
    assert b.manual_failover("a", "b", site=None)
    assert a.delete_leader(sees(a, lambda view: view.failover).leader)
    sees_primary(b, None)
    assert b.attempt_to_acquire_leader()
    sees_primary(a, "b")


def switchover_with_password(cluster):
    cluster.etcdctl("user", "add", "root:secret")
    cluster.etcdctl("user", "add", "patroni:other")
    cluster.etcdctl("role", "add", "db")
    cluster.etcdctl("role", "grant-permission", "db", "readwrite", "/service/", "--prefix")
    cluster.etcdctl("user", "grant-role", "patroni", "db")
    cluster.etcdctl("auth", "enable")
    switchover(cluster, username="patroni", password="other")


def failover_when_the_lease_ends(cluster):
    b, a = member(cluster, "b"), member(cluster, "a", ttl=5)
    assert a.attempt_to_acquire_leader()
    before = sees_primary(a, "a")
    until("the end of the lease", b.attempt_to_acquire_leader)
    assert not a.update_leader(before, 1)
    sees_primary(a, "b")


def primary_outlives_the_leader_of_the_store(cluster):
    a, b = member(cluster, "a"), member(cluster, "b")
    assert a.attempt_to_acquire_leader()
    before = sees_primary(a, "a")
    cluster.kill_leader()
    leader(cluster.endpoints)
    assert not b.attempt_to_acquire_leader()
    assert a.update_leader(before, 99)
    after = sees(b, lambda view: view.status.last_lsn == 99)
    assert after.leader.version == before.leader.version


CASES = [
    bootstrap,
    compare_and_set,
    switchover,
    switchover_with_password,
    failover_when_the_lease_ends,
    primary_outlives_the_leader_of_the_store,
]


def prepare():
    return [case.__name__ for case in CASES]


def run(case):
    globals()[case](Cluster(3))
