//! Records how the server treats a request for each route, and for paths that nearly are one.
//!
//! A change to `recorded.txt` is a change to who may do what. Run with `RAFTWERK_REWRITE=1` to accept it.

use crate::auth::audit::AuditLog;
use crate::auth::login::Credentials;
use crate::http::reverse_proxy::ProxyRequest;
use crate::http::{audit, checks, validation};
use crate::service::users::RequiredAccess;
use axum::body::Body;
use axum::http::Request;
use raftwerk_net::listener;
use raftwerk_net::route;
use raftwerk_net::tls::Remote;
use raftwerk_wire::routes::*;

const RECORDED: &str = include_str!("recorded.txt");

/// The words that describe the treatment of a request such as `GET /v1/kv`.
async fn describe(line: &str) -> String {
    let (method, target) = line.split_once(' ').unwrap();
    let with_header = |name, value| {
        let request = Request::builder().method(method).uri(target);
        let mut request = request.header(name, value).body(Body::empty()).unwrap();
        route::classify(&mut request);
        request
    };
    let request = with_header("accept", "text/event-stream");
    let (head, _) = with_header("accept", "*/*").into_parts();
    let route = route::of(&head.extensions);
    let policy = route.policy();
    let node = Remote {
        address: "127.0.0.1:1".parse().unwrap(),
        port: 2,
        common_name: None,
        is_node: true,
        may_use_node_routes: true,
    };
    let access = |remote| checks::required_access(route, remote);
    let certificate = checks::credentials(route, &head.headers, Some(&node));
    let is_audited = |prefixes: &[String]| {
        audit::actions(&AuditLog::new(prefixes), route, &head.method, &head.uri).is_some()
    };
    let takes_range = async |name| {
        validation::check(route, with_header("raftwerk-range", name))
            .await
            .is_ok()
    };
    let proxied = ProxyRequest::read(with_header("accept", "*/*"), 0)
        .await
        .unwrap();
    #[rustfmt::skip]
    let words = [
        ("public", access(None) == RequiredAccess::Public),
        ("user", access(None) == RequiredAccess::User),
        ("root", access(None) == RequiredAccess::Root),
        ("public-to-nodes", access(Some(&node)) != access(None)),
        ("node-is-root", !matches!(certificate, Credentials::None)),
        ("local-users", checks::settings_read_path(route, &head).is_none()),
        ("late-users", checks::detects_outdated_settings(route, &head)),
        ("acts-as-node", policy.users == Freshness::Always),
        ("audited", is_audited(&[])),
        ("audited-by-key", !is_audited(&[]) && is_audited(&[String::new()])),
        ("probe-port", policy.ports == Ports::Probe),
        ("peer-port", policy.ports != Ports::Client),
        ("nodes-only", matches!(policy.ports, Ports::Nodes | Ports::Entry)),
        ("needs-proof", policy.ports == Ports::Nodes),
        ("reserved", listener::is_reserved_for(policy, request.headers())),
        ("own-limits", policy.queue == Queue::Own),
        ("renewal", policy.repeat == Repeat::Renewal),
        ("repeatable", proxied.is_idempotent()),
        ("streaming", proxied.is_streaming()),
        ("event-source", policy.reply == Reply::Events && method == "GET"),
        ("cancellable", route.is_cancellable()),
        ("any-range", takes_range("shop").await),
        ("only-main", takes_range("main").await && !takes_range("shop").await),
        ("cluster-id", policy.cluster == ClusterId::Return),
        ("cors", policy.pages != Pages::No),
    ];
    let words = words.iter().filter(|(_, applies)| *applies);
    Vec::from_iter(words.map(|(word, _)| *word)).join(" ")
}

#[tokio::test]
async fn requests_are_treated_as_recorded() {
    let mut actual = String::new();
    for line in RECORDED.lines() {
        match line.split_once(':') {
            Some((request, _)) => actual += &format!("{request}: {}\n", describe(request).await),
            None => actual += &format!("{line}\n"),
        }
    }
    let requests = RECORDED
        .lines()
        .filter_map(|line| line.split_once(':')?.0.split_once(' '));
    let routes = Vec::from_iter(requests.map(|(method, path)| Route::of(method, path)));
    for route in Route::ALL {
        assert!(routes.contains(route), "add a line for {route:?}");
    }
    if std::env::var_os("RAFTWERK_REWRITE").is_some() {
        let file = concat!(env!("CARGO_MANIFEST_DIR"), "/src/routes/recorded.txt");
        return std::fs::write(file, actual).unwrap();
    }
    for (actual, recorded) in actual.lines().zip(RECORDED.lines()) {
        assert_eq!(actual, recorded);
    }
}
