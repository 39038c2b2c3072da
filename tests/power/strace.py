"""Records the file operations of a process tree with strace.

One tracer sees all processes, and logs each call before its thread continues. So if one call
depends on another, even through the network, the trace has them in that order.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

# A call that is missing here makes the model differ from the real files, which fails the test.
CALLS = (
    "?open,openat,?mkdir,mkdirat,?rename,?renameat,renameat2,?unlink,unlinkat,?rmdir,"
    "write,pwrite64,ftruncate,fsync,fdatasync"
)
SYNCS = ("fsync", "fdatasync")
# With a fast disk, a response that does not wait for its fsync would usually still come second.
SYNC_DELAY_MICROSECONDS = 15_000
MAX_WRITE_BYTES = 4 << 20

# All text is hexadecimal, so none of it can be mistaken for punctuation.
DESCRIPTOR = re.compile(r"(\w+)<([\\x0-9a-f]*)>(\(deleted\))?")
CALL = re.compile(r"(\w+)\(")
ENDING = re.compile(r" <unfinished|\) += ")
RESULT = re.compile(r"\) += (-?\d+)")


class Event(NamedTuple):
    """A call to a method of `FileSystem`, or a `mark` with the bytes written to the marks file.

    Any other call is `outside`, and shows only that its thread was still running.
    """

    method: str
    path: str
    arguments: tuple = ()
    # False if the thread died during the call, as when a removed node restarts itself with `exec`.
    is_certain: bool = True
    thread: str = ""


def command(output: Path) -> list[str]:
    """The prefix of a command that is to be recorded."""
    return [
        *("strace", "-f", "--seccomp-bpf", "-qq", "-y", "-xx"),
        *("-s", str(MAX_WRITE_BYTES), "-o", str(output)),
        *("-e", f"trace={CALLS}", "-e", "signal=none"),
        *("-e", f"inject={','.join(SYNCS)}:delay_enter={SYNC_DELAY_MICROSECONDS}"),
    ]


def read_events(trace: Path, root: Path, marks: Path) -> list[Event]:
    """Paths are relative to `root`, which must be the working directory of every process."""
    events = []
    for event in Parser(str(root)).parse(trace):
        if event.method == "write" and event.path == str(marks):
            events.append(Event("mark", "", event.arguments[1:]))
        elif f"{event.path}/".startswith(f"{root}/"):
            events.append(event._replace(path=event.path[len(f"{root}/") :]))
        else:
            events.append(Event("outside", "", thread=event.thread))
    return events


def unhex(text: str) -> bytes:
    return bytes.fromhex(text.replace("\\x", ""))


def descriptors_in(text: str) -> list[tuple[str, str]]:
    found = DESCRIPTOR.findall(text)
    return [(number, os.fsdecode(unhex(path)) + deleted) for number, path, deleted in found]


class Parser:
    """Produces events with absolute paths."""

    def __init__(self, root: str) -> None:
        self.root = root
        # By descriptor and path, because the trace does not show which threads share descriptors.
        self.offsets: dict[tuple[str, str], int] = {}

    def parse(self, trace: Path) -> list[Event]:
        """A call takes effect at the line with its result, or else where it started."""
        events: list[tuple[int, Event]] = []
        running: dict[str, tuple[int, str]] = {}

        def abandon(thread: str) -> None:
            start, call = running.pop(thread, (0, ""))
            if call and not call.startswith(SYNCS):
                for event in self.effects(thread, call, result=None):
                    events.append((start, event._replace(is_certain=False, thread=thread)))

        for number, line in enumerate(trace.read_text().splitlines()):
            thread, text = line.split(maxsplit=1)
            if match := CALL.match(text):
                abandon(thread)
                running[thread] = (number, ENDING.split(text)[0])
                if match[1] in SYNCS:
                    path = descriptors_in(text)[0][1]
                    events.append((number, Event("start_sync", path, (thread,), thread=thread)))
            if thread in running and (result := RESULT.search(text)):
                _, call = running.pop(thread)
                if int(result[1]) >= 0:
                    for event in self.effects(thread, call, int(result[1])):
                        events.append((number, event._replace(thread=thread)))
        for thread in list(running):
            abandon(thread)
        return [event for _, event in sorted(events, key=lambda pair: pair[0])]

    def effects(self, thread: str, call: str, result: int | None) -> Iterator[Event]:
        name, _, arguments = call.partition("(")
        parts = arguments.split('"')
        strings = [unhex(part) for part in parts[1::2]]
        descriptors = descriptors_in("".join(parts[::2]))
        last_argument = parts[-1].rpartition(",")[2]

        def path(index: int) -> str:
            directory = descriptors[index][1] if name.endswith(("at", "at2")) else self.root
            return os.path.normpath(os.path.join(directory, os.fsdecode(strings[index])))

        if name.startswith("open"):
            self.offsets[str(result), path(0)] = 0
            if "O_CREAT" in parts[-1]:
                yield Event("create", path(0), (False,))
            if "O_TRUNC" in parts[-1]:
                yield Event("truncate", path(0), (0,))
        elif name.startswith("mkdir"):
            yield Event("create", path(0), (True,))
        elif name.startswith("rename"):
            yield Event("rename", path(0), (os.path.relpath(path(1), self.root),))
        elif name.startswith(("unlink", "rmdir")):
            yield Event("remove", path(0))
        elif name == "ftruncate":
            yield Event("truncate", descriptors[0][1], (int(last_argument),))
        elif name in SYNCS:
            yield Event("finish_sync", descriptors[0][1], (thread,))
        elif name == "pwrite64":
            yield Event("write", descriptors[0][1], (int(last_argument), strings[0][:result]))
        elif name == "write" and descriptors:
            data = strings[0][:result]
            offset = self.offsets.get(descriptors[0], 0)
            self.offsets[descriptors[0]] = offset + len(data)
            yield Event("write", descriptors[0][1], (offset, data))
