"""Runs the tutorial in docs/operate/containers.md while a client writes.

    python3 tests/containers/tutorial.py IMAGE BINARY

The cluster is split into ranges, grows, is backed up, loses two nodes, is recovered and is merged.
Only the forced recovery may lose an acknowledged write.
"""

from __future__ import annotations

import itertools
import subprocess
import sys

from load import Load
from project import Project, wait_until
from run import ranges, up

# Each name is also the prefix of the keys that the client writes to that range.
RANGES = ["apps", "jobs", "orders", "users"]
SPLITS = [
    "add apps ..",
    "split apps j --new jobs",
    "split jobs o --new orders",
    "split orders u --new users",
]
MERGES = ["merge users orders", "merge orders jobs", "merge jobs apps", "remove apps"]
EXIT_UNKNOWN = 2
ATTEMPTS = 3


class Client(Load):
    """Writes to each range in turn with `raftwerk put`, which must work if a range has a quorum."""

    def __init__(self, project: Project, binary: str):
        super().__init__(project, writers=1)
        self.binary = binary
        self.nodes = 3
        self.unavailable: list[str] = []
        self.failures: list[str] = []

    def write(self, _node: int) -> None:
        for number, name in enumerate(itertools.cycle(RANGES)):
            if self.stopped.is_set():
                return
            key = f"{name}/{number}"
            was_unavailable = name in self.unavailable
            result = self.put(key)
            if result.returncode == 0:
                self.acknowledged.append(key)
            elif not was_unavailable and name not in self.unavailable:
                self.failures.append(f"{key}: {result.stderr}")

    def put(self, key: str) -> subprocess.CompletedProcess:
        """The CLI retries a write that had no effect, but not one whose outcome is unknown."""
        endpoints = ",".join(f"127.0.0.1:{7900 + node}" for node in range(1, self.nodes + 1))
        command = [self.binary, "put", key, key, "--timeout=10", "--endpoint", endpoints]
        for _ in range(ATTEMPTS):
            result = subprocess.run(command, capture_output=True, text=True)
            if result.returncode != EXIT_UNKNOWN:
                break
        return result

    def wait_for_writes(self, more: int) -> None:
        goal = len(self.acknowledged) + more
        wait_until("more writes are acknowledged", lambda: len(self.acknowledged) >= goal)

    def missing(self, node: int, keys: set[str]) -> set[str]:
        return keys.difference(*(self.stored_keys(node, f"{name}/") for name in RANGES))


def raftwerk(project: Project, node: int, line: str, stdin: bytes = b"") -> None:
    print(f"\n$ raftwerk {line}", flush=True)
    print(project.compose(f"exec -T node{node} /raftwerk {line}", stdin).decode(), end="")


def holders(key_range: dict) -> set[int]:
    return {replica["node"] for replica in key_range["replicas"]}


def migrate_keys(project: Project, client: Client, node: int, commands: list[str]) -> None:
    before = len(client.acknowledged)
    for command in commands:
        raftwerk(project, node, f"range {command}")
    writes = len(client.acknowledged) - before
    print(f"{writes} writes were acknowledged during these commands.")
    assert writes >= len(commands), f"the client was blocked by {commands}"
    client.wait_for_writes(100)


def grow(project: Project, client: Client) -> None:
    # Compose restarts the existing containers, so writes may fail meanwhile.
    client.unavailable = RANGES
    up(project, 5)
    project.wait_for_size(5)
    client.unavailable = []
    client.nodes = 5

    def is_balanced() -> bool:
        placement = ranges(project)
        nodes = set().union(*map(holders, placement))
        return len(nodes) == 5 and not any(each["moving"] for each in placement)

    wait_until("all five nodes hold replicas, and none moves", is_balanced)
    raftwerk(project, 1, "range list")


def lose_and_recover(project: Project, client: Client) -> tuple[int, set[str]]:
    """Destroys the leader of `orders` and a follower, and recovers the ranges without a quorum.

    Returns a surviving service's number, and the acknowledged keys that may be lost.
    """
    services = {project.get(node, "/v1/cluster")["node"]: node for node in range(1, 6)}
    victims: set[int] = set()
    safe_keys: set[str] = set()
    without_quorum: list[str] = []

    def choose_victims() -> bool:
        nonlocal victims, safe_keys
        placement = ranges(project)
        metrics = project.get(1, "/v1/figures?seconds=0")["ranges"]
        orders = next(holders(each) for each in placement if each["name"] == "orders")
        leader = {each["name"]: each["leader"] for each in metrics}.get("orders")
        if leader not in orders:
            return False
        victims = {leader, min(orders - {leader})}
        safe_keys = set(client.acknowledged)
        without_quorum.clear()
        for each in placement:
            survivors = holders(each) - victims
            if len(survivors) == 1:
                # A follower read waits until the replica has all of `safe_keys`.
                read = f"/v1/kv?prefix={each['name']}/&read=follower&limit=1"
                project.get(services[survivors.pop()], read)
                without_quorum.append(each["name"])
        return not any(each["moving"] for each in placement) and ranges(project) == placement

    wait_until("no replica moves while the survivors are queried", choose_victims)
    client.unavailable = without_quorum
    names = " ".join(f"node{services.pop(victim)}" for victim in victims)
    containers = project.compose(f"ps --quiet {names}").split()
    subprocess.run(["docker", "rm", "--force", *containers], check=True)
    recent = set(client.acknowledged) - safe_keys
    at_risk = {key for key in recent if key.startswith(tuple(without_quorum))}
    node = min(services.values())

    def suggests_recovery() -> bool:
        status = project.try_compose(f"exec -T node{node} /raftwerk status").stdout.decode()
        return all(f"range recover {name}" in status for name in without_quorum)

    wait_until("`status` suggests the recovery command", suggests_recovery)
    raftwerk(project, node, "range list")
    # Groups that kept their quorum still accept writes.
    raftwerk(project, node, "put /skydns/local/story {}")
    for name in without_quorum:
        raftwerk(project, node, f"range recover {name} --save-to /data --yes")
    client.unavailable = []
    for victim in victims:
        raftwerk(project, node, f"drain {victim}")
        raftwerk(project, node, f"member remove {victim}")
    return node, at_risk


def main(image: str, binary: str) -> None:
    # NODES stands in for the tutorial's `.env`, which belongs to the user.
    with Project(".", image, NODES="5") as project:
        up(project, 3)
        project.wait_for_size(3)
        with Client(project, binary) as client:
            client.wait_for_writes(1000)
            migrate_keys(project, client, 1, SPLITS)
            grow(project, client)
            saved = set(client.acknowledged)
            backup = project.compose("exec -T node1 /raftwerk backup -")
            node, at_risk = lose_and_recover(project, client)
            client.wait_for_writes(100)
            migrate_keys(project, client, node, MERGES)
            raftwerk(project, node, "status --check")
        assert not client.failures, f"these puts failed: {client.failures}"
        lost = client.missing(node, set(client.acknowledged))
        assert lost <= at_risk, f"these writes are lost: {lost - at_risk}"

        project.compose("down --volumes --timeout 0")
        up(project, 3)
        project.wait_for_size(3)
        raftwerk(project, 1, "restore -", backup)
        not_restored = client.missing(1, saved)
        assert not not_restored, f"the backup lacks {not_restored}"
        assert len(ranges(project)) == len(RANGES), "ranges are missing"
    print(
        f"{len(lost)} of {len(client.acknowledged)} acknowledged writes are lost. The recovery was "
        f"allowed to lose {len(at_risk)}. The backup restores all {len(saved)} from before it."
    )


if __name__ == "__main__":
    main(*sys.argv[1:])
