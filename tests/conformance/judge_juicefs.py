"""JuiceFS with its metadata in three members, and its data in a folder."""

import json
import os
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from rig import Cluster, fetch, gateway, leader, output, until, wait_until_ready

JUICEFS = ["juicefs", "--no-agent"]
CLIENT = ["--no-usage-report", "--cache-dir", "memory"]


class Play:
    """Three nodes under `raftwerk play`."""

    PAGE = "http://127.0.0.1:7878"

    def __init__(self, program):
        subprocess.Popen([program, "play", "--nodes", "3", "--no-open"])
        url = f"{self.PAGE}/v1/cluster/members"
        members = until("the nodes", lambda: json.loads(fetch(url)[1]).get("members"))
        self.endpoints = [member["url"].removeprefix("http://") for member in members]
        wait_until_ready(self.endpoints)

    def kill_leader(self):
        """Sends what the page sends for a click on Crash."""
        endpoint = leader(self.endpoints)
        node = int(gateway(endpoint, "maintenance/status")["header"]["member_id"])
        _, answer = fetch(f"{self.PAGE}/v1/chaos?everywhere=true", {"fault": "crash", "node": node})
        assert f"node {node}: killed process" in answer, answer
        self.endpoints.remove(endpoint)


def formatted(cluster):
    url = f"etcd://{','.join(cluster.endpoints)}/jfs"
    output(*JUICEFS, "format", "--bucket", Path("objects").absolute(), url, "judge")
    return url


def mounted(url, name):
    folder = Path(name).absolute()
    subprocess.Popen([*JUICEFS, "mount", "--no-syslog", *CLIENT, url, folder])
    until("the mount", folder.is_mount)
    return folder


def dumped(url, file):
    output(*JUICEFS, "dump", url, file)
    return json.loads(Path(file).read_text())["FSTree"]


def count_files(tree):
    below = tree.get("entries", {}).values()
    return (tree["attr"]["type"] == "regular") + sum(map(count_files, below))


def metadata_test():
    url = formatted(Cluster(3))
    output(*JUICEFS, "mdtest", *CLIENT, "--threads", "4", url, "/test")
    output(*JUICEFS, "fsck", url)
    output(*JUICEFS, "gc", url)
    tree = dumped(url, "first.json")
    # Each of 4 threads makes 10 files in each of 13 folders.
    assert count_files(tree) == 520
    copy = url.replace("/jfs", "/copy")
    output(*JUICEFS, "load", copy, "first.json")
    assert dumped(copy, "second.json") == tree


def mount_stays_writable_while_the_leader_is_killed():
    program = os.environ["JUDGED_PROGRAM"]
    cluster = Play(program) if program else Cluster(3)
    url = formatted(cluster)
    folder, stop = mounted(url, "first"), threading.Event()
    written, failed = [], []

    def write():
        while not stop.is_set():
            name = str(len(written) + len(failed))
            try:
                (folder / name).write_text(name * 100)
                written.append(name)
            except OSError as error:
                failed.append(error)

    def more_files():
        goal = len(written) + 50
        until("50 more files", lambda: len(written) >= goal)

    writer = ThreadPoolExecutor().submit(write)
    more_files()
    assert not failed, failed
    cluster.kill_leader()
    more_files()
    stop.set()
    writer.result()
    print(f"{len(written)} files were written; failures: {failed}")
    # JuiceFS does not repeat a transaction whose answer is lost: the file in progress may fail.
    assert len(failed) <= 1
    # A second mount has no cache, so it shows what the remaining members have stored.
    second = mounted(url, "second")
    for name in written:
        assert (second / name).read_text() == name * 100, name
    output(*JUICEFS, "fsck", url)


def prepare():
    return [metadata_test.__name__, mount_stays_writable_while_the_leader_is_killed.__name__]


def run(case):
    globals()[case]()
