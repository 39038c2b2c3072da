"""Restarts real nodes from the states that a power cut can leave.

    python3 tests/power/run.py target/debug/raftwerk
    python3 tests/power/run.py target/debug/raftwerk rejoin --cuts 100
    python3 tests/power/run.py target/debug/raftwerk --replay target/power/rejoin-812-random

Each scenario runs once under strace. Replaying a prefix of its calls on a model of the file system
gives the disks of all hosts after a cut, on which `restart.py` starts the nodes. The test then
checks itself: it ignores the fsyncs of each kind of file in turn, and requires a restart to fail.
`renames.py` also checks every recording for a rename that lacks its directory's fsync.
"""

from __future__ import annotations

import argparse
import os
import sys
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from itertools import chain, zip_longest
from pathlib import Path
from random import Random, SystemRandom
from typing import Callable

from filesystem import Survivors
from recording import Cut, Recording, ScenarioFailed, State, record, run
from renames import unsynced_renames
from scenarios import REGRESSIONS, SCENARIOS, initial_files

# Restarts spend much of their time waiting for an election.
PARALLEL_RUNS = 4
# One restart in this many is recorded, and then cut this often.
RECORDED_RESTART_INTERVAL = 5
SECOND_CUTS = 2
# The search for a restart that misses an ignored fsync gives up after this many cuts per scenario.
MAX_SEARCHED_CUTS = 200

# No restart depends on these fsyncs. A comment at each of them says what it is for.
UNNOTICED_KINDS = {
    "host*/data/applied",  # native/disk/src/identity/applied.rs
    "host*/data/.disk-probe",  # native/api/src/monitor/health/disk_probe.rs
}
# No final cut shows that these fsyncs are gone, and a small sample could miss the cuts that do.
REQUIRED_KINDS = {"host*/data/recovery.new"}


class Suite:
    def __init__(self, binary: Path, save_to: Path, seed: str) -> None:
        self.binary = binary
        self.save_to = save_to
        self.seed = seed
        self.recordings: dict[str, Recording] = {}
        self.restarts: list[str] = []
        self.failures: list[str] = []

    def fail(self, message: str) -> None:
        self.failures.append(message)
        print(f"FAILED {message}", flush=True)

    def report(self, name: str, failure: ScenarioFailed) -> None:
        failure.save(self.save_to / name)
        self.fail(f"{name}: {failure}\n  See {self.save_to / name}")

    def record_scenario(self, name: str) -> None:
        # Not from the seed, so that concurrent runs of this test cannot meet.
        address = ".".join(map(str, [127, *SystemRandom().sample(range(1, 255), 3)]))
        try:
            state = State(initial_files(name), {"address": address})
            self.recordings[name] = record(self.binary, name, state)
        except ScenarioFailed as failure:
            # There was no cut, so there is no crash state.
            failure.state = None
            return self.report(name, failure)
        self.check_renames(name, self.recordings[name])

    def check_renames(self, name: str, recording: Recording) -> None:
        for kind in sorted(unsynced_renames(recording.events)):
            self.fail(f"{name}: the rename to {kind} is not followed by an fsync of its directory")

    def check_rename_is_noticed(self) -> None:
        """Requires `check_renames` to fail if the fsync after a JSON file's rename is removed."""
        events = list(self.recordings["bootstrap"].events)
        renames = (at for at, event in enumerate(events) if event.method == "rename")
        start = next(at for at in renames if events[at].path.endswith("identity.json.new"))
        thread = events[start].thread
        del events[next(at for at in range(start + 1, len(events)) if events[at].thread == thread)]
        if not unsynced_renames(events):
            self.fail("a rename without an fsync of its directory is not noticed")

    def checks(self, name: str, count: int) -> list[Callable[[], None]]:
        """The restarts of one scenario."""
        recording = self.recordings[name]
        sample = recording.sample(count, Random(self.seed + name))
        fixed = recording.final_cuts()
        if name in REGRESSIONS:
            fixed.append(Cut(recording.sync_positions()[REGRESSIONS[name]][-1], Survivors.NONE))
        cut_again = sample[::RECORDED_RESTART_INTERVAL]
        return [
            partial(self.check, name, recording, cut, cut in cut_again) for cut in sample + fixed
        ]

    def check(self, name: str, recording: Recording, cut: Cut, cuts_again: bool = False) -> None:
        name = f"{name}-{cut.position}-{cut.survivors.value}"
        self.restarts.append(name)
        try:
            if not cuts_again:
                return run(self.binary, "restart", recording.state_after(cut))
            restart = record(self.binary, "restart", recording.state_after(cut))
        except ScenarioFailed as failure:
            return self.report(name, failure)
        self.check_renames(name, restart)
        for second_cut in restart.sample(SECOND_CUTS, Random(cut.seed)):
            self.check(name, restart, second_cut)

    def check_is_noticed(self, kind: str) -> None:
        """Requires a restart to fail if the fsyncs of this kind of file have no effect."""
        final = []
        sampled = []
        for name in SCENARIOS:
            recording = self.recordings[name]
            if kind in recording.sync_positions():
                final += [(name, cut) for cut in recording.final_cuts()]
                sample = recording.sample(MAX_SEARCHED_CUTS, Random(self.seed))
                sampled += [(name, cut) for cut in sample]
        for name, cut in final + sampled:
            recording = self.recordings[name]
            state = recording.state_after(cut, ignored_kind=kind)
            if state == recording.state_after(cut):
                continue
            try:
                run(self.binary, "restart", state)
            except ScenarioFailed as failure:
                # A busy host can cause a timeout too.
                if str(failure).startswith("timed out"):
                    continue
                when = "after" if (name, cut) in final else "during"
                print(f"noticed {kind} {when} {name}: {str(failure)[:120].strip()}", flush=True)
                # The same cut must pass with the fsyncs. The final cuts already have.
                if (name, cut) not in final:
                    self.check(name, recording, cut)
                return
        self.fail(f"no restart depends on the fsyncs of {kind}. Extend the test, or explain them")


def in_parallel(tasks: Iterable[Callable[[], None]]) -> None:
    with ThreadPoolExecutor(PARALLEL_RUNS) as pool:
        list(pool.map(lambda task: task(), tasks))


def interleaved(lists: Iterable[list]) -> Iterable:
    """Takes from each list in turn, because tasks of one scenario cannot run in parallel."""
    return filter(None, chain.from_iterable(zip_longest(*lists)))


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description="Restarts real nodes after modeled power cuts.")
    parser.add_argument("binary", type=Path)
    parser.add_argument("scenarios", nargs="*", help=f"default: {' '.join(SCENARIOS)}")
    parser.add_argument("--cuts", type=int, default=3, help="random cuts per scenario")
    parser.add_argument("--save-to", type=Path, default=Path("target/power"), help="for failures")
    parser.add_argument("--replay", type=Path, help="only restart from this saved failure")
    options = parser.parse_intermixed_args()
    if not options.binary.is_file():
        parser.error(f"there is no binary {options.binary}")
    if unknown := set(options.scenarios) - set(SCENARIOS):
        parser.error(f"there is no scenario {min(unknown)}")
    if options.replay and not (options.replay / "promises.json").exists():
        parser.error(f"{options.replay} is not a saved crash state")
    return options


def main() -> None:
    options = parse_options()
    binary = options.binary.resolve()
    if options.replay:
        try:
            return run(binary, "restart", State.load(options.replay))
        except ScenarioFailed as failure:
            sys.exit(f"FAILED {failure}")
    suite = Suite(binary, options.save_to, os.environ.get("RAFTWERK_SEED", "1"))
    # The slowest scenarios start first.
    names = options.scenarios or list(reversed(SCENARIOS))
    in_parallel(partial(suite.record_scenario, name) for name in names)
    in_parallel(interleaved(suite.checks(name, options.cuts) for name in suite.recordings))
    if not options.scenarios and not suite.failures:
        suite.check_rename_is_noticed()
        by_scenario = []
        seen = set(UNNOTICED_KINDS)
        for name in SCENARIOS:
            kinds = sorted(suite.recordings[name].sync_positions().keys() - seen)
            by_scenario.append([partial(suite.check_is_noticed, kind) for kind in kinds])
            seen.update(kinds)
        for kind in REQUIRED_KINDS - seen:
            suite.fail(f"nothing syncs {kind}")
        in_parallel(interleaved(by_scenario))
    print(f"{len(suite.restarts)} restarts, {len(suite.failures)} failures")
    sys.exit(1 if suite.failures else 0)


if __name__ == "__main__":
    main()
