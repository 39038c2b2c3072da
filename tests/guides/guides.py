"""What each guide assumes, and what it must achieve."""

from shlex import quote

from script import ROOT, Guide, blocks

# Pages that have shell blocks, but no entry in GUIDES.
NOT_RUN_HERE = {
    "docs/operate/containers.md": "containers.py runs it",
    "docs/sharding/walkthroughs.md": "containers.py runs it",
    "docs/reference/containers.md": "needs Kubernetes",
    "docs/reference/kubernetes-control-plane.md": "tests/conformance follows the same steps",
    "docs/use/poll.md": "containers.py runs it",
    "docs/use/programs.md": "tests/examples runs its programs",
    "docs/start/install.md": "compiles the project",
    "docs/learn/sharing.md": "compiles the project",
    "docs/learn/teaching.md": "compiles the project",
    "docs/learn/writing-lessons.md": "compiles the project",
    "docs/reference/check.md": "needs the reader's Raft implementation",
    "docs/internals/embedding.md": "compiles the project",
    "docs/internals/testing.md": "compiles the project",
}


def quietly(commands: str) -> str:
    """Stands for a reader's pause inside a block whose output is compared."""
    return f"{{ {commands} }} &>> waiting.log\n"


def join(*ports: int, seed: int = 7878) -> str:
    """Starts an empty node on each port."""
    node = "raftwerk node --data new{0} --listen :{0} --join :{1} 2>> new.log &\n"
    return "".join(node.format(port, seed) for port in ports)


HEALTHY = "eventually 'raftwerk status --check'\n"
NODE_1_DOWN = "eventually 'raftwerk status | grep \"also from nodes 2 and 3\"'\n"
THREE_VOTERS = "eventually '[ $(raftwerk member list | grep -c voter) = 3 ]'\n" + HEALTHY
QUICK_START = Guide(
    "docs/start/quickstart.md",
    replace={
        # Bash would report the killed job in the middle of the output.
        "kill -9": "disown $NODE1; kill -9",
        "done\nraftwerk status": f"done\n{quietly(HEALTHY)}raftwerk status",
        "city\nraftwerk status": f"city\n{quietly(NODE_1_DOWN)}raftwerk status",
    },
    check=THREE_VOTERS,
)
CLUSTER = QUICK_START.script()
SHARDED = CLUSTER + blocks("docs/sharding/setup.md")[0]
# For nodes that each run in their own terminal.
TERMINALS = {"--bootstrap": "--bootstrap &", "--join :7878": "--join :7878 &"}
TLS_NODE = """raftwerk node --data n1 --bootstrap --listen https://:7878 2> n1.log &
    eventually 'cp n1/tls/ca.pem .'
    eventually 'raftwerk list --endpoint https://:7878 --cacert ca.pem'
"""
MACHINES = f'export DOCS={quote(str(ROOT / "docs"))}; . "$DOCS/../tests/guides/machines.sh"'
DEPLOYED = Guide("docs/operate/deploy.md", MACHINES).script() + "unset -f sleep\n" + HEALTHY
# Five voters, so that a range can lose its quorum while `main` keeps its own.
FIVE_NODES = """start() {
      raftwerk node --id $1 --data n$1 --listen :$((7877 + $1)) --cluster 1 \\
        --initial-cluster 1=:7878,2=:7879,3=:7880,4=:7881,5=:7882 2>> n$1.log &
    }
    for id in {1..5}; do start $id; done
    export RAFTWERK_ENDPOINT=:7880
    eventually 'raftwerk status --check'
"""
# The manual recovers the newest log. A stopping leader starts an election, so n3 is sure to be
# ahead of n4 only if it has applied a write that followed the stop of n4.
STOP_WITH_N3_AHEAD = """stop_node n4
    eventually 'raftwerk put city Basel'
    eventually 'raftwerk get city --read follower'
    stop_nodes
"""

GUIDES = [
    Guide(
        "README.md",
        skip={"cargo xtask play": "compiles the project"},
        replace=TERMINALS,
        check=THREE_VOTERS,
        prints=("city\nBasel",),
    ),
    QUICK_START,
    Guide(
        "docs/use/cli.md",
        CLUSTER,
        # The job is skipped while the lock is held, and fails without the lock or the CLI.
        check="""
            raftwerk lock nightly -- sh -c 'raftwerk lock nightly --wait 0 -- true; test $? = 3'
            raftwerk del report
            if RAFTWERK_LOCK_KEY=nightly/1 RAFTWERK_LOCK_REVISION=2 sh report.sh; then false; fi
            if PATH=/usr/bin:/bin sh report.sh; then false; fi
            if raftwerk get report; then false; fi""",
        prints=("app/config", "deleted 1 key"),
    ),
    Guide("docs/use/files.md", CLUSTER, check="raftwerk get config/app.yaml | grep workers"),
    # The reader may have followed the other tutorials first.
    Guide("docs/use/http.md", Guide("docs/use/cli.md", CLUSTER).script(), prints=("id: 5\n",)),
    Guide("docs/use/etcd.md", CLUSTER),
    Guide("docs/use/dns.md", prints=(" 8080 ",)),
    Guide(
        "docs/sharding/applications.md",
        SHARDED,
        before={"--etcd-range": "stop_node n1"},
        prints=("user/1\nAda",),
    ),
    Guide(
        "docs/operate/backup.md",
        CLUSTER,
        before={"raftwerk restore monday": f"new_cluster\n{join(7879, 7880)}{THREE_VOTERS}"},
        check="""for port in 7878 7879 7880 7978; do
            test $(raftwerk get city --endpoint :$port) = Basel; done""",
    ),
    Guide(
        "docs/reference/restore.md",
        CLUSTER,
        replace={"zcat": "new_cluster; zcat"},
        check="test $(raftwerk get city) = Basel; raftwerk inspect --check rescue.backup",
    ),
    Guide(
        "docs/operate/configuration.md",
        f"echo {quote(blocks('docs/operate/configuration.md', 'toml')[0])} > n1.toml",
        replace={"node --config n1.toml": "node --config n1.toml &"},
        check="raftwerk put city Basel",
    ),
    Guide(
        "docs/operate/deploy.md",
        MACHINES,
        # An empty cluster skips its first backup. Host A makes one when it restarts.
        check="""
            RAFTWERK_USER=shop:$(cat shop.password) raftwerk get hello || true
            env -u RAFTWERK_USER raftwerk get hello || true
            eventually 'raftwerk status --check'
            tar -tf tls.tar tls/ca.pem
            grep 'runbook_url: "https://.*/docs/operate/runbook.md#raftwerknodedown' alerts.yml""",
        prints=(
            "2 users, 1 role; authentication is enabled",
            "raftwerk_build_info",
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
            "n3.old": "stop_node n3",
            "raftwerk member list": """eventually 'raftwerk member list | grep ^3.learner'
                eventually 'raftwerk status | grep "belongs to node 5"'""",
            ":7882": "stop_node n2",
        },
        replace={
            "--keep-size": "--keep-size 2>> nodes.log &",
            # The reader starts the nodes in order, so n3 gets ID 3.
            "raftwerk node --data n3": """eventually 'raftwerk member list | grep :7879'
                raftwerk node --data n3""",
            "raftwerk status --check": quietly(HEALTHY) + "raftwerk status --check",
        },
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
        f". {quote(str(ROOT / 'tests/guides/migration.sh'))}",
        before={"restore.json)": "lock_expires", "snapshot save back.db": "work_in_raftwerk"},
        replace={
            "| tee restore.json": "| tee restore.json; kill $KEEP_ALIVE",
            # The reader repeats this block on each host.
            "NAME=a HOST=10.0.0.1": "kill $KEEP_ALIVE; for i in 1 2 3; do use_member $i",
            "/var/lib/etcd/back": "$NAME.back",
            "http://$HOST:2380": "http://$HOST:2380\nstart_etcd $NAME.back; done; lock_expires",
        },
        check="check_etcd",
    ),
    Guide(
        "docs/operate/monitoring.md",
        CLUSTER,
        check="test -s incident.json",
    ),
    Guide(
        "docs/operate/upgrade.md",
        CLUSTER + "stop_node n2; raftwerk node --data n2 --listen :7879 --join :7878 2>> n2.log &",
        before={"--check": HEALTHY},
        # A release build has its commit in that place.
        replace={".status.version": '.status.version | sub("debug"; "00000000")'},
    ),
    Guide(
        "docs/reference/health.md",
        CLUSTER.replace("raftwerk node", "raftwerk node --enable-chaos"),
        check=HEALTHY,
    ),
    Guide(
        "docs/operate/recovery.md",
        # The page deletes its keys at revision 42.
        FIVE_NODES
        + """for _ in {2..41}; do raftwerk put app/mode on; done
        raftwerk backup monday.backup
        raftwerk del app/ --prefix""",
        before={
            "--from monday": "test $(raftwerk get app/mode) = on; raftwerk del app/mode",
            "recover n3": "test $(raftwerk get app/mode) = on\n" + STOP_WITH_N3_AHEAD,
        },
        replace={
            "recover n3": "recover n3 --yes",
            # The page describes this step in prose.
            "raftwerk backup rescue": """raftwerk node --data n3 --listen :7880 2>> n3.log &
                raftwerk backup rescue""",
        },
        check=join(7878, 7879, seed=7880)
        + 'for id in 1 2; do eventually "raftwerk member promote $id"; done\n'
        + THREE_VOTERS
        + """for port in 7878 7879 7880; do
            test $(raftwerk get app/mode --endpoint :$port) = on; done""",
    ),
    Guide(
        "docs/sharding/recovery.md",
        FIVE_NODES
        + """raftwerk range add users u..v
        raftwerk put user/1 Ada
        raftwerk get user/1 --read follower
        """
        + STOP_WITH_N3_AHEAD
        + "mkdir original; cp -a n3 n4 original",
        # The procedures are alternatives, so each starts from the original data.
        before={
            "range recover": """for id in 3 4 5; do start $id; done
                eventually 'raftwerk status | grep "range recover users"'""",
            "--ranges-from": """test $(raftwerk get user/1) = Ada
                stop_nodes; rm -r n3 n4; mv original/* .""",
        },
        replace={"recover n3": "recover n3 --yes", "/var/backups/raftwerk": ". --yes"},
        check="""raftwerk node --data n3 --listen :7880 2>> n3.log &
            eventually 'test $(raftwerk get user/1) = Ada'""",
    ),
    Guide(
        "docs/operate/runbook.md",
        DEPLOYED + "raftwerk put old/1 unused; mkdir leaked; cp *.password leaked",
        before={
            "rescue.key": "raftwerk access; mv root.password leaked/lost.password",
            "lock nightly": """raftwerk lock nightly -- sleep 600 &
                eventually 'raftwerk list nightly/ | grep pid'""",
        },
        replace={
            # A node has just restarted.
            "rm rescue.key": "cp rescue.key leaked; rm rescue.key\n" + HEALTHY,
            "-- true": "-- true || test $? = 3",
        },
        check="""kill $(raftwerk list nightly/ | cut -f2 | jq .pid)
            raftwerk lock nightly --wait 60 -- true
            raftwerk get shop/open --user shop --password-file shop.password
            for login in shop:shop root:root root:lost; do
              raftwerk get shop/open --user ${login%:*} \\
                --password-file leaked/${login#*:}.password 2> rejection || true
              grep 'invalid user name or password' rejection
            done
            unset RAFTWERK_USER RAFTWERK_PASSWORD_FILE
            if raftwerk access --cert rescue.pem --key leaked/rescue.key; then false; fi""",
        prints=("deleted 1 key", 'delete user "shop": ok'),
    ),
    Guide(
        "docs/operate/security.md",
        before={
            "raftwerk member list": """export RAFTWERK_ENDPOINT=https://:7878
                export RAFTWERK_CACERT=n1/tls/ca.pem
                """
            + THREE_VOTERS
            + "unset RAFTWERK_ENDPOINT RAFTWERK_CACERT"
        },
        check="raftwerk put shop/open yes --user ada --password-file ada.password",
    ),
    Guide(
        "docs/operate/share.md",
        CLUSTER
        + """echo secret > root.password; raftwerk access init root.password
        export RAFTWERK_USER=root RAFTWERK_PASSWORD_FILE=root.password
        raftwerk access add-role shop; raftwerk access permit shop readwrite shop/ --prefix
        raftwerk access add-user ada secret; raftwerk access grant ada shop""",
        before={
            "raftwerk top": """eventually 'raftwerk top --json |
                jq -e ".clients[0].user == \\"search-1\\" and .bytes > 102400"'""",
            # The offender keeps trying while the other team writes.
            "access --json": """refused=$(grep -c limited search.log)
                as_user shop-1 put shop/open yes
                eventually '(($(grep -c limited search.log) > refused))'""",
            'del(.users["search-1"]': "as_user search-1 watch search/idle & WATCH=$!\n"
            + "eventually 'raftwerk top --json | jq -e \"any(.clients[]; .watches > 0)\"'",
            "--save-old": "eventually '! kill -0 $WATCH'; if wait $WATCH; then false; fi",
            '["shop-1"] = []': "as_user shop-1 get shop/open; as_user shop-2 get shop/open",
            # Revoking the roles can be undone.
            'del(.users["shop-1"])': """if as_user shop-1 get shop/open; then false; fi
                raftwerk access grant shop-1 shop; as_user shop-1 get shop/open""",
            '"workers": "8"': "eventually 'grep debug loaded.json'",
        },
        # The loop survives the loss of its node, and reloads once per change.
        check="""raftwerk get shop/open --user ada:secret
            if as_user shop-1 get shop/open; then false; fi
            test -z "$(raftwerk list search/)"
            eventually 'grep 8 loaded.json'
            if grep debug loaded.json; then false; fi
            stop_node n1; raftwerk node --data n1 2>> n1.log &
            eventually 'raftwerk put shop/config/workers 16'
            eventually 'grep 16 loaded.json'
            test $(grep -c reloaded reload.log) = 3""",
    ),
    Guide(
        "docs/reference/security.md",
        TLS_NODE
        + """cp n1/tls/ca.key .
        openssl req -x509 -CA ca.pem -CAkey ca.key -sha512 -nodes -newkey rsa:2048 -subj /CN=ada \\
          -keyout client.key -out client.pem
        raftwerk node --data n2 --bootstrap --listen https://:7879 --tls-dir n1/tls \\
          --client-ca ca.pem --require-client-cert 2> n2.log &""",
        check="""export RAFTWERK_ENDPOINT=https://:7879 RAFTWERK_CACERT=ca.pem
            eventually 'raftwerk list --key client.key --cert reissued.pem'
            if raftwerk list --key client.key --cert client.pem; then false; fi""",
        prints=("Fingerprint=",),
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
