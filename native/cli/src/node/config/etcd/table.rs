//! How each flag of etcd 3.4 to 3.7 is handled. A test keeps docs/reference/etcd-flags.md in sync.

use Handling::{Flag, Ignored, Rejected, Translated};
use std::fmt::{self, Display, Formatter};

/// How an etcd flag is handled. The lists hold values that match Raftwerk's behavior and are
/// accepted silently.
#[derive(Clone, Copy, Debug)]
pub enum Handling {
    /// Passed unchanged to this Raftwerk flag.
    Flag(&'static str),
    /// Translated by custom code, as this text describes.
    Translated(&'static str),
    /// Ignored, with a warning that gives this reason.
    Ignored(&'static [&'static str], &'static str),
    /// Rejected at startup, because ignoring it would be unsafe or change the requested behavior.
    Rejected(&'static [&'static str], &'static str),
}

/// Each row has etcd flag names, separated by spaces and without the prefix `experimental-`, and
/// their handling. The list in `Ignored` and `Rejected` holds the values that are accepted silently,
/// because they ask for what Raftwerk does anyway.
#[rustfmt::skip]
const TABLE: &[(&str, Handling)] = &[
    ("name", Flag("name")),
    ("data-dir", Flag("data")),
    ("listen-peer-urls", Translated("`--listen`, which also serves clients; if you list several URLs, only the advertised one is used")),
    ("initial-advertise-peer-urls", Translated("`--advertise`, which takes one URL")),
    ("listen-client-urls", Flag("etcd-listen")),
    ("listen-client-http-urls", Translated("added to `--etcd-listen`, whose URLs serve both gRPC and HTTP")),
    ("advertise-client-urls", Flag("etcd-advertise")),
    ("listen-metrics-urls", Flag("listen-metrics-urls")),
    ("initial-cluster initial-cluster-token",
     Translated("`--initial-cluster`, `--id` and `--cluster`, with ids derived as in etcd")),
    ("initial-cluster-state", Translated("`existing` joins through the other members of `--initial-cluster`")),
    ("config-file", Translated("`--config`, which takes TOML")),
    ("heartbeat-interval", Flag("heartbeat-ms")),
    ("election-timeout", Flag("election-ms-min")),
    ("snapshot-count", Flag("snapshot-entries")),
    ("snapshot-catchup-entries snapshot-catch-up-entries", Flag("snapshot-keep")),
    ("quota-backend-bytes", Flag("quota-bytes")),
    ("max-concurrent-streams", Flag("max-concurrent-streams")),
    ("max-txn-ops", Flag("max-txn-ops")),
    ("max-request-bytes", Flag("max-request-bytes")),
    ("auto-compaction-retention", Translated("`--history-seconds`; as in etcd, a bare number means hours")),
    ("watch-progress-notify-interval", Flag("watch-progress-notify-interval")),
    ("auth-token",
     Translated("`jwt` is replaced by Raftwerk's own tokens, and its `ttl` sets `--token-seconds`; \
                 rejected with `pub-key` but no `priv-key`")),
    ("auth-token-ttl", Flag("token-seconds")),
    ("log-level", Flag("log-level")),
    ("log-format", Flag("log-format")),
    ("cert-file", Flag("tls-cert")),
    ("key-file", Flag("tls-key")),
    ("trusted-ca-file", Translated("`--client-ca` with `--require-client-cert`")),
    ("client-cert-auth", Translated("`--require-client-cert`")),
    ("client-crl-file", Flag("client-crl")),
    ("peer-cert-file", Flag("peer-cert")),
    ("peer-key-file", Flag("peer-key")),
    ("peer-trusted-ca-file", Translated("`--peer-ca` with `--require-peer-cert`")),
    ("peer-client-cert-auth", Translated("`--require-peer-cert`")),
    ("cipher-suites", Flag("cipher-suites")),
    ("tls-min-version", Flag("tls-min-version")),
    ("tls-max-version", Flag("tls-max-version")),
    // `Ignored(values, reason)` prints a warning with `reason` unless the flag has one of `values`.
    ("auto-tls",
     Ignored(&["false"], "a node without a certificate generates one, signed by the CA in \
                           `--tls-dir`")),
    ("peer-auto-tls self-signed-cert-validity",
     Ignored(&["false"], "nodes with generated certificates must share the CA in `--tls-dir`, \
                           which does not expire")),
    ("pre-vote strict-reconfig-check enable-grpc-gateway socket-reuse-address",
     Ignored(&["true"], "always enabled")),
    ("initial-corrupt-check corrupt-check-time compact-hash-check-enabled compact-hash-check-time",
     Ignored(&[], "file checksums are verified at every start, and leaders always compare \
                    their replicas")),
    ("auto-compaction-mode",
     Ignored(&["periodic"], "history retention is time-based; revision-based retention is not \
                              supported")),
    ("compaction-batch-limit compaction-sleep-interval",
     Ignored(&[], "compaction is always incremental")),
    ("enable-lease-checkpoint enable-lease-checkpoint-persist",
     Ignored(&["true"], "a new leader usually continues the remaining TTL")),
    ("max-snapshots max-wals backend-batch-interval backend-batch-limit \
      backend-bbolt-freelist-type bootstrap-defrag-threshold-megabytes stop-grpc-service-on-defrag \
      txn-mode-write-with-shared-buffer memory-mlock unsafe-no-fsync",
     Ignored(&[], "not applicable to Raftwerk's storage engine")),
    ("grpc-keepalive-min-time grpc-keepalive-interval grpc-keepalive-timeout raft-read-timeout \
      raft-write-timeout socket-reuse-port initial-election-tick-advance max-learners \
      downgrade-check-time feature-gates bcrypt-cost v2-deprecation",
     Ignored(&[], "not configurable in Raftwerk")),
    ("logger log-outputs log-package-levels debug enable-log-rotation log-rotation-config-json \
      warning-apply-duration warning-unary-request-duration",
     Ignored(&[], "a node logs to standard error; see `--log-level` and `--log-format`")),
    ("metrics enable-pprof enable-distributed-tracing distributed-tracing-address \
      distributed-tracing-service-name distributed-tracing-instance-id \
      distributed-tracing-sampling-rate",
     Ignored(&["false"], "`/metrics` is always complete, and there is no profiling or tracing")),
    ("cors",
     Ignored(&[], "the etcd API rejects cross-origin requests; `--console-urls` lets a page use the HTTP API")),
    ("proxy-failure-wait proxy-refresh-interval proxy-dial-timeout proxy-write-timeout \
      proxy-read-timeout discovery-fallback",
     Ignored(&[], "there is no proxy mode")),
    ("discovery-dial-timeout discovery-request-timeout discovery-keepalive-time \
      discovery-keepalive-timeout discovery-insecure-transport discovery-insecure-skip-tls-verify \
      discovery-cert discovery-key discovery-cacert discovery-user discovery-password",
     Ignored(&[], "there is no discovery service")),
    // `Rejected(values, reason)` stops the node from starting unless the flag has one of `values`.
    ("wal-dir", Rejected(&[], "the WAL is stored in `--data`; put that directory on the fast disk")),
    ("discovery discovery-proxy discovery-srv discovery-srv-name discovery-token \
      discovery-endpoints",
     Rejected(&[], "use `--join NAME:PORT` or `--join srv://DOMAIN`, with `--expect`")),
    ("force-new-cluster", Rejected(&["false"], "use `raftwerk recover`")),
    ("enable-v2", Ignored(&["false"], "there is no v2 API, so only v3 clients work")),
    ("enable-v2v3 proxy",
     Rejected(&["false", "off"], "there is no v2 API; every node forwards requests")),
    ("host-whitelist", Rejected(&["*"], "use `--allowed-hosts`, which browsers and HTTP clients of a loopback listener need")),
    ("peer-crl-file", Rejected(&[], "`--client-crl` also applies to nodes")),
    ("client-cert-file client-key-file peer-client-cert-file peer-client-key-file",
     Rejected(&[], "`--peer-cert` must be valid for both server and client authentication")),
    ("peer-cert-allowed-cn peer-cert-allowed-hostname",
     Rejected(&[], "any server certificate signed by `--peer-ca` is accepted as a peer; use a \
                   dedicated peer CA")),
    ("client-cert-allowed-cn client-cert-allowed-hostname",
     Rejected(&[], "enable authentication instead; a certificate's common name is its user name (`raftwerk \
                   help access`)")),
    ("peer-skip-client-san-verification",
     Ignored(&["true"], "names in a connecting peer's certificate are never checked")),
];

/// Looks up an etcd flag. Returns `None` if etcd has no such flag.
pub fn handling_of(name: &str) -> Option<Handling> {
    let row = TABLE
        .iter()
        .find(|(names, _)| names.split(' ').any(|candidate| candidate == name));
    row.map(|(_, handling)| *handling)
}

impl Display for Handling {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Flag(flag) => write!(f, "`--{flag}`"),
            Translated(description) => f.write_str(description),
            Ignored(_, reason) => write!(f, "no effect: {reason}"),
            Rejected([], reason) => write!(f, "rejected: {reason}"),
            Rejected(values, reason) => {
                write!(f, "rejected unless `{}`: {reason}", values.join("` or `"))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::config::is_flag;

    #[test]
    fn docs_match_the_table() {
        let row = |(names, meaning): &(&str, Handling)| {
            format!("| `--{}` | {meaning} |\n", names.replace(' ', "`, `--"))
        };
        let table = format!("|---|---|\n{}\n", TABLE.iter().map(row).collect::<String>());
        let page = include_str!("../../../../../../docs/reference/etcd-flags.md");
        assert!(
            page.contains(&table),
            "docs/reference/etcd-flags.md must contain:\n{table}"
        );
    }

    #[test]
    fn table_is_consistent_with_node_flags() {
        for (names, handling) in TABLE {
            match handling {
                Flag(flag) => assert!(is_flag(flag), "{flag}"),
                Translated(_) => {}
                Ignored(..) | Rejected(..) => assert!(!names.split(' ').any(is_flag), "{names}"),
            }
        }
    }
}
