"""Starts, pauses and kills the members of a cluster, for all suites that are written in Python.

Members get etcd's flags, which `raftwerk node` takes too. The tests in Rust have the crate beside
this file.
"""

import os
import signal
import subprocess
from pathlib import Path


class Member:
    """A process with a data directory. Its addresses stay while it is down."""

    def __init__(self, name: str | int, data: Path, url: str, peer_url: str) -> None:
        self.name, self.data, self.url, self.peer_url = name, data, url, peer_url
        self.command: list[str] = []
        self.process: subprocess.Popen | None = None

    def start(self, **options: object) -> None:
        """Runs its command, with these options of `Popen`."""
        self.process = subprocess.Popen(self.command, stdin=subprocess.PIPE, **options)

    def runs(self) -> bool:
        return self.process is not None and self.process.poll() is None

    def kill(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()
            self.process.stdin.close()

    def freeze(self) -> None:
        self.process.send_signal(signal.SIGSTOP)
        os.waitpid(self.process.pid, os.WUNTRACED)

    def thaw(self) -> None:
        self.process.send_signal(signal.SIGCONT)


class Cluster:
    """Members that run one program, with the same further flags."""

    def __init__(self, program: str | Path, nodes: list[Member], flags: list[str]) -> None:
        self.program, self.nodes, self.more_flags = program, nodes, flags

    @staticmethod
    def members_from(port: int, size: int, data: str, scheme: str = "http") -> list[Member]:
        """Members on fixed ports, for a network namespace of their own."""
        return [
            Member(
                f"m{n}",
                Path(f"{data}-{n}"),
                f"{scheme}://127.0.0.1:{port + 10 * n}",
                f"{scheme}://127.0.0.1:{port + 10 * n + 1}",
            )
            for n in range(size)
        ]

    def initial_cluster(self) -> str:
        return ",".join(f"{node.name}={node.peer_url}" for node in self.nodes)

    def identity(self, node: Member) -> list[str]:
        """The flags that `etcdutl snapshot restore` shares with a member."""
        return [
            f"--name={node.name}",
            f"--data-dir={node.data}",
            f"--initial-cluster={self.initial_cluster()}",
            f"--initial-advertise-peer-urls={node.peer_url}",
        ]

    def flags(self, node: Member, joins: bool) -> list[str]:
        return [
            *self.identity(node),
            f"--listen-client-urls={node.url}",
            f"--advertise-client-urls={node.url}",
            f"--listen-peer-urls={node.peer_url}",
            *(["--initial-cluster-state=existing"] if joins else []),
        ]

    def launch(self, node: Member, joins: bool = False) -> None:
        node.command = [self.program, *self.flags(node, joins), *self.more_flags]
        node.start()

    def start(self) -> None:
        for node in self.nodes:
            self.launch(node)

    def kill(self) -> None:
        for node in self.nodes:
            node.kill()

    def unpack(self, snapshot: str | Path, *flags: str) -> None:
        """Makes the data directories of etcd's members from a snapshot."""
        for node in self.nodes:
            restore = ["etcdutl", "snapshot", "restore", snapshot, *self.identity(node), *flags]
            subprocess.run(restore, check=True)
