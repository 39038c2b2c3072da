"""Measures one system's availability in one scenario of `cargo xtask bench degraded`.

Usage: degraded.py raftwerk|etcd BINARY DIRECTORY SCENARIO. Prints the result as JSON.
Needs root, `ip` and strace.
"""

import base64
import http.client
import itertools
import json
import os
import signal
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from network import Link, Network

SECONDS = 20
REQUEST_DEADLINE = 8
LEASE_TTL = 5
CLIENT_PORT = 2379
PEER_PORT = 2380
NODES = [1, 2, 3]


def encode(data):
    return base64.b64encode(data).decode()


class Cluster:
    """Three nodes with default flags. `nodes` lists the first leader first."""

    def __init__(self, system, binary, directory):
        self.system = system
        self.binary = binary
        self.directory = directory
        self.network = Network(NODES)
        self.nodes = list(NODES)
        self.processes = {}
        self.tracers = []
        self.closed = threading.Event()

    def flags(self, node):
        def url(member, port):
            return f"http://{self.network.address(member)}:{port}"

        client = url(node, CLIENT_PORT)
        if self.system == "raftwerk":
            members = ",".join(f"{member}={url(member, CLIENT_PORT)}" for member in NODES)
            return (
                f"node --id {node} --data n{node} --cluster 1 --listen {client} "
                f"--initial-cluster {members}"
            )
        peer = url(node, PEER_PORT)
        members = ",".join(f"n{member}={url(member, PEER_PORT)}" for member in NODES)
        return (
            f"--name n{node} --data-dir n{node} --initial-cluster {members} "
            f"--listen-client-urls {client} --advertise-client-urls {client} "
            f"--listen-peer-urls {peer} --initial-advertise-peer-urls {peer}"
        )

    def start(self):
        for node in NODES:
            self.network.enter(node)
            with open(self.directory / f"n{node}.log", "a") as log:
                command = [self.binary, *self.flags(node).split()]
                self.processes[node] = subprocess.Popen(
                    command, cwd=self.directory, env={}, stdout=log, stderr=log
                )

    def kill(self):
        for process in [*self.tracers, *self.processes.values()]:
            process.kill()
            process.wait()

    def post(self, node, path, body, timeout):
        """Sends one request from the node's own host, so the client's link is never degraded."""
        self.network.enter(node)
        host = self.network.address(node)
        connection = http.client.HTTPConnection(host, CLIENT_PORT, timeout=timeout)
        try:
            connection.request("POST", f"/v3/{path}", json.dumps(body))
            response = connection.getresponse()
            result = json.loads(response.readline())
            return result if response.status == 200 and "error" not in result else None
        except (OSError, ValueError, http.client.HTTPException):
            return None
        finally:
            connection.close()

    def request(self, number, path, body):
        """Tries the nodes in turn. Returns the result and its arrival time, or None."""
        deadline = time.monotonic() + REQUEST_DEADLINE
        for attempt in itertools.count():
            remaining = deadline - time.monotonic()
            if remaining <= 0:
                return None
            result = self.post(self.nodes[(number + attempt) % len(NODES)], path, body, remaining)
            if result:
                return result, time.monotonic()
            has_tried_all = attempt + 1 >= len(NODES)
            time.sleep(1 if has_tried_all else 0.2)

    def statuses(self):
        statuses = {node: self.post(node, "maintenance/status", {}, 2) for node in NODES}
        return {node: status for node, status in statuses.items() if status}

    def term(self):
        return max((int(status["raftTerm"]) for status in self.statuses().values()), default=0)

    def leader(self):
        for node, status in self.statuses().items():
            if status.get("leader") == status["header"]["member_id"]:
                return node
        return self.nodes[0]

    def slow_disks(self, seconds, count=3):
        for node in self.nodes[:count]:
            inject = f"inject=fsync,fdatasync:delay_enter={round(seconds * 1e6)}"
            strace = f"strace -f -qq -o /dev/null -e trace=fsync,fdatasync -e {inject} -p"
            self.tracers.append(subprocess.Popen([*strace.split(), str(self.processes[node].pid)]))

    def degrade(self, link, sources=NODES):
        for pair in itertools.product(sources, NODES):
            self.network.links[pair] = link

    def kill_leader(self):
        time.sleep(3)
        self.processes[self.leader()].kill()

    def outage(self, seconds, then):
        self.degrade(Link(loss=1))
        time.sleep(seconds)
        self.degrade(then)

    def throttle(self):
        """Lets each node run for 0.2 s of every second, at different times."""
        for process in self.processes.values():
            process.send_signal(signal.SIGSTOP)
        for process in itertools.cycle(self.processes.values()):
            process.send_signal(signal.SIGCONT)
            if self.closed.wait(0.2):
                return
            process.send_signal(signal.SIGSTOP)
            time.sleep(1 / 3 - 0.2)


# Each scenario is a list of steps. xtask/src/bench/degraded.rs has their descriptions.
SCENARIOS = {
    "kill": [Cluster.kill_leader],
    "disk-0.6": [lambda cluster: cluster.slow_disks(0.6)],
    "disk-1.2": [lambda cluster: cluster.slow_disks(1.2)],
    "disk-3": [lambda cluster: cluster.slow_disks(3)],
    "disk-0.7-kill": [lambda cluster: cluster.slow_disks(0.7), Cluster.kill_leader],
    "disk-3-leader": [lambda cluster: cluster.slow_disks(3, count=1)],
    "disk-3-two": [lambda cluster: cluster.slow_disks(3, count=2)],
    "rtt-0.7-kill": [lambda cluster: cluster.degrade(Link(delay=0.35)), Cluster.kill_leader],
    "rtt-0.55-outage": [lambda cluster: cluster.outage(2, then=Link(delay=0.275))],
    "loss-20": [lambda cluster: cluster.degrade(Link(loss=0.2))],
    "narrow": [lambda cluster: cluster.degrade(Link(bytes_per_second=125_000))],
    "leader-mute": [lambda cluster: cluster.degrade(Link(loss=1), cluster.nodes[:1])],
    "throttled": [Cluster.throttle],
}


def measure(cluster, scenario):
    is_large = scenario == "narrow"
    put = {"key": encode(b"w"), "value": encode(os.urandom(100_000 if is_large else 10))}
    cluster.start()
    for number in range(len(NODES)):
        if not any(cluster.request(number, "kv/put", put) for _ in range(3)):
            sys.exit(f"the cluster did not start; see the logs in {cluster.directory}")
    leader = cluster.leader()
    cluster.nodes.sort(key=lambda node: node != leader)
    first_term = cluster.term()
    granted, _ = cluster.request(0, "lease/grant", {"TTL": LEASE_TTL})
    lease = {"ID": granted["ID"]}

    writes, reads, renewals = [], [], []
    with ThreadPoolExecutor(64) as pool:

        def send(results, path, body):
            results.append(pool.submit(cluster.request, len(results), path, body))

        fault = pool.submit(lambda: [step(cluster) for step in SCENARIOS[scenario]])
        time.sleep(0.5)
        start = time.monotonic()
        for half_second in range(2 * SECONDS):
            if not is_large or half_second % 4 == 0:
                send(writes, "kv/put", put)
            if half_second % 2 == 0:
                send(renewals, "lease/keepalive", lease)
            send(reads, "kv/range", {"key": encode(b"r")})
            time.sleep(max(0, start + (half_second + 1) / 2 - time.monotonic()))
        acknowledged, served, renewed = (
            [response for future in futures if (response := future.result())]
            for futures in (writes, reads, renewals)
        )
        new_terms = cluster.term() - first_term
        cluster.closed.set()
        fault.result()

    times = sorted([start, start + SECONDS, *(arrival for _, arrival in acknowledged)])
    return {
        "writes_sent": len(writes),
        "writes": len(acknowledged),
        "reads": len(served),
        "gap_seconds": max(later - earlier for earlier, later in zip(times, times[1:])),
        "new_terms": new_terms,
        "lease_lost": any(int(response["result"].get("TTL", 0)) <= 0 for response, _ in renewed),
    }


def main():
    system, binary, directory, scenario = sys.argv[1:]
    Path(directory).mkdir()
    cluster = Cluster(system, binary, Path(directory))
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    try:
        print(json.dumps(measure(cluster, scenario)))
    finally:
        cluster.closed.set()
        cluster.kill()


if __name__ == "__main__":
    main()
