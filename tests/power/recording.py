"""Runs a scenario on a set of files, and rebuilds the crash states that it passed through."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from itertools import combinations
from pathlib import Path
from random import Random
from threading import Lock
from typing import NamedTuple

import strace
from filesystem import Files, FileSystem, Survivors, kind_of, read_files, write_files

SCENARIOS_SCRIPT = Path(__file__).resolve().with_name("scenarios.py")
# The files contain the nodes' addresses, so the states of one scenario must take turns.
ADDRESS_LOCKS: dict[str, Lock] = {}


@dataclass
class State:
    """The disks of all hosts, and the fields of `Promises`."""

    files: Files
    promises: dict

    def save(self, directory: Path) -> None:
        write_files(directory / "disks", self.files)
        (directory / "promises.json").write_text(json.dumps(self.promises, indent=2))

    @staticmethod
    def load(directory: Path) -> State:
        promises = json.loads((directory / "promises.json").read_text())
        return State(read_files(directory / "disks"), promises)


class ScenarioFailed(Exception):
    """The nodes broke a promise. A bug in the test raises another exception."""

    def __init__(self, message: str, state: State, logs: dict[str, bytes]) -> None:
        super().__init__(message)
        self.state: State | None = state
        self.logs = logs

    def save(self, directory: Path) -> None:
        shutil.rmtree(directory, ignore_errors=True)
        directory.mkdir(parents=True)
        if self.state:
            self.state.save(directory)
        for name, content in self.logs.items():
            (directory / name).write_bytes(content)


class Cut(NamedTuple):
    """The power fails before the event at `position`."""

    position: int
    survivors: Survivors
    seed: int = 0


@dataclass
class Recording:
    initial_files: Files
    events: list[strace.Event]

    def state_after(self, cut: Cut, ignored_kind: str | None = None) -> State:
        file_system = FileSystem(self.initial_files, ignored_kind)
        promises = b"{}"
        for method, path, arguments, *_ in self.events[: cut.position]:
            if method == "mark":
                (promises,) = arguments
            elif method != "outside":
                getattr(file_system, method)(path, *arguments)
        return State(file_system.after_cut(cut.survivors, cut.seed), json.loads(promises))

    def differences(self, real: Files) -> list[str]:
        try:
            modeled = self.state_after(Cut(len(self.events), Survivors.ALL)).files
        except FileNotFoundError as error:
            return [str(error)]
        return sorted({path for path, _ in real.items() ^ modeled.items()})

    def sync_positions(self) -> dict[str, list[int]]:
        """Where each fsync ends, by kind of file. The scenario's setup is left out."""
        first_mark = [event.method for event in self.events].index("mark")
        positions: dict[str, list[int]] = {}
        for position, event in enumerate(self.events):
            if event.method == "finish_sync" and position > first_mark:
                positions.setdefault(kind_of(event.path), []).append(position)
        return positions

    def sample(self, count: int, random: Random) -> list[Cut]:
        """Picks cuts just before an fsync ends, when the most has been promised without it.

        The kinds of file take turns, because the WAL's fsyncs would crowd out all others.
        """
        modes = (Survivors.NONE, Survivors.NAMES, Survivors.RANDOM)
        ranked = []
        for positions in self.sync_positions().values():
            cuts = [Cut(at, mode, random.getrandbits(32)) for at in positions for mode in modes]
            random.shuffle(cuts)
            ranked += [(turn + random.random(), cut) for turn, cut in enumerate(cuts)]
        return [cut for _, cut in sorted(ranked, key=lambda pair: pair[0])[:count]]

    def final_cuts(self) -> list[Cut]:
        """An fsync that is missing from the code has no position, but its effect lasts."""
        return [Cut(len(self.events), mode) for mode in (Survivors.NONE, Survivors.NAMES)]


def run(binary: Path, scenario: str, state: State) -> None:
    with prepared(state) as directory:
        execute([], binary, scenario, state, directory)


def record(binary: Path, scenario: str, state: State) -> Recording:
    with prepared(state) as directory:
        execute(strace.command(directory / "trace"), binary, scenario, state, directory)
        events = strace.read_events(directory / "trace", directory / "disks", directory / "marks")
        real = read_files(directory / "disks")
    # The real files show which of the interrupted calls took effect.
    uncertain = [position for position, event in enumerate(events) if not event.is_certain]
    for count in range(len(uncertain) + 1):
        for skipped in combinations(uncertain, count):
            kept = [event for position, event in enumerate(events) if position not in skipped]
            recording = Recording(state.files, kept)
            if not (different := recording.differences(real)):
                return recording
    raise AssertionError(f"in {scenario}, the model differs from the real files: {different}")


@contextmanager
def prepared(state: State) -> Iterator[Path]:
    lock = ADDRESS_LOCKS.setdefault(state.promises["address"], Lock())
    with lock, tempfile.TemporaryDirectory(prefix="raftwerk-power-") as name:
        directory = Path(name).resolve()
        state.save(directory)
        yield directory


def execute(prefix: list[str], binary: Path, scenario: str, state: State, directory: Path) -> None:
    # The user's own settings and proxies must not reach the nodes.
    environment = {name: os.environ[name] for name in ("PATH", "HOME") if name in os.environ}
    with open(directory / "scenario.log", "w") as log:
        status = subprocess.call(
            [*prefix, sys.executable, "-B", SCENARIOS_SCRIPT, binary, scenario],
            cwd=directory / "disks",
            env=environment,
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
        )
    assert status == 0, f"cannot run {scenario}:\n{(directory / 'scenario.log').read_text()}"
    if (directory / "failure.txt").exists():
        logs = {path.name: path.read_bytes() for path in directory.glob("*.log")}
        raise ScenarioFailed((directory / "failure.txt").read_text(), state, logs)
