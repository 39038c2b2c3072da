"""Checks that a thread syncs a rename's directories before it does anything else.

Restarts cannot prove this. A later fsync of the same directory soon covers the rename, and a node
can start from an outdated copy of most JSON files.
"""

from __future__ import annotations

import posixpath
from collections.abc import Iterable

from filesystem import kind_of
from strace import Event

# A removed node moves all its files here, and then syncs once. The next start repeats a lost move.
BATCHED_DIRECTORIES = {"host*/data/before-removal.new"}


def unsynced_renames(events: Iterable[Event]) -> set[str]:
    """The kinds of file that were renamed without an fsync. A killed thread is not blamed."""
    unsynced = set()
    # By thread: the target of its last rename, and the directories that it has yet to sync.
    pending: dict[str, tuple[str, set[str]]] = {}
    for event in events:
        target, directories = pending.get(event.thread, ("", set()))
        if event.method == "start_sync":
            directories.discard(event.path)
        elif event.method != "finish_sync" and directories:
            unsynced.add(kind_of(target))
            directories.clear()
        if event.method == "rename" and event.is_certain:
            (target,) = event.arguments
            if kind_of(posixpath.dirname(target)) not in BATCHED_DIRECTORIES:
                pending[event.thread] = (target, set(map(posixpath.dirname, (event.path, target))))
    return unsynced
