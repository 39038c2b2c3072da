"""Snapshots, from a real etcd to Raftwerk and back."""

import shutil
import subprocess

from client import ALL


def save(node, path):
    pieces = list(node.Snapshot())
    assert pieces[-1].remaining_bytes == 0 and len(pieces[-1].blob) == 32
    path.write_bytes(b"".join(piece.blob for piece in pieces))
    return path


def start_from(file, etcd):
    etcd.kill()
    shutil.rmtree(etcd.data)
    subprocess.run(["etcdutl", "snapshot", "status", file], check=True)
    member = ["--name=1", f"--initial-cluster=1={etcd.peer_url}"]
    places = [f"--initial-advertise-peer-urls={etcd.peer_url}", f"--data-dir={etcd.data}"]
    subprocess.run(["etcdutl", "snapshot", "restore", file, *member, *places], check=True)
    etcd.start()


def content(node):
    root = node.login("root")
    return (
        list(root.Range(**ALL).kvs),
        [root.LeaseTimeToLive(ID=lease.ID).grantedTTL for lease in root.LeaseLeases().leases],
        list(root.RoleGet(role="ada").perm),
        list(root.UserGet(name="ada").roles),
    )


def test_S1_a_store_moves_in_and_back_with_its_numbers(running, pytestconfig, tmp_path):
    with running(real=True) as etcd, running(real=False) as ours:
        old, new = etcd.nodes[0], ours.nodes[0]
        for number in range(300):
            old.put(b"k%d" % (number % 200), bytes(number * 40))
        old.put(b"long" * 1000, lease=old.grant())
        old.DeleteRange(key=b"k7")
        old.Compact(revision=old.revision(), physical=True)
        revision = old.revision()
        old.add_user("ada")
        old.RoleGrantPermission(name="ada", perm=dict(permType="READ", key=b"k", range_end=b"l"))
        old.enable_auth()
        before = content(old)

        file = save(old.login("root"), tmp_path / "in.db")
        restore = ["restore", file, "--continue-revisions", "--endpoint", new.url]
        subprocess.run([pytestconfig.option.raftwerk, *restore], check=True)
        assert content(new) == before
        assert new.login("ada").get(b"k1").version == 2
        assert new.login("root").put(b"later") == revision + 2
        new.login("root").DeleteRange(key=b"k8")
        after = content(new)

        start_from(save(new.login("root"), tmp_path / "out.db"), old)
        assert content(old) == after
        assert old.login("root").put(b"back") == revision + 4
        assert old.login("ada").get(b"k1").version == 2


def test_S2_users_of_raftwerk_keep_their_passwords_in_etcd(running, tmp_path):
    with running(real=True) as etcd, running(real=False) as ours:
        old, new = etcd.nodes[0], ours.nodes[0]
        new.put(b"k")
        new.add_user("ada")
        new.RoleGrantPermission(name="ada", perm=dict(permType="READ", key=b"k"))
        new.enable_auth()
        before = content(new)

        start_from(save(new.login("root"), tmp_path / "out.db"), old)
        assert content(old) == before
        assert old.login("ada").get(b"k").version == 1
