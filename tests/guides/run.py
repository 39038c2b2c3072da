"""Runs the shell blocks of each guide in order, and compares their output with the page.

    python3 tests/guides/run.py target/debug/raftwerk
    python3 tests/guides/run.py target/debug/raftwerk backup security

Each guide gets its own network and PID namespaces, so it uses the addresses that it prints, and
its processes end with it.
"""

import argparse
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from guides import GUIDES, NOT_RUN_HERE
from script import ROOT, Guide, blocks

# The manual's example hosts become loopback addresses.
NETWORK = 'ip link set lo up && ip address add 10.0.0.0/24 dev lo && exec "$@"'
UNSHARE = ("unshare", "--map-root-user", "--net", "--pid", "--mount-proc", "--kill-child")
# Guides mostly wait for their nodes' timers.
PARALLEL_GUIDES = 3


def check_coverage() -> None:
    known = {guide.page for guide in GUIDES} | set(NOT_RUN_HERE)
    for path in ROOT.glob("docs/**/*.md"):
        page = str(path.relative_to(ROOT))
        assert page in known or not blocks(page), f"add {page} to tests/guides/guides.py"
        is_unchecked = page in NOT_RUN_HERE and blocks(page, "output")
        assert not is_unchecked, f"{page} shows output, but does not run here"


def passes(guide: Guide, binary: Path) -> bool:
    with tempfile.TemporaryDirectory() as name:
        try:
            guide.run(Path(name), binary, (*UNSHARE, "sh", "-c", NETWORK, "sh"))
        except AssertionError as error:
            print(f"FAILED {guide.page}: {error}", flush=True)
            return False
    print(f"passed {guide.page}", flush=True)
    return True


def main() -> None:
    parser = argparse.ArgumentParser(description="Runs the commands of the manual's guides.")
    parser.add_argument("binary", type=Path)
    parser.add_argument("pages", nargs="*", help="file names without .md (default: all)")
    options = parser.parse_args()
    # A guide and its reference page can have the same name.
    names = {Path(guide.page).stem for guide in GUIDES}
    if unknown := set(options.pages) - names:
        parser.error(f"there is no guide {min(unknown)}")
    check_coverage()
    selected = [guide for guide in GUIDES if Path(guide.page).stem in (options.pages or names)]
    with ThreadPoolExecutor(PARALLEL_GUIDES) as pool:
        results = list(pool.map(lambda guide: passes(guide, options.binary), selected))
    sys.exit(0 if all(results) else 1)


if __name__ == "__main__":
    main()
