"""Drives real nodes, and keeps track of what they have promised to their clients.

The working directory has one directory per host. Logs go to its parent, outside the model.
"""

from __future__ import annotations

import hashlib
import http.client
import json
import os
import re
import signal
import ssl
import subprocess
import time
from base64 import b64encode
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Callable, TypeVar

# Each scenario has a loopback address of its own, so the ports can be fixed.
BASE_PORT = 17_870
TIMEOUT_SECONDS = 180
FLAGS = (
    *("--snapshot-keep=1", "--disk-reserve=0", "--log-format=json"),
    *("--keep-size", "--autopilot-stable-ms=500", "--autopilot-dead-ms=1h"),
)
# This is a variable, so that a node's flags can override it.
ENVIRONMENT = {"RAFTWERK_SNAPSHOT_ENTRIES": "12"}
# One prefix for `main`, and one for each half of the range u..v.
PREFIXES = ("a", "u1", "u9")
# A power cut is not damage, so a node must not report any.
ALARM = re.compile(r'(?im)^.*("level":"error"|panicked|suspect|corrupt|damaged|lost its data).*')

T = TypeVar("T")


class Failure(Exception):
    """The nodes broke a promise, or did not respond in time."""


@dataclass
class Promises:
    """Everything that a restart needs to know about the time before the cut."""

    address: str
    # The flags of each node that is meant to run, by its host's number as a string.
    nodes: dict[str, list[str]] = field(default_factory=dict)
    # The digest of each acknowledged value, or None for a deleted key.
    keys: dict[str, str | None] = field(default_factory=dict)
    # The sorted names of the ranges. During a change, both the old and the new list are allowed.
    ranges: list[list[str]] = field(default_factory=lambda: [[]])
    # Backups that were reported as written.
    backups: list[str] = field(default_factory=list)
    # The old files that `recover` or a rejoin has set aside.
    archived: list[str] = field(default_factory=list)
    # A `restore` or `recover` command that has not returned yet.
    interrupted: list[str] = field(default_factory=list)
    # The CA that clients trust, and the certificate for which a browser has an exception.
    ca: str | None = None
    certificate: str | None = None
    uses_tls: bool = False
    login: str | None = None


def digest(value: bytes) -> str:
    return hashlib.sha256(value).hexdigest()[:12]


class Cluster:
    def __init__(self, binary: str, promises: Promises) -> None:
        self.binary = binary
        self.promises = promises
        self.processes: dict[int, subprocess.Popen] = {}
        self.marks: int | None = None

    def allow_cuts(self) -> None:
        """Ends the setup of a scenario. The power can be cut from here on."""
        self.marks = os.open("../marks", os.O_WRONLY | os.O_CREAT)
        self.mark()

    def mark(self) -> None:
        """Writes the promises to a file, which places them among the nodes' calls in the trace."""
        if self.marks is not None:
            os.write(self.marks, json.dumps(asdict(self.promises)).encode() + b"\n")

    def endpoint(self, host: int) -> str:
        scheme = "https" if self.promises.uses_tls else "http"
        return f"{scheme}://{self.promises.address}:{BASE_PORT + host}"

    def start(self, host: int, *flags: str) -> None:
        self.promises.nodes[str(host)] = list(flags)
        self.mark()
        command = [self.binary, "node", f"--data=host{host}/data", *FLAGS, *flags]
        with open(f"../host{host}.log", "a") as log:
            self.processes[host] = subprocess.Popen(
                [*command, f"--listen={self.endpoint(host)}"], env=ENVIRONMENT, stderr=log
            )

    def kill(self, *hosts: int) -> None:
        for host in hosts:
            process = self.processes.pop(host)
            if process.poll() is None:
                # SIGKILL alone could hide the result of a running call from the trace.
                process.send_signal(signal.SIGSTOP)
                os.waitid(os.P_PID, process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
                # strace exits if a thread dies while it handles the stop. It has handled that by
                # the time that it lets a later call finish.
                Path(os.devnull).write_text("barrier")
                process.kill()
                process.wait()

    def log(self, host: int) -> str:
        return Path(f"../host{host}.log").read_text(errors="replace")

    def check_nodes(self) -> None:
        for host, process in self.processes.items():
            if process.poll() is not None:
                last_line = self.log(host).rstrip().rpartition("\n")[2]
                raise Failure(f"node {host} exited: {last_line}")
            if alarm := ALARM.search(self.log(host)):
                raise Failure(f"node {host} raised an alarm: {alarm[0]}")

    def wait_for(self, what: str, condition: Callable[[], T]) -> T:
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while not (result := condition()):
            self.check_nodes()
            if time.monotonic() > deadline:
                raise Failure(f"timed out waiting for {what}")
            time.sleep(0.1)
        return result

    def request(self, host: int, method: str, path: str, body: bytes = b"") -> tuple[int, bytes]:
        """Returns the status and the body. The status is 0 if there was no response."""
        address = (self.promises.address, BASE_PORT + host)
        headers = {}
        if self.promises.login:
            headers["Authorization"] = f"Basic {b64encode(self.promises.login.encode()).decode()}"
        if self.promises.uses_tls:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            context.load_verify_locations(cadata=self.promises.ca)
            connection = http.client.HTTPSConnection(*address, context=context)
        else:
            connection = http.client.HTTPConnection(*address)
        try:
            connection.request(method, path, body, headers)
            response = connection.getresponse()
            return response.status, response.read()
        except ssl.SSLCertVerificationError as error:
            raise Failure(f"clients no longer trust node {host}: {error}") from error
        except (OSError, http.client.HTTPException):
            return 0, b""
        finally:
            connection.close()

    def send(self, host: int, method: str, path: str, body: bytes = b"") -> bytes | None:
        """Repeats a request until it has a definite result. Returns None for a missing key."""

        def attempt() -> tuple[int, bytes] | None:
            status, response = self.request(host, method, path, body)
            if status == 200 or (status == 404 and method == "GET"):
                return status, response
            print(f"{method} {path} at node {host}: {status} {response.decode()}", flush=True)
            return None

        status, response = self.wait_for(f"{method} {path} at node {host}", attempt)
        return response if status == 200 else None

    def get_json(self, path: str) -> dict:
        return json.loads(self.send(min(self.processes), "GET", path))

    def wait_until_ready(self) -> None:
        for host in self.processes:
            self.send(host, "GET", "/readyz")

    def write(self, count: int, host: int | None = None, padding: int = 0) -> None:
        """Writes new keys, with each of the prefixes in turn."""
        for _ in range(count):
            number = len(self.promises.keys)
            key = f"{PREFIXES[number % len(PREFIXES)]}-{number}"
            value = key.encode() + b"." * padding
            self.send(host or min(self.processes), "PUT", f"/v1/kv/{key}", value)
            self.promises.keys[key] = digest(value)
            self.mark()

    def read(self, host: int, key: str) -> str | None:
        """The digest of the value in this host's own replica, if it has one."""
        value = self.send(host, "GET", f"/v1/kv/{key}?read=follower")
        return None if value is None else digest(value)

    def range_names(self) -> list[str]:
        def settled_map() -> dict | None:
            range_map = self.get_json("/v1/ranges")["map"]
            return None if range_map.get("hand_over") else range_map

        ranges = self.wait_for("the key migration to end", settled_map)["ranges"]
        return sorted(found["name"] for found in ranges)

    def cli(self, *arguments: str) -> subprocess.CompletedProcess:
        command = [self.binary, *arguments]
        try:
            return subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT_SECONDS)
        except subprocess.TimeoutExpired as error:
            raise Failure(f"timed out waiting for `{' '.join(arguments)}`") from error

    def try_run(self, *arguments: str) -> bool:
        endpoint = self.endpoint(min(self.processes))
        result = self.cli(*arguments, f"--endpoint={endpoint}", "--timeout=60s")
        print(f"{' '.join(arguments)}: {result.returncode} {result.stderr}", flush=True)
        return result.returncode == 0

    def run(self, *arguments: str) -> None:
        """Runs a command that is safe to repeat, which an election can make necessary."""
        self.wait_for(f"`{' '.join(arguments)}` to succeed", lambda: self.try_run(*arguments))

    def restore(self, file: str) -> None:
        """Restores a backup, unless an earlier attempt has finished and so left its keys."""

        def is_restored() -> bool:
            endpoint = self.endpoint(min(self.processes))
            result = self.cli("restore", file, f"--endpoint={endpoint}", "--timeout=60s")
            print(f"restore {file}: {result.returncode} {result.stderr}", flush=True)
            return result.returncode == 0 or "already has keys" in result.stderr

        self.wait_for(f"the restore of {file}", is_restored)
