"""The suite of the Rust crate etcd-client, unchanged, without the tests that it ignores itself."""

import json
import shutil

from rig import WORK, Cluster, need, output

VERSION = "0.21.1"
FOLDER = WORK / f"etcd-client-{VERSION}"
SUITES = ["client", "namespace"]
# A package that exists only to make cargo fetch the crate, whose tests come with its source.
MANIFEST = f"""
package = {{ name = "fetch", edition = "2021" }}
lib = {{ path = "none.rs" }}
dependencies = {{ etcd-client = "={VERSION}" }}
[workspace]
"""


def build():
    need("protoc")
    FOLDER.mkdir(exist_ok=True)
    (FOLDER / "Cargo.toml").write_text(MANIFEST)
    packages = json.loads(output("cargo", "metadata", "--format-version=1", cwd=FOLDER))["packages"]
    manifest = next(each["manifest_path"] for each in packages if each["name"] == "etcd-client")
    flags = ["--manifest-path", manifest, "--target-dir", FOLDER / "target", "--locked"]
    flags += [f"--test={suite}" for suite in SUITES]
    messages = output("cargo", "test", "--no-run", "--message-format=json", *flags)
    for message in map(json.loads, messages.splitlines()):
        if message.get("executable"):
            shutil.copy(message["executable"], FOLDER / message["target"]["name"])


def listed(*flags):
    return {
        f"{suite}.{line.removesuffix(': test')}"
        for suite in SUITES
        for line in output(FOLDER / suite, "--list", "--format=terse", *flags).splitlines()
    }


def prepare():
    if not all((FOLDER / suite).exists() for suite in SUITES):
        build()
    return sorted(listed() - listed("--ignored"))


def run(case):
    cluster = Cluster(1, "--auth-token-ttl", "2")
    cluster.etcdctl("user", "add", "root:rootpwd")
    cluster.etcdctl("user", "grant-role", "root", "root")
    suite, test = case.split(".")
    report = output(FOLDER / suite, "--exact", test)
    assert " 1 passed" in report, report
