//! What programs rely on, as they see it: routes with status, headers and JSON fields; commands with
//! exit status, JSON fields and flags; names of metrics; the same for the port of `raftwerk play`.
//!
//! `tests/released/RELEASE/contract.json` records this for each release; `released` explains how to
//! add one. Remove an entry only by hand, and explain in the commit why no client can depend on it.

mod script;

use super::released::{RELEASES, folder, recording};
use crate::common::{Client, Cluster, TIMEOUT};
use hyper::http::{Method, StatusCode};
use raftwerk_net::client::Response;
use raftwerk_wire::client::{HEADER_SEQUENCE, HEADER_SESSION, SessionOpened};
use script::{ADDITIONS, AUTHENTICATION, COMMANDS, REQUESTS, TO_PLAY};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

/// What one request or command showed.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Shown {
    /// HTTP status, or exit status.
    status: i32,
    /// Headers, JSON fields with their types, flags or metrics.
    names: BTreeSet<String>,
}

type Contract = BTreeMap<String, Shown>;

/// Paths of all fields in a JSON text with their types, such as `.items[].key: text`; and the kind of an
/// error. Left out are ids that stand as names, and what is there only while something is wrong.
fn fields(text: &[u8]) -> BTreeSet<String> {
    fn walk(value: &Value, at: &str, all: &mut BTreeSet<String>) {
        let form = match value {
            Value::Object(fields) => {
                let lasting = |name: &str| name != "trouble" && name.parse::<u64>().is_err();
                for (name, value) in fields.iter().filter(|(name, _)| lasting(name)) {
                    walk(value, &format!("{at}.{name}"), all);
                }
                ": object"
            }
            // It has items only while a replica lags.
            Value::Array(_) if at.ends_with(".behind") => ": list",
            Value::Array(items) => {
                let at = format!("{at}[]");
                items.iter().for_each(|item| walk(item, &at, all));
                ": list"
            }
            Value::String(_) => ": text",
            Value::Number(_) => ": number",
            Value::Bool(_) => ": bool",
            // Of another type when there is something.
            Value::Null => "",
        };
        if !at.is_empty() {
            all.insert(format!("{at}{form}"));
        }
    }
    let mut all = BTreeSet::new();
    if let Ok(value) = serde_json::from_slice::<Value>(text) {
        walk(&value, "", &mut all);
        let kind = value.get("kind").and_then(Value::as_str);
        all.extend(kind.map(|kind| format!("kind {kind}")));
    }
    all
}

fn of_answer(answer: &Response) -> Shown {
    const OF_THE_CONNECTION: [&str; 3] = ["date", "connection", "transfer-encoding"];
    let headers = answer.headers.keys().map(|name| name.as_str());
    let headers = headers.filter(|name| !OF_THE_CONNECTION.contains(name));
    let headers = headers.map(|name| format!("header {name}"));
    Shown {
        status: answer.status.as_u16().into(),
        names: headers.chain(fields(&answer.body)).collect(),
    }
}

/// Where a build for tests finds the page (`native/build/page.rs`).
fn dist() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../dist-dev")
}

/// Whether a program says only that it was built without the page.
fn is_without_page(path: &str, status: StatusCode, dist: &Path) -> bool {
    path == "/" && status == 503 && !dist.join("index.html").exists()
}

/// Sends a request until the answer is not "try again".
pub async fn ask(
    url: &str,
    method: &str,
    path: &str,
    session: &[(&'static str, String)],
    body: &str,
) -> Response {
    let (client, end) = (
        Client::new(url).with_headers(session),
        Instant::now() + TIMEOUT,
    );
    let method: Method = method.parse().unwrap();
    loop {
        let mut answer = client.send(method.clone(), path, body).await;
        if is_without_page(path, answer.status, &dist()) {
            answer.status = StatusCode::OK;
        }
        if !matches!(answer.status.as_u16(), 503 | 504) || Instant::now() > end {
            return answer;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Runs the part of the script that a release supports against a three-node cluster.
async fn contract(release: &str, program: Option<String>) -> Contract {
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
            .extend(program.clone().map(|one| (id, one)));
        cluster.restart(id);
    }
    cluster.leader().await;
    let mut all = Contract::new();
    for (method, path, body) in REQUESTS {
        let answer = ask(&cluster.url(1), method, path, &[], body).await;
        let name = format!("{method} {path} {body}").trim_end().to_string();
        all.insert(name, of_answer(&answer));
    }
    all.insert("metrics".to_string(), metrics(&cluster).await);
    session(&cluster.url(1), &mut all).await;
    play(cluster.program(1), &mut all).await;
    for line in COMMANDS {
        let url = cluster.url(1);
        let endpoint = ["--endpoint", url.as_str()];
        let asks = !matches!(line, "put" | "odd");
        let endpoint = endpoint.into_iter().filter(|_| asks);
        let shown = run(&cluster, line.split(' ').chain(endpoint));
        all.insert(format!("$ {line}"), shown.0);
    }
    let place = cluster.data(1).display().to_string();
    let shown = run(
        &cluster,
        ["inspect", &place, "--entries", "..9999", "--json"],
    );
    all.insert("$ inspect".to_string(), shown.0);
    record_flags(&cluster, "", &mut all);
    let age = |name| RELEASES.iter().position(|other| *other == name).unwrap();
    if age(release) > 0 {
        for (_, script) in ADDITIONS
            .iter()
            .filter(|(since, _)| age(since) <= age(release))
        {
            run_script(&cluster, script, &mut all).await;
        }
        all.insert("routes".to_string(), routes(&cluster).await);
        run_script(&cluster, AUTHENTICATION, &mut all).await;
    }
    all
}

async fn run_script(cluster: &Cluster, script: &str, all: &mut Contract) {
    let url = cluster.url(1);
    for line in script.trim().lines().map(str::trim) {
        let (method, rest) = line.split_once(' ').unwrap();
        let shown = if method == "$" {
            run(cluster, rest.split(' ').chain(["--endpoint", &url])).0
        } else {
            let (path, body) = rest.split_once(' ').unwrap_or((rest, ""));
            of_answer(&ask(&url, method, path, &[], body).await)
        };
        assert!(
            all.insert(line.to_string(), shown).is_none(),
            "{line} is repeated"
        );
    }
}

async fn metrics(cluster: &Cluster) -> Shown {
    let response = ask(&cluster.url(1), "GET", "/metrics", &[], "").await;
    let text = String::from_utf8_lossy(&response.body);
    let lines = text.lines().filter(|line| !line.starts_with('#'));
    let names = lines.map(|line| line.split(['{', ' ']).next().unwrap().to_string());
    Shown {
        status: 0,
        names: names.collect(),
    }
}

/// Every route and parameter in the OpenAPI description.
async fn routes(cluster: &Cluster) -> Shown {
    let response = ask(&cluster.url(1), "GET", "/v1/openapi.json", &[], "").await;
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
    Shown { status: 0, names }
}

/// Records the flags of a command and of all its subcommands.
fn record_flags(cluster: &Cluster, command: &str, all: &mut Contract) {
    let (mut shown, help) = run(cluster, command.split_whitespace().chain(["--help"]));
    // Descriptions are indented further, and may also begin with a flag.
    let flags = help
        .lines()
        .filter(|line| line.starts_with("  -") || line.starts_with("      --"));
    let names = flags.filter_map(|line| line.split([' ', ',', '[']).find(|w| w.starts_with("--")));
    shown.names = names.map(ToString::to_string).collect();
    all.insert(format!("flags of{command}"), shown);
    let listed = help.lines().skip_while(|line| *line != "Commands:").skip(1);
    for line in listed.map_while(|line| line.strip_prefix("  ")) {
        let name = line.split(' ').next().unwrap();
        if name.starts_with(char::is_lowercase) && name != "help" {
            record_flags(cluster, &format!("{command} {name}"), all);
        }
    }
}

/// A session from its opening to its end.
async fn session(url: &str, all: &mut Contract) {
    let opened = ask(url, "POST", "/v1/sessions", &[], "").await;
    let SessionOpened { session } = serde_json::from_slice(&opened.body).unwrap();
    all.insert("POST /v1/sessions".to_string(), of_answer(&opened));
    for (name, sequence) in [("first", 2), ("again", 2), ("too late", 1)] {
        let headers = [
            (HEADER_SESSION, session.to_string()),
            (HEADER_SEQUENCE, sequence.to_string()),
        ];
        let answer = ask(url, "PUT", "/v1/kv/s", &headers, "1").await;
        all.insert(format!("PUT in a session, {name}"), of_answer(&answer));
    }
    let path = format!("/v1/sessions/{session}");
    let closed = ask(url, "DELETE", &path, &[], "").await;
    all.insert("DELETE /v1/sessions/ID".to_string(), of_answer(&closed));
}

/// What the port of `raftwerk play` shows.
async fn play(program: &str, all: &mut Contract) {
    let data = tempfile::tempdir().unwrap();
    let mut command = Command::new(program);
    command.args(["play", "--no-open", "--port", "0", "--nodes", "1"]);
    command.arg("--data").arg(data.path().join("play"));
    let mut supervisor = Supervisor(command.stdout(Stdio::piped()).spawn().unwrap());
    let mut lines = BufReader::new(supervisor.0.stdout.take().unwrap()).lines();
    let first = lines.next().unwrap().unwrap();
    let url = first.strip_prefix("Raftwerk runs on ").unwrap();
    for (method, path, body) in TO_PLAY {
        let answer = ask(url, method, path, &[], body).await;
        let name = format!("play: {method} {path} {body}");
        all.insert(name.trim_end().to_string(), of_answer(&answer));
    }
}

/// Its nodes end with it. The launcher would mix its outputs, but programs rely on the first line of one.
struct Supervisor(Child);

impl Drop for Supervisor {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Runs a command of the program that the first node runs.
fn run<'a>(cluster: &Cluster, args: impl IntoIterator<Item = &'a str>) -> (Shown, String) {
    let mut command = Command::new(cluster.program(1));
    command.current_dir(cluster.data(1).parent().unwrap());
    let output = command.args(args).env_remove("RAFTWERK_ENDPOINT").output();
    let output = output.unwrap();
    let shown = Shown {
        status: output.status.code().unwrap(),
        names: fields(&output.stdout),
    };
    (shown, String::from_utf8_lossy(&output.stdout).into_owned())
}

/// What was shown then and is not now, or is another status.
fn gone(then: Contract, now: &Contract) -> Vec<String> {
    let mut gone = Vec::new();
    for (what, then) in then {
        let Some(now) = now.get(&what) else {
            gone.push(what);
            continue;
        };
        if now.status != then.status {
            let (then, now) = (then.status, now.status);
            gone.push(format!("{what}: status {then} is now {now}"));
        }
        let names = then.names.iter().filter(|name| !is_shown(name, &now.names));
        gone.extend(names.map(|name| format!("{what}: {name}")));
    }
    gone
}

/// Whether a name is there, with the same type unless one of the two was null.
fn is_shown(name: &str, now: &BTreeSet<String>) -> bool {
    let split = |name: &str| {
        let (name, form) = name.split_once(": ").unwrap_or((name, ""));
        (name.to_string(), form.to_string())
    };
    let (name, form) = split(name);
    let mut now = now.iter().map(|other| split(other));
    now.any(|(other, of)| other == name && (of == form || of.is_empty() || form.is_empty()))
}

#[tokio::test]
async fn nothing_that_a_released_version_showed_is_gone() {
    let has_ui = dist().join("index.html").exists();
    let now = contract(RELEASES[RELEASES.len() - 1], None).await;
    let mut missing = Vec::new();
    for release in RELEASES {
        let kept = std::fs::read(folder(release).join("contract.json")).unwrap();
        let gone = gone(serde_json::from_slice(&kept).unwrap(), &now);
        missing.extend(gone.iter().map(|what| format!("{release}: {what}")));
    }
    // Until the web UI is built, `/` is a placeholder without the UI's headers.
    missing.retain(|what| has_ui || !what.contains("GET /: header"));
    assert!(missing.is_empty(), "gone:\n{}", missing.join("\n"));
}

#[test]
fn what_is_gone_is_named_and_what_is_new_is_not() {
    let shown = |status, names: &[&str]| Shown {
        status,
        names: names.iter().map(ToString::to_string).collect(),
    };
    let names = ["v: text", "w: number", "x", "y"];
    let then = [("a", shown(200, &names)), ("b", shown(0, &[]))];
    let names = ["v", "w: text", "y: list", "z"];
    let now = [("a", shown(201, &names)), ("c", shown(0, &[]))];
    let named = |shown: [(&str, Shown); 2]| -> Contract {
        shown.map(|(what, shown)| (what.to_string(), shown)).into()
    };
    let gone = gone(named(then), &named(now));
    let expected = ["a: status 200 is now 201", "a: w: number", "a: x", "b"];
    assert_eq!(gone, expected);
}

#[test]
fn a_page_that_is_built_has_to_be_served() {
    let dist = tempfile::tempdir().unwrap();
    let missing = |path| is_without_page(path, StatusCode::SERVICE_UNAVAILABLE, dist.path());
    assert!(missing("/") && !missing("/healthz"));
    std::fs::write(dist.path().join("index.html"), "<p>").unwrap();
    assert!(!missing("/"));
}

#[tokio::test]
#[ignore = "records the fixtures of a release"]
async fn record_fixtures() {
    let (release, binary) = recording();
    let mut stable = contract(&release, Some(binary.clone())).await;
    // Some fields depend on timing, such as which node leads. Keep those that every run shows.
    for _ in 0..5 {
        let again = contract(&release, Some(binary.clone())).await;
        for (what, shown) in &mut stable {
            assert_eq!(shown.status, again[what].status, "{what}");
            shown
                .names
                .retain(|name| is_shown(name, &again[what].names));
        }
    }
    let text = serde_json::to_string_pretty(&stable).unwrap();
    std::fs::write(folder(&release).join("contract.json"), text + "\n").unwrap();
}
