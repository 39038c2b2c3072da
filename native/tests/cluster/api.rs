//! Tests the HTTP API's responses and status codes.

mod accepted;
mod bytes;
mod closing;
mod conditions;
mod documented;
mod http;
mod leases;
mod missing;
mod ready;
mod transactions;
mod watch;

use crate::common::{Cluster, number, problem, wait_for};
use axum::http::Method;
use raftwerk_wire::client::{ListPage, SessionOpened, WriteResult};
use raftwerk_wire::ids::NodeId;

fn written(response: &raftwerk_net::client::Response) -> WriteResult {
    assert_eq!(response.status, 200, "{:?}", response.body);
    serde_json::from_slice(&response.body).expect("a result")
}

/// Followers forward writes to the leader, and serve follower and stale reads themselves.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn any_node_serves_any_client() {
    let cluster = Cluster::started(3).await;
    let leader = cluster.leader().await;
    for (index, id) in [1, 2, 3].into_iter().enumerate() {
        let response = cluster
            .put(id, "colour", format!("blue{id}").as_bytes())
            .await;
        // An empty store is at revision 1, so the first write creates revision 2.
        assert_eq!(written(&response).revision, index as u64 + 2);
        assert_eq!(
            number(&response, "raftwerk-node"),
            leader,
            "the response should name the leader"
        );
        assert_eq!(number(&response, "raftwerk-revision"), index as u64 + 2);
        assert!(number(&response, "raftwerk-term") > 0);
        for reader in [1, 2, 3] {
            let read = cluster.get(reader, "colour?read=follower").await;
            assert_eq!(read.body, format!("blue{id}"));
            assert_eq!(
                number(&read, "raftwerk-node"),
                reader,
                "a follower read should be served locally"
            );
            assert_eq!(
                cluster.get(reader, "colour").await.body,
                format!("blue{id}")
            );
        }
    }
    let stale = cluster.get(leader % 3 + 1, "colour?read=stale").await;
    assert_eq!(
        (stale.status.as_u16(), &stale.body[..5]),
        (200, b"blue3".as_slice())
    );
    assert!(number(&stale, "raftwerk-age-ms") < 5_000);
    let status = cluster.status(1).await;
    assert_eq!(
        (status.node, status.disk.as_str(), status.revision),
        (NodeId(1), "clean", 4)
    );
    assert!(
        status
            .members
            .iter()
            .all(|member| member.connected && member.last_error.is_none()),
        "{status:?}"
    );
}

/// A failed condition gets 412 with the key's current revision, and `?prev` returns the old value.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn conditions_and_previous_values() {
    let cluster = Cluster::started(1).await;
    assert_eq!(
        written(&cluster.put(1, "x?if_revision=0", b"1").await).revision,
        2
    );
    let failed = cluster.put(1, "x?if_revision=0", b"2").await;
    assert_eq!(
        (failed.status.as_u16(), problem(&failed).revision),
        (412, Some(2))
    );
    assert_eq!(
        problem(&cluster.put(1, "nothing?if_revision=5", b"").await).revision,
        Some(0)
    );
    assert_eq!(
        written(&cluster.put(1, "x?if_revision=2", b"2").await).revision,
        3
    );
    assert_eq!(cluster.put(1, "x?if_value=1", b"3").await.status, 412);
    assert_eq!(
        written(&cluster.put(1, "x?if_value=2", b"a b").await).revision,
        4
    );
    let previous = written(&cluster.put(1, "x?prev", b"4").await)
        .previous
        .expect("the previous value was requested");
    assert_eq!((previous.value.as_str(), previous.version), ("a b", 3));
    let delete = async |path: &str| cluster.client(1).delete(&format!("/v1/kv/{path}")).await;
    assert_eq!(delete("x?if_value=no").await.status, 412);
    let gone = written(&delete("x?prev").await);
    assert_eq!(
        (gone.deleted, gone.previous.map(|item| item.value)),
        (Some(true), Some("4".to_string()))
    );
    assert_eq!(written(&delete("x").await).deleted, Some(false));
    let missing = cluster.get(1, "x").await;
    assert_eq!(
        (missing.status.as_u16(), problem(&missing).kind.as_str()),
        (404, "not_found")
    );
    assert_eq!(number(&missing, "raftwerk-revision"), 6);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn binary_keys_and_pagination() {
    let cluster = Cluster::started(1).await;
    for key in ["a/b%2Fc", "a/d", "a/%FF%00", "b"] {
        written(&cluster.put(1, key, key.as_bytes()).await);
    }
    assert_eq!(cluster.get(1, "a/b/c").await.body, "a/b%2Fc");
    assert_eq!(cluster.get(1, "a%2F%ff%00").await.body, "a/%FF%00");
    let list = async |query: &str| -> ListPage {
        let response = cluster.client(1).get(&format!("/v1/kv?{query}")).await;
        serde_json::from_slice(&response.body).expect("a list")
    };
    let page = list("prefix=a/&limit=2").await;
    let keys = |page: &ListPage| {
        page.items
            .iter()
            .map(|entry| entry.key.clone())
            .collect::<Vec<_>>()
    };
    assert_eq!(
        (keys(&page), page.more, page.revision),
        (vec!["a/b/c".into(), "a/d".into()], true, 5)
    );
    let rest = list("prefix=a/&after=a/d").await;
    assert_eq!(
        (rest.items.len(), rest.items[0].lossy, rest.more),
        (1, true, false)
    );
    assert_eq!(keys(&list("").await).len(), 4);
    // A page is limited to 4 MiB, so it holds only three 1 MiB values with their keys.
    let large = vec![b'x'; 1 << 20];
    for n in 0..6 {
        written(&cluster.put(1, &format!("large/{n}"), &large).await);
    }
    let page = list("prefix=large/").await;
    assert_eq!(
        (page.items.len(), page.more),
        (3, true),
        "a page should stop at its size limit"
    );
}

/// Each invalid request gets the expected status and a well-formed `application/problem+json` body.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn errors_are_problem_json() {
    let cluster = Cluster::started(1).await;
    let send = async |method, path: &str, headers: &[(&str, &str)], body: &[u8]| {
        cluster
            .client(1)
            .with_headers(headers)
            .send(method, path, body)
            .await
    };
    let too_long = format!("/v1/kv/{}", "k".repeat(raftwerk_kv::MAX_KEY_BYTES + 1));
    let too_large = vec![0; (1 << 20) + 1];
    for (method, path, body, status) in [
        (Method::GET, "/v1/nothing", b"".as_slice(), 404),
        (Method::GET, "/nothing", b"", 404),
        (Method::POST, "/v1/kv/x", b"", 405),
        (Method::PATCH, "/v1/kv", b"", 405),
        (Method::DELETE, "/v1/sessions", b"", 405),
        (Method::GET, "/v1/kv/", b"", 400),
        (Method::PUT, "/v1/kv/", b"1", 400),
        (Method::PUT, "/v1/kv/x?if_revision=-1", b"", 400),
        (Method::GET, "/v1/kv/x?read=%ff", b"", 400),
        (Method::GET, "/v1/kv?prefix=%f", b"", 400),
        (Method::GET, &too_long, b"", 400),
        (Method::GET, "/v1/kv/%4", b"", 400),
        (Method::GET, "/v1/kv/x?read=lease", b"", 400),
        (Method::GET, "/v1/kv/x?read=quorum", b"", 404),
        (Method::GET, "/v1/kv/x?read=often", b"", 400),
        (Method::GET, "/v1/kv/x?raed=stale", b"", 400),
        (Method::GET, "/v1/kv?limit=0", b"", 400),
        (Method::PUT, "/v1/kv/x?if_revision=one", b"", 400),
        (Method::PUT, "/v1/kv/x?if_revision=1&if_value=x", b"", 400),
        (Method::PUT, "/v1/kv/x?if_revision=1&prev", b"", 400),
        (Method::PUT, "/v1/kv/x?lease=one", b"", 400),
        (Method::PUT, "/v1/kv/x", &too_large, 413),
        (Method::DELETE, "/v1/sessions/x", b"", 400),
        (Method::DELETE, "/v1/sessions/99", b"", 404),
        (Method::POST, "/v1/chaos", b"{}", 400),
        (
            Method::POST,
            "/v1/chaos",
            b"{\"fault\":\"crash\",\"node\":1}",
            400,
        ),
        (
            Method::POST,
            "/v1/chaos",
            b"{\"fault\":\"cut\",\"from\":1,\"to\":9}",
            400,
        ),
        (Method::GET, "/v1/observe", b"", 426),
        (Method::GET, "/v1/peer", b"", 426),
    ] {
        let response = send(method.clone(), path, &[], body).await;
        assert_eq!(
            response.status, status,
            "{method} {path}: {:?}",
            response.body
        );
        problem(&response);
    }
    // Cross-origin requests are rejected, and same-origin ones are not.
    for headers in [
        [("origin", "http://evil.example")].as_slice(),
        &[("origin", "null")],
        &[("origin", "http://127.0.0.1:1")],
    ] {
        let response = send(Method::PUT, "/v1/kv/x", headers, b"1").await;
        assert_eq!(
            (response.status.as_u16(), problem(&response).kind.as_str()),
            (403, "foreign_origin")
        );
        let chaos = send(Method::POST, "/v1/chaos", headers, b"{\"fault\":\"heal\"}").await;
        assert_eq!(chaos.status, 403);
    }
    let same_origin = cluster.url(1).to_string();
    assert_eq!(
        send(Method::PUT, "/v1/kv/x", &[("origin", &same_origin)], b"1")
            .await
            .status,
        200
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn session_retries_are_deduplicated() {
    let cluster = Cluster::started(3).await;
    let opened = cluster.client(2).post("/v1/sessions", "").await;
    assert_eq!(opened.status, 201);
    // The store is still empty, although the log has several entries.
    assert_eq!(number(&opened, "raftwerk-revision"), 1);
    let opened: SessionOpened = serde_json::from_slice(&opened.body).expect("a session");
    let session = opened.session.to_string();
    let put = async |id, sequence: &str, value: &[u8]| {
        let headers = [
            ("raftwerk-session", session.as_str()),
            ("raftwerk-sequence", sequence),
        ];
        cluster
            .client(id)
            .with_headers(&headers)
            .put("/v1/kv/x", value)
            .await
    };
    let first = written(&put(1, "1", b"one").await);
    for id in [1, 2, 3] {
        assert_eq!(
            written(&put(id, "1", b"one").await),
            first,
            "a retry should return the cached result"
        );
    }
    assert_eq!(
        written(&put(2, "2", b"two").await).revision,
        first.revision + 1
    );
    // Sequence number 1 is obsolete once the session has used 2.
    let stale = put(3, "1", b"one").await;
    assert_eq!(
        (stale.status.as_u16(), problem(&stale).kind.as_str()),
        (409, "stale_sequence")
    );
    assert_eq!(put(1, "0", b"").await.status, 400);
    let incomplete = [("raftwerk-session", session.as_str())];
    let incomplete = cluster
        .client(1)
        .with_headers(&incomplete)
        .put("/v1/kv/x", "")
        .await;
    assert_eq!(problem(&incomplete).kind, "bad_session");
    let path = format!("/v1/sessions/{session}");
    let close = async || cluster.client(3).delete(&path).await;
    assert_eq!(close().await.status, 204);
    assert_eq!(close().await.status, 404);
    assert_eq!(problem(&put(1, "3", b"").await).kind, "unknown_session");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn health_probe_and_metrics() {
    let cluster = Cluster::started(3).await;
    written(&cluster.put(1, "x", b"1").await);
    for id in [1, 2, 3] {
        assert_eq!(cluster.get(id, "x?read=follower").await.body, "1");
        // A node may apply the write, which is the third entry, before it has synced its own copy.
        let is_durable = async || cluster.metric(id, "log_durable_index").await >= 3;
        wait_for("the node has synced the write", is_durable).await;
        let text = async |path: &str| {
            let response = cluster.client(id).get(path).await;
            assert_eq!(response.status, 200);
            String::from_utf8(response.body.to_vec()).expect("text")
        };
        assert_eq!(text("/healthz").await, "ok\n");
        let metrics = text("/metrics").await;
        let value = |name: &str| -> f64 {
            let line = metrics
                .lines()
                .find(|line_text| line_text.starts_with(&format!("{name}{{")))
                .expect(name);
            line.rsplit_once(' ')
                .expect("two words")
                .1
                .parse()
                .expect("a number")
        };
        assert!(value("raftwerk_term") >= 1.0 && value("raftwerk_peers_connected") == 2.0);
        assert!(value("raftwerk_log_sync_seconds_count") >= 1.0);
    }
}

/// A quorum read is served by the node that receives it, even without a leader.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn quorum_reads_are_served_locally() {
    let mut cluster = Cluster::started(3).await;
    let leader = cluster.leader().await;
    assert_eq!(cluster.put(leader, "colour", b"blue").await.status, 200);
    for reader in [1, 2, 3] {
        let read = cluster.get(reader, "colour?read=quorum").await;
        assert_eq!((read.status.as_u16(), &read.body[..]), (200, &b"blue"[..]));
        assert_eq!(number(&read, "raftwerk-node"), reader);
        assert!(!read.headers.contains_key("raftwerk-age-ms"));
    }
    cluster.stop(leader).await;
    let reader = leader % 3 + 1;
    let read = cluster.get(reader, "colour?read=quorum").await;
    assert_eq!((read.status.as_u16(), &read.body[..]), (200, &b"blue"[..]));
    assert_eq!(number(&read, "raftwerk-node"), reader);
}

/// With `--lease-reads`, the leader serves lease reads from any node. Without it, the error names
/// the flag.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lease_reads_are_served_by_the_leader() {
    let mut cluster = Cluster::new(3);
    for id in [1, 2, 3] {
        let mut options = cluster.options(id);
        options.api.lease_reads = true;
        options.election_ms_min = Some(1_000);
        options.election_ms_max = Some(1_500);
        cluster.start_with(options);
    }
    let leader = cluster.leader().await;
    assert_eq!(cluster.put(leader, "colour", b"blue").await.status, 200);
    for reader in [1, 2, 3] {
        let read = cluster.get(reader, "colour?read=lease").await;
        assert_eq!((read.status.as_u16(), &read.body[..]), (200, &b"blue"[..]));
        assert_eq!(number(&read, "raftwerk-node"), leader);
    }
    let without = Cluster::started(1).await;
    let rejected = without.get(1, "colour?read=lease").await;
    assert_eq!(rejected.status, 400);
    let reported = problem(&rejected);
    assert_eq!(reported.kind, "not_possible");
    assert!(
        reported.detail.contains("--lease-reads"),
        "{}",
        reported.detail
    );
}
