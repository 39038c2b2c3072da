//! Runs nodes with etcd's flags, environment variables and config file.

use super::running::Running;
use super::tls::authority::Authority;
use super::{PROGRAM, code, stdout_of};
use crate::common::{Cluster, TIMEOUT, wait_blocking, wait_for};
use rustix::process::Signal;
use serde_json::{Value, json};
use std::process::Command;
use std::time::Instant;

/// The flags that kubeadm gives etcd.
fn kubeadm(n: u64, members: &str) -> String {
    // `@N` expands to the Nth reserved address. Addresses 1 and 2 are for peers, 3 and 4 for
    // clients.
    let clients = n + 2;
    format!(
        "node --name=m{n} --data-dir=n{n} --initial-cluster={members} --snapshot-count=10000 \
         --listen-peer-urls=https://@{n} --initial-advertise-peer-urls=https://@{n} \
         --listen-client-urls=https://@{clients} --advertise-client-urls=https://@{clients} \
         --listen-metrics-urls=http://127.0.0.1:0 --client-cert-auth=true --peer-client-cert-auth=true \
         --cert-file=node.pem --key-file=node.key --trusted-ca-file=ca.pem \
         --peer-cert-file=node.pem --peer-key-file=node.key --peer-trusted-ca-file=ca.pem \
         --experimental-initial-corrupt-check=true --experimental-watch-progress-notify-interval=5s \
         --disk-reserve 0"
    )
}

#[test]
fn cluster_starts_and_restarts_with_kubeadm_flags() {
    let cluster = Cluster::reserve_addresses(4);
    let authority = Authority::new(cluster.directory(), "ca");
    authority.sign("node");
    authority.sign("client");
    let members = "m1=https://@1,m2=https://@2";
    let [_first, second] = [1, 2].map(|n| cluster.launch(n, &kubeadm(n, members)));
    let client = "--cacert ca.pem --cert client.pem --key client.key";
    let put = format!("put city Basel {client} --endpoint https://@4");
    cluster.expect_cli(&put, "status: 0");
    cluster.expect_log(1, "--experimental-initial-corrupt-check has no effect");
    // `@3` and `@4` are the client addresses of the two nodes. They require a client certificate.
    cluster.expect_cli(
        "get city --cacert ca.pem --endpoint https://@3",
        "is missing",
    );
    let metrics = format!("{client} https://@3/metrics");
    wait_blocking("a round trip to the other node", || {
        let text = cluster.curl(&metrics);
        let (_, rest) = text.split_once("round_trip_time_seconds_count ")?;
        (!rest.starts_with('0')).then_some(())
    });
    drop(second);
    // A restart must also work with a member list that differs from the original one.
    let changed = kubeadm(2, "m2=https://@2") + " --initial-cluster-state existing";
    let _second = cluster.launch(2, &changed);
    cluster.expect_cli(&put, "status: 0");
}

#[test]
fn peer_port_requires_certificate_independently_of_client_port() {
    let cluster = Cluster::reserve_addresses(4);
    let authority = Authority::new(cluster.directory(), "ca");
    authority.sign("node");
    let line = "node --data-dir=n1 --listen-client-urls=http://@2 --disk-reserve 0 \
                --listen-peer-urls=https://@1 --initial-advertise-peer-urls=https://@1 \
                --peer-cert-file=node.pem --peer-key-file=node.key --peer-trusted-ca-file=ca.pem";
    let _node = cluster.launch(1, line);
    cluster.expect_cli("put city Basel --endpoint http://@2", "status: 0");
    // The client port (`@2`) needed no certificate. The peer port (`@1`) rejects the TLS handshake.
    let response = cluster.curl("--cacert ca.pem https://@1/v1/kv/city");
    assert!(!response.starts_with("HTTP/"), "{response}");
    cluster.expect_log(1, "--require-peer-cert is set");
}

#[test]
fn probe_port_responds_during_bootstrap() {
    let cluster = Cluster::reserve_addresses(4);
    let line = "node --data n1 --listen @1 --advertise http://@1 --join @1,@2 --expect 3 \
                --listen-metrics-urls http://@3";
    let _node = cluster.spawn(1, line);
    cluster.expect_curl("http://@3/livez", "200 OK");
    cluster.expect_curl("http://@3/livez/serializable_read", "200 OK");
    cluster.expect_curl("http://@3/readyz", "503 Service");
    cluster.expect_curl("http://@3/readyz/linearizable_read", "503 Service");
}

#[test]
fn each_check_of_etcd_has_its_own_path() {
    let cluster = Cluster::reserve_addresses(3);
    let first = cluster.launch(1, "node --data n1 --listen @1 --bootstrap");
    let _learner = cluster.launch(
        2,
        "node --data n2 --listen @2 --join @1 --listen-metrics-urls @3",
    );
    for (url, status) in [
        ("@1/readyz/non_learner", "200 OK"),
        ("@3/readyz/linearizable_read", "200 OK"),
        ("@3/readyz/data_corruption", "200 OK"),
        ("@3/readyz/non_learner", "503 Service"),
        ("@3/readyz/other", "404 Not"),
    ] {
        cluster.expect_curl(url, status);
    }
    drop(first);
    cluster.expect_curl("@3/readyz/linearizable_read", "503 Service");
    cluster.expect_curl("@3/readyz/serializable_read", "200 OK");
    cluster.expect_curl("@3/livez/serializable_read", "200 OK");
}

const NO_VARIABLES: &[(&str, &str)] = &[];
const NO_FILE: &str = "";

/// Runs `raftwerk config` with a command line, environment variables, and `file` as the content of
/// `etcd.yml`. Returns the non-default settings as `NAME=VALUE` and the warnings, or `None` and the
/// error.
fn config(line: &str, variables: &[(&str, &str)], file: &str) -> (Option<String>, String) {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("etcd.yml"), file).unwrap();
    let mut command = Command::new(PROGRAM);
    command
        .current_dir(&dir)
        .env_clear()
        .envs(variables.iter().copied());
    let output = command
        .args(["config", "--json"])
        .args(line.split_whitespace())
        .output()
        .unwrap();
    let effective: Value = serde_json::from_slice(&output.stdout).unwrap();
    if code(&output) != 0 {
        return (None, effective.to_string());
    }
    let set = effective
        .as_object()
        .unwrap()
        .iter()
        .filter(|(_, setting)| setting["source"] != "default");
    let set = set.map(|(name, setting)| format!(" {name}={}", setting["value"].as_str().unwrap()));
    (
        Some(set.collect()),
        String::from_utf8(output.stderr).unwrap(),
    )
}

#[test]
fn a_flag_overrides_a_variable() {
    let variables = [("ETCD_SNAPSHOT_COUNT", "20"), ("ETCD_AUTH_TOKEN_TTL", "2")];
    let line = "--data-dir d --snapshot-count 10 --pre-vote";
    let (effective, warnings) = config(line, &variables, NO_FILE);
    let effective = effective.expect(&warnings);
    for needle in [" snapshot-entries=10", " token-seconds=2"] {
        assert!(effective.contains(needle), "{needle} in {effective}");
    }
    assert_eq!(warnings, "");
}

#[test]
fn etcd_config_file_precedence() {
    // As in etcd, `--config-file` disables etcd's other flags and its variables, so `etcd-listen`
    // keeps its default. Raftwerk's own flags, such as `--quota-bytes`, override the file.
    let variables = [("ETCD_LISTEN_CLIENT_URLS", "http://0.0.0.0:2379")];
    let file = "data-dir: d\nsnapshot-count: 30\nquota-backend-bytes: 3\nlog-level: DEBUG\n\
                experimental-snapshot-catch-up-entries: 7";
    let line = "--config-file etcd.yml --snapshot-count 10 --quota-bytes 1GB";
    let (effective, warnings) = config(line, &variables, file);
    let effective = effective.expect(&warnings);
    for needle in [
        " data=d",
        " snapshot-entries=30",
        " snapshot-keep=7",
        " quota-bytes=1GB",
        " etcd-listen=localhost:2379",
    ] {
        assert!(effective.contains(needle), "{needle} in {effective}");
    }
    let expected = [
        "the variable ETCD_LISTEN_CLIENT_URLS has no effect, since --config-file is set",
        "--snapshot-count has no effect, since --config-file is set",
        "quota-backend-bytes in etcd.yml has no effect, since --quota-bytes is set",
    ];
    let expected = expected.map(|warning| format!("raftwerk: WARNING: {warning}\n"));
    assert_eq!(warnings, expected.concat());
}

/// Without `--initial-cluster`, etcd's flags imply a default member list. This node was
/// bootstrapped with another URL, so on a restart it must not advertise the default one.
#[test]
fn restart_without_initial_cluster_sets_no_advertise_url() {
    let cluster = Cluster::reserve_addresses(4);
    let data = cluster.directory().join("n1");
    let flags = format!(
        "--data-dir={} --listen-peer-urls=http://@1 --listen-client-urls=http://@2 --disk-reserve 0",
        data.display()
    );
    let first = format!("node {flags} --initial-cluster=default=http://@1");
    drop(cluster.launch(1, &first));
    let (effective, warnings) = config(&cluster.expand(&flags), NO_VARIABLES, NO_FILE);
    let effective = effective.expect(&warnings);
    assert!(!effective.contains(" advertise="), "{effective}");
}

#[test]
fn compaction_retention_defaults_to_hours() {
    for (flags, expected) in [
        ("2", Some("2h")),
        ("30m --auto-compaction-mode periodic", Some("30m")),
        ("1000 --auto-compaction-mode revision", Some("10m")),
        ("0 --auto-compaction-mode revision", None),
    ] {
        let line = format!("--data-dir d --auto-compaction-retention {flags}");
        let (effective, warnings) = config(&line, NO_VARIABLES, NO_FILE);
        let effective = effective.expect(&warnings);
        let mut settings = effective.split_whitespace();
        let found = settings.find_map(|setting| setting.strip_prefix("history-seconds="));
        assert_eq!(found, expected);
        // A retention that cannot be translated causes a warning.
        assert_eq!(warnings.is_empty(), !flags.ends_with("revision"));
    }
}

#[test]
fn etcd_booleans_are_case_insensitive() {
    let file =
        "data-dir: d\nenable-v2: False\nclient-transport-security:\n  client-cert-auth: FALSE";
    let (effective, warnings) = config("--config-file etcd.yml", NO_VARIABLES, file);
    assert!(effective.is_some() && warnings.is_empty(), "{warnings}");
    let (_, reason) = config(
        "--data-dir d",
        &[("ETCD_CLIENT_CERT_AUTH", "True")],
        NO_FILE,
    );
    assert!(reason.contains("--client-ca"), "{reason}");
}

#[test]
fn yaml_booleans_and_aliases_work() {
    let file = "name: &name no\ndata-dir: *name\nforce-new-cluster: no\nproxy: off\n\
                pre-vote: Yes\nlog-output: default\nsnapshot_count: 5";
    let (effective, warnings) = config("--config-file etcd.yml", NO_VARIABLES, file);
    assert!(effective.expect(&warnings).contains(" data=no"));
    assert_eq!(warnings.lines().count(), 2, "{warnings}");
    assert!(warnings.contains("log-output in etcd.yml has no effect"));
    assert!(warnings.contains("snapshot_count in etcd.yml is unknown"));
}

#[test]
fn errors_name_a_key_as_the_file_spells_it() {
    for (file, key) in [
        ("force-new-cluster: yes", "force-new-cluster"),
        ("data-dir: d\nWAL-dir: d/wal", "WAL-dir"),
        ("initial-cluster: a=http://h:1", "initial-cluster"),
        ("initial-cluster-state: old", "initial-cluster-state"),
        (
            "heartbeat-interval: 900\nelection-timeout: 100",
            "election-timeout",
        ),
        (
            "client-transport-security: {client-cert-auth: on}",
            "client-transport-security.client-cert-auth",
        ),
        (
            "peer-transport-security: {peer-client-cert-auth: true}",
            "peer-transport-security.peer-client-cert-auth",
        ),
    ] {
        let (effective, reason) = config("--config-file etcd.yml", NO_VARIABLES, file);
        let origin = format!("{key} in etcd.yml");
        assert!(effective.is_none() && reason.contains(&origin), "{reason}");
    }
}

/// Each case is a command line, a config file and a part of the expected error.
#[test]
fn no_etcd_setting_is_silently_ignored() {
    let allowed = "peer-transport-security:\n  allowed-cn: node";
    for (line, file, needle) in [
        (
            "--enable-v2 --wal-dir w",
            "",
            "put that directory on the fast disk",
        ),
        (
            "--data-dir d --cipher-suites TLS_RSA_WITH_RC4_128_SHA",
            "",
            "must include one of",
        ),
        (
            "--data-dir d --tls-min-version TLS1.3 --tls-max-version TLS1.2",
            "",
            "exceeds",
        ),
        (
            "--listen-client-urls unix://etcd.sock:0",
            "",
            "Unix sockets are not supported",
        ),
        ("--config-file etcd.yml", allowed, "a dedicated peer CA"),
        ("--config-file etcd.yml", "client-cert-aut: true", "unknown"),
        ("--config-file etcd.yml", "name: a,b", "must not contain"),
        ("--client-cert-auth", "", "--client-ca"),
        ("--initial-cluster a=http://h:1", "", "check --name"),
        ("--initial-cluster-state existing", "", "--join"),
    ] {
        let (effective, reason) = config(line, NO_VARIABLES, file);
        assert!(
            effective.is_none() && reason.contains(needle),
            "{line}: {reason}"
        );
    }
    // Without an etcd flag on the command line, an etcd variable only causes a warning.
    let (effective, warning) = config("--data d", &[("ETCD_CLIENT_CERT_AUTH", "true")], NO_FILE);
    assert_eq!(effective.as_deref(), Some(" data=d"));
    assert!(warning.contains("--require-client-cert"), "{warning}");
}

/// Each case is a command line, and a part of the effective settings that it must produce.
#[test]
fn flag_forms_from_real_deployments_are_translated() {
    let k3s = "data-dir: d\nsocket-options: {reuse-address: true}\n\
               listen-client-http-urls: http://127.0.0.1:2382";
    // A wildcard address becomes the IPv6 wildcard if this host supports IPv6.
    let wildcard = match std::net::UdpSocket::bind("[::]:0") {
        Ok(_) => "=http://[::]:1",
        Err(_) => "=http://0.0.0.0:1",
    };
    for (line, expected) in [
        // As in Go, one dash is enough, and the last value wins.
        ("-name a -name=b -snapshot-count 7", " name=b"),
        ("--cipher-suites= --tls-min-version TLS1.3", "=TLS1.3"),
        // These values turn a feature off or select its default, so they only need to be accepted.
        ("--client-cert-auth=0 --enable-v2=F", " data=d"),
        ("--quota-backend-bytes -1 --snapshot-count 0", " data=d"),
        ("--listen-metrics-urls= --discovery-user u", " data=d"),
        ("--listen-client-urls http://0.0.0.0:1", wildcard),
        ("--listen-metrics-urls http://0.0.0.0:1", wildcard),
        // Of several peer URLs, the advertised one is chosen, or else one that is not loopback.
        (
            "--listen-peer-urls http://127.0.0.1:2,http://0.0.0.0:1",
            wildcard,
        ),
        (
            "--listen-peer-urls http://127.0.0.1:1,http://127.0.0.2:1 \
             --initial-advertise-peer-urls http://127.0.0.2:1",
            " listen=http://127.0.0.2:1",
        ),
        ("--config-file etcd.yml", ":2379,http://127.0.0.1:2382"),
    ] {
        let (effective, reason) = config(&format!("-data-dir d {line}"), NO_VARIABLES, k3s);
        let effective = effective.expect(&reason);
        assert!(effective.contains(expected), "{line}: {effective}");
    }
}

#[test]
fn member_added_via_etcd_api_joins_as_existing() {
    let cluster = Cluster::reserve_addresses(4);
    let _first = cluster.launch_node(1, "--listen @1 --initial-cluster 1=@1");
    cluster.expect_cli("put city Basel --endpoint @1", "status: 0");
    let add = r#"-d {"peerURLs":["http://@2"]} @1/v3/cluster/member/add"#;
    cluster.expect_curl(add, "200 OK");
    let line = "node --name b --data-dir n2 --listen-peer-urls http://@2 --disk-reserve 0 \
                --listen-client-urls http://@3 --initial-cluster a=http://@1,b=http://@2 \
                --initial-cluster-state existing";
    for _start in 0..2 {
        let _second = cluster.launch(2, line);
        cluster.expect_cli("status --endpoint @3", "2     voter");
        cluster.expect_cli("status --check --endpoint @3", "status: 0");
        cluster.expect_cli("get city --read follower --endpoint @3", "Basel");
    }
}

#[tokio::test]
async fn member_added_to_a_cluster_with_long_ids_gets_an_unused_long_one() {
    let cluster = Cluster::reserve_addresses(4);
    let first = "node --name a --data-dir n1 --listen-peer-urls http://@1 --disk-reserve 0 \
                 --listen-client-urls http://@4 --initial-cluster a=http://@1";
    let _first = cluster.launch(1, first);
    cluster.expect_cli("put city Basel --endpoint @1", "status: 0");
    let add = async || {
        let body = cluster.expand(r#"{"peerURLs":["http://@2"]}"#);
        let added = cluster
            .client(1)
            .post("/v3/cluster/member/add", &body)
            .await;
        let added: serde_json::Value = serde_json::from_slice(&added.body).unwrap();
        let id: u64 = added["member"]["ID"].as_str().unwrap().parse().unwrap();
        assert!((1 << 52..1 << 53).contains(&id), "{id}");
        id
    };
    let removed = add().await;
    cluster.expect_change(
        &format!("member remove {removed} --endpoint @1"),
        "status: 0",
    );
    let id = add().await;
    assert_ne!(id, removed);
    let second = "node --name b --data-dir n2 --listen-peer-urls http://@2 --disk-reserve 0 \
                  --listen-client-urls http://@3 --initial-cluster a=http://@1,b=http://@2 \
                  --initial-cluster-state existing";
    let _second = cluster.launch(2, second);
    cluster.expect_log(2, &format!("node {id}: listening"));
    cluster.expect_cli("get city --read follower --endpoint @3", "Basel");
}

#[test]
fn removed_member_that_joined_as_existing_stays_removed() {
    let cluster = Cluster::reserve_addresses(3);
    let _first = cluster.launch(1, "node --data n1 --listen @1 --bootstrap");
    cluster.expect_cli("put city Basel --endpoint @1", "status: 0");
    let add = r#"-d {"peerURLs":["http://@2"]} @1/v3/cluster/member/add"#;
    cluster.expect_curl(add, "200 OK");
    let line = "node --name b --data-dir n2 --listen-peer-urls http://@2 --disk-reserve 0 \
                --listen-client-urls http://@3 --initial-cluster a=http://@1,b=http://@2 \
                --initial-cluster-state existing";
    let data = cluster.directory().join("n2");
    let marker = data.join("before-removal.new");
    let expect_removed = || {
        cluster.expect_curl("@3/v1/kv/city", "removed from the cluster; stop it");
        assert!(data.join("log").exists() && !data.join("before-removal").exists());
    };
    let second = cluster.launch(2, line);
    cluster.expect_cli("get city --read follower --endpoint @3", "Basel");
    cluster.expect_change("member remove 2 --endpoint @1", "status: 0");
    expect_removed();
    drop(second);
    assert!(!marker.exists());
    // Releases up to 0.8.0 left this marker.
    std::fs::create_dir(&marker).unwrap();
    let _second = cluster.launch(2, line);
    expect_removed();
    cluster.expect_curl(add, "200 OK");
}

#[test]
fn a_node_notifies_systemd() {
    let cluster = Cluster::reserve_addresses(4);
    let path = cluster.directory().join("notify");
    let systemd = std::os::unix::net::UnixDatagram::bind(&path).unwrap();
    systemd.set_read_timeout(Some(TIMEOUT)).unwrap();
    let line = "node --data n1 --id 1 --cluster 1 --listen @1 --initial-cluster 1=@1";
    let mut node = cluster.command_line(PROGRAM, line);
    node.env("NOTIFY_SOCKET", path);
    let _node = Running::start(node);
    // `NOTIFY_SOCKET` points at this test's socket, which stands in for systemd.
    let mut message = [0; 7];
    systemd.recv(&mut message).unwrap();
    assert_eq!(&message, b"READY=1");
}

#[cfg(target_os = "linux")]
#[test]
fn a_burst_of_connections_is_queued() {
    let listener = raftwerk_server::start::listen(([127, 0, 0, 1], 0).into()).unwrap();
    let limit = std::fs::read_to_string("/proc/sys/net/core/somaxconn").unwrap();
    for _ in 0..limit.trim().parse::<u32>().unwrap().min(300) {
        std::net::TcpStream::connect_timeout(&listener.local_addr().unwrap(), TIMEOUT).unwrap();
    }
}

/// First writes the key `other`, to wait until the node is ready. That uses up one revision. Then
/// opens an etcd watch through the JSON gateway, and waits until the watch is created.
fn put_then_watch(cluster: &Cluster, request: &Value) -> Running {
    stdout_of(cluster, &["put", "other", "", "--timeout", "60"]);
    let request = json!({"create_request": request});
    let mut curl = Command::new("curl");
    curl.args(["-sN", "--noproxy", "*", "-d", &request.to_string()])
        .arg(cluster.url(1) + "/v3/watch");
    let watch = Running::start(curl);
    assert!(watch.line().contains("created"));
    watch
}

#[test]
fn progress_notifications_follow_the_configured_interval() {
    let cluster = Cluster::start(1, &["--watch-progress-notify-interval=100ms"]);
    // Nothing writes the watched key `k` (`aw==`), so every line is a progress notification.
    let request = json!({"key": "aw==", "progress_notify": true});
    let watch = put_then_watch(&cluster, &request);
    let deadline = Instant::now() + TIMEOUT;
    // At the default interval, these would take 200 seconds.
    for _ in 0..20 {
        assert!(watch.line().contains("revision") && Instant::now() < deadline);
    }
}

#[test]
fn a_call_that_requires_a_leader_waits_for_the_first_election() {
    let cluster = Cluster::reserve_addresses(4);
    let _node = cluster.launch_node(1, "--listen @1 --initial-cluster 1=@1");
    // With `hasleader`, an etcd client requires a leader. The node has only just started.
    let response =
        cluster.curl("-m 60 -H grpc-metadata-hasleader:true -d {} @1/v3/maintenance/status");
    assert!(response.contains("200 OK"), "{response}");
}

#[tokio::test]
async fn idle_watch_resumes_after_automatic_compaction() {
    for flag in ["--history-seconds=1", "--history-bytes=1"] {
        let mut cluster = Cluster::start(1, &[flag, "--snapshot-entries=2"]);
        // Watch the prefix `k` (`aw==` up to `bA==`), under which nothing is written yet.
        let request = json!({"key": "aw==", "range_end": "bA==", "start_revision": 2});
        // Opening the watch writes revision 2. The four commands then create revisions 3 to 6.
        let idle = put_then_watch(&cluster, &request);
        for args in [
            &["put", "a", ""][..],
            &["del", "a"],
            &["put", "b", ""],
            &["put", "b", ""],
        ] {
            stdout_of(&cluster, args);
        }
        let read = || {
            cluster
                .client(1)
                .post("/v3/kv/range", r#"{"key":"YQ==","revision":4}"#)
        };
        wait_for("automatic compaction", async || read().await.status == 400).await;
        cluster.signal(1, Signal::TERM);
        assert!(idle.line().contains("error"));
        cluster.wait_for_exit(1).await;
        cluster.restart(1);

        // The key `a` (`YQ==`) was put at revision 3 and deleted at 4. Both are compacted now. A
        // watch from 4 still gets the delete, but one from 3 is canceled. The idle prefix had no
        // events, so a watch from its old start revision misses nothing and is accepted.
        let deleted = put_then_watch(&cluster, &json!({"key": "YQ==", "start_revision": 4}));
        assert!(deleted.line().contains("DELETE"));
        let missed = put_then_watch(&cluster, &json!({"key": "YQ==", "start_revision": 3}));
        assert!(missed.line().contains("compact_revision"));
        let resumed = put_then_watch(&cluster, &request);
        stdout_of(&cluster, &["put", "k1", ""]);
        assert!(resumed.line().contains("events"), "{flag}");

        // An explicit compaction cancels such a watch, as in etcd.
        let compact = cluster
            .client(1)
            .post("/v3/kv/compaction", r#"{"revision":3}"#);
        assert_eq!(compact.await.status, 200);
        let cancelled = put_then_watch(&cluster, &json!({"key": "eg==", "start_revision": 2}));
        assert!(cancelled.line().contains("compact_revision"));
    }
}

#[tokio::test]
async fn resumed_watch_fragments_large_revision() {
    let cluster = Cluster::start(1, &["--history-seconds=1"]);
    cluster.leader_of(&[1]).await;
    let put = |n| json!({"do": "put", "key": format!("k{n}"), "value": "v".repeat(7_000)});
    let txn = json!({"then": Vec::from_iter((0..100).map(put))}).to_string();
    assert_eq!(cluster.client(1).post("/v1/txn", &txn).await.status, 200);
    stdout_of(&cluster, &["put", "other", ""]);
    let read = || {
        cluster
            .client(1)
            .post("/v3/kv/range", r#"{"key":"YQ==","revision":2}"#)
    };
    wait_for("automatic compaction", async || read().await.status == 400).await;
    // The revision is too large for one response, and is split only if the client allows that.
    for (fragment, responses) in [(false, 1), (true, 2)] {
        let request =
            json!({"key": "aw==", "range_end": "bA==", "start_revision": 2, "fragment": fragment});
        let resumed = put_then_watch(&cluster, &request);
        // The watch of the prefix `k` must deliver all 100 puts of the transaction.
        let mut events = 0;
        for responses_left in (0..responses).rev() {
            let response: Value = serde_json::from_str(&resumed.line()).unwrap();
            let has_more_fragments = response["result"]["fragment"] == true;
            assert_eq!(has_more_fragments, responses_left > 0);
            events += response["result"]["events"].as_array().unwrap().len();
        }
        assert_eq!(events, 100);
    }
}

#[tokio::test]
async fn only_manual_compaction_rejects_a_repeat() {
    let cluster = Cluster::start(2, &["--history-seconds=1"]);
    for _ in 0..2 {
        stdout_of(&cluster, &["put", "a", "", "--timeout", "60"]);
    }
    // Calls an etcd method at a node for the key `a` and a revision, and returns the HTTP status.
    let status = async |id, method, revision| {
        let path = format!("/v3/kv/{method}");
        let body = json!({"key": "YQ==", "revision": revision}).to_string();
        cluster.client(id).post(&path, &body).await.status
    };
    wait_for("automatic compaction", async || {
        // In etcd, `range` is a read. It fails once its revision is compacted.
        status(1, "range", 2).await == 400
    })
    .await;
    // The first manual compaction of a revision succeeds, even after the automatic one. Repeating
    // it at the other node fails.
    for revision in [2, 3] {
        assert_eq!(status(1, "compaction", revision).await, 200);
        assert_eq!(status(2, "compaction", revision).await, 400);
    }
}

#[test]
fn tls_versions_and_cipher_suites_are_enforced() {
    let tls12 = |cipher| format!("--tls-max 1.2 --ciphers ECDHE-ECDSA-{cipher}");
    let aes = tls12("AES128-GCM-SHA256");
    let chacha = tls12("CHACHA20-POLY1305");
    let suites =
        "--cipher-suites TLS_RSA_WITH_AES_128_CBC_SHA,TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305";
    for (flags, accepted, rejected) in [
        (suites, &*chacha, &*aes),
        ("--tls-min-version TLS1.3", "--tlsv1.3", &*aes),
        ("--tls-max-version TLS1.2", &*aes, "--tlsv1.3"),
    ] {
        let cluster = Cluster::reserve_addresses(4);
        let _node = cluster.launch_node(
            1,
            &format!("--listen https://@1 --initial-cluster 1=https://@1 {flags}"),
        );
        let probe = "--cacert n1/tls/ca.pem https://@1/healthz";
        cluster.expect_curl(&format!("{accepted} {probe}"), "status: 0");
        // curl exits with 35 if the TLS handshake fails.
        cluster.expect_curl(&format!("{rejected} {probe}"), "status: 35");
    }
}
