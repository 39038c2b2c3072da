//! Transactions and historical reads.

use crate::common::{Cluster, problem};
use raftwerk_net::client::Response;
use raftwerk_wire::client::{ListPage, SessionOpened};
use raftwerk_wire::transaction::{StepResult, TxnResult};

async fn txn(cluster: &Cluster, node: u64, body: &str) -> Response {
    cluster.client(node).post("/v1/txn", body.as_bytes()).await
}

fn result(response: &Response) -> TxnResult {
    assert_eq!(response.status, 200, "{:?}", response.body);
    serde_json::from_slice(&response.body).expect("a result")
}

/// Formats the result of a read as `key=value` strings.
fn keys(result: &StepResult) -> Vec<String> {
    let StepResult::Read { items, .. } = result else {
        panic!("{result:?} has no keys");
    };
    let text = |item: &raftwerk_wire::client::Item| format!("{}={}", item.key, item.value);
    items.iter().map(text).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn transactions_are_atomic_at_any_node() {
    let cluster = Cluster::started(3).await;
    cluster.put(1, "from", b"9").await;
    cluster.put(1, "to", b"0").await;
    for node in [1, 2, 3] {
        // Each round moves one unit from `from` to `to`. Repeating it takes the `else` branch.
        let from = 10 - node;
        let to = node - 1;
        let body = format!(
            r#"{{"if":[{{"key":"from","value":"{from}"}},{{"key":"none","version":0}}],
                "then":[{{"do":"put","key":"from","value":"{}"}},
                        {{"do":"put","key":"to","value":"{}"}},
                        {{"do":"list"}}],
                "else":[{{"do":"get","key":"from"}}]}}"#,
            from - 1,
            to + 1
        );
        let outcome = result(&txn(&cluster, node, &body).await);
        // The two initial puts ended at revision 3, and each round adds one.
        assert_eq!((outcome.succeeded, outcome.revision), (true, 3 + node));
        let now = [format!("from={}", from - 1), format!("to={}", to + 1)];
        assert_eq!(keys(&outcome.results[2]), now);
        let repeated = result(&txn(&cluster, node, &body).await);
        assert_eq!((repeated.succeeded, repeated.revision), (false, 3 + node));
        assert_eq!(keys(&repeated.results[0]), now[..1]);
    }
    for (body, expected) in [
        (r#"{"than":[]}"#, "unknown field"),
        (r#"{"if":[{"key":"from"}]}"#, "exactly one"),
        (
            r#"{"if":[{"key":"from","value":"6","version":1}]}"#,
            "exactly one",
        ),
        (
            r#"{"then":[{"do":"put","key":"from"},{"do":"delete_prefix","prefix":"f"}]}"#,
            "only once",
        ),
        (r#"{"then":[{"do":"put","key_base64":"?"}]}"#, "base64"),
    ] {
        let rejected = problem(&txn(&cluster, 2, body).await);
        assert_eq!(
            (rejected.status, &rejected.kind[..]),
            (400, "bad_txn"),
            "{body}"
        );
        assert!(rejected.detail.contains(expected), "{}", rejected.detail);
    }
    assert_eq!(cluster.get(3, "from").await.body, "6");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn large_read_is_truncated_alike_at_every_node() {
    let cluster = Cluster::started(3).await;
    for key in ["a", "b", "c", "d", "e", "f"] {
        cluster.put(1, key, &vec![b'v'; 900 << 10]).await;
    }
    for node in [1, 2, 3] {
        let outcome = result(&txn(&cluster, node, r#"{"then":[{"do":"list"}]}"#).await);
        let StepResult::Read { items, more } = &outcome.results[0] else {
            panic!("a list reads");
        };
        // Only four of the six values fit into the 4 MiB limit of a response.
        assert_eq!((items.len(), *more), (4, true), "node {node}");
        let list = cluster.client(node).get("/v1/kv").await;
        let page: ListPage = serde_json::from_slice(&list.body).expect("a page");
        assert_eq!((page.items.len(), page.more), (4, true), "node {node}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_transaction_in_a_session_is_executed_once() {
    let cluster = Cluster::started(1).await;
    let opened = cluster.client(1).post("/v1/sessions", "").await;
    let opened = opened.body;
    let SessionOpened { session } = serde_json::from_slice(&opened).expect("a session");
    let session = session.to_string();
    let headers = [
        ("raftwerk-session", &session[..]),
        ("raftwerk-sequence", "1"),
    ];
    let body = br#"{"then":[{"do":"put","key":"a"},{"do":"get","key":"a"}]}"#;
    let send = async || {
        let sent = cluster
            .client(1)
            .with_headers(&headers)
            .post("/v1/txn", body);
        result(&sent.await)
    };
    let first = send().await;
    cluster.put(1, "a", b"later").await;
    assert_eq!(send().await, first);
    assert_eq!(cluster.get(1, "a").await.body, "later");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn past_revisions_are_readable_at_any_node() {
    let cluster = Cluster::started(3).await;
    for value in ["1", "2", "3"] {
        cluster.put(1, "a", value.as_bytes()).await;
    }
    cluster.put(1, "b", b"4").await;
    for node in [1, 2, 3] {
        for path in ["a?revision=3", "a?revision=3&read=follower"] {
            assert_eq!(cluster.get(node, path).await.body, "2");
        }
        assert_eq!(cluster.get(node, "b?revision=4").await.status, 404);
        assert_eq!(cluster.get(node, "a?revision=0").await.body, "3");
        let future = cluster.get(node, "a?revision=9").await;
        assert_eq!(problem(&future).kind, "future_revision");
        let list = async |query: &str| -> ListPage {
            let path = format!("/v1/kv?{query}");
            let sent = cluster.client(node).get(&path).await;
            serde_json::from_slice(&sent.body).expect("a page")
        };
        // At revision 5, `a` has the value 3 and `b` exists. At revision 2, `a` has its first
        // value.
        let page = list("revision=5&limit=1").await;
        assert_eq!(
            (page.more, page.revision, &page.items[0].value[..]),
            (true, 5, "3")
        );
        let next = page.next.expect("more follow");
        let page = list(&format!("revision=5&next={next}")).await;
        assert_eq!(
            (page.more, page.items.len(), &page.items[0].key[..]),
            (false, 1, "b")
        );
        assert_eq!(list("revision=2").await.items[0].value, "1");
    }
}
