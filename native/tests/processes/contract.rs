//! What programs rely on, as they see it: routes with status, headers and JSON fields; commands with
//! exit status, JSON fields and flags; names of metrics; the same for the port of `raftwerk play`.
//!
//! `tests/released/COMMIT/contract.json` keeps what the released program shows. With a new release,
//! `RAFTWERK_RELEASED=PROGRAM cargo test -p raftwerk-native --test processes -- --ignored contract::`
//! writes the file of [`RELEASED`] anew. Something that is wrongly in it is removed by hand, and the
//! commit says why that harms nobody.

use super::released::folder;
use super::rig::{self, BOUND, Fleet};
use hyper::http::{Method, StatusCode};
use raftwerk_net::client::{Client, Response};
use raftwerk_wire::client::{HEADER_SEQUENCE, HEADER_SESSION, SessionOpened};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

const RELEASED: &str = "698b3da";

/// What one request or command showed.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Shown {
    /// HTTP status, or exit status.
    status: i32,
    /// Headers, JSON fields with their types, flags or metrics.
    names: BTreeSet<String>,
}

type Contract = BTreeMap<String, Shown>;

/// Requests in order, with their bodies.
const REQUESTS: [(&str, &str, &str); 39] = [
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
const TO_PLAY: [(&str, &str, &str); 19] = [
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
const COMMANDS: [&str; 22] = [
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

const HELP: [&str; 17] = [
    "",
    "node",
    "play",
    "put",
    "get",
    "del",
    "list",
    "status",
    "health",
    "transfer",
    "inspect",
    "member list",
    "member add",
    "member promote",
    "member demote",
    "member replace",
    "member remove",
];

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
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../dist")
}

/// Whether a program says only that it was built without the page.
fn is_without_page(path: &str, status: StatusCode, dist: &Path) -> bool {
    path == "/" && status == 503 && !dist.join("index.html").exists()
}

/// Sends a request until the answer is not "try again".
async fn ask(
    url: &str,
    method: &str,
    path: &str,
    session: &[(&'static str, String)],
    body: &str,
) -> Response {
    let (client, end) = (Client::default(), Instant::now() + BOUND);
    let method: Method = method.parse().unwrap();
    loop {
        let answer = rig::ask(&client, url, method.clone(), path, session, body).await;
        let mut answer = answer.unwrap_or_else(|why| panic!("{method} {path}: {why}"));
        if is_without_page(path, answer.status, &dist()) {
            answer.status = StatusCode::OK;
        }
        if !matches!(answer.status.as_u16(), 503 | 504) || Instant::now() > end {
            return answer;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Everything that a cluster of three shows.
async fn contract(program: Option<String>) -> Contract {
    let flags = [
        "--enable-chaos",
        "--lease-reads",
        "--disk-reserve",
        "0",
        "--snapshot-entries",
        "20",
    ];
    let mut fleet = Fleet::down(3, &flags);
    for id in fleet.ids() {
        fleet.programs.extend(program.clone().map(|one| (id, one)));
        fleet.restart(id);
    }
    fleet.leader_of(&fleet.ids()).await;
    let mut all = Contract::new();
    for (method, path, body) in REQUESTS {
        let answer = ask(&fleet.url(1), method, path, &[], body).await;
        let name = format!("{method} {path} {body}").trim_end().to_string();
        all.insert(name, of_answer(&answer));
        if path == "/metrics" {
            let text = String::from_utf8(answer.body.to_vec()).unwrap();
            let lines = text.lines().filter(|line| !line.starts_with('#'));
            let names = lines.map(|line| line.split(['{', ' ']).next().unwrap().to_string());
            let (status, names) = (0, names.collect());
            all.insert("metrics".to_string(), Shown { status, names });
        }
    }
    session(&fleet.url(1), &mut all).await;
    play(fleet.program(1), &mut all).await;
    for line in COMMANDS {
        let url = fleet.url(1);
        let endpoint = ["--endpoint", url.as_str()];
        let asks = !matches!(line, "put" | "odd");
        let endpoint = endpoint.into_iter().filter(|_| asks);
        let shown = run(&fleet, line.split(' ').chain(endpoint));
        all.insert(format!("$ {line}"), shown.0);
    }
    let place = fleet.data(1).display().to_string();
    let shown = run(&fleet, ["inspect", &place, "--entries", "..9999", "--json"]);
    all.insert("$ inspect".to_string(), shown.0);
    for command in HELP {
        let (mut shown, text) = run(&fleet, command.split_whitespace().chain(["--help"]));
        let lines = text.lines().map(str::trim_start);
        let flags = lines.filter(|line| line.starts_with('-'));
        let names = flags.filter_map(|line| line.split([' ', ',']).find(|w| w.starts_with("--")));
        shown.names = names.map(ToString::to_string).collect();
        all.insert(format!("flags of {command}").trim_end().to_string(), shown);
    }
    all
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
fn run<'a>(fleet: &Fleet, args: impl IntoIterator<Item = &'a str>) -> (Shown, String) {
    let mut command = Command::new(fleet.program(1));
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
    let kept = std::fs::read(folder(RELEASED).join("contract.json")).unwrap();
    let kept: Contract = serde_json::from_slice(&kept).unwrap();
    let gone = gone(kept, &contract(None).await);
    assert!(gone.is_empty(), "gone:\n{}", gone.join("\n"));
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
#[ignore = "writes down what a released program shows"]
async fn write_down_what_is_released() {
    let program = std::env::var("RAFTWERK_RELEASED").expect("the released program");
    let text = serde_json::to_string_pretty(&contract(Some(program)).await).unwrap();
    std::fs::write(folder(RELEASED).join("contract.json"), text + "\n").unwrap();
}
