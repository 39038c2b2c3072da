"""Runs other people's suites and programs against Raftwerk, and against etcd beside it.

A judge is a module with `prepare()`, which builds what it needs and returns the names of its cases,
and `run(case)`, which raises if the case fails. Each case gets namespaces of its own: it can use
fixed ports, it reaches nothing but its own loopback, and its processes and mounts end with it.
"""

import argparse
import importlib
import os
import re
import shutil
import subprocess
import sys
import tempfile
import tomllib
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from rig import HERE, WORK, need

JUDGES = ["e2e", "etcd-client", "etcd3gw", "patroni", "juicefs", "traefik", "vault", "kubernetes"]
CASE_SECONDS = 180
# For every commit. Left out: variants that differ only in TLS, and cases that race with a clock.
QUICK = {
    "e2e": "Put|CRL|^(?!.*(TLS|Timeout|JWT|Expire|KeepAlive|Concurrent|Snapshot|Metrics))",
    "patroni": "",
}


def arguments():
    parser = argparse.ArgumentParser(prog="cargo xtask conformance", description=__doc__)
    parser.add_argument("names", nargs="*", help=f"of {', '.join(JUDGES)}; all by default")
    parser.add_argument("--program", type=Path, required=True, help="the raftwerk to judge")
    parser.add_argument("--only", choices=["raftwerk", "etcd"], help="leave the other server out")
    parser.add_argument("--cases", type=re.compile, default="", help="a pattern for their names")
    parser.add_argument("--jobs", type=int, default=4, help="cases at the same time")
    parser.add_argument("--quick", action="store_true", help="only the cases for every commit")
    options = parser.parse_args()
    for name in set(options.names) - set(JUDGES):
        parser.error(f"there is no judge {name}; the judges are {', '.join(JUDGES)}")
    return options


def module(judge):
    return "judge_" + judge.replace("-", "_")


def isolated(*command):
    user = [] if os.geteuid() == 0 else ["--map-root-user"]
    return [need("unshare"), *user, "--net", "--pid", "--mount-proc", "--kill-child", *command]


def log_file(judge, server, case):
    return WORK / "logs" / server / judge / f"{case}.log"


def passes(judge, server, case, program):
    """Runs one case in an empty folder, where `bin/etcd` is the server to be judged."""
    path = log_file(judge, server, case)
    path.parent.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory() as folder, path.open("w") as log:
        tools = Path(folder, "bin")
        tools.mkdir()
        (tools / "etcd").symlink_to(HERE / "etcd" if server == "raftwerk" else need("etcd"))
        (tools / "etcdctl").symlink_to(need("etcdctl"))
        # Nothing else is inherited: proxies and ETCD_* or RAFTWERK_* would change the result.
        environment = {
            "PATH": f"{tools}:{Path(sys.executable).parent}:{os.environ['PATH']}",
            "HOME": folder,
            "TMPDIR": folder,
            "PYTHONPATH": HERE,
            "PYTHONPYCACHEPREFIX": WORK / "pycache",
            "JUDGED_PROGRAM": program.resolve() if server == "raftwerk" else "",
        }
        script = f"import rig, {module(judge)} as judge; rig.enter(judge.run, {case!r})"
        command = isolated(sys.executable, "-uc", script)
        streams = {"stdin": subprocess.DEVNULL, "stdout": log, "stderr": log}
        seconds = getattr(sys.modules[module(judge)], "CASE_SECONDS", CASE_SECONDS)
        try:
            subprocess.run(
                command, cwd=folder, env=environment, timeout=seconds, check=True, **streams
            )
        except subprocess.SubprocessError as error:
            print(error, file=log)
            return False
    return True


def expected_failures(judge, server):
    groups = tomllib.loads((HERE / "expected.toml").read_text()).get(judge, [])
    groups = [group for group in groups if server in group["servers"]]
    return {case: group["reason"] for group in groups for case in group["cases"]}


def hear(judge, server, cases, options):
    """Returns how many cases pass, and how many end otherwise than expected."""
    expected = expected_failures(judge, server)
    passed = surprises = 0
    with ThreadPoolExecutor(options.jobs) as pool:
        results = pool.map(lambda case: passes(judge, server, case, options.program), cases)
        for case, good in zip(cases, results):
            passed += good
            surprises += good == (case in expected)
            if case in expected:
                verdict = "PASSES, but expected.toml says" if good else "fails as expected"
                print(f"{server}: {case} {verdict}: {expected[case]}", flush=True)
            elif not good:
                log = log_file(judge, server, case)
                print(f"{server}: {case} FAILED; the end of {log}:")
                print(log.read_text(errors="replace")[-2000:], flush=True)
    return passed, surprises


def main():
    options = arguments()
    if not shutil.which(options.program.resolve()):
        sys.exit(f"{options.program} is not a program")
    if subprocess.run(isolated(need("ip"), "link", "set", "lo", "up")).returncode:
        sys.exit("the judges need namespaces: allow user namespaces, or run them as root")
    WORK.mkdir(exist_ok=True)
    servers = [options.only] if options.only else ["raftwerk", "etcd"]
    table, surprises = [], 0
    for judge in options.names or (QUICK if options.quick else JUDGES):
        cases = importlib.import_module(module(judge)).prepare()
        cases = [case for case in cases if options.cases.search(case)]
        if options.quick:
            cases = [case for case in cases if re.search(QUICK.get(judge, ""), case)]
        if not cases:
            sys.exit(f"the judge {judge} has no such case")
        print(f"== {judge}: {len(cases)} cases", flush=True)
        results = [hear(judge, server, cases, options) for server in servers]
        table.append([judge, len(cases), *(passed for passed, _ in results)])
        surprises += sum(count for _, count in results)
    for row in [["judge", "cases", *servers], *table]:
        print("".join(f"{cell:<13}" for cell in row).rstrip())
    if surprises:
        sys.exit(f"{surprises} cases did not end as expected")


if __name__ == "__main__":
    main()
