"""What each guide assumes, and what it must achieve."""

from shlex import quote

from script import ROOT, Guide, blocks

# Pages that have shell blocks, but no entry in GUIDES.
NOT_RUN_HERE = {
    "docs/operate/containers.md": "containers.py runs it",
    "docs/use/poll.md": "containers.py runs it",
    "docs/use/programs.md": "tests/examples runs its programs",
    "docs/operate/upgrade.md": "needs the containers of an earlier release",
    "docs/start/install.md": "compiles the project",
    "docs/learn/sharing.md": "compiles the project",
    "docs/learn/teaching.md": "compiles the project",
    "docs/learn/writing-lessons.md": "compiles the project",
    "docs/reference/check.md": "needs the reader's Raft implementation",
    "docs/internals/embedding.md": "compiles the project",
    "docs/internals/testing.md": "compiles the project",
}

HEALTHY = "eventually 'raftwerk status --check'\n"
THREE_VOTERS = "eventually '[ $(raftwerk member list | grep -c voter) = 3 ]'\n" + HEALTHY
QUICK_START = Guide("docs/start/quickstart.md", check=THREE_VOTERS, prints=("Basel",))
CLUSTER = QUICK_START.script()
SHARDED = CLUSTER + blocks("docs/sharding/setup.md")[0]
# For nodes that each run in their own terminal.
TERMINALS = {"--bootstrap": "--bootstrap &", "--join :7878": "--join :7878 &"}
KUBEADM = "needs kubeadm's certificates; tests/conformance follows the same steps"

GUIDES = [
    Guide(
        "README.md",
        skip={"cargo xtask play": "compiles the project"},
        replace=TERMINALS,
        check=THREE_VOTERS,
        prints=("city\nBasel",),
    ),
    QUICK_START,
    Guide("docs/use/cli.md", CLUSTER, prints=("app/config", "deleted 1 key")),
    Guide("docs/use/files.md", CLUSTER, prints=("+ db.prod", "created 1 key")),
    # The reader may have followed the other tutorials first.
    Guide("docs/use/http.md", Guide("docs/use/cli.md", CLUSTER).script(), prints=("id: 5\n",)),
    Guide("docs/use/etcd.md", CLUSTER, prints=("hello\nworld",)),
    Guide("docs/use/dns.md", prints=(" 8080 ", " 5432 ", "10.0.0.6")),
    Guide(
        "docs/sharding/applications.md",
        SHARDED,
        before={"--etcd-range": "stop_node n1"},
        prints=("user/1\nAda",),
    ),
    Guide(
        "docs/operate/backup.md",
        CLUSTER,
        replace={
            "raftwerk restore monday": "new_cluster; raftwerk restore monday",
            "zcat": "new_cluster; zcat",
        },
        check="""
            for port in 7878 7978; do test $(raftwerk get city --endpoint :$port) = Basel; done
            raftwerk inspect --check rescue.backup""",
    ),
    Guide(
        "docs/operate/configuration.md",
        f"echo {quote(blocks('docs/operate/configuration.md', 'toml')[0])} > n1.toml",
        replace={"node --config n1.toml": "node --config n1.toml &"},
        check="raftwerk put city Basel",
    ),
    Guide(
        "docs/operate/deploy.md",
        f'export DOCS={quote(str(ROOT / "docs"))}; . "$DOCS/../tests/guides/machines.sh"',
        # An empty cluster skips its first backup. Host A makes one when it restarts.
        check="""
            RAFTWERK_USER=shop:$(cat shop.password) raftwerk get hello || true
            env -u RAFTWERK_USER raftwerk get hello || true
            eventually 'ls $A/var/backups/raftwerk/*.backup'
            grep RaftwerkNodeDown alerts.yml""",
        prints=(
            "2 users, 1 role; users are enabled",
            "raftwerk_backup_age_seconds",
            "\nyes",
            "permission denied",
            "authentication is enabled: send",
        ),
    ),
    Guide(
        "docs/operate/membership.md",
        before={
            "--data n4": THREE_VOTERS,
            "member remove": "eventually 'raftwerk member list | grep learner'; stop_node n4",
            ":7882": "stop_node n2",
        },
        replace={"--keep-size": "--keep-size &"},
        check="eventually 'raftwerk member list | grep :7882'\n" + THREE_VOTERS,
    ),
    Guide(
        "docs/reference/cluster-modes.md",
        before={
            "member promote": "eventually 'raftwerk member list | grep learner'",
            "member replace": "raftwerk member demote 4",
            ":7012": "stop_node m2",
        },
        skip={"--join node:7878": "needs DNS; the network suite runs it"},
        replace={"http://127.0.0.1:7012": "http://127.0.0.1:7012 &"},
        check="eventually 'raftwerk member list | grep :7012'; raftwerk put city Basel",
    ),
    Guide(
        "docs/operate/migrate-from-etcd.md",
        """etcd 2> etcd.log & ETCD=$!
        raftwerk node --data n1 --bootstrap 2> n1.log &
        eventually 'etcdctl put city Basel'""",
        before={"back.db": "kill $ETCD; wait $ETCD || true"},
        skip={"pki/": KUBEADM, "$TLS": KUBEADM, "moved-back": KUBEADM},
        replace={"etcd --data-dir back.etcd": "etcd --data-dir back.etcd 2> etcd.log &"},
        check="eventually 'etcdctl get city'",
        prints=("city\nBasel",),
    ),
    Guide(
        "docs/operate/monitoring.md",
        CLUSTER,
        check="test -s incident.json",
    ),
    Guide(
        "docs/reference/health.md",
        CLUSTER.replace("raftwerk node", "raftwerk node --enable-chaos"),
        check=HEALTHY,
    ),
    Guide(
        "docs/operate/recovery.md",
        # Five voters, so that a range can lose its quorum while `main` keeps its own.
        """start() {
          raftwerk node --id $1 --data n$1 --listen :700$1 --cluster 1 \\
            --initial-cluster 1=:7001,2=:7002,3=:7003,4=:7004,5=:7005 2>> n$1.log &
        }
        for id in {1..5}; do start $id; done
        export RAFTWERK_ENDPOINT=:7003
        eventually 'raftwerk status --check'
        raftwerk range add users u..v
        raftwerk put user/1 Ada
        raftwerk get user/1 --read follower""",
        # The procedures are alternatives, so each starts from the original data.
        before={
            "--only delete": """revision=$(raftwerk put app/mode on | cut -d ' ' -f 2)
                raftwerk del app/ --prefix""",
            # The page recovers the newest log. A stopping leader starts an election, so n3 is sure
            # to be ahead of n4 only if it has applied a write that followed the stop of n4.
            "inspect n2": """stop_node n4
                eventually 'raftwerk put city Basel'
                eventually 'raftwerk get city --read follower'
                stop_nodes; cp -a n3 original""",
            "--ranges-from": "rm -r n3; cp -a original n3",
            "range recover": """rm -r n3; cp -a original n3
                for id in 3 4 5; do start $id; done
                eventually 'raftwerk status | grep "range recover users"'""",
        },
        replace={
            "--from 1 ": "--from $revision ",
            "--revision 41": "--revision $revision",
            "recover n3": "recover n3 --yes",
            "/var/backups/raftwerk": ". --yes",
        },
        check="test $(raftwerk get user/1) = Ada",
    ),
    Guide(
        "docs/operate/runbook.md",
        CLUSTER + "raftwerk put old/1 unused; journalctl() { cat n1.log; }",
        prints=("deleted 1 key",),
    ),
    Guide(
        "docs/operate/security.md",
        """raftwerk node --data n1 --bootstrap --listen https://:7878 2> n1.log &
        eventually 'cp n1/tls/ca.pem .'
        export RAFTWERK_ENDPOINT=https://127.0.0.1:7878 RAFTWERK_CACERT=ca.pem
        eventually 'raftwerk list'""",
        check="raftwerk put shop/open yes --user ada --password-file ada.password",
        prints=("Fingerprint=", "users are enabled"),
    ),
    Guide(
        "docs/sharding/setup.md",
        CLUSTER,
        check="test $(raftwerk list user/ --keys | wc -l) = 8",
    ),
    Guide(
        "docs/learn/write-your-own-raft.md",
        # The page says that the skeleton fails.
        replace={"python3 my_raft.py": "python3 my_raft.py || test $? = 1"},
        prints=("FAILED",),
    ),
    Guide(
        "docs/learn/grading.md",
        # A submission that fails, with exit status 1.
        """raftwerk check --starter > my_raft.py; SECRET_SEED=7
        raftwerk() { command raftwerk "$@" || test $? = 1; }""",
        prints=('"passed": 0',),
    ),
    Guide("docs/internals/protocols.md", CLUSTER, check="raftwerk inspect --check all.backup"),
    Guide("docs/reference/etcd-flags.md", prints=("/var/lib/raftwerk",)),
]
