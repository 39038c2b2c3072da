//! Checks backward compatibility of the public interface: each route's status, headers and JSON
//! fields; each command's exit status, JSON fields and flags; metric names; and the routes of
//! `raftwerk play`.
//!
//! `tests/released/contract.json` records this for the last release; `released` explains how to replace
//! it. Change an entry only by hand, together with an upgrade step in `CHANGELOG.md`.

mod script;

use super::released::recording;
use crate::common::{Client, Cluster, TIMEOUT};
use hyper::http::{Method, StatusCode};
use raftwerk_net::client::Response;
use raftwerk_wire::client::{HEADER_SEQUENCE, HEADER_SESSION, SessionOpened};
use script::{AUTHENTICATION, COMMANDS, FEATURES, REQUESTS, TO_PLAY};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

/// The observable result of one request or command.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Observation {
    /// The HTTP status or exit status, or [`NO_STATUS`].
    status: i32,
    /// Headers, JSON fields with their types, flags or metrics.
    names: BTreeSet<String>,
}

/// The status of a list of metrics or routes.
const NO_STATUS: i32 = 0;

type Contract = BTreeMap<String, Observation>;

/// Lists the path and type of every field in a JSON document, such as `.items[].key: text`, plus
/// the error kind. Omits IDs used as field names, and fields that appear only during a problem.
fn fields(text: &[u8]) -> BTreeSet<String> {
    fn walk(value: &Value, path: &str, names: &mut BTreeSet<String>) {
        let json_type = match value {
            Value::Object(fields) => {
                // `trouble` holds an error message, and is mostly absent while all is well.
                let is_stable = |name: &str| name != "trouble" && name.parse::<u64>().is_err();
                for (name, value) in fields.iter().filter(|(name, _)| is_stable(name)) {
                    walk(value, &format!("{path}.{name}"), names);
                }
                ": object"
            }
            // This list is empty unless a replica lags.
            Value::Array(_) if path.ends_with(".behind") => ": list",
            Value::Array(items) => {
                let path = format!("{path}[]");
                items.iter().for_each(|item| walk(item, &path, names));
                ": list"
            }
            Value::String(_) => ": text",
            Value::Number(_) => ": number",
            Value::Bool(_) => ": bool",
            // A null has no type, because the field has another type when it is set.
            Value::Null => "",
        };
        if !path.is_empty() {
            names.insert(format!("{path}{json_type}"));
        }
    }
    let mut names = BTreeSet::new();
    if let Ok(value) = serde_json::from_slice::<Value>(text) {
        walk(&value, "", &mut names);
        let kind = value.get("kind").and_then(Value::as_str);
        names.extend(kind.map(|kind| format!("kind {kind}")));
    }
    names
}

fn observe_response(response: &Response) -> Observation {
    const CONNECTION_HEADERS: [&str; 3] = ["date", "connection", "transfer-encoding"];
    let headers = response.headers.keys().map(|name| name.as_str());
    let headers = headers.filter(|name| !CONNECTION_HEADERS.contains(name));
    let headers = headers.map(|name| format!("header {name}"));
    Observation {
        status: response.status.as_u16().into(),
        names: headers.chain(fields(&response.body)).collect(),
    }
}

fn contract_file() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released/contract.json")
}

/// The directory from which a debug build serves the web UI (see `native/build.rs`).
fn dist() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../dist-dev")
}

/// Whether a 503 only means that the web UI has not been built.
fn is_missing_ui(path: &str, status: StatusCode, dist: &Path) -> bool {
    path == "/" && status == 503 && !dist.join("index.html").exists()
}

/// Sends a request, retrying on 503 and 504.
pub async fn send_with_retry(
    url: &str,
    method: &str,
    path: &str,
    session: &[(&'static str, String)],
    body: &str,
) -> Response {
    let client = Client::new(url).with_headers(session);
    let deadline = Instant::now() + TIMEOUT;
    let method: Method = method.parse().unwrap();
    loop {
        let mut response = client.send(method.clone(), path, body).await;
        if is_missing_ui(path, response.status, &dist()) {
            response.status = StatusCode::OK;
        }
        if !matches!(response.status.as_u16(), 503 | 504) || Instant::now() > deadline {
            return response;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Runs the script against a three-node cluster.
async fn observe_contract(program: Option<String>) -> Contract {
    let flags = [
        "--enable-chaos",
        "--lease-reads",
        "--disk-reserve",
        "0",
        "--snapshot-entries",
        "20",
    ];
    let mut cluster = Cluster::new(3, &flags);
    for id in cluster.ids() {
        cluster
            .programs
            .extend(program.clone().map(|binary_path| (id, binary_path)));
        cluster.restart(id);
    }
    cluster.leader().await;
    let mut contract = Contract::new();
    for (method, path, body) in REQUESTS {
        let response = send_with_retry(&cluster.url(1), method, path, &[], body).await;
        let name = format!("{method} {path} {body}").trim_end().to_string();
        contract.insert(name, observe_response(&response));
    }
    contract.insert("metrics".to_string(), metrics(&cluster).await);
    session(&cluster.url(1), &mut contract).await;
    play(cluster.program(1), &mut contract).await;
    for line in COMMANDS {
        let url = cluster.url(1);
        let endpoint = ["--endpoint", url.as_str()];
        // These two commands are usage errors, which never contact a node.
        let needs_endpoint = !matches!(line, "put" | "odd");
        let endpoint = endpoint.into_iter().filter(|_| needs_endpoint);
        let (observed, _stdout) = run(&cluster, line.split(' ').chain(endpoint));
        contract.insert(format!("$ {line}"), observed);
    }
    let data_dir = cluster.data(1).display().to_string();
    let (observed, _stdout) = run(
        &cluster,
        ["inspect", &data_dir, "--entries", "..9999", "--json"],
    );
    contract.insert("$ inspect".to_string(), observed);
    record_flags(&cluster, "", &mut contract);
    run_script(&cluster, FEATURES, &mut contract).await;
    contract.insert("routes".to_string(), routes(&cluster).await);
    run_script(&cluster, AUTHENTICATION, &mut contract).await;
    contract
}

/// Runs a script whose lines are `$ COMMAND` or `METHOD PATH [BODY]`, and records each result.
async fn run_script(cluster: &Cluster, script: &str, contract: &mut Contract) {
    let url = cluster.url(1);
    for line in script.trim().lines().map(str::trim) {
        let (method, rest) = line.split_once(' ').unwrap();
        let observed = if method == "$" {
            let (observed, _stdout) = run(cluster, rest.split(' ').chain(["--endpoint", &url]));
            observed
        } else {
            let (path, body) = rest.split_once(' ').unwrap_or((rest, ""));
            observe_response(&send_with_retry(&url, method, path, &[], body).await)
        };
        assert!(
            contract.insert(line.to_string(), observed).is_none(),
            "{line} is repeated"
        );
    }
}

async fn metrics(cluster: &Cluster) -> Observation {
    let response = send_with_retry(&cluster.url(1), "GET", "/metrics", &[], "").await;
    let text = String::from_utf8_lossy(&response.body);
    let lines = text.lines().filter(|line| !line.starts_with('#'));
    let names = lines.map(|line| line.split(['{', ' ']).next().unwrap().to_string());
    Observation {
        status: NO_STATUS,
        names: names.collect(),
    }
}

/// Every route and parameter in the OpenAPI description.
async fn routes(cluster: &Cluster) -> Observation {
    let response = send_with_retry(&cluster.url(1), "GET", "/v1/openapi.json", &[], "").await;
    let api: Value = serde_json::from_slice(&response.body).unwrap();
    let mut names = BTreeSet::new();
    for (path, methods) in api["paths"].as_object().unwrap() {
        for (method, route) in methods.as_object().unwrap() {
            names.insert(format!("{method} {path}"));
            let parameters = route["parameters"].as_array().into_iter().flatten();
            let parameters = parameters.filter_map(|parameter| parameter["name"].as_str());
            names.extend(parameters.map(|name| format!("{method} {path} {name}")));
        }
    }
    Observation {
        status: NO_STATUS,
        names,
    }
}

/// Records the flags of a command and of all its subcommands.
fn record_flags(cluster: &Cluster, command: &str, contract: &mut Contract) {
    let (mut observed, help) = run(cluster, command.split_whitespace().chain(["--help"]));
    // Descriptions are indented further, and may also begin with a flag.
    let flags = help
        .lines()
        .filter(|line| line.starts_with("  -") || line.starts_with("      --"));
    let names = flags.filter_map(|line| {
        line.split([' ', ',', '['])
            .find(|token| token.starts_with("--"))
    });
    observed.names = names.map(ToString::to_string).collect();
    // `command` is empty for the program itself, and otherwise starts with a space.
    contract.insert(format!("flags of{command}"), observed);
    let listed = help.lines().skip_while(|line| *line != "Commands:").skip(1);
    for line in listed.map_while(|line| line.strip_prefix("  ")) {
        let name = line.split(' ').next().unwrap();
        if name.starts_with(char::is_lowercase) && name != "help" {
            record_flags(cluster, &format!("{command} {name}"), contract);
        }
    }
}

/// Records opening a session, writing in it and closing it.
async fn session(url: &str, contract: &mut Contract) {
    let opened = send_with_retry(url, "POST", "/v1/sessions", &[], "").await;
    let SessionOpened { session } = serde_json::from_slice(&opened.body).unwrap();
    contract.insert("POST /v1/sessions".to_string(), observe_response(&opened));
    for (name, sequence) in [("first", 2), ("again", 2), ("too late", 1)] {
        let headers = [
            (HEADER_SESSION, session.to_string()),
            (HEADER_SEQUENCE, sequence.to_string()),
        ];
        let response = send_with_retry(url, "PUT", "/v1/kv/s", &headers, "1").await;
        contract.insert(
            format!("PUT in a session, {name}"),
            observe_response(&response),
        );
    }
    let path = format!("/v1/sessions/{session}");
    let closed = send_with_retry(url, "DELETE", &path, &[], "").await;
    contract.insert(
        "DELETE /v1/sessions/ID".to_string(),
        observe_response(&closed),
    );
}

/// Records the routes of `raftwerk play`.
async fn play(program: &str, contract: &mut Contract) {
    let data = tempfile::tempdir().unwrap();
    let mut command = Command::new(program);
    command.args(["play", "--no-open", "--port", "0", "--nodes", "1"]);
    command.arg("--data").arg(data.path().join("play"));
    let mut supervisor = Supervisor(command.stdout(Stdio::piped()).spawn().unwrap());
    let mut lines = BufReader::new(supervisor.0.stdout.take().unwrap()).lines();
    let first = lines.next().unwrap().unwrap();
    let url = first.strip_prefix("Raftwerk runs on ").unwrap();
    for (method, path, body) in TO_PLAY {
        let response = send_with_retry(url, method, path, &[], body).await;
        let name = format!("play: {method} {path} {body}");
        contract.insert(name.trim_end().to_string(), observe_response(&response));
    }
}

/// A `raftwerk play` process, killed on drop. The launcher is not used because it merges stdout and
/// stderr, and scripts rely on the first line of stdout.
struct Supervisor(Child);

impl Drop for Supervisor {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Runs a command with the same binary as node 1. Also returns its standard output.
fn run<'a>(cluster: &Cluster, args: impl IntoIterator<Item = &'a str>) -> (Observation, String) {
    let mut command = Command::new(cluster.program(1));
    command.current_dir(cluster.data(1).parent().unwrap());
    let output = command.args(args).env_remove("RAFTWERK_ENDPOINT").output();
    let output = output.unwrap();
    let observed = Observation {
        status: output.status.code().unwrap(),
        names: fields(&output.stdout),
    };
    (observed, String::from_utf8_lossy_owned(output.stdout))
}

/// Lists the entries of a released contract that are now missing or have a different status.
fn removed(released: Contract, now: &Contract) -> Vec<String> {
    let mut removed = Vec::new();
    for (what, released) in released {
        let Some(now) = now.get(&what) else {
            removed.push(what);
            continue;
        };
        if now.status != released.status {
            let released = released.status;
            let now = now.status;
            removed.push(format!("{what}: status {released} is now {now}"));
        }
        let names = released
            .names
            .iter()
            .filter(|name| !is_present(name, &now.names));
        removed.extend(names.map(|name| format!("{what}: {name}")));
    }
    removed
}

/// Whether a field still exists with the same type. A field that was null has no recorded type,
/// and matches any.
fn is_present(name: &str, now: &BTreeSet<String>) -> bool {
    let split = |name: &str| {
        let (name, json_type) = name.split_once(": ").unwrap_or((name, ""));
        (name.to_string(), json_type.to_string())
    };
    let (name, json_type) = split(name);
    let mut now = now.iter().map(|other| split(other));
    now.any(|(other, other_type)| {
        other == name && (other_type == json_type || other_type.is_empty() || json_type.is_empty())
    })
}

#[tokio::test]
async fn released_interface_is_still_supported() {
    let has_ui = dist().join("index.html").exists();
    let now = observe_contract(None).await;
    let recorded = std::fs::read(contract_file()).unwrap();
    let mut missing = removed(serde_json::from_slice(&recorded).unwrap(), &now);
    // Until the web UI is built, `/` is a placeholder without the UI's headers.
    missing.retain(|what| has_ui || !what.contains("GET /: header"));
    assert!(missing.is_empty(), "gone:\n{}", missing.join("\n"));
}

#[test]
fn removals_are_reported_and_additions_are_not() {
    let observed = |status, names: &[&str]| Observation {
        status,
        names: names.iter().map(ToString::to_string).collect(),
    };
    // A name is a field with an optional JSON type. Request `a` changes its status, changes the
    // type of `w` and loses `x`. Request `b` is gone. All other differences are compatible.
    let names = ["v: text", "w: number", "x", "y"];
    let released = [
        ("a", observed(200, &names)),
        ("b", observed(NO_STATUS, &[])),
    ];
    let names = ["v", "w: text", "y: list", "z"];
    let now = [
        ("a", observed(201, &names)),
        ("c", observed(NO_STATUS, &[])),
    ];
    let named = |observed: [(&str, Observation); 2]| -> Contract {
        observed
            .map(|(what, observed)| (what.to_string(), observed))
            .into()
    };
    let removed = removed(named(released), &named(now));
    let expected = ["a: status 200 is now 201", "a: w: number", "a: x", "b"];
    assert_eq!(removed, expected);
}

#[test]
fn missing_ui_is_tolerated_only_if_unbuilt() {
    let dist = tempfile::tempdir().unwrap();
    let missing = |path| is_missing_ui(path, StatusCode::SERVICE_UNAVAILABLE, dist.path());
    assert!(missing("/") && !missing("/healthz"));
    std::fs::write(dist.path().join("index.html"), "<p>").unwrap();
    assert!(!missing("/"));
}

#[tokio::test]
#[ignore = "records the fixtures of a release"]
async fn record_fixtures() {
    let (_, binary) = recording();
    let mut stable = observe_contract(Some(binary.clone())).await;
    // Some fields depend on timing, such as which node leads. Keep those that every run shows.
    for _ in 0..5 {
        let again = observe_contract(Some(binary.clone())).await;
        for (what, observed) in &mut stable {
            assert_eq!(observed.status, again[what].status, "{what}");
            observed
                .names
                .retain(|name| is_present(name, &again[what].names));
        }
    }
    let text = serde_json::to_string_pretty(&stable).unwrap();
    std::fs::write(contract_file(), text + "\n").unwrap();
}
