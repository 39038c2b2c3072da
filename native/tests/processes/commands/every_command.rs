//! Runs every client command on a cluster with ranges and authentication, through a follower, with
//! more than one page of data. Each command must follow two rules:
//!
//! - `--json` changes the format, and never the result or the exit status.
//! - Without `--range`, it covers every range, or fails and names that flag, unless `main` or the whole
//!   cluster is its subject.

use super::lock::{output_of, started};
use super::{code, command};
use crate::common::Cluster;
use futures_util::future::join_all;
use raftwerk_api::limits::LIST_MAX;
use raftwerk_wire::client::ListPage;
use serde_json::{Value, json};
use std::net::TcpListener;

/// The number of keys with the prefixes `a/k` in `main` and `c/k` in the range `low`, of keys with the
/// prefixes `a/l` and `c/l` that have lease 7 and lease 8, and of the leases from 100,000 on in `low`.
const MANY: usize = LIST_MAX + 10;

/// A command's answer to the rule about ranges.
#[derive(Clone, Copy)]
enum Scope {
    /// It covers every range, or follows its key into one. Its output must show that.
    EveryRange,
    /// It fails and names `--range`. The row describes it with `--range low`.
    NeedsRange,
    /// It concerns `main` or the whole cluster, or takes the range as an argument.
    Unrelated,
}
use Scope::{EveryRange, NeedsRange, Unrelated};

/// Texts, each with how often the output contains it.
type Counts = &'static [(&'static str, usize)];

/// The scope, the commands, the exit status and the output.
///
/// The command that starts with `$` is under test, and runs once in each format. Those before it must
/// succeed, and prepare it. The output of those after it counts too. `{n}` differs between the two runs,
/// `{start}` is the first revision of `low`, and `{unused}` is an address without a node.
type Row = (Scope, &'static str, i32, Counts);

const ALL_KEYS: Counts = &[("a/k", MANY), ("c/k", MANY)];

#[rustfmt::skip]
const TABLE: &[Row] = &[
    (EveryRange, "$ put c/new{n} Basel; get c/new{n} --range low", 0, &[("Basel", 1)]),
    (EveryRange, "$ put c/k0000 x --if-absent", 3, &[]),
    (EveryRange, "put c/city Bern; $ get c/city", 0, &[("Bern", 1)]),
    (EveryRange, "$ get c/missing", 1, &[("no key", 1)]),
    (EveryRange, "put c/old x; $ del c/old; list c/ --keys", 0, &[("c/old", 0), ("c/k", MANY)]),
    (EveryRange, "put m/a 1; put m/z 1; $ del m/ --prefix; list m/", 0, &[("raftwerk export", 2), ("m/a", 0), ("m/z", 0)]),
    (EveryRange, "put m/a 1 --lease 7; $ del m/ --prefix", 0, &[("1 key with a lease", 1)]),
    (EveryRange, "$ del a/l --prefix --dry-run", 0, &[("keys with a lease", 1)]),
    (EveryRange, "$ list", 0, ALL_KEYS),
    (EveryRange, "$ list --all --keys", 0, ALL_KEYS),
    (EveryRange, "$ list c/k --limit 1001", 0, &[("c/k", 1_001), ("more follow", 1)]),
    (EveryRange, "$ list c/*", 0, &[("no wildcards", 1)]),
    (NeedsRange, "$ list --revision {start}", 0, &[("c/k", 0)]),
    (EveryRange, r#"$ txn {"then":[{"do":"list","prefix":"c/k","limit":500}]}"#, 0, &[("c/k", 500)]),
    (EveryRange, r#"$ txn {"then":[{"do":"list","prefix":"c/k"}]}"#, 1, &[("results are missing", 1)]),
    (EveryRange, r#"$ txn {"else":[{"do":"txn","then":[{"do":"delete_prefix","prefix":""}]}]}"#, 1, &[("add --all", 1)]),
    (EveryRange, r#"$ txn {"then":[{"do":"delete_prefix","prefix_base64":""}]}"#, 1, &[("add --all", 1)]),
    (EveryRange, r#"$ txn {"else":[{"do":"delete_prefix","prefix":""}]} --all --range low"#, 0, &[]),
    (NeedsRange, r#"$ txn {"then":[{"do":"list","limit":3}]}"#, 0, &[("c/", 3)]),
    (EveryRange, "$ watch c/k --prefix --from {start} --no-follow", 0, &[("c/k", MANY)]),
    (NeedsRange, "$ watch  --prefix --from {start} --no-follow", 0, &[("c/k", MANY)]),
    (EveryRange, "$ export", 0, ALL_KEYS),
    (NeedsRange, "$ export --revision {start}", 0, &[("c/k", 0)]),
    (EveryRange, "$ backup all{n}; export --from all{n}", 0, ALL_KEYS),
    (NeedsRange, "$ backup part{n} --prefix m/", 0, &[("part", 1)]),
    (NeedsRange, "put x/outside 1 --range low; backup x{n} --force; $ export x/ --from x{n}", 0, &[("outside", 1)]),
    (EveryRange, "export a/k --output f; $ import f --prefix d/{n}k --literal-prefix --dry-run", 0, &[("k1009", 1)]),
    (EveryRange, "export a/k --output f; $ import f --prefix d/{n}k --literal-prefix --dry-run --user ada:pw", 1, &[("k1009", 1)]),
    (EveryRange, "put m/a 1; put m/z 1; export m/ --output f; del m/ --prefix; $ import f; list m/", 0, &[("m/a", 1), ("m/z", 1)]),
    (EveryRange, "export m/ --output f; put m/b 1; put m/y 1; $ import f --prune; list m/", 0, &[("m/b", 0), ("m/y", 0), ("m/z", 1)]),
    (EveryRange, "put c/k/x 1; $ del c/k --prefix; del c/k/x", 1, &[("--literal-prefix", 1)]),
    (EveryRange, "backup m{n}; del m/ --prefix; $ restore m{n} --overwrite; list m/", 0, &[("m/a", 1), ("m/z", 1)]),
    (Unrelated, "$ lease grant 600 --id 4242{n}", 0, &[("4242", 1)]),
    (EveryRange, "$ lease list", 0, &[("4242", 2), ("101009", 1), ("low", MANY + 1)]),
    (Unrelated, "$ lease show 7", 0, &[("a/l", MANY)]),
    (NeedsRange, "$ lease show 8", 0, &[("c/l", MANY)]),
    (NeedsRange, "$ lease keep 8 --once", 0, &[("3600", 1)]),
    (NeedsRange, "$ lease revoke 10000{n}", 0, &[("10000", 1)]),
    (EveryRange, "$ lease revoke 9", 1, &[("no such lease", 1)]),
    (Unrelated, "$ lease revoke 8 --range high", 1, &[("the selected range", 1)]),
    (EveryRange, "$ put a/x v --lease 8", 1, &[("its key's range", 1)]),
    (EveryRange, "$ lock c/job -- echo ran", 0, &[("ran", 1)]),
    (EveryRange, "put c/cron/schedule daily; $ lock c/cron --wait 0 -- echo ran", 1, &[("c/cron/schedule", 1)]),
    (EveryRange, "put c/web/8 host1 --lease 8 --range low; $ elect c/web", 0, &[("host1", 1)]),
    (EveryRange, "$ elect c/web me --wait 0", 3, &[("another contender", 1)]),
    (EveryRange, "put c/db/url x --lease 8 --range low; $ elect c/db", 1, &[("c/db/url", 1)]),
    (EveryRange, "$ elect c/db --listen", 1, &[("c/db/url", 1)]),
    (Unrelated, "$ register web --port 80 -- echo ran", 0, &[("ran", 1)]),
    (EveryRange, "put c/s{n} secret; del c/s{n}; $ watch c/s{n} --from {start} --no-follow", 0, &[("secret", 1)]),
    (EveryRange, "put m/a secret; del m/a; $ compact; watch m/a --from 2 --no-follow; watch c/s{n} --from {start} --no-follow",
        0, &[("secret", 0), ("low", 1), ("high", 1)]),
    (NeedsRange, "$ compact 2", 0, &[("compacted", 1)]),
    (Unrelated, "$ alarm list", 0, &[("no active alarms", 1)]),
    (Unrelated, "$ alarm disarm", 0, &[("no active alarms", 1)]),
    (Unrelated, "$ status", 0, &[]),
    (EveryRange, "$ top", 0, &[("a/", 1), ("c/", 1)]),
    (Unrelated, "$ health", 0, &[("alive", 1)]),
    (Unrelated, "$ record run{n}.json", 0, &[(".json", 1)]),
    (Unrelated, "$ bench --requests 3 --clients 1; list bench/ --keys", 0, &[("bench/", 3)]),
    (Unrelated, "$ access init password", 0, &[]),
    (Unrelated, "$ access enable", 0, &[]),
    (Unrelated, "$ access add-user u{n}", 0, &[("no password", 1)]),
    (Unrelated, "$ access set-password u{n} pw", 0, &[]),
    (Unrelated, "$ access add-role team{n}", 0, &[]),
    (Unrelated, "$ access grant u{n} team{n}", 0, &[]),
    (Unrelated, "$ access permit team{n} read shop*", 0, &[("no wildcards", 1)]),
    (Unrelated, "$ access", 0, &[("team", 4), ("shop*", 2)]),
    (Unrelated, "$ access limit-bytes z{n}/ 1MiB; access", 0, &[("prefix z0/: 1.0 MiB", 1)]),
    (Unrelated, "$ access unlimit-bytes z{n}/; access", 0, &[("z0/", 0)]),
    (Unrelated, "$ access limit-watches team{n} 5", 0, &[]),
    (Unrelated, "$ access unlimit-watches team{n}; access", 0, &[("role team0:", 0)]),
    (Unrelated, "$ access apply teams.json --dry-run", 0, &[("eve", 1)]),
    (Unrelated, "$ access forbid team{n} shop*", 0, &[]),
    (Unrelated, "$ access revoke u{n} team{n}", 0, &[]),
    (Unrelated, "$ access delete-role team{n}", 0, &[]),
    (Unrelated, "$ access delete-user u{n}", 0, &[]),
    (Unrelated, "$ access disable --user ada:pw", 1, &[("the root role", 1)]),
    (Unrelated, "$ range add r{n} --prefix y{n}", 0, &[]),
    (Unrelated, "$ range split r{n} y{n}m --new s{n}", 0, &[]),
    (Unrelated, "$ range merge s{n} r{n}", 0, &[]),
    (Unrelated, "$ range remove r{n}", 0, &[]),
    (Unrelated, "$ range list", 0, &[]),
    (Unrelated, "$ range abort", 0, &[]),
    (Unrelated, "$ range move low 1 2", 1, &[("Usage", 0), ("low", 1)]),
    (Unrelated, "$ range recover low --yes", 1, &[("Usage", 0)]),
    (Unrelated, "$ drain 2 --undo", 0, &[]),
    (Unrelated, "$ member list", 0, &[("voter", 3)]),
    (Unrelated, "$ member add 1{n} {unused}", 0, &[("voter", 3)]),
    (Unrelated, "$ member remove 1{n}", 0, &[("stop it", 1)]),
    (Unrelated, "$ member replace 1 99", 1, &[("Usage", 0)]),
    (Unrelated, "transfer 1; $ member demote 3; member promote 3", 0, &[("learner", 1)]),
    (Unrelated, "member demote 3; $ member promote 3", 0, &[("voter", 3)]),
    (Unrelated, "$ transfer", 0, &[("lead", 1)]),
    (Unrelated, "$ access disable; access enable", 0, &[]),
];

/// The words of the commands that connect to a cluster, such as `lease show`.
fn client_commands() -> Vec<String> {
    let mut program = raftwerk_cli::cli::command_definition();
    program.build();
    let mut pending = vec![(String::new(), &program)];
    let mut found = Vec::new();
    while let Some((words, command)) = pending.pop() {
        let children = command.get_subcommands();
        let children = children.filter(|child| child.get_name() != "help");
        pending.extend(children.map(|child| (format!("{words}{} ", child.get_name()), child)));
        let mut flags = command.get_arguments();
        if flags.any(|flag| flag.get_long() == Some("endpoint")) {
            found.push(words);
        }
    }
    found
}

#[test]
fn table_has_every_client_command() {
    let mut commands = client_commands();
    assert!(commands.len() > 40, "{commands:?}");
    commands.retain(|words| {
        let has_row = |row: &Row| format!("{} ", row.1).contains(&format!("$ {words}"));
        !TABLE.iter().any(has_row)
    });
    assert!(commands.is_empty(), "add rows for {commands:?}");
}

/// Returns the cluster, and the first revision of `low`.
async fn prepare() -> (Cluster, u64) {
    let cluster = started(3);
    for line in [
        "range add low c..f",
        "range add high m/m..t",
        "lease grant 3600 --id 7",
        "lease grant 3600 --id 8 --range low",
        "access add-user ada pw",
        "access add-role reader",
        "access permit reader read d/ --prefix",
        "access grant ada reader",
    ] {
        output_of(&cluster, line);
    }
    let empty: ListPage = serde_json::from_str(&output_of(&cluster, "list c --json")).unwrap();
    let numbers = Vec::from_iter(0..MANY);
    let client = |range| cluster.client(1).with_headers(&[("raftwerk-range", range)]);
    for (range, prefix, lease) in [
        ("main", "a/k", None),
        ("low", "c/k", None),
        ("main", "a/l", Some(7)),
        ("low", "c/l", Some(8)),
    ] {
        for batch in numbers.chunks(100) {
            let put = |n| json!({"do": "put", "key": format!("{prefix}{n:04}"), "lease": lease});
            let txn = json!({"then": Vec::from_iter(batch.iter().map(put))}).to_string();
            assert_eq!(client(range).post("/v1/txn", &txn).await.status, 200);
        }
    }
    for batch in numbers.chunks(50) {
        let body = |n| json!({"seconds": 3600, "id": 100_000 + n}).to_string();
        let grants = batch
            .iter()
            .map(|n| client("low").post("/v1/leases", &body(n)));
        assert!(
            join_all(grants)
                .await
                .iter()
                .all(|grant| grant.status == 201)
        );
    }
    std::fs::write(cluster.directory().join("password"), "pw").unwrap();
    let teams = r#"{"users": {"eve": []}, "roles": {}}"#;
    std::fs::write(cluster.directory().join("teams.json"), teams).unwrap();
    let password = cluster.directory().join("password");
    output_of(&cluster, &format!("access init {}", password.display()));
    (cluster, empty.revision)
}

/// Runs a command as root. Returns its exit status, its standard output and its standard error.
fn run(cluster: &Cluster, node: u64, line: &str, flags: &[&str]) -> (i32, String, String) {
    let words = [
        flags,
        &["--timeout", "60"],
        &Vec::from_iter(line.split(' ')),
    ]
    .concat();
    let mut command = command(cluster, &[node], &words);
    command.env("RAFTWERK_USER", "root:pw");
    let output = command.current_dir(cluster.directory()).output().unwrap();
    let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
    (code(&output), text(&output.stdout), text(&output.stderr))
}

/// Runs a row in one format, and returns what is wrong with the result.
fn faults_of(cluster: &Cluster, row: &Row, script: &str, format: &[&str]) -> Vec<String> {
    let (scope, _, expected_status, counts) = *row;
    let (_, members, _) = run(cluster, 1, "member list", &["--json"]);
    let leader = serde_json::from_str::<Value>(&members).unwrap()["leader"].as_u64();
    let follower = if leader == Some(1) { 2 } else { 1 };
    let (before, rest) = script.split_once("$ ").unwrap();
    for line in before.split_terminator("; ") {
        let (status, _, error) = run(cluster, follower, line, &[]);
        assert_eq!(status, 0, "{line}: {error}");
    }
    let mut lines = rest.split("; ");
    let line = lines.next().unwrap();
    let mut faults = Vec::new();
    let mut flags = format.to_vec();
    if let NeedsRange = scope {
        let (status, stdout, stderr) = run(cluster, follower, line, &flags);
        let text = stdout + &stderr;
        if status != 1 || !text.contains("--range") {
            faults.push(format!("status {status} without --range: {text:.300}"));
        }
        flags.extend(["--range", "low"]);
    }
    let (status, stdout, stderr) = run(cluster, follower, line, &flags);
    // A job's output is passed through.
    let has_job_output = status == 0 && line.contains(" -- ");
    let mut values = serde_json::Deserializer::from_str(&stdout).into_iter::<Value>();
    if !format.is_empty() && !has_job_output && !values.all(|value| value.is_ok()) {
        faults.push(format!("invalid JSON: {stdout:.300}"));
    }
    let mut text = stdout + &stderr;
    if status != expected_status {
        faults.push(format!("status {status}: {text:.300}"));
    }
    text.extend(lines.map(|line| run(cluster, follower, line, &[]).1));
    for (part, expected) in counts {
        let count = text.matches(part).count();
        if count != *expected {
            faults.push(format!(
                "{part:?} {count} times, not {expected}: {text:.300}"
            ));
        }
    }
    faults
}

#[tokio::test(flavor = "multi_thread")]
async fn every_command_covers_the_ranges_and_has_one_result_in_both_formats() {
    let (cluster, start) = prepare().await;
    let mut faults = Vec::new();
    let unused = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
    for row in TABLE {
        for (n, format) in [&[][..], &["--json"]].into_iter().enumerate() {
            let script = row.1.replace("{n}", &n.to_string());
            let script = script.replace("{start}", &start.to_string());
            let script = script.replace("{unused}", &unused[n].local_addr().unwrap().to_string());
            let found = faults_of(&cluster, row, &script, format);
            faults.extend(
                found
                    .iter()
                    .map(|fault| format!("{script} {format:?}: {fault}")),
            );
        }
    }
    assert!(faults.is_empty(), "{}", faults.join("\n\n"));
}
