"""The workloads during which the power is cut. `recording.py` runs each as a process of its own."""

from __future__ import annotations

import json
import re
import socket
import sys
from pathlib import Path
from typing import Callable

from cluster import Cluster, Failure, Promises, digest
from filesystem import Files, read_files
from restart import check_certificates, check_keys, recover, restart

# The fixtures of the latest release.
RELEASED = max(
    Path(__file__).resolve().parents[2].glob("native/tests/released/*.*.*"),
    key=lambda path: [int(number) for number in path.name.split(".")],
)

# A node with this flag depends on the snapshot that it received, because it takes none itself.
NO_SNAPSHOTS = "--snapshot-entries=1000"


def bootstrap(cluster: Cluster) -> None:
    """A sole node has no peer that could make up for a lost write."""
    cluster.allow_cuts()
    cluster.start(1, "--bootstrap")
    cluster.write(3)
    replace_first_segment(cluster)


def initial_cluster(cluster: Cluster) -> None:
    cluster.allow_cuts()
    start_initial_members(cluster, 3)
    cluster.write(6)


def join(cluster: Cluster) -> None:
    """Both the new nodes and the returning one need a snapshot from the leader."""
    cluster.start(1, "--bootstrap")
    write_until(cluster, "a snapshot", lambda: has_snapshot("host1/data/snapshots"))
    cluster.allow_cuts()
    join_two_nodes(cluster)
    cluster.write(3)
    cluster.kill(3)
    cluster.write(26)
    cluster.start(3, *cluster.promises.nodes["3"], NO_SNAPSHOTS)
    cluster.write(3, host=3)
    check_keys(cluster)


def rejoin(cluster: Cluster) -> None:
    """A removed node archives its data, and joins under a new ID."""
    cluster.start(1, "--bootstrap")
    cluster.write(3)
    join_two_nodes(cluster)
    cluster.write(14)
    members = cluster.get_json("/v1/cluster/members")["members"]
    old_id = next(member["id"] for member in members if member["url"] == cluster.endpoint(3))
    cluster.kill(3)
    # The new node reuses the other names, which forces their moves to the disk without an fsync.
    Path("host3/data/notes.txt").touch()
    cluster.allow_cuts()
    cluster.run("member", "remove", str(old_id))
    cluster.start(3, *cluster.promises.nodes["3"])
    cluster.wait_for("the archive", Path("host3/data/before-removal").exists)
    wait_for_three_voters(cluster)
    cluster.write(3, host=3)
    promise_archive(cluster, "host3/data/before-removal")


def ranges(cluster: Cluster) -> None:
    start_initial_members(cluster, 3)
    cluster.write(6)
    cluster.allow_cuts()
    for command, names in [
        ("add users u..v", ["users"]),
        ("split users u5 --new late", ["late", "users"]),
        ("merge late users", ["users"]),
        ("remove users", []),
    ]:
        change_ranges(cluster, command, names)
        cluster.write(9)


def sole_range(cluster: Cluster) -> None:
    """The snapshot of a range is the only copy of its oldest keys."""
    cluster.start(1, "--bootstrap")
    cluster.write(3)
    cluster.allow_cuts()
    change_ranges(cluster, "add users u..v", ["users"])
    replace_first_segment(cluster)


def move(cluster: Cluster) -> None:
    """A replica leaves a node and returns, and so reuses the name of its snapshot directory."""

    def holders() -> set[int]:
        replicas = cluster.get_json("/v1/ranges")["map"]["ranges"][0]["replicas"]
        return {replica["node"] for replica in replicas}

    start_initial_members(cluster, 4)
    change_ranges(cluster, "add users u..v", ["users"])
    wait_for_three_replicas(cluster)
    source = max(holders())
    (target,) = {1, 2, 3, 4} - holders()
    snapshots = {host: f"host{host}/data/ranges/snapshots-1" for host in holders()}
    write_until(cluster, "snapshots", lambda: all(map(has_snapshot, snapshots.values())))
    cluster.allow_cuts()
    cluster.run("range", "move", "users", str(source), str(target))
    cluster.wait_for("the replica's removal", lambda: not Path(snapshots[source]).exists())
    cluster.kill(source)
    cluster.start(source, *cluster.promises.nodes[str(source)], NO_SNAPSHOTS)
    cluster.write(3, host=source)
    cluster.run("range", "move", "users", str(target), str(source))
    cluster.wait_for("the replica's return", lambda: target not in holders())
    cluster.write(3)


def backups(cluster: Cluster) -> None:
    def reported() -> list[str]:
        return re.findall(r"wrote the backup \S*?(host1/\S+?\.backup)", cluster.log(1))

    cluster.allow_cuts()
    schedule = ("--backup-dir=host1/backups/hourly", "--backup-interval=1", "--backup-keep=1")
    cluster.start(1, "--bootstrap", *schedule)
    for count in (1, 2):
        cluster.write(3)
        cluster.wait_for("a scheduled backup", lambda count=count: len(reported()) >= count)
        cluster.promises.backups = reported()[-1:]
        cluster.mark()
    cluster.run("backup", "host2/manual.backup", "--force")
    cluster.promises.backups.append("host2/manual.backup")
    cluster.write(1)


def restore(cluster: Cluster) -> None:
    cluster.start(4, "--bootstrap")
    cluster.write(18)
    change_ranges(cluster, "add users u..v", ["users"])
    cluster.run("backup", "host4/lost.backup", "--force")
    cluster.kill(4)
    cluster.promises.nodes.clear()
    start_initial_members(cluster, 3)
    cluster.promises.interrupted = ["restore", "host4/lost.backup"]
    cluster.allow_cuts()
    cluster.restore("host4/lost.backup")
    cluster.promises.interrupted = []
    cluster.mark()
    cluster.write(3)


def quorum_loss(cluster: Cluster) -> None:
    start_initial_members(cluster, 3)
    change_ranges(cluster, "add users u..v", ["users"])
    wait_for_three_replicas(cluster)
    cluster.write(15)
    # Every quorum now includes the survivor, so it has all acknowledged writes on its disk.
    cluster.kill(3)
    cluster.write(3)
    cluster.kill(1, 2)
    cluster.promises.nodes = {"1": []}
    cluster.promises.interrupted = ["recover", "host1/data", "--yes"]
    cluster.allow_cuts()
    recover(cluster)
    # The node stays down, because its startup would sync much of what `recover` has written.
    promise_archive(cluster, "host1/data/before-recovery")


def certificates(cluster: Cluster) -> None:
    cluster.promises.uses_tls = True
    cluster.allow_cuts()
    cluster.start(1, "--bootstrap")
    check_certificates(cluster)
    cluster.write(3)


def upgrade(cluster: Cluster) -> None:
    """The first start on the latest release's data directory, which has ranges and users."""
    recorded = json.loads((RELEASED / "sharded.json").read_text())
    for path, response in recorded["keys"].items():
        value = response["hex"] and digest(bytes.fromhex(response["hex"]))
        cluster.promises.keys[path.removeprefix("/v1/kv/")] = value
    cluster.promises.ranges = [["late", "users"]]
    cluster.promises.login = "root:secret"
    cluster.allow_cuts()
    cluster.start(1)
    cluster.write(6)


SCENARIOS = {
    scenario.__name__: scenario
    # Those that restart a single node come first, because they notice a missing fsync soonest.
    for scenario in (
        *(bootstrap, certificates, backups, sole_range, quorum_loss, upgrade),
        *(initial_cluster, join, rejoin, restore, ranges, move),
    )
}

# Every sample cuts these scenarios during their last fsync of this kind, which has exposed a bug.
REGRESSIONS = {"move": "host*/data/ranges"}


def initial_files(scenario: str) -> Files:
    files: Files = dict.fromkeys(["host1", "host2", "host3", "host4"])
    if scenario == "upgrade":
        files["host1/data"] = None
        for path, data in read_files(RELEASED / "sharded").items():
            files[f"host1/data/{path}"] = data
    return files


def start_initial_members(cluster: Cluster, count: int) -> None:
    hosts = range(1, count + 1)
    members = ",".join(f"{host}={cluster.endpoint(host)}" for host in hosts)
    for host in hosts:
        flags = [f"--id={host}", "--cluster=c0ffee", f"--initial-cluster={members}"]
        cluster.promises.nodes[str(host)] = flags
    for host in hosts:
        cluster.start(host, *cluster.promises.nodes[str(host)])
    cluster.wait_until_ready()


def join_two_nodes(cluster: Cluster) -> None:
    for host in (2, 3):
        cluster.start(host, f"--join={cluster.endpoint(1)}")
    wait_for_three_voters(cluster)


def wait_for_three_voters(cluster: Cluster) -> None:
    def kinds() -> list[str]:
        return [member["kind"] for member in cluster.get_json("/v1/cluster/members")["members"]]

    cluster.wait_for("three voters", lambda: kinds() == ["voter"] * 3)


def wait_for_three_replicas(cluster: Cluster) -> None:
    def is_settled() -> bool:
        reports = cluster.get_json("/v1/ranges")["reports"]
        return any(report["settled"] and len(report["voters"]) == 3 for report in reports)

    cluster.wait_for("three replicas of the range", is_settled)


def change_ranges(cluster: Cluster, command: str, names: list[str]) -> None:
    cluster.promises.ranges.append(names)
    cluster.mark()

    def is_changed() -> bool:
        # An election can leave the outcome unknown, and a change that was made cannot be repeated.
        cluster.try_run("range", *command.split())
        return cluster.range_names() == names

    cluster.wait_for(f"`range {command}`", is_changed)
    cluster.promises.ranges = [names]
    cluster.mark()


def has_snapshot(directory: str) -> bool:
    return any(Path(directory).glob("*.snap"))


def write_until(cluster: Cluster, what: str, condition: Callable[[], bool]) -> None:
    cluster.wait_for(what, lambda: cluster.write(3) or condition())
    cluster.write(1)


def replace_first_segment(cluster: Cluster) -> None:
    """Fills enough of the WAL that a snapshot starts a new segment, and writes until it is gone."""
    cluster.write(4, padding=300_000)
    first_segment = Path("host1/data/log/log-0000000000000001.rwl")
    write_until(cluster, "the first WAL segment to be deleted", lambda: not first_segment.exists())


def promise_archive(cluster: Cluster, directory: str) -> None:
    cluster.promises.archived = sorted(map(str, Path(directory).iterdir()))
    cluster.mark()


def main() -> None:
    binary, name = sys.argv[1:]
    socket.setdefaulttimeout(30)
    cluster = Cluster(binary, Promises(**json.loads(Path("../promises.json").read_text())))
    try:
        {**SCENARIOS, "restart": restart}[name](cluster)
    except Failure as failure:
        Path("../failure.txt").write_text(str(failure))
    finally:
        cluster.kill(*cluster.processes)


if __name__ == "__main__":
    main()
