"""Extracts the programs in docs/use/programs.md, and runs them against three real nodes.

Usage: run.py RAFTWERK BUILD_DIRECTORY [LANGUAGE...]
"""

import contextlib
import http.server
import json
import os
import queue
import re
import shutil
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


def blocks(language):
    return re.findall(rf"^```{language}\n(.*?)^```", PAGE, re.DOTALL | re.MULTILINE)


def block(language):
    """The page's first code block in this language."""
    return blocks(language)[0]


def build_node(source, directory):
    (directory / "package.json").write_text('{"dependencies": {"etcd3": "1.1.2"}}')
    command = ["npm", "install", "--silent", "--ignore-scripts", "--no-audit"]
    subprocess.run(command, cwd=directory, check=True)
    (directory / "app.mjs").write_text(source)
    return ["node", directory / "app.mjs"]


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


BUILDERS = {"js": build_node, "python": build_python, "go": build_go, "rust": build_rust}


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

    def __init__(self, program, ports, stack, extra_flags=()):
        self.program = program
        self.stack = stack
        self.commands = []
        self.urls = [f"http://127.0.0.1:{port}" for port in ports]
        data = stack.enter_context(tempfile.TemporaryDirectory())
        members = ",".join(f"{number}={url}" for number, url in enumerate(self.urls, 1))
        for number, port in enumerate(ports, 1):
            flags = [f"--id={number}", f"--data={data}/{number}", f"--listen=127.0.0.1:{port}"]
            flags += [f"--initial-cluster={members}", f"--cluster={ports[0]:x}", "--disk-reserve=0"]
            # A shorter timeout would let a busy host depose the leader.
            flags += ["--election-ms-min=2000"]
            self.commands.append([program, "node", *flags, *extra_flags])
        self.nodes = [stack.enter_context(Process(*command)) for command in self.commands]
        for url in self.urls:
            self.run("put", "ready", "yes", url=url)

    def kill(self, index):
        self.nodes[index].child.kill()
        self.nodes[index].exit_code()

    def restart(self, index):
        self.nodes[index] = self.stack.enter_context(Process(*self.commands[index]))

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


def check_fixture(program, directory):
    """The fixture's test passes, and leaves no data behind."""
    (directory / "app.test.mjs").write_text(blocks("js")[1])
    with tempfile.TemporaryDirectory() as scratch:
        path = f"{Path(program).absolute().parent}:{os.environ['PATH']}"
        environment = NO_PROXY | {"PATH": path, "TMPDIR": scratch}
        command = ["node", "--test", "app.test.mjs"]
        subprocess.run(command, cwd=directory, env=environment, check=True, timeout=TIMEOUT_SECONDS)
        assert not os.listdir(scratch)


# Answers the page's prompt, and reports what the page shows.
OBSERVER = """<body><script>
window.prompt = () => "ada:grün";
const text = (id) => document.getElementById(id)?.textContent;
(async () => {
  for (;;) {
    await fetch("/", { method: "POST", body: JSON.stringify([text("state"), text("flags")]) });
    await new Promise((resolve) => setTimeout(resolve, 100));
  }
})();
</script>"""


class Site(http.server.BaseHTTPRequestHandler):
    """Serves the server's `page`, and collects the observer's `reports`."""

    def do_GET(self):
        self.send_response(200)
        self.send_header("Content-Type", "text/html; charset=utf-8")
        self.end_headers()
        self.wfile.write(self.server.page.encode())

    def do_POST(self):
        self.server.reports.put(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
        self.send_response(204)
        self.end_headers()

    def log_message(self, *_):
        pass


def open_browser(url, stack):
    names = ["chromium", "chromium-browser", "google-chrome", "google-chrome-stable"]
    browser = os.environ.get("CHROMIUM") or next(filter(shutil.which, names))
    profile = stack.enter_context(tempfile.TemporaryDirectory(ignore_cleanup_errors=True))
    flags = ["--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-sync"]
    flags += ["--disable-background-networking", "--disable-component-update", "--log-level=3"]
    # Without a debugging port, a headless browser exits once the page has loaded.
    flags += ["--remote-debugging-port=0", f"--user-data-dir={profile}"]
    flags += ["--no-sandbox"] if os.geteuid() == 0 else []
    stack.enter_context(Process(browser, *flags, url))


def check_page(program, stack):
    """The page follows a prefix through a failover and a quorum outage, until its user is gone."""
    site = stack.enter_context(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Site))
    origin = f"http://localhost:{site.server_port}"
    ports = free_ports()
    cluster = Cluster(program, ports, stack, [f"--console-urls={origin}"])
    page = re.sub(r"\b78(78|79|80)\b", lambda port: str(ports[int(port[1]) - 78]), block("html"))
    site.page, site.reports = OBSERVER + page, queue.Queue()
    threading.Thread(target=site.serve_forever, daemon=True).start()

    def wait_for(state, flags):
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while True:
            shown, text = site.reports.get(timeout=TIMEOUT_SECONDS)
            if shown and re.search(state, shown) and json.loads(text or "{}") == flags:
                return
            assert time.monotonic() < deadline, f"waiting for {state}, but got {shown}: {text}"

    def as_root(*arguments):
        cluster.run(*arguments, "--user=root:secret", url=",".join(cluster.urls))

    # More keys than one page holds.
    flags = {f"flags/{number}": "on" for number in range(101)}
    for key, value in flags.items():
        cluster.run("put", key, value)
    for change in [
        "add-user root secret",
        "grant root root",
        "add-user ada grün",
        "add-role flags",
        "permit flags read flags/ --prefix",
        "grant ada flags",
        "enable",
    ]:
        cluster.run("access", *change.split())
    as_root("transfer", "1")
    open_browser(origin, stack)
    wait_for("Live", flags)

    cluster.kill(0)
    as_root("del", "flags/0")
    del flags["flags/0"]
    wait_for("Live", flags)

    cluster.kill(1)
    wait_for("Reconnecting", flags)
    cluster.restart(0)
    as_root("put", "flags/1", "off")
    wait_for("Live", flags | {"flags/1": "off"})

    as_root("access", "delete-user", "ada")
    wait_for("password", {})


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
    if "js" in apps:
        check_fixture(program, Path(build_directory, "js"))
        with contextlib.ExitStack() as stack:
            check_page(program, stack)
        print("the test fixture and the web page passed", flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
