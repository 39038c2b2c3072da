"""Controls a throwaway Compose project, and calls its nodes through their published ports."""

from __future__ import annotations

import base64
import http.client
import json
import os
import ssl
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
# Not the default name, so that the user's volumes are never removed.
NAME = "raftwerk-sequences"
TIMEOUT_SECONDS = 120


class Rejected(Exception):
    """A node responded with an error status."""

    def __init__(self, status: int, body: bytes):
        super().__init__(f"{status} {body.decode()}")
        self.status = status


# The errors to expect while nodes stop, start and elect a leader.
UNAVAILABLE = (OSError, http.client.HTTPException, Rejected)


def wait_until(description: str, condition) -> None:
    deadline = time.monotonic() + TIMEOUT_SECONDS
    last_error = None
    while time.monotonic() < deadline:
        try:
            if condition():
                return
        except UNAVAILABLE as error:
            last_error = error
        time.sleep(0.2)
    raise AssertionError(f"timed out waiting until {description} (last error: {last_error})")


@contextmanager
def external_volumes(*names: str) -> Iterator[None]:
    """Provides empty volumes that Compose neither creates nor removes."""
    volumes = [f"{NAME}_{name}" for name in names]
    remove = ["docker", "volume", "rm", "--force", *volumes]
    subprocess.run(remove, check=True)
    for volume in volumes:
        subprocess.run(["docker", "volume", "create", volume], check=True)
    try:
        yield
    finally:
        subprocess.run(remove, check=True)


class Project:
    """Starts without data, and removes its containers and volumes on exit."""

    def __init__(self, directory: str, image: str, **variables: str):
        self.directory = ROOT / directory
        self.variables = {"RAFTWERK_IMAGE": image, "NODES": "3", **variables}
        self.tls: ssl.SSLContext | None = None
        self.login: str | None = None

    def __enter__(self) -> Project:
        self.compose("down --volumes --timeout 0")
        return self

    def __exit__(self, error_type, *_) -> None:
        if error_type:
            print(self.compose("logs --tail 40").decode())
        self.compose("down --volumes --timeout 0")

    def compose(self, line: str, stdin: bytes = b"", **variables: str) -> bytes:
        result = self.try_compose(line, stdin, **variables)
        assert result.returncode == 0, f"docker compose {line}: {result.stderr.decode()}"
        return result.stdout

    def try_compose(
        self, line: str, stdin: bytes = b"", **variables: str
    ) -> subprocess.CompletedProcess:
        return subprocess.run(
            ["docker", "compose", "--project-name", NAME, *line.split()],
            cwd=self.directory,
            env={**os.environ, **self.variables, **variables},
            input=stdin,
            capture_output=True,
            timeout=TIMEOUT_SECONDS,
        )

    def request(self, node: int, method: str, path: str, body: str | None = None) -> bytes:
        address = f"127.0.0.1:{7900 + node}"
        if self.tls:
            connection = http.client.HTTPSConnection(address, timeout=7, context=self.tls)
        else:
            connection = http.client.HTTPConnection(address, timeout=7)
        headers = {}
        if self.login:
            headers["Authorization"] = "Basic " + base64.b64encode(self.login.encode()).decode()
        try:
            connection.request(method, path, body, headers)
            response = connection.getresponse()
            content = response.read()
        finally:
            connection.close()
        if response.status >= 300:
            raise Rejected(response.status, content)
        return content

    def get(self, node: int, path: str):
        return json.loads(self.request(node, "GET", path))

    def members(self, node: int = 1) -> dict[int, str]:
        """Maps each member's ID to its kind, such as `voter`."""
        return {member["id"]: member["kind"] for member in self.get(node, "/v1/cluster")["members"]}

    def wait_for_size(self, size: int) -> None:
        """Waits until the cluster has exactly `size` members, and all are ready voters."""

        def has_size(node: int) -> bool:
            self.request(node, "GET", "/readyz")
            return list(self.members(node).values()) == ["voter"] * size

        wait_until(f"{size} nodes vote", lambda: all(map(has_size, range(1, size + 1))))

    def wait_until_healthy(self, size: int) -> None:
        """Waits until the image's health check has passed in `size` containers."""
        wait_until(
            f"{size} containers are healthy",
            lambda: self.compose("ps --format {{.Health}}").split() == [b"healthy"] * size,
        )
