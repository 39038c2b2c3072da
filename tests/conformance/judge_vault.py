"""Vault, from conda-forge: two servers with HA keep their secrets and their lock in three members."""

import json
import subprocess
from pathlib import Path
from urllib.request import Request, urlopen

from rig import Cluster, leader, need, output, until

# Each folder adds about 70 bytes to the key in the store, which so gets longer than 1 KiB.
DEEP = "/".join(f"folder{number}" for number in range(20))


class Vault:
    """A server, which is sealed at first."""

    def __init__(self, cluster, port):
        self.url, self.token = f"http://127.0.0.1:{port}", ""
        members = ",".join(f"http://{endpoint}" for endpoint in cluster.endpoints)
        config = {
            "storage": {"etcd": {"address": members, "ha_enabled": "true"}},
            "listener": {"tcp": {"address": f"127.0.0.1:{port}", "tls_disable": True}},
            "api_addr": self.url,
            "disable_mlock": True,
        }
        Path(f"{port}.json").write_text(json.dumps(config))
        self.process = subprocess.Popen(["vault", "server", f"-config={port}.json"])
        until("Vault", lambda: self.ask("sys/seal-status"))

    def ask(self, path, body=None):
        """The answer to a GET, or to a POST of `body`. A status above 399 raises an OSError."""
        data = None if body is None else json.dumps(body).encode()
        request = Request(f"{self.url}/v1/{path}", data, {"X-Vault-Token": self.token})
        with urlopen(request, timeout=30) as answer:
            return json.loads(answer.read() or "{}")

    def unseal(self, keys):
        self.token = keys["root_token"]
        assert not self.ask("sys/unseal", {"key": keys["keys"][0]})["sealed"]

    def wait_until_active(self):
        """A standby answers this with 429."""
        until("Vault to become active", lambda: self.ask("sys/health"))

    def write(self, path, text):
        until(f"a write of {path}", lambda: self.ask(f"secret/data/{path}", {"data": {"text": text}}))

    def read(self, path):
        return until(f"a read of {path}", lambda: self.ask(f"secret/data/{path}"))["data"]["data"]["text"]

    def kill(self):
        self.process.kill()
        self.process.wait()


def two_servers(cluster):
    """The active one, which has written a secret; the standby; and the keys that unseal them."""
    active, standby = Vault(cluster, 8200), Vault(cluster, 8210)
    keys = active.ask("sys/init", {"secret_shares": 1, "secret_threshold": 1})
    active.unseal(keys)
    active.wait_until_active()
    standby.unseal(keys)
    active.ask("sys/mounts/secret", {"type": "kv-v2"})
    active.write(DEEP, "before")
    assert standby.ask("sys/leader")["leader_address"] == active.url
    return active, standby, keys


def standby_takes_over_after_a_killed_leader_of_the_store():
    cluster = Cluster(3)
    active, standby, _ = two_servers(cluster)
    cluster.kill_leader()
    leader(cluster.endpoints)
    active.write("later", "after")
    assert standby.ask("sys/leader")["leader_address"] == active.url
    active.kill()
    standby.wait_until_active()
    assert (standby.read(DEEP), standby.read("later")) == ("before", "after")


def server_becomes_active_after_a_restore():
    """The snapshot has the lock of the old server, which must end with its lease."""
    cluster = Cluster(3)
    active, standby, keys = two_servers(cluster)
    output("etcdctl", "snapshot", "save", "vault.db")
    active.write(DEEP, "lost")
    for killed in active, standby, cluster:
        killed.kill()
    cluster = Cluster(3, snapshot="vault.db")
    new = Vault(cluster, 8220)
    new.unseal(keys)
    new.wait_until_active()
    assert new.read(DEEP) == "before"
    new.write(DEEP, "after")
    assert new.read(DEEP) == "after"


CASES = [standby_takes_over_after_a_killed_leader_of_the_store, server_becomes_active_after_a_restore]


def prepare():
    need("vault")
    return [case.__name__ for case in CASES]


def run(case):
    globals()[case]()
