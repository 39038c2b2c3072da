"""The processes of a Kubernetes control plane and of its store, with kubeadm's certificates."""

import base64
import json
import os
import subprocess
from pathlib import Path

import yaml

from rig import launcher, need, output, until

API_PORT = 6443
# Kubernetes refuses to advertise a loopback address. This one is reserved for documentation, and
# nothing listens on it or connects to it.
ADVERTISED = "192.0.2.1"
CLIENT = {
    "cacert": "pki/etcd/ca.crt",
    "cert": "pki/apiserver-etcd-client.crt",
    "key": "pki/apiserver-etcd-client.key",
}
CLIENT_FLAGS = [f"--{flag}={path}" for flag, path in CLIENT.items()]


def kubeadm(phase: str, etcd: dict) -> str:
    """Runs a phase of `kubeadm init` that touches only this folder, and returns its log."""
    here = Path.cwd()
    node = {
        "kind": "InitConfiguration",
        "localAPIEndpoint": {"advertiseAddress": ADVERTISED},
        "nodeRegistration": {"name": "localhost", "criSocket": f"unix://{here}/no-runtime"},
    }
    cluster = {
        "kind": "ClusterConfiguration",
        "kubernetesVersion": output("kubeadm", "version", "--output=short").strip(),
        "controlPlaneEndpoint": f"127.0.0.1:{API_PORT}",
        "certificatesDir": f"{here}/pki",
        "etcd": etcd,
    }
    version = {"apiVersion": "kubeadm.k8s.io/v1beta4"}
    Path("kubeadm.yaml").write_text(yaml.safe_dump_all([version | node, version | cluster]))
    command = [need("kubeadm"), "init", "phase", *phase.split(), "--config=kubeadm.yaml"]
    # Without a PATH it does not find the machine's service manager.
    environment = {"PATH": "", "KUBEADM_INIT_DRYRUN_DIR": str(here)}
    return output(*command, env=environment, stderr=subprocess.STDOUT)


def make_certificates() -> None:
    """Fills `pki`, and writes the kubeconfig files and the administrator's `admin.pem`."""
    kubeadm("certs all", {"local": {}})
    kubeadm("kubeconfig all --kubeconfig-dir=.", {"local": {}})
    user = yaml.safe_load(Path("super-admin.conf").read_text())["users"][0]["user"]
    parts = user["client-certificate-data"], user["client-key-data"]
    Path("admin.pem").write_bytes(b"".join(map(base64.b64decode, parts)))


class Store(launcher.Cluster):
    """Three members with the flags of kubeadm's manifest, of etcd or of the judged server."""

    FLAGS = """--snapshot-count=10000
        --cert-file=pki/etcd/server.crt --key-file=pki/etcd/server.key
        --client-cert-auth=true --trusted-ca-file=pki/etcd/ca.crt
        --peer-cert-file=pki/etcd/peer.crt --peer-key-file=pki/etcd/peer.key
        --peer-client-cert-auth=true --peer-trusted-ca-file=pki/etcd/ca.crt
        --experimental-watch-progress-notify-interval=5s""".split()

    def __init__(self, name: str, port: int, judged: bool = True) -> None:
        self.name, self.token = name, f"--initial-cluster-token={name}"
        self.raftwerk = os.environ["JUDGED_PROGRAM"] if judged else ""
        program = "etcd" if judged else Path(need("etcdutl")).resolve().with_name("etcd")
        nodes = self.members_from(port, 3, name, "https")
        super().__init__(program, nodes, [self.token, *self.FLAGS])
        self.urls = [node.url for node in nodes]

    def start_member(self, n: int) -> None:
        self.nodes[n].start()

    def kill_member(self, n: int) -> None:
        assert self.nodes[n].runs(), f"member {n} has ended by itself"
        self.nodes[n].kill()

    def start(self) -> None:
        super().start()
        self.leader()

    def kill(self) -> None:
        for n in range(3):
            self.kill_member(n)

    def start_from(self, snapshot: str, older: bool) -> None:
        """Starts with the state of a snapshot; `older` if clients have seen later revisions."""
        if self.raftwerk:
            self.start()
            flags = [] if older else ["--continue-revisions"]
            restore = [self.raftwerk, "restore", snapshot, f"--endpoint={self.urls[0]}"]
            print(output(*restore, *CLIENT_FLAGS, *flags))
        else:
            flags = ["--bump-revision=1000000000", "--mark-compacted"] if older else []
            self.unpack(snapshot, self.token, *flags)
            self.start()

    def etcdctl(self, *words: str, member: int = 0) -> str:
        flags = [f"--endpoints={self.urls[member]}", "--command-timeout=60s", *CLIENT_FLAGS]
        return output("etcdctl", *flags, *words)

    def leader(self) -> int:
        """The member that leads, once all three answer."""

        def leaders() -> list[int]:
            flags = [f"--endpoints={','.join(self.urls)}", "--write-out=json", *CLIENT_FLAGS]
            command = ["etcdctl", *flags, "endpoint", "status"]
            done = subprocess.run(command, stdout=subprocess.PIPE)
            return [
                self.urls.index(member["Endpoint"])
                for member in ([] if done.returncode else json.loads(done.stdout))
                if member["Status"].get("leader") == member["Status"]["header"]["member_id"]
            ]

        return until("a leader", leaders)[0]

    def revisions(self, prefix: str, member: int) -> dict[str, int]:
        """What one member itself has below a prefix, by the last part of the key."""
        flags = ["--prefix", "--keys-only", "--consistency=s", "--write-out=json"]
        found = json.loads(self.etcdctl("get", prefix, *flags, member=member)).get("kvs", [])
        return {
            base64.b64decode(pair["key"]).decode().removeprefix(prefix): pair["mod_revision"]
            for pair in found
        }


def start_api_server(store: Store) -> subprocess.Popen:
    # Without --shutdown-send-retry-after, open watches delay its end by a minute.
    command = f"""kube-apiserver --bind-address=127.0.0.1 --secure-port={API_PORT}
        --advertise-address={ADVERTISED} --service-cluster-ip-range=10.96.0.0/12
        --etcd-servers={",".join(store.urls)} --etcd-cafile={CLIENT["cacert"]}
        --etcd-certfile={CLIENT["cert"]} --etcd-keyfile={CLIENT["key"]}
        --tls-cert-file=pki/apiserver.crt --tls-private-key-file=pki/apiserver.key
        --client-ca-file=pki/ca.crt --authorization-mode=Node,RBAC
        --service-account-issuer=https://kubernetes.default.svc.cluster.local
        --service-account-key-file=pki/sa.pub --service-account-signing-key-file=pki/sa.key
        --shutdown-send-retry-after"""
    return subprocess.Popen(command.split())


def start_controllers(elect: bool) -> list[subprocess.Popen]:
    """The controller manager and the scheduler. With `elect`, they exit if their lease ends."""
    both = f"""--master=https://127.0.0.1:{API_PORT} --secure-port=0 --leader-elect={elect}
        --kube-api-qps=200 --kube-api-burst=200"""
    manager = """kube-controller-manager --kubeconfig=controller-manager.conf
        --use-service-account-credentials --service-account-private-key-file=pki/sa.key
        --root-ca-file=pki/ca.crt --flex-volume-plugin-dir=plugins"""
    scheduler = "kube-scheduler --kubeconfig=scheduler.conf"
    return [subprocess.Popen(f"{command} {both}".split()) for command in (manager, scheduler)]
