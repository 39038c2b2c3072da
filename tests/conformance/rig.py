"""What the judges share: programs, a cluster of the server that is judged, and waiting."""

import json
import os
import shutil
import subprocess
import sys
import time
import traceback
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path.append(str(HERE.parent / "launcher"))

import launcher

# Builds and logs are kept in the virtual environment, which is below target/.
WORK = Path(sys.prefix, "work")


def need(program):
    found = shutil.which(program) or shutil.which(program, path="/usr/sbin:/sbin")
    return found or sys.exit(f"{program} is not on the PATH; `cargo xtask conformance` installs it")


def enter(run, case):
    """The first process of a case's namespaces. When it exits, the kernel ends all others."""
    try:
        output(need("ip"), "link", "set", "lo", "up")
        run(case)
    except BaseException:
        traceback.print_exc()
        os._exit(1)
    # An ordinary exit would wait for the threads of client libraries.
    os._exit(0)


def output(*command, **options):
    """The standard output of a command, which must succeed."""
    done = subprocess.run(command, stdout=subprocess.PIPE, text=True, errors="replace", **options)
    if done.returncode:
        print(done.stdout)
    done.check_returncode()
    return done.stdout


def until(what, look, seconds=60):
    """Repeats `look` until it returns something true. A server may not be listening yet."""
    end, last = time.monotonic() + seconds, None
    while time.monotonic() < end:
        try:
            if last := look():
                return last
        except OSError as error:
            last = error
        time.sleep(0.05)
    raise TimeoutError(f"waited in vain for {what}; last seen: {last!r}")


def fetch(url, body=None):
    """The status and the text of the answer to a GET, or to a POST of `body` as JSON."""
    # Most cases never need this import, which takes as long as starting a node.
    from urllib.request import HTTPError, urlopen

    try:
        answer = urlopen(url, None if body is None else json.dumps(body).encode(), timeout=10)
    except HTTPError as error:
        answer = error
    with answer:
        return answer.status, answer.read().decode()


def gateway(endpoint, path, **request):
    return json.loads(fetch(f"http://{endpoint}/v3/{path}", request)[1])


def wait_until_ready(endpoints):
    """Until every member is healthy and lists all client URLs, which clients switch to."""

    def ready(endpoint):
        if fetch(f"http://{endpoint}/health")[0] != 200:
            return False
        members = gateway(endpoint, "cluster/member/list")["members"]
        listed = {url for member in members for url in member.get("clientURLs", [])}
        return listed == {f"http://{endpoint}" for endpoint in endpoints}

    until("the cluster", lambda: all(map(ready, endpoints)))


def leader(endpoints):
    """The endpoint of the leader."""

    def leads(endpoint):
        status = gateway(endpoint, "maintenance/status")
        return status.get("leader") == status["header"]["member_id"]

    return until("a leader", lambda: next(filter(leads, endpoints), None))


class Cluster(launcher.Cluster):
    """Members that are started as `etcd`; the first serves clients on port 2379.

    With a snapshot, they are a new cluster that is restored from it.
    """

    def __init__(self, size, *flags, snapshot=None):
        ours, name = os.environ["JUDGED_PROGRAM"], "restored" if snapshot else "first"
        token = f"--initial-cluster-token={name}"
        super().__init__("etcd", self.members_from(2379, size, name), [token, *flags])
        self.endpoints = [node.url.removeprefix("http://") for node in self.nodes]
        if snapshot and not ours:
            self.unpack(snapshot, token)
        self.start()
        wait_until_ready(self.endpoints)
        if snapshot and ours:
            output(ours, "restore", snapshot, "--endpoint", self.endpoints[0])

    def kill_leader(self):
        endpoint = leader(self.endpoints)
        next(node for node in self.nodes if node.url == f"http://{endpoint}").kill()
        self.endpoints.remove(endpoint)

    def etcdctl(self, *words):
        return output("etcdctl", "--endpoints", ",".join(self.endpoints), *words)
