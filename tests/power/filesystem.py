"""A model of a file system, which computes what a power cut can leave on the disk.

Data is durable after an fsync of its file, and a name after an fsync of its directory. An fsync
covers only the changes that were complete when it started. For example, replacing a file:

    create a.new, write    `a.new` may be missing, empty, or lack some of its blocks
    fsync a.new            `a.new` may be missing, but is whole otherwise
    rename a.new to a      `a` is the old file or the new one
    fsync the directory    `a` is the new file

A rename is atomic, and one between directories is durable once both are synced. Changes to one
name reach the disk in order. Changes to different names do not.
"""

from __future__ import annotations

import posixpath
import re
from dataclasses import dataclass, field
from enum import Enum
from pathlib import Path
from random import Random
from typing import Optional

BLOCK_BYTES = 4096

# The content of each path, with parents first. A directory has none.
Files = dict[str, Optional[bytes]]


class Survivors(Enum):
    """Which unsynced changes reach the disk."""

    NONE = "none"
    NAMES = "names"
    RANDOM = "random"
    ALL = "all"


@dataclass(eq=False)
class Inode:
    is_directory: bool
    children: dict[str, Inode] = field(default_factory=dict)
    data: bytes = b""
    synced_data: bytes = b""
    version: int = 0
    synced_version: int = 0

    def replace_data(self, data: bytes) -> None:
        self.data = data
        self.version += 1

    def data_after_cut(self, survivors: Survivors, random: Random) -> bytes:
        if survivors is not Survivors.RANDOM:
            return self.data if survivors is Survivors.ALL else self.synced_data
        versions = [self.data, self.synced_data]
        length = len(random.choice(versions))
        blocks = (
            random.choice(versions)[start : start + BLOCK_BYTES].ljust(BLOCK_BYTES, b"\0")
            for start in range(0, length, BLOCK_BYTES)
        )
        return b"".join(blocks)[:length]


# A directory, and a name in it.
Entry = tuple[Inode, str]


@dataclass
class NameChange:
    """A creation has no source, a removal has no target, and a rename has both."""

    inode: Inode
    source: Entry | None
    target: Entry | None
    unsynced_directories: set[Inode] = field(default_factory=set)

    def entries(self) -> set[Entry]:
        return {entry for entry in (self.source, self.target) if entry}


class FileSystem:
    """Paths are relative to the root, which is the empty path."""

    def __init__(self, files: Files, ignored_kind: str | None = None) -> None:
        """Starts with `files` on the disk. An fsync of the `ignored_kind` has no effect."""
        self.root = Inode(is_directory=True)
        self.ignored_kind = ignored_kind
        self.changes: list[NameChange] = []
        self.running_syncs: dict[str, tuple[Inode, bytes, int, int]] = {}
        for path, data in files.items():
            self.create(path, is_directory=data is None)
            inode = self.find(path)
            inode.data = inode.synced_data = data or b""
            self.changes[-1].unsynced_directories.clear()

    def find(self, path: str) -> Inode | None:
        inode = self.root
        for name in filter(None, path.split("/")):
            inode = inode and inode.children.get(name)
        return inode

    def existing(self, path: str) -> Inode:
        if not (inode := self.find(path)):
            raise FileNotFoundError(path)
        return inode

    def create(self, path: str, is_directory: bool) -> None:
        if not self.find(path):
            self.change_name(Inode(is_directory), None, path)

    def rename(self, path: str, target: str) -> None:
        self.change_name(self.existing(path), path, target)

    def remove(self, path: str) -> None:
        self.change_name(self.existing(path), path, None)

    def change_name(self, inode: Inode, source: str | None, target: str | None) -> None:
        def entry(path: str | None) -> Entry | None:
            return path and (self.existing(posixpath.dirname(path)), posixpath.basename(path))

        change = NameChange(inode, entry(source), entry(target))
        change.unsynced_directories = {directory for directory, _ in change.entries()}
        if change.source:
            del change.source[0].children[change.source[1]]
        if change.target:
            change.target[0].children[change.target[1]] = inode
        self.changes.append(change)

    # An open file can be written and synced after its removal, so these accept a missing path.

    def truncate(self, path: str, length: int) -> None:
        if inode := self.find(path):
            inode.replace_data(inode.data[:length].ljust(length, b"\0"))

    def write(self, path: str, offset: int, data: bytes) -> None:
        if inode := self.find(path):
            before = inode.data[:offset].ljust(offset, b"\0")
            inode.replace_data(before + data + inode.data[offset + len(data) :])

    def start_sync(self, path: str, thread: str) -> None:
        inode = self.find(path)
        if inode and kind_of(path) != self.ignored_kind:
            self.running_syncs[thread] = (inode, inode.data, inode.version, len(self.changes))

    def finish_sync(self, _path: str, thread: str) -> None:
        if thread not in self.running_syncs:
            return
        inode, data, version, change_count = self.running_syncs.pop(thread)
        if version > inode.synced_version:
            inode.synced_data = data
            inode.synced_version = version
        if inode.is_directory:
            for change in self.changes[:change_count]:
                change.unsynced_directories.discard(inode)

    def after_cut(self, survivors: Survivors, seed: int = 0) -> Files:
        random = Random(seed)
        directories: dict[Inode, dict[str, Inode]] = {}
        for change in self.surviving_changes(survivors, random):
            if change.source:
                del directories[change.source[0]][change.source[1]]
            if change.target:
                directories.setdefault(change.target[0], {})[change.target[1]] = change.inode
        files: Files = {}

        def visit(directory: Inode, prefix: str) -> None:
            for name, inode in sorted(directories.get(directory, {}).items()):
                if inode.is_directory:
                    files[prefix + name] = None
                    visit(inode, f"{prefix}{name}/")
                else:
                    files[prefix + name] = inode.data_after_cut(survivors, random)

        visit(self.root, "")
        return files

    def surviving_changes(self, survivors: Survivors, random: Random) -> list[NameChange]:
        chance = {Survivors.NONE: 0, Survivors.RANDOM: 0.5}.get(survivors, 1)
        surviving = []
        changed_later: set[Entry] = set()
        for change in reversed(self.changes):
            is_required = not change.unsynced_directories or change.entries() & changed_later
            if is_required or random.random() < chance:
                surviving.append(change)
                changed_later |= change.entries()
        return surviving[::-1]


def kind_of(path: str) -> str:
    """The path without the parts that vary, such as `host*/data/log/*.rwl`."""
    return re.sub(r"[^/]+(?=\.(backup|rwl|snap|staged))|\d+", "*", path)


def read_files(root: Path) -> Files:
    return {
        str(path.relative_to(root)): None if path.is_dir() else path.read_bytes()
        for path in sorted(root.rglob("*"))
    }


def write_files(root: Path, files: Files) -> None:
    root.mkdir(parents=True)
    for path, data in files.items():
        if data is None:
            (root / path).mkdir(mode=0o700)
        else:
            (root / path).touch(mode=0o600)
            (root / path).write_bytes(data)
