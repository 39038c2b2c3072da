//! The requests and commands whose results make up the contract.

/// Requests in order, with their bodies.
pub const REQUESTS: [(&str, &str, &str); 39] = [
    ("PUT", "/v1/kv/a", "1"),
    ("PUT", "/v1/kv/a?prev", "2"),
    ("PUT", "/v1/kv/a?if_revision=0", "3"),
    ("PUT", "/v1/kv/a?if_value=2", "4"),
    ("PUT", "/v1/kv/", "4"),
    ("GET", "/v1/kv/a", ""),
    ("HEAD", "/v1/kv/a", ""),
    ("GET", "/v1/kv/a?read=leader", ""),
    ("GET", "/v1/kv/a?read=quorum", ""),
    ("GET", "/v1/kv/a?read=lease", ""),
    ("GET", "/v1/kv/a?read=follower", ""),
    ("GET", "/v1/kv/a?read=stale", ""),
    ("GET", "/v1/kv/a?read=odd", ""),
    ("GET", "/v1/kv/none", ""),
    ("GET", "/v1/kv?prefix=a&limit=1", ""),
    ("GET", "/v1/kv?after=a&read=follower", ""),
    ("DELETE", "/v1/kv/a?if_revision=99", ""),
    ("DELETE", "/v1/kv/a?prev", ""),
    ("DELETE", "/v1/kv/a", ""),
    ("DELETE", "/v1/sessions/999999", ""),
    ("GET", "/v1/cluster", ""),
    ("GET", "/v1/cluster/members", ""),
    (
        "POST",
        "/v1/cluster/members",
        r#"{"do":"add","id":9,"url":"http://127.0.0.1:9"}"#,
    ),
    ("POST", "/v1/cluster/members", r#"{"do":"remove","id":9}"#),
    ("DELETE", "/v1/cluster/members/9", ""),
    ("POST", "/v1/cluster/members", r#"{"do":"odd"}"#),
    ("POST", "/v1/cluster/transfer", r#"{"to":2}"#),
    ("POST", "/v1/cluster/transfer", r#"{"to":99}"#),
    ("GET", "/healthz", ""),
    ("GET", "/metrics", ""),
    ("POST", "/v1/chaos", r#"{"fault":"heal"}"#),
    ("POST", "/v1/chaos?everywhere=true", r#"{"fault":"heal"}"#),
    ("POST", "/v1/chaos", "odd"),
    ("GET", "/v1/observe", ""),
    ("GET", "/v1/peer", ""),
    ("POST", "/v1/kv/a", ""),
    ("GET", "/v1/nothing", ""),
    ("GET", "/nothing/here", ""),
    ("GET", "/", ""),
];

/// Requests to `raftwerk play` in order, with their bodies.
pub const TO_PLAY: [(&str, &str, &str); 19] = [
    ("PUT", "/v1/kv/a", "1"),
    ("GET", "/v1/kv/a?node=1&read=stale", ""),
    ("GET", "/v1/kv/a?node=9", ""),
    ("GET", "/v1/kv", ""),
    ("DELETE", "/v1/kv/a", ""),
    ("PUT", "/v1/kv/", "1"),
    ("POST", "/v1/sessions", ""),
    ("GET", "/v1/cluster", ""),
    ("GET", "/v1/cluster/members", ""),
    ("POST", "/v1/chaos", r#"{"fault":"heal"}"#),
    ("POST", "/v1/chaos", r#"{"fault":"thaw","node":1}"#),
    ("POST", "/v1/chaos", r#"{"fault":"crash","node":9}"#),
    ("POST", "/v1/chaos", "odd"),
    ("GET", "/v1/chaos", ""),
    ("GET", "/v1/observe", ""),
    ("GET", "/v1/nothing", ""),
    ("GET", "/healthz", ""),
    ("GET", "/metrics", ""),
    ("GET", "/", ""),
];

/// Commands in order; each is sent to the first node.
pub const COMMANDS: [&str; 22] = [
    "put c v",
    "put c v --json",
    "get c",
    "get c --json",
    "get c --json --read follower",
    "get none",
    "get none --json",
    "list",
    "list c --limit 1 --after b --json",
    "status",
    "status --json",
    "health",
    "health --json",
    "member list",
    "member list --json",
    "member add 8 http://127.0.0.1:9 --json",
    "member remove 8 --json",
    "transfer --json",
    "del c --json",
    "del c",
    "put",
    "odd",
];

/// History, transactions, leases, files and ranges. A line is `$ COMMAND` or `METHOD PATH [BODY]`.
pub const FEATURES: &str = r#"
    GET /v1/kv/a?revision=3
    GET /v1/kv/a?revision=9999
    GET /v1/watch?key=a&from=3&prev&follow=false
    POST /v1/txn {"then":[{"do":"put","key":"t","value":"1"},{"do":"get","key":"t"}]}
    POST /v1/txn {"if":[{"key":"t","version":0,"is":"greater"}],"then":[{"do":"list","prefix":"t"}]}
    POST /v1/txn {"then":[{"do":"delete_prefix","prefix":"t"}]}
    POST /v1/leases {"seconds":600,"id":7}
    PUT /v1/kv/leased?lease=7 1
    GET /v1/leases
    GET /v1/leases/7
    POST /v1/leases/7
    DELETE /v1/leases/7
    GET /v1/leases/8
    GET /v1/access
    GET /readyz
    GET /livez
    GET /health
    GET /version
    GET /poll
    POST /v3/kv/put {"key":"ZQ==","value":"MQ=="}
    POST /v3/kv/range {"key":"ZQ=="}
    POST /v3/kv/txn {"success":[{"request_range":{"key":"ZQ=="}}]}
    POST /v3/kv/deleterange {"key":"ZQ=="}
    POST /v3/lease/grant {"TTL":600,"ID":9}
    POST /v3/lease/timetolive {"ID":9}
    POST /v3/lock/lock {"name":"bg==","lease":9}
    POST /v3/lease/revoke {"ID":9}
    POST /v3/cluster/member/list {}
    POST /v3/maintenance/status {}
    POST /v3/kv/compaction {"revision":3}
    GET /v1/kv/a?revision=2
    $ put d 1 --if-absent --json
    $ put d 2 --if-absent --json
    $ put d 2 --if-value 1 --json
    $ list --keys --json
    $ watch d --from 4 --count 1 --json
    $ txn {"then":[{"do":"get","key":"d"}]} --json
    $ lease grant 600 --json
    $ lease list --json
    $ backup main.backup --json
    $ restore main.backup --below copy/ --json
    $ del copy/ --prefix --json
    $ access add-role reader
    $ access --json
    $ range add zoo z..zz --json
    $ put zebra 1 --json
    $ range list --json
    $ backup zoo.backup --range zoo --json
    GET /v1/ranges
    GET /v1/kv?prefix=
    GET /v1/browse?values=true
    GET /v1/versions?key=d
    $ range split zoo zd --new late --json
    $ backup cluster.backup --json
    $ range merge late zoo --json
    $ range remove zoo --json
    GET /v1/alarms
    POST /v1/compact?revision=4
    POST /v1/compact?revision=9999
    $ alarm list --json
    $ compact --json
    $ range add yard --prefix y --dry-run --json
    $ restore main.backup --below public/ --allow-public --json
    $ export public/"#;

/// Runs last, because every later request would need credentials.
pub const AUTHENTICATION: &str = r#"
    $ access add-user root secret
    $ access grant root root
    $ access enable
    GET /v1/kv/d
    $ get d --json
    $ get d --json --user root:secret
    POST /v1/tokens {"user":"root","password":"secret"}"#;
