"""Kubernetes' API server, controller manager and scheduler, from conda-forge, with simulated nodes.

JUDGED_SIZE=NODES,PODS,SECONDS sets the size of the case in which leaders are killed.
"""

import itertools
import os
import random
import re
import signal
import threading
import time
import traceback
from collections import Counter
from pathlib import Path

from control_plane import (
    CLIENT,
    Store,
    kubeadm,
    make_certificates,
    start_api_server,
    start_controllers,
)
from kube_clients import (
    CONFIG_MAPS,
    DEPLOYMENTS,
    EVENTS,
    LEASES,
    NAMESPACES,
    PODS,
    Api,
    Kubelets,
    Mirror,
    background,
)
from rig import need, until

NODE_COUNT, POD_COUNT, SECONDS = os.environ.get("JUDGED_SIZE", "500,5000,600").split(",")
CASE_SECONDS = int(SECONDS) + 1800
KILL_SECONDS = 30
DOWN_SECONDS = 10
PODS_PER_DEPLOYMENT = 100
CACHES_BUILT = "apiserver_watch_cache_initializations_total"


class Kubernetes:
    """A control plane whose nodes are ready."""

    def __init__(self, store: Store, nodes: int, elect: bool) -> None:
        self.api = Api()
        self.start_api_server(store)
        self.controllers = start_controllers(elect)
        self.api.write("POST", NAMESPACES, "judge")
        self.mirrors = [Mirror(self.api, kind) for kind in (CONFIG_MAPS, EVENTS, LEASES)]
        self.kubelets = Kubelets(self.api, nodes)
        self.mirrors += [self.kubelets.nodes, self.kubelets.pods]
        self.deployments: dict[str, int] = {}
        until("the nodes", lambda: len(self.kubelets.nodes.ready) == nodes, 300)

    def start_api_server(self, store: Store) -> None:
        self.store, self.api_server = store, start_api_server(store)
        until("the API server", lambda: self.api.call("GET", "/readyz")[0] == 200, 180)

    def stop_api_server(self) -> None:
        self.api_server.terminate()
        self.api_server.wait()

    def deploy(self, name: str, pods: int) -> None:
        labels = {"app": name}
        pod = {"containers": [{"name": "app", "image": "app"}], "terminationGracePeriodSeconds": 0}
        template = {"metadata": {"labels": labels}, "spec": pod}
        spec = {"replicas": pods, "selector": {"matchLabels": labels}, "template": template}
        self.api.write("POST", DEPLOYMENTS, name, {"spec": spec})
        self.deployments[name] = pods

    def wait_for_pods(self) -> None:
        def all_ready() -> bool:
            for process in self.controllers:
                assert process.poll() is None, f"{process.args[0]} has ended"
            pods = self.kubelets.pods
            if not len(pods.ready) == len(pods.revisions) == sum(self.deployments.values()):
                return False
            # After a restore, a controller with an old cache may make pods of a lost deployment.
            return Counter(name.rsplit("-", 2)[0] for name in list(pods.ready)) == self.deployments

        until("the pods", all_ready, 300)

    def check(self, mirror: Mirror) -> None:
        """Each member has the objects and revisions that the watch has reported."""
        for n in range(3):
            until(
                f"member {n} and the watch to agree on {mirror.kind.path}",
                lambda: self.store.revisions(mirror.kind.prefix, n) == mirror.revisions,
            )


def kubeadm_accepts_the_store() -> None:
    store = Store("store", 2379)
    store.start()
    files = zip(["caFile", "certFile", "keyFile"], CLIENT.values())
    external = {"endpoints": store.urls} | {key: str(Path.cwd() / path) for key, path in files}
    # The other checks concern this machine, which is not to become a node.
    log = kubeadm("preflight --dry-run --ignore-preflight-errors=all -v=1", {"external": external})
    print(log)
    assert "validating the external etcd version" in log
    assert not re.search(r"(WARNING|ERROR) ExternalEtcd", log)


def write_objects(api: Api, stopped: threading.Event) -> None:
    """Creates and changes ConfigMaps and Events, and deletes every second one."""
    event = {"involvedObject": {"namespace": "judge"}}
    label = {"metadata": {"labels": {"changed": "yes"}}}
    for n in itertools.count():
        for kind, body in (CONFIG_MAPS, {"data": {"text": "x" * 1000}}), (EVENTS, event):
            api.write("POST", kind, f"object-{n}", body)
            api.write("PATCH", kind, f"object-{n}", label)
            if n % 2:
                api.write("DELETE", kind, f"object-{n - 1}")
        if stopped.wait(0.5):
            return


def delete_pods(cluster: Kubernetes, stopped: threading.Event) -> None:
    """Keeps the controller manager and the scheduler at work."""
    while not stopped.wait(1):
        if ready := list(cluster.kubelets.pods.ready):
            cluster.api.write("DELETE", PODS, random.choice(ready))


def killed_leaders(nodes: int, pods: int, seconds: int) -> None:
    store = Store("store", 2379)
    store.start()
    cluster = Kubernetes(store, nodes, elect=True)
    # All at once, they would keep a small machine so busy that the scheduler loses its lease.
    for first in range(0, pods, PODS_PER_DEPLOYMENT):
        cluster.deploy(f"app-{first}", min(PODS_PER_DEPLOYMENT, pods - first))
        cluster.wait_for_pods()
        print(f"judge: the pods of {len(cluster.deployments)} deployments are ready")

    api, stopped = cluster.api, threading.Event()
    caches, earlier_writes = api.metric(CACHES_BUILT), len(api.acknowledged)
    assert caches, f"the API server has no metric {CACHES_BUILT}"
    api.failures.clear()
    api.longest_write = 0
    writers = [background(write_objects, api, stopped), background(delete_pods, cluster, stopped)]
    began, kills = time.monotonic(), seconds // KILL_SECONDS
    for kill in range(1, kills + 1):
        leader = store.leader()
        print(f"judge: kill {kill} of {kills}, member {leader}, load {os.getloadavg()[0]:.1f}")
        store.kill_member(leader)
        time.sleep(DOWN_SECONDS)
        store.start_member(leader)
        time.sleep(max(0, began + kill * KILL_SECONDS - time.monotonic()))
    stopped.set()
    for writer in writers:
        writer.join()

    rebuilt = api.metric(CACHES_BUILT) - caches
    lists = sum(mirror.lists - 1 for mirror in cluster.mirrors)
    print(
        f"judge: {len(api.acknowledged) - earlier_writes} writes acknowledged,",
        f"failures by status {dict(api.failures)}, longest write {api.longest_write:.1f} s,",
        f"{rebuilt} of {caches} caches rebuilt, {lists} watches had to list again",
    )
    cluster.wait_for_pods()
    cluster.kubelets.stop_heartbeats()
    for mirror in cluster.mirrors:
        cluster.check(mirror)
    seen = {mirror.kind: mirror.seen for mirror in cluster.mirrors}
    watched = [(kind, change) for kind, change in api.acknowledged if kind in seen]
    lost = [(kind.path, change) for kind, change in watched if change not in seen[kind]]
    print(f"judge: {sum(map(len, seen.values()))} events seen, {len(lost)} missing")
    assert not lost, lost[:10]
    assert not rebuilt and not lists


def carries_on(cluster: Kubernetes, name: str) -> None:
    """Lists and watches are right, and the same controllers create and schedule new pods."""
    api, config_maps = cluster.api, cluster.mirrors[0]
    before = set(cluster.store.revisions(CONFIG_MAPS.prefix, cluster.store.leader()))
    doomed = min(before - {"kube-root-ca.crt"})
    api.write("POST", CONFIG_MAPS, name)
    api.write("DELETE", CONFIG_MAPS, doomed)
    expected = before - {doomed} | {name}
    assert api.names(CONFIG_MAPS) == expected
    until("the watch", lambda: set(config_maps.revisions) == expected, 180)
    cluster.deploy(name, 5)
    cluster.wait_for_pods()
    cluster.check(cluster.kubelets.pods)
    print(f"judge: Kubernetes carries on after {name}")


def move(cluster: Kubernetes, new: Store) -> None:
    old, began = cluster.store, time.monotonic()
    cluster.stop_api_server()
    old.etcdctl("snapshot", "save", f"{new.name}.db")
    new.start_from(f"{new.name}.db", older=False)
    assert old.etcdctl("get", "", "--prefix") == new.etcdctl("get", "", "--prefix")
    old.kill()
    cluster.start_api_server(new)
    print(f"judge: {new.name} took {time.monotonic() - began:.1f} s")
    carries_on(cluster, new.name)


def restore(cluster: Kubernetes, new: Store, keep_caches: bool) -> None:
    """Goes back to a backup that lacks a ConfigMap, a deletion and some pods."""
    api, old = cluster.api, cluster.store
    config_maps, pods = api.names(CONFIG_MAPS), api.names(PODS)
    deployments = dict(cluster.deployments)
    old.etcdctl("snapshot", "save", f"{new.name}.db", member=old.leader())
    carries_on(cluster, f"backup-for-{new.name}")
    if keep_caches:
        cluster.api_server.send_signal(signal.SIGSTOP)
    else:
        cluster.stop_api_server()
    old.kill()
    new.start_from(f"{new.name}.db", older=True)
    if keep_caches:
        cluster.store = new
        cluster.api_server.send_signal(signal.SIGCONT)
    else:
        cluster.start_api_server(new)
    cluster.deployments = deployments
    until("the ConfigMaps of the backup", lambda: api.names(CONFIG_MAPS) == config_maps)
    until("the pods of the backup", lambda: api.names(PODS) == pods, 300)
    carries_on(cluster, new.name)


def in_restored_and_back() -> None:
    """The steps of docs/operate/migrate-from-etcd.md."""
    store = Store("etcd", 2379, judged=False)
    store.start()
    # Controllers that elect would exit in a long pause, and a restart would hide a stale cache.
    cluster = Kubernetes(store, 10, elect=False)
    cluster.api.write("POST", CONFIG_MAPS, "first")
    cluster.deploy("first", 50)
    cluster.wait_for_pods()
    move(cluster, Store("move-in", 2479))
    restore(cluster, Store("restore", 2479), keep_caches=False)
    restore(cluster, Store("stale-restore", 2479), keep_caches=True)
    move(cluster, Store("move-back", 2379, judged=False))


def prepare() -> list[str]:
    for program in "kubeadm", "kube-apiserver", "kube-controller-manager", "kube-scheduler":
        need(program)
    # A case does not inherit the environment, so its name has the size.
    killed = f"killed_leaders-{NODE_COUNT}-{POD_COUNT}-{SECONDS}"
    return ["kubeadm_accepts_the_store", "in_restored_and_back", killed]


def fail_with_thread(failure: threading.ExceptHookArgs) -> None:
    traceback.print_exception(failure.exc_value)
    os._exit(1)


def run(case: str) -> None:
    threading.excepthook = fail_with_thread
    make_certificates()
    name, *sizes = case.split("-")
    globals()[name](*map(int, sizes))
