"""Clusters of Raftwerk or of etcd: processes on free ports of the loopback interface."""

import shutil
import socket
import sys

import launcher
from client import Client, eventually

# etcd's default. A shorter one would let a loaded machine depose leaders.
ELECTION_MS = 1000


class Node(Client, launcher.Member):
    """A member, and a client of it."""

    def __init__(self, cluster, name):
        Client.__init__(self, cluster.free_port())
        url = f"http://127.0.0.1:{self.port}"
        launcher.Member.__init__(self, name, cluster.folder / str(name), url, cluster.peer_url(url))
        cluster.cleanup.callback(shutil.rmtree, self.data, ignore_errors=True)
        cluster.cleanup.callback(self.kill)
        self.environment = cluster.environment

    def start(self):
        log = self.data.with_suffix(".log")
        with log.open("a") as output:
            # No inherited environment: both programs would take flags and proxies from it.
            super().start(stdout=output, stderr=output, env=self.environment)

        def listens():
            assert self.runs(), log.read_text()
            return socket.create_connection(("127.0.0.1", self.port))

        eventually(listens).close()
        self.reconnect()

    def member_id(self):
        return self.Status().header.member_id


def roles(nodes):
    """Waits until these nodes agree on a leader among them; returns it first, then the others."""

    def agreed():
        statuses = [node.Status() for node in nodes]
        for node, own in zip(nodes, statuses):
            if all(status.leader == own.header.member_id for status in statuses):
                return [node, *(other for other in nodes if other is not node)]

    return eventually(agreed)


class Cluster(launcher.Cluster):
    """A subclass has the flags of its program; its SETTINGS name those that tests may set."""

    def __init__(self, program, folder, cleanup, size, settings):
        assert shutil.which(program), f"there is no program {program}"
        self.folder, self.cleanup = folder, cleanup
        self.environment = {"RAFTWERK_TEST_SPEEDUP": str(settings.pop("speedup", 1))}
        flags = [self.SETTINGS[name].format(value) for name, value in settings.items()]
        nodes = [Node(self, number + 1) for number in range(size)]
        super().__init__(shutil.which(program), nodes, flags)
        self.start()
        for node in roles(self.nodes):
            eventually(node.revision)

    def free_port(self):
        holder = self.cleanup.enter_context(socket.socket())
        holder.bind(("127.0.0.1", 0))
        port = holder.getsockname()[1]
        # Linux lets a node listen beside this socket, which keeps the port ours while it is down.
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        if sys.platform != "linux":
            holder.close()
        return port

    def unused_url(self):
        return f"http://127.0.0.1:{self.free_port()}"

    def add_learner(self):
        node = Node(self, "learner")
        node.name = self.nodes[0].MemberAdd(peerURLs=[node.peer_url], isLearner=True).member.ID
        self.nodes.append(node)
        self.launch(node, joins=True)
        return node


class Raftwerk(Cluster):
    SETTINGS = dict(
        quota="--quota-bytes={}",
        memory="--memory-bytes={}",
        token_seconds="--token-seconds={}",
        snapshot_entries="--snapshot-entries={}",
        request_bytes="--max-request-bytes={}",
        operations="--max-txn-ops={}",
        history_seconds="--history-seconds={}",
        history_bytes="--history-bytes={}",
    )

    TLS = [
        "--etcd-listen={url}",
        "--tls-cert={pem}",
        "--tls-key={pem}",
        "--client-ca={ca}",
        "--require-client-cert",
    ]

    def peer_url(self, url):
        return url

    def flags(self, node, joins):
        members = self.initial_cluster()
        return [
            "node",
            f"--id={node.name}",
            f"--data={node.data}",
            f"--listen=127.0.0.1:{node.port}",
            f"--advertise={node.url}",
            f"--cluster={self.nodes[0].port:x}",
            f"--join={self.nodes[0].url}" if joins else f"--initial-cluster={members}",
            f"--election-ms-min={ELECTION_MS}",
            "--disk-reserve=0",
            "--exit-with-parent",
        ]


class Etcd(Cluster):
    SETTINGS = dict(
        quota="--quota-backend-bytes={}",
        token_seconds="--auth-token-ttl={}",
        snapshot_entries="--snapshot-count={}",
        request_bytes="--max-request-bytes={}",
        operations="--max-txn-ops={}",
        history_seconds="--auto-compaction-retention={}s",
    )

    TLS = [
        "--listen-client-urls={url},{node.url}",
        "--cert-file={pem}",
        "--key-file={pem}",
        "--trusted-ca-file={ca}",
        "--client-cert-auth",
    ]

    def peer_url(self, url):
        return self.unused_url()

    def flags(self, node, joins):
        return [
            *super().flags(node, joins),
            f"--election-timeout={ELECTION_MS}",
            "--experimental-watch-progress-notify-interval=5s",
            "--bcrypt-cost=4",
        ]
