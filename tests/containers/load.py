"""A write load that remembers every acknowledged write."""

from __future__ import annotations

import itertools
import threading

from project import UNAVAILABLE, Project, wait_until

PAUSE_SECONDS = 0.05


class Load:
    """Runs one writer per node. Every write has a new key, whose value is the key itself."""

    def __init__(self, project: Project, writers: int = 5):
        self.project = project
        self.acknowledged: list[str] = []
        self.stopped = threading.Event()
        nodes = range(1, writers + 1)
        self.writers = [threading.Thread(target=self.write, args=[node]) for node in nodes]

    def __enter__(self) -> Load:
        for writer in self.writers:
            writer.start()
        return self

    def __exit__(self, *_) -> None:
        self.stopped.set()
        for writer in self.writers:
            writer.join()

    def write(self, node: int) -> None:
        for number in itertools.count():
            key = f"load/{node}/{number}"
            try:
                self.project.request(node, "PUT", f"/v1/kv/{key}", key)
                self.acknowledged.append(key)
            except UNAVAILABLE:
                pass
            if self.stopped.wait(PAUSE_SECONDS):
                return

    def wait_for_quorum(self) -> None:
        # Each writer may still record one write from before this call.
        goal = len(self.acknowledged) + 2 * len(self.writers)
        wait_until("new writes are acknowledged", lambda: len(self.acknowledged) >= goal)

    def check(self, size: int) -> None:
        """Checks that each node's own replica has every write acknowledged so far."""
        expected = set(self.acknowledged)
        for node in range(1, size + 1):
            lost = expected - self.stored_keys(node)
            assert not lost, f"node{node} lacks {len(lost)} writes, such as {min(lost)}"

    def stored_keys(self, node: int, prefix: str = "load/") -> set[str]:
        keys = set()
        first_page = f"/v1/kv?prefix={prefix}&limit=1000&read=follower"

        def read_all_pages() -> bool:
            keys.clear()
            path = first_page
            while True:
                page = self.project.get(node, path)
                keys.update(item["key"] for item in page["items"] if item["value"] == item["key"])
                if not page["more"]:
                    return True
                path = f"{first_page}&next={page['next']}"

        wait_until(f"node{node} lists its keys", read_all_pages)
        return keys
