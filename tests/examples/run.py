"""Extracts the programs in docs/use/programs.md, and runs them against three real nodes.

Usage: run.py RAFTWERK BUILD_DIRECTORY [LANGUAGE...]
"""

import contextlib
import os
import queue
import re
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path

PAGE = (Path(__file__).parents[2] / "docs/use/programs.md").read_text()
PAGE_PORTS = [7901, 7902, 7903]
TIMEOUT_SECONDS = 120
# Clients would otherwise send loopback requests to a configured proxy.
NO_PROXY = {name: value for name, value in os.environ.items() if "proxy" not in name.lower()}


def block(language):
    """The page's only code block in this language."""
    [text] = re.findall(rf"^```{language}\n(.*?)^```", PAGE, re.DOTALL | re.MULTILINE)
    return text


def build_python(source, directory):
    (directory / "app.py").write_text(source)
    return [sys.executable, directory / "app.py"]


def build_go(source, directory):
    # Debian 12 packages the client of etcd 3.4, which has an older import path.
    (directory / "main.go").write_text(source.replace("etcd/client/v3", "etcd/clientv3"))
    environment = os.environ | {"GO111MODULE": "off", "GOPATH": "/usr/share/gocode"}
    command = ["go", "build", "-o", "app", "main.go"]
    subprocess.run(command, cwd=directory, env=environment, check=True)
    return [directory / "app"]


def build_rust(source, directory):
    package = '[workspace]\n[package]\nname = "app"\nedition = "2024"\n'
    (directory / "Cargo.toml").write_text(package + block("toml"))
    (directory / "src").mkdir(exist_ok=True)
    (directory / "src/main.rs").write_text(source)
    command = ["cargo", "build", "--quiet", "--target-dir=target", "--config=profile.dev.debug=0"]
    subprocess.run(command, cwd=directory, check=True)
    return [directory / "target/debug/app"]


BUILDERS = {"python": build_python, "go": build_go, "rust": build_rust}


class Process:
    """A running program, which is killed at the end of its `with` block."""

    def __init__(self, *command):
        self.child = subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env=NO_PROXY)
        self.lines = queue.Queue()
        threading.Thread(target=self.read_lines, daemon=True).start()

    def read_lines(self):
        for line in self.child.stdout:
            self.lines.put(line.strip())
        self.lines.put("(end of output)")

    def next_line(self):
        return self.lines.get(timeout=TIMEOUT_SECONDS)

    def exit_code(self):
        return self.child.wait(TIMEOUT_SECONDS)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.child.kill()
        self.child.wait()


class Cluster:
    """Three nodes, which run until `stack` closes."""

    def __init__(self, program, ports, stack):
        self.program = program
        self.urls = [f"http://127.0.0.1:{port}" for port in ports]
        data = stack.enter_context(tempfile.TemporaryDirectory())
        members = ",".join(f"{number}={url}" for number, url in enumerate(self.urls, 1))
        for number, port in enumerate(ports, 1):
            flags = [f"--id={number}", f"--data={data}/{number}", f"--listen=127.0.0.1:{port}"]
            flags += [f"--initial-cluster={members}", f"--cluster={ports[0]:x}", "--disk-reserve=0"]
            # A shorter timeout would let a busy host depose the leader.
            flags += ["--election-ms-min=2000"]
            stack.enter_context(Process(program, "node", *flags))
        for url in self.urls:
            self.run("put", "ready", "yes", url=url)

    def run(self, *arguments, url=None):
        flags = [f"--endpoint={url or self.urls[0]}", f"--timeout={TIMEOUT_SECONDS}"]
        command = [self.program, *arguments, *flags]
        return subprocess.check_output(command, text=True, env=NO_PROXY).strip()


def check_config(cluster, app):
    """The watcher reports the current value, every change, and the deletion."""
    cluster.run("put", "app/config", "red")
    with Process(*app, "config") as watcher:
        assert watcher.next_line() == "config: red"
        cluster.run("put", "app/config", "green")
        cluster.run("put", "app/config", "blue")
        cluster.run("del", "app/config")
        for expected in ["config: green", "config: blue", "config:"]:
            assert watcher.next_line() == expected


def check_count(cluster, app):
    """Concurrent copies lose no increment, starting from a missing key."""
    with Process(*app, "count") as first, Process(*app, "count") as second:
        assert (first.exit_code(), second.exit_code()) == (0, 0)
    assert cluster.run("get", "app/counter") == "200"
    cluster.run("del", "app/counter")


def next_token(candidate):
    return int(candidate.next_line().removeprefix("leading with token "))


def check_lead(cluster, app, rival_app):
    """A paused leader is replaced, and cannot write after it resumes."""
    with Process(*app, "lead") as leader:
        old_token = next_token(leader)
        with Process(*rival_app, "lead") as rival:
            # The leader reports once a second, so these reports outlast its lease's TTL.
            for _ in range(7):
                assert next_token(leader) == old_token
            assert rival.lines.empty(), "two candidates lead at once"
            leader.child.send_signal(signal.SIGSTOP)
            new_token = next_token(rival)
            assert new_token > old_token
        # The rival has been killed, so it cannot overwrite a stale write.
        leader.child.send_signal(signal.SIGCONT)
        assert leader.exit_code() == 1
        assert cluster.run("get", "app/report") == str(new_token)


def free_ports():
    with contextlib.ExitStack() as stack:
        servers = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in PAGE_PORTS]
        return [server.getsockname()[1] for server in servers]


def main(program, build_directory, *languages):
    ports = free_ports()
    port_for = {str(old): str(new) for old, new in zip(PAGE_PORTS, ports)}
    apps = {}
    for language in languages or BUILDERS:
        directory = Path(build_directory, language).absolute()
        directory.mkdir(parents=True, exist_ok=True)
        source = re.sub(r"\b790\d\b", lambda port: port_for[port[0]], block(language))
        apps[language] = BUILDERS[language](source, directory)
    names = list(apps)
    with contextlib.ExitStack() as stack:
        cluster = Cluster(program, ports, stack)
        # Each program competes with the next language's, to show that their elections interoperate.
        for language, rival in zip(names, names[1:] + names[:1]):
            start = time.monotonic()
            check_config(cluster, apps[language])
            check_count(cluster, apps[language])
            check_lead(cluster, apps[language], apps[rival])
            print(f"{language}: passed in {time.monotonic() - start:.0f} s", flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
