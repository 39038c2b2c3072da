//! What the end of an attempt means, row by row of the rule.

use super::*;
use axum::body::Bytes;
use axum::http::Method;
use raftwerk_net::budget::Part;

fn call(method: Method, marks: &[&'static str]) -> ApiCall {
    let marks = marks
        .iter()
        .map(|name| (HeaderName::from_static(name), HeaderValue::from(1)));
    ApiCall {
        caller: Default::default(),
        method,
        target: "/v1/kv/x".to_string(),
        headers: marks.collect(),
        body: Bytes::new(),
        room: Part::default(),
    }
}

fn answered(status: u16, kind: &str) -> Result<Reply, ClientError> {
    let problem = Problem {
        status,
        kind: kind.to_string(),
        ..Problem::default()
    };
    Ok(Reply {
        status: StatusCode::from_u16(status).expect("a status"),
        headers: HeaderMap::new(),
        body: serde_json::to_vec(&problem).expect("JSON").into(),
    })
}

fn meaning(call: &ApiCall, answer: Result<Reply, ClientError>) -> &'static str {
    match judge(call, answer) {
        Attempt::Answered(Ok(_)) => "answer",
        Attempt::Answered(Err(_)) => "refusal",
        Attempt::NotExecuted(_) => "not executed",
        Attempt::Unknown(_) => "unknown",
        Attempt::NotLeader { .. } => "not the leader",
    }
}

#[test]
fn an_end_is_read_as_what_it_proves() {
    let put = call(Method::PUT, &[]);
    for (status, kind, means) in [
        (200, "", "answer"),
        (404, "not_found", "answer"),
        (412, "precondition_failed", "answer"),
        (421, "not_leader", "not executed"),
        (503, "no_leader", "not executed"),
        (503, "lost", "not executed"),
        (503, "overloaded", "refusal"),
        (503, "something newer", "refusal"),
        (504, "outcome_unknown", "unknown"),
    ] {
        assert_eq!(
            meaning(&put, answered(status, kind)),
            means,
            "{status} {kind}"
        );
    }
    let html = Ok(Reply {
        status: StatusCode::BAD_GATEWAY,
        headers: HeaderMap::new(),
        body: Bytes::from_static(b"<html>"),
    });
    assert_eq!(meaning(&put, html), "unknown", "nobody knows who said that");
    let why = || "why".to_string();
    assert_eq!(
        meaning(&put, Err(ClientError::NotSent(why()))),
        "not executed"
    );
    assert_eq!(meaning(&put, Err(ClientError::Unknown(why()))), "unknown");
    let read = judge(&call(Method::GET, &[]), Err(ClientError::Unknown(why())));
    assert!(matches!(read, Attempt::Unknown(error) if error.kind() == ErrorKind::Timeout));
}

/// A member is not a key that could be read.
#[test]
fn what_is_unknown_is_named() {
    for (path, what) in [
        ("/v1/kv/x", "the write may"),
        ("/v1/cluster/members", "the change may"),
        ("/v1/cluster/members/4?force=true", "the change may"),
        ("/v1/cluster/transfer", "the change may"),
    ] {
        let asked = ApiCall {
            target: path.to_string(),
            ..call(Method::POST, &[])
        };
        let said = format!("{:?}", silent(&asked, "why"));
        assert!(said.contains(what), "{path}: {said}");
    }
}

#[test]
fn a_renewal_does_no_harm_twice_unlike_a_grant_or_a_revocation() {
    for (method, path, harmless) in [
        (Method::POST, "/v1/leases/7", true),
        (Method::POST, "/v1/leases", false),
        (Method::DELETE, "/v1/leases/7", false),
    ] {
        assert_eq!(is_idempotent(&method, path, &HeaderMap::new()), harmless);
    }
}

#[test]
fn only_reads_and_whole_sessions_do_no_harm_twice() {
    for (method, marks, harmless) in [
        (Method::GET, [].as_slice(), true),
        (Method::PUT, &[], false),
        (Method::PUT, &[HEADER_SESSION], false),
        (Method::DELETE, &[HEADER_SESSION, HEADER_SEQUENCE], true),
    ] {
        assert_eq!(call(method, marks).is_idempotent(), harmless, "{marks:?}");
    }
}
