"""Restarts the nodes after a power cut, and checks that they keep their promises."""

from __future__ import annotations

import json
import ssl
from pathlib import Path
from random import Random

from cluster import BASE_PORT, PREFIXES, Cluster, Failure


def restart(cluster: Cluster) -> None:
    """This is a scenario too, so the power can be cut again while it runs."""
    promises = cluster.promises
    cluster.allow_cuts()
    check_backups(cluster)
    # These are reported last, because their effect on the nodes says more.
    torn_files = [str(path) for path in Path().rglob("*.json") if not is_json(path)]
    if missing := [path for path in promises.archived if not Path(path).exists()]:
        raise Failure(f"archived files are missing: {' '.join(missing)}")
    if promises.interrupted[:1] == ["recover"] and repeats_recover(Path(promises.interrupted[1])):
        recover(cluster)
    for host, flags in list(promises.nodes.items()):
        cluster.start(int(host), *flags)
    if promises.uses_tls:
        check_certificates(cluster)
    if promises.interrupted[:1] == ["restore"]:
        cluster.restore(promises.interrupted[1])
    promises.interrupted = []
    cluster.wait_until_ready()
    # If a node has started a cluster of its own, the others will lack its new keys.
    for host in cluster.processes:
        cluster.write(len(PREFIXES), host)
    check_keys(cluster)
    if (names := cluster.range_names()) not in promises.ranges:
        raise Failure(f"the ranges are {names}, instead of one of {promises.ranges}")
    cluster.check_nodes()
    if torn_files:
        raise Failure(f"files were not replaced atomically: {' '.join(torn_files)}")


def is_json(path: Path) -> bool:
    try:
        json.loads(path.read_bytes())
    except ValueError:
        return False
    return True


def repeats_recover(data: Path) -> bool:
    """Once `recover` has committed its files, starting the node must work just as well."""
    if not (data / "recovery").exists() and not (data / "before-recovery").exists():
        return True
    # The files decide, so that a replay makes the same choice.
    return Random(str(sorted(data.rglob("*")))).choice([True, False])


def recover(cluster: Cluster) -> None:
    result = cluster.cli(*cluster.promises.interrupted)
    if result.returncode:
        raise Failure(f"recover failed: {result.stderr}")
    cluster.promises.interrupted = []
    cluster.mark()


def check_keys(cluster: Cluster) -> None:
    keys = cluster.promises.keys
    for host in cluster.processes:
        if lost := [key for key, value in keys.items() if cluster.read(host, key) != value]:
            raise Failure(f"node {host} lost acknowledged writes: {' '.join(lost)}")


def check_backups(cluster: Cluster) -> None:
    for path in Path().glob("host*/**/*.backup"):
        result = cluster.cli("inspect", "--check", str(path))
        if result.returncode:
            raise Failure(f"the backup {path} is not whole: {result.stderr}")
    for path in map(Path, cluster.promises.backups):
        # A schedule may have replaced it with a newer one, whose name sorts later.
        if not any(found >= path for found in path.parent.glob("*.backup")):
            raise Failure(f"the backup {path} is missing")


def check_certificates(cluster: Cluster) -> None:
    """Trusts the first certificates that the node presents, and requires that they never change."""
    promises = cluster.promises

    def presented() -> str | None:
        try:
            return ssl.get_server_certificate((promises.address, BASE_PORT + 1))
        except OSError:
            return None

    certificate = cluster.wait_for("a TLS handshake", presented)
    ca = Path("host1/data/tls/ca.pem").read_text()
    if promises.ca and (ca, certificate) != (promises.ca, promises.certificate):
        raise Failure("the certificates have changed")
    promises.ca = ca
    promises.certificate = certificate
    cluster.mark()
