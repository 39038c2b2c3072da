//! What the server does is in docs/http-api.md and in `/v1/openapi.json`.

use crate::rig::Rig;
use axum::http::Method;
use raftwerk_wire::problem::ErrorKind;
use serde_json::Value;
use std::collections::BTreeSet;

/// The page for people.
pub const PAGE: &str = include_str!("../../../../docs/http-api.md");

/// This path only says what is wrong with it.
const NO_ROUTE: &str = "/v1/kv/";

/// OpenAPI has no words for them.
const WEBSOCKETS: [&str; 2] = ["/v1/observe", INTERNAL];

/// Not for clients.
const INTERNAL: &str = "/v1/peer";

/// The commands of the page that send a request of this kind; `method`: any, if none is named.
fn curls<'a>(method: Option<&'a str>, route: &'a str) -> impl Iterator<Item = &'static str> + 'a {
    let lines = PAGE.lines().filter(|line| line.starts_with("curl "));
    lines.filter(move |line| {
        let sent = match line.split_once("-X ") {
            Some((_, rest)) => rest.split(' ').next(),
            None if line.contains(" -d ") => Some("POST"),
            None => Some("GET"),
        };
        let url = line.split_once("$N").map_or("", |(_, url)| url);
        let path = url.split([' ', '"', '?']).next().unwrap_or_default();
        let is_there = match route.split_once('{') {
            Some((before, _)) => path.len() > before.len() && path.starts_with(before),
            None => path == route,
        };
        is_there && (method.is_none() || method == sent)
    })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_route_is_documented() {
    let rig = Rig::started(1).await;
    let send = async |method, path: &str| {
        let sent = rig.send(1, method, path, &[], b"");
        sent.await.expect("answers")
    };
    let described = send(Method::GET, "/v1/openapi.json").await;
    let described: Value = serde_json::from_slice(&described.body).expect("JSON");
    let mut count = 0;
    for path in raftwerk_api::paths() {
        let path = path.replace("{*", "{");
        if path == NO_ROUTE {
            continue;
        }
        // A route names its methods when it is asked in one that it does not know.
        let refused = send(Method::TRACE, &path).await;
        let methods = refused.headers["allow"].to_str().expect("text").to_string();
        for method in methods.split(',').filter(|method| *method != "HEAD") {
            assert!(
                PAGE.contains(&format!("`{method} {path}`")),
                "docs/http-api.md lacks the route `{method} {path}`: add it to a table"
            );
            assert!(
                path == INTERNAL || curls(Some(method), &path).next().is_some(),
                "docs/http-api.md has no curl for {method} {path}"
            );
            if WEBSOCKETS.contains(&path.as_str()) {
                continue;
            }
            count += 1;
            let operation = &described["paths"][&path][method.to_lowercase()];
            assert!(
                operation.is_object(),
                "native/api/src/openapi.rs lacks {method} {path}: add a line to OPERATIONS"
            );
            for parameter in operation["parameters"].as_array().expect("a list") {
                let name = parameter["name"].as_str().expect("a name");
                assert!(
                    name == "id"
                        || PAGE.contains(&format!("`{name}"))
                        || PAGE.contains(&format!("{name}: ")),
                    "docs/http-api.md lacks the parameter {name} of {method} {path}"
                );
                let forms = [format!("?{name}"), format!("&{name}"), format!("'{name}: ")];
                let shows = |line: &str| forms.iter().any(|form| line.contains(form));
                assert!(
                    parameter["in"] == "path" || curls(None, &path).any(shows),
                    "docs/http-api.md has no curl with {name} for {path}"
                );
            }
        }
    }
    let known = described["paths"].as_object().expect("paths").values();
    let known: usize = known
        .filter_map(Value::as_object)
        .map(serde_json::Map::len)
        .sum();
    assert_eq!(
        count, known,
        "native/api/src/openapi.rs has a route that is gone"
    );
}

#[test]
fn the_kinds_of_errors_are_those_of_the_page() {
    let mut documented = BTreeSet::new();
    for row in PAGE
        .split("| status | kinds |")
        .skip(1)
        .flat_map(str::lines)
    {
        if let [_, statuses, names, ..] = row.split('|').collect::<Vec<_>>()[..] {
            for name in names.split('`').skip(1).step_by(2) {
                let is_sent = |kind: &&ErrorKind| {
                    kind.name() == name && statuses.contains(&kind.status().to_string())
                };
                let kinds = Vec::from_iter(ErrorKind::ALL.iter().filter(is_sent));
                assert!(
                    !kinds.is_empty(),
                    "docs/http-api.md has {name} with{statuses}, which nothing returns"
                );
                documented.extend(kinds.iter().map(|kind| (kind.status(), kind.name())));
            }
        }
    }
    for kind in ErrorKind::ALL {
        assert!(
            documented.contains(&(kind.status(), kind.name())),
            "docs/http-api.md lacks {kind:?}: add it to the table of errors"
        );
    }
}

/// Requests made from `/v1/openapi.json`, valid and not, and whether the answers are as described.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a program from outside; `cargo xtask test schemathesis` runs it"]
async fn schemathesis_finds_nothing() {
    let program = std::env::var("RAFTWERK_SCHEMATHESIS").expect("the path of `st`");
    let mut rig = Rig::new(1);
    let mut options = rig.options(1);
    options.enable_chaos = false;
    rig.start_with(options).expect("it starts");
    rig.leader().await;
    assert_eq!(rig.put(1, "city", b"Basel").await.status, 200);
    let root = concat!(env!("CARGO_MANIFEST_DIR"), "/..");
    let mut command = std::process::Command::new(program);
    // It writes notes into the folder where it runs.
    command.current_dir(&rig.path);
    command.arg(format!("--config-file={root}/schemathesis.toml"));
    command.args(["run", &format!("{}/v1/openapi.json", rig.url(1))]);
    command.args(["--seed", "1", "--max-examples", "50", "--max-time", "60"]);
    command.env("SCHEMATHESIS_HOOKS", "hooks");
    command.env("PYTHONPATH", format!("{root}/tests/schemathesis"));
    command.env("RAFTWERK_NODE", rig.url(1));
    command.env("NO_PROXY", "*");
    let run = tokio::task::spawn_blocking(move || command.status());
    let status = run.await.expect("no panic").expect("it starts");
    assert!(status.success(), "schemathesis found something, see above");
}
