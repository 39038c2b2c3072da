"""etcd's own end-to-end suite, unchanged, from Debian's golang-etcd-server-dev.

It starts `etcd` and drives it with curl and with the etcdctl of its own version, so it also judges
the clients of 3.4. Left out: the v2 API, etcd's proxies, its own config file and flags, and what
changes a member's files.
"""

import os
import re
from pathlib import Path

from rig import WORK, need, output

GOPATH = Path("/usr/share/gocode")
SUITE = WORK / "e2e.test"
CASES = re.compile("TestCtlV3(?!Migrate)|TestV3Curl|TestV3Metrics|TestEtcdMultiPeer")


def prepare():
    if not SUITE.exists():
        environment = os.environ | {"GO111MODULE": "off", "GOPATH": GOPATH}
        package = "go.etcd.io/etcd/tests/e2e"
        output(need("go"), "test", "-c", "-vet=off", "-o", SUITE, package, env=environment)
    return list(filter(CASES.match, output(SUITE, "-test.list", ".").split()))


def run(case):
    # The suite writes into its folder, and reads certificates from ../../integration.
    os.makedirs("tests/e2e")
    os.symlink(GOPATH / "src/go.etcd.io/etcd/integration", "integration")
    os.remove("bin/etcdctl")
    os.symlink("/usr/bin/etcdctl", "bin/etcdctl")
    os.environ["EXPECT_DEBUG"] = "1"
    # The suite expects a server of its own version, which is also that of etcdctl.
    os.environ["JUDGED_VERSION"] = output("etcdctl", "version").split()[2]
    flags = ["-bin-dir", Path("bin").absolute(), "-test.v", "-test.run", f"^{case}$"]
    # "short" only stops the suite from counting its own goroutines, which races with their end.
    flags += ["-test.short", "-test.timeout=150s"]
    report = output(SUITE, *flags, cwd="tests/e2e")
    assert f"--- PASS: {case} " in report, report
