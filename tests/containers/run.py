"""Tests the Compose files against a Docker engine. Needs the ports 7878 and 7901 to 7905.

    python3 tests/containers/run.py --image raftwerk
    python3 tests/containers/run.py --image raftwerk --seed 7 random

A seed reproduces the commands and the pauses between them, but not the nodes' timing.
"""

from __future__ import annotations

import argparse
import os
import random
import ssl
import subprocess
import tempfile
import time
from pathlib import Path

from load import Load
from project import NAME, ROOT, Project, Rejected, external_volumes, wait_until

# Longer than the RAFTWERK_AUTOPILOT_DEAD_MS of compose.yaml, so that stopped nodes count as dead.
DEAD_SECONDS = 14


def up(project: Project, size: int, flags: str = "") -> None:
    project.compose(f"up --detach {flags}", NODES=str(size))


def settle(project: Project, load: Load, size: int) -> None:
    load.wait_for_quorum()
    project.wait_for_size(size)
    load.check(size)


def test_scaling(options: argparse.Namespace) -> None:
    """The sequences that would lose the quorum if stopping a node changed the membership."""
    with Project(".", options.image) as project, Load(project) as load:
        up(project, 5)
        settle(project, load, 5)
        project.wait_until_healthy(5)
        project.compose("stop")
        up(project, 3)
        settle(project, load, 3)

        up(project, 5)
        settle(project, load, 5)
        members = project.members()
        project.compose("stop node2 node3")
        time.sleep(DEAD_SECONDS)
        load.wait_for_quorum()
        assert project.members() == members, "stopped nodes must remain voters"
        up(project, 3)
        settle(project, load, 3)


def test_plain_up(options: argparse.Namespace) -> None:
    """A new cluster's IDs and URLs match its services, and `up` without NODES keeps its size."""
    with Project(".", options.image) as project, Load(project) as load:
        up(project, 5)
        settle(project, load, 5)
        project.compose("up --detach", NODES="")
        settle(project, load, 5)
        members = project.members()
        for command in ["stop node4 node5", "stop", "down"]:
            project.compose(command, NODES="")
            running = project.compose("ps --quiet", NODES="5").split()
            assert len(running) == (3 if "node4" in command else 0), command
            time.sleep(DEAD_SECONDS if running else 0)
            project.compose("up --wait", NODES="")
            settle(project, load, 5)
            assert project.members() == members, command
        expected = {node: f"http://node{node}.localhost:790{node}" for node in range(1, 6)}
        for node in expected:
            members = project.get(node, "/v1/cluster")["members"]
            assert {member["id"]: member["url"] for member in members} == expected, members
        project.compose("exec -T node1 /raftwerk put city Basel --endpoint node2:7878")

        up(project, 3)
        settle(project, load, 3)
        project.compose("up --wait", NODES="")
        wait_until(
            "nodes 4 and 5 stand by",
            lambda: project.compose("logs", NODES="").count(b"standing by") == 2,
        )
        settle(project, load, 3)
        up(project, 5)
        settle(project, load, 5)


def test_stale_size(options: argparse.Namespace) -> None:
    """Shrinking keeps the quorum even if the leader of five nodes has run with `--expect 3`."""
    with Project(".", options.image) as project, Load(project) as load:
        up(project, 3)
        settle(project, load, 3)
        # As after `kubectl scale`, nodes 1 to 3 keep their settings.
        up(project, 5, "--no-recreate")
        settle(project, load, 5)
        shrink_after_outage(project, load)

        up(project, 5)
        settle(project, load, 5)
        # The usual way to revive a node, without NODES=5.
        up(project, 3, "node1")
        settle(project, load, 5)
        shrink_after_outage(project, load)


def shrink_after_outage(project: Project, load: Load) -> None:
    """Lets node 1 heal the loss of nodes 2 and 3, then swaps nodes 4 and 5 for them."""
    node1 = project.get(1, "/v1/cluster")["node"]
    project.compose(f"exec -T node1 /raftwerk transfer {node1}")
    for node in ["node2", "node3"]:
        project.compose(f"stop {node}")
        time.sleep(DEAD_SECONDS)
    # Otherwise nodes 4 and 5 could hand back their votes while `up` starts the others.
    project.compose("stop node4 node5")
    up(project, 3)
    settle(project, load, 3)


def test_sharded_scaling(options: argparse.Namespace) -> None:
    """Removing nodes 4 and 5 leaves every range with a quorum, also after replicas were healed."""
    with Project(".", options.image) as project, Load(project) as load:
        up(project, 5)
        settle(project, load, 5)
        add_ranges(project)

        def holders() -> set[int]:
            return {replica["node"] for each in ranges(project) for replica in each["replicas"]}

        wait_until("all five nodes hold replicas", lambda: len(holders()) == 5)
        up(project, 3)
        settle(project, load, 3)

        up(project, 5)
        settle(project, load, 5)
        wait_until("all five nodes hold replicas", lambda: len(holders()) == 5)
        shrink_after_outage(project, load)


def add_ranges(project: Project) -> None:
    """Gives each writer of the load its own range."""
    for writer in range(1, 6):
        project.compose(f"exec -T node1 /raftwerk range add r{writer} --prefix load/{writer}/")


def test_join_in_outage(options: argparse.Namespace) -> None:
    """Node 5 gets no second preemptible replica of a range by joining while a node is down."""
    with Project(".", options.image) as project, Load(project) as load:
        up(project, 3)
        settle(project, load, 3)
        add_ranges(project)
        up(project, 5, "node4")
        for node in ["node2", "node3"]:
            project.compose(f"stop {node}")
            time.sleep(2 * DEAD_SECONDS)
        up(project, 5, "node5")
        time.sleep(DEAD_SECONDS)
        project.compose("stop node4 node5")
        up(project, 3)
        settle(project, load, 3)


def test_lost_volume(options: argparse.Namespace) -> None:
    """A node that lost its volume rejoins under a new ID, and replaces its old voter."""
    with Project(".", options.image) as project, Load(project) as load:
        up(project, 3)
        settle(project, load, 3)
        project.compose("rm --stop --force node2")
        subprocess.run(["docker", "volume", "rm", f"{NAME}_node2"], check=True)
        project.compose("up --detach", NODES="")
        wait_until("a new member votes", lambda: project.members().get(4) == "voter")
        settle(project, load, 3)

        # The same for a preemptible node.
        up(project, 5)
        settle(project, load, 5)
        newest = max(project.members())
        project.compose("rm --stop --force node4")
        subprocess.run(["docker", "volume", "rm", f"{NAME}_node4"], check=True)
        up(project, 5)
        wait_until("a new member votes", lambda: project.members().get(newest + 1) == "voter")
        settle(project, load, 5)


def test_lost_volume_in_outage(options: argparse.Namespace) -> None:
    """Shrinking keeps the quorum after a node was wiped and replaced while another was down."""
    with Project(".", options.image) as project, Load(project) as load:
        up(project, 5)
        settle(project, load, 5)
        project.compose("stop node3")
        time.sleep(DEAD_SECONDS)
        project.compose("rm --stop --force node2")
        subprocess.run(["docker", "volume", "rm", f"{NAME}_node2"], check=True)
        up(project, 5, "node2")
        wait_until("a new member votes", lambda: project.members().get(6) == "voter")
        time.sleep(DEAD_SECONDS)
        project.compose("stop node4 node5")
        up(project, 3)
        settle(project, load, 3)


def test_random(options: argparse.Namespace) -> None:
    """After any commands, `up` restores the quorum and no write is lost. Odd seeds use ranges."""
    rng = random.Random(options.seed)
    with Project(".", options.image) as project, Load(project) as load:
        size = 3
        up(project, size)
        settle(project, load, size)
        if options.seed % 2 == 1:
            add_ranges(project)
        for _ in range(options.rounds):
            for _ in range(rng.randint(0, 3)):
                command = random_command(rng, size)
                pause = rng.choice([0, 0, 1, 3, DEAD_SECONDS])
                print(f"  {command}; wait {pause} s")
                project.compose(command)
                time.sleep(pause)
                # The other commands need containers.
                if command == "down":
                    break
            if rng.random() < 0.25:
                node = rng.choice(["node4", "node5"])
                print(f"  NODES=5 up {node}; wait 3 s")
                up(project, 5, node)
                time.sleep(3)
            size = rng.choice([3, 5])
            flags = rng.choice(["", "", "--force-recreate"])
            print(f"  NODES={size} up {flags}")
            up(project, size, flags)
            # Often continue at once, to interrupt an election or a membership change.
            wait = rng.choice(["nothing", "quorum", "membership"])
            if wait == "quorum":
                load.wait_for_quorum()
                time.sleep(rng.choice([0, 1, 2, 3, 10, 11]))
            elif wait == "membership":
                settle(project, load, size)
        settle(project, load, size)
        print(f"  all {len(load.acknowledged)} acknowledged writes are on all {size} nodes")


def random_command(rng: random.Random, size: int) -> str:
    """A command for the whole project, or for one or two of its nodes."""
    verb = rng.choice(["stop", "stop", "restart", "restart", "kill", "start", "up", "down"])
    nodes = rng.sample(range(1, size + 1), rng.randint(0, 2))
    if verb == "down":
        return verb
    if verb == "up":
        # This has NODES=3, so it can leave the nodes with different sizes.
        return f"up --detach node{rng.randint(1, 3)}"
    return " ".join([verb, *(f"node{node}" for node in nodes)])


def test_secure(options: argparse.Namespace) -> None:
    """The secure variant requires a login, survives scaling, and restores a scheduled backup."""
    variables = {"ROOT_PASSWORD": "secret", "BACKUP_INTERVAL": "2s"}
    project = Project("deploy/compose/secure", options.image, **variables)
    with external_volumes("tls", "backups"), project:
        rejected = project.try_compose("up --detach", ROOT_PASSWORD="")
        assert b"ROOT_PASSWORD" in rejected.stderr, rejected
        assert not project.compose("ps --all --quiet"), "nodes started without a password"
        start_secure(project)
        project.request(1, "PUT", "/v1/kv/city", "Basel")
        with Load(project) as load:
            for size in [5, 3]:
                up(project, size)
                settle(project, load, size)
                project.wait_until_healthy(size)

        with tempfile.TemporaryDirectory() as directory:
            project.compose(f"cp node1:/backups/. {directory}")
            backups = Path(directory).glob("*.backup")
            backup = max(backups, key=lambda file: file.stat().st_mtime).read_bytes()
        check = "run --rm -T node1 inspect --check -"
        assert project.try_compose(check, backup[:-1]).returncode != 0, "a truncated backup passed"
        project.compose(check, backup)
        old_ca = project.tls
        project.compose("down --volumes")
        start_secure(project)
        # The CA and the backups have outlived the data.
        project.tls = old_ca
        with tempfile.TemporaryDirectory() as directory:
            project.compose(f"cp node1:/backups/. {directory}")
            assert backup in map(Path.read_bytes, Path(directory).glob("*.backup"))
        restore = "exec -T --env RAFTWERK_USER node1 /raftwerk restore -"
        project.compose(restore, backup, RAFTWERK_USER="root:secret")
        assert project.request(1, "GET", "/v1/kv/city") == b"Basel"


def start_secure(project: Project) -> None:
    """Starts a new cluster, and checks that it rejects anonymous clients before logging in."""
    up(project, 3)
    init = "ps --all --format {{.State}}:{{.ExitCode}} init"
    wait_until("`init` has succeeded", lambda: project.compose(init).strip() == b"exited:0")
    project.wait_until_healthy(3)
    with tempfile.TemporaryDirectory() as directory:
        project.compose(f"cp node1:/tls/ca.pem {directory}")
        project.tls = ssl.create_default_context(cafile=f"{directory}/ca.pem")
    project.login = None
    try:
        project.request(1, "PUT", "/v1/kv/city", "Bern")
    except Rejected as error:
        assert error.status == 401, error
    else:
        raise AssertionError("an anonymous write succeeded")
    project.login = "root:secret"


def test_poll(options: argparse.Namespace) -> None:
    """The poll app counts every vote through a split and a node's death."""
    with Project("deploy/compose/poll", options.image) as project:
        up(project, 5)
        project.wait_for_size(5)
        project.wait_until_healthy(5)
        wait_until("four ranges exist", lambda: len(ranges(project)) == 4)
        script = ROOT / "tests/containers/poll.mjs"
        subprocess.run(["node", script, NAME], check=True, timeout=300)
        assert len(ranges(project, node=2)) == 5


def ranges(project: Project, node: int = 1) -> list:
    return project.get(node, "/v1/ranges")["map"]["ranges"]


TESTS = {
    "scaling": test_scaling,
    "plain-up": test_plain_up,
    "stale-size": test_stale_size,
    "sharded-scaling": test_sharded_scaling,
    "join-in-outage": test_join_in_outage,
    "lost-volume": test_lost_volume,
    "lost-volume-in-outage": test_lost_volume_in_outage,
    "random": test_random,
    "secure": test_secure,
    "poll": test_poll,
}


def main() -> None:
    parser = argparse.ArgumentParser(description="Tests the Compose files.")
    parser.add_argument("--image", required=True, help="a local image of the server")
    parser.add_argument("--seed", type=int, default=os.environ.get("RAFTWERK_SEED", "1"))
    parser.add_argument("--rounds", type=int, default=25, help="how often `random` runs `up`")
    parser.add_argument("tests", nargs="*", help=f"any of {', '.join(TESTS)} (default: all)")
    options = parser.parse_args()
    if unknown := set(options.tests) - set(TESTS):
        parser.error(f"there is no test {min(unknown)}")
    print(f"seed {options.seed}")
    for name in options.tests or TESTS:
        print(f"{name}: {TESTS[name].__doc__}", flush=True)
        TESTS[name](options)
    print("all tests passed")


if __name__ == "__main__":
    main()
