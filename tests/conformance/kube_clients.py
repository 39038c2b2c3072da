"""Clients of Kubernetes' API server: writers and watches that keep records, and simulated nodes."""

import json
import queue
import ssl
import threading
import time
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from datetime import UTC, datetime
from http.client import HTTPException, HTTPSConnection

from control_plane import API_PORT
from rig import until


@dataclass(frozen=True)
class Kind:
    """A collection: its path at the API server, and its prefix in the store."""

    path: str
    prefix: str


NAMESPACES = Kind("/api/v1/namespaces", "/registry/namespaces/")
NODES = Kind("/api/v1/nodes", "/registry/minions/")
PODS = Kind("/api/v1/namespaces/default/pods", "/registry/pods/default/")
DEPLOYMENTS = Kind("/apis/apps/v1/namespaces/default/deployments", "/registry/deployments/default/")
LEASES = Kind(
    "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases",
    "/registry/leases/kube-node-lease/",
)
CONFIG_MAPS = Kind("/api/v1/namespaces/judge/configmaps", "/registry/configmaps/judge/")
# The API server has no cache of Events, so their watch is one of the store itself.
EVENTS = Kind("/api/v1/namespaces/judge/events", "/registry/events/judge/")

# The name of an object, and its new revision or None for its deletion.
Change = tuple[str, int | None]
READY = {"type": "Ready", "status": "True"}
HEARTBEAT_SECONDS = 10


def background(work: Callable, *arguments: object) -> threading.Thread:
    thread = threading.Thread(target=work, args=arguments, daemon=True)
    thread.start()
    return thread


def revision(item: dict) -> int:
    return int(item["metadata"]["resourceVersion"])


class Api:
    """The administrator's client. Each thread has a connection of its own."""

    def __init__(self) -> None:
        self.tls = ssl.create_default_context(cafile="pki/ca.crt")
        self.tls.load_cert_chain("admin.pem")
        self.local = threading.local()
        self.acknowledged: list[tuple[Kind, Change]] = []
        self.failures: Counter[int] = Counter()
        self.longest_write = 0.0

    def connect(self) -> HTTPSConnection:
        return HTTPSConnection("127.0.0.1", API_PORT, context=self.tls)

    def call(self, method: str, path: str, body: dict | None = None) -> tuple[int, bytes]:
        """The status and the body of the answer. The status is 0 if there was none."""
        if not hasattr(self.local, "connection"):
            self.local.connection = self.connect()
        media = "application/merge-patch+json" if method == "PATCH" else "application/json"
        data = None if body is None else json.dumps(body).encode()
        try:
            self.local.connection.request(method, path, data, {"Content-Type": media})
            answer = self.local.connection.getresponse()
            return answer.status, answer.read()
        except (OSError, HTTPException):
            self.local.connection.close()
            return 0, b""

    def insist(self, method: str, path: str, body: dict | None = None) -> dict | None:
        """Repeats a call until it is answered. None if the object is missing or in the way."""
        while True:
            status, text = self.call(method, path, body)
            if status in (200, 201):
                return json.loads(text)
            if status in (404, 409):
                return None
            assert status in (0, 429) or status >= 500, (method, path, status, text)
            self.failures[status] += 1
            time.sleep(0.25)

    def write(self, method: str, kind: Kind, name: str, body: dict | None = None) -> None:
        """Makes a change, and records it if it is acknowledged. `name` may end in `/status`."""
        began = time.monotonic()
        if method == "POST":
            item = self.insist(method, kind.path, {"metadata": {"name": name}} | (body or {}))
        else:
            item = self.insist(method, f"{kind.path}/{name}", body)
        self.longest_write = max(self.longest_write, time.monotonic() - began)
        if item:
            change = name.removesuffix("/status"), None if method == "DELETE" else revision(item)
            self.acknowledged.append((kind, change))

    def names(self, kind: Kind) -> set[str]:
        return {item["metadata"]["name"] for item in self.insist("GET", kind.path)["items"]}

    def metric(self, name: str) -> int:
        """The sum of a counter of the API server over all its labels."""
        # The first try fails if the server has closed this thread's connection as idle.
        text = until("the metrics", lambda: self.call("GET", "/metrics")[1])
        lines = [line for line in text.decode().splitlines() if line.startswith(name + "{")]
        return sum(int(float(line.split()[-1])) for line in lines)


class Mirror:
    """Follows a collection as an informer does: one list, then watches that resume."""

    def __init__(self, api: Api, kind: Kind) -> None:
        self.api, self.kind = api, kind
        self.revisions: dict[str, int] = {}
        self.ready: set[str] = set()
        # The nodes, and the pods with a node, that wait for their kubelet.
        self.waiting: queue.SimpleQueue[str] = queue.SimpleQueue()
        self.seen: set[Change] = set()
        self.lists = 0
        self.read_list()
        background(self.follow)

    def read_list(self) -> None:
        answer = self.api.insist("GET", self.kind.path)
        self.revisions, self.ready = {}, set()
        for item in answer["items"]:
            self.update(item)
        self.position = revision(answer)
        self.lists += 1

    def update(self, item: dict) -> None:
        name = item["metadata"]["name"]
        self.revisions[name] = revision(item)
        conditions = item.get("status", {}).get("conditions", [])
        if any(READY.items() <= condition.items() for condition in conditions):
            self.ready.add(name)
        else:
            self.ready.discard(name)
            if self.kind == NODES or "nodeName" in item.get("spec", {}):
                self.waiting.put(name)

    def follow(self) -> None:
        while True:
            connection = self.api.connect()
            query = f"watch=true&allowWatchBookmarks=true&resourceVersion={self.position}"
            try:
                connection.request("GET", f"{self.kind.path}?{query}")
                answer = connection.getresponse()
                while answer.status == 200 and (line := answer.readline()).endswith(b"\n"):
                    event = json.loads(line)
                    self.take(event["type"], event["object"])
            except (OSError, HTTPException):
                pass
            connection.close()
            time.sleep(0.25)

    def take(self, what: str, item: dict) -> None:
        if what == "ERROR":
            print(f"the watch of {self.kind.path} ends: {item}")
            if item["code"] == 410:
                self.read_list()
            return
        if what != "BOOKMARK":
            assert revision(item) > self.position, f"repeated or out of order: {what} {item}"
            name = item["metadata"]["name"]
            if what == "DELETED":
                del self.revisions[name]
                self.ready.discard(name)
            else:
                self.update(item)
            self.seen.add((name, self.revisions.get(name)))
        self.position = revision(item)


class Kubelets:
    """Nodes that renew their leases, and report themselves and their pods as ready."""

    THREADS = 4

    def __init__(self, api: Api, count: int) -> None:
        self.api = api
        self.nodes, self.pods = Mirror(api, NODES), Mirror(api, PODS)
        self.stopped = threading.Event()
        names = [f"node-{n}" for n in range(count)]
        shares = [names[n :: self.THREADS] for n in range(min(count, self.THREADS))]
        self.hearts = [background(self.beat, share) for share in shares]
        background(self.report, self.nodes, {"conditions": [READY]})
        for _ in range(self.THREADS):
            background(self.report, self.pods, {"phase": "Running", "conditions": [READY]})

    def beat(self, names: list[str]) -> None:
        room = {"cpu": "32", "memory": "128Gi", "pods": "110"}
        for name in names:
            self.api.write("POST", NODES, name, {"status": {"capacity": room}})
            self.api.write("POST", LEASES, name, {"spec": {"holderIdentity": name}})
        while True:
            for name in names:
                due = time.monotonic() + HEARTBEAT_SECONDS / len(names)
                now = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
                self.api.write("PATCH", LEASES, name, {"spec": {"renewTime": now}})
                if self.stopped.wait(due - time.monotonic()):
                    return

    def report(self, mirror: Mirror, status: dict) -> None:
        while True:
            name = mirror.waiting.get()
            self.api.write("PATCH", mirror.kind, f"{name}/status", {"status": status})

    def stop_heartbeats(self) -> None:
        self.stopped.set()
        for heart in self.hearts:
            heart.join()
