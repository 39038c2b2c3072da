//! Keys and values are bytes: JSON carries them, and pages miss and repeat none.

use crate::common::{Cluster, problem};
use raftwerk_api::query::{bytes::exact, encode};
use raftwerk_wire::client::{Item, ListPage};

const KEYS: [&[u8]; 9] = [
    b"\0",
    b"a/\x80",
    b"a/\x81",
    b"a/\xc3\xa9",
    "a/\u{fffd}".as_bytes(),
    "a/\u{fffd}80".as_bytes(),
    b"a/\xff",
    b"a/\xff\xff",
    b"b",
];

async fn page(cluster: &Cluster, node: u64, query: &str) -> ListPage {
    let path = format!("/v1/kv?{query}");
    let answer = cluster.client(node).get(&path).await;
    assert_eq!(answer.status, 200, "{:?}", answer.body);
    serde_json::from_slice(&answer.body).expect("a list")
}

/// All pages with one key each, as bytes; `next` makes the query for the page after this one.
async fn pages(cluster: &Cluster, node: u64, next: impl Fn(&ListPage) -> String) -> Vec<Vec<u8>> {
    let (mut keys, mut query) = (Vec::new(), String::new());
    while keys.len() <= KEYS.len() {
        let page = page(cluster, node, &format!("limit=1{query}")).await;
        let item = &page.items[0];
        keys.push(exact(&item.key, item.key_base64.as_deref()).expect("base64"));
        assert_eq!(page.more, page.next.is_some());
        if !page.more {
            break;
        }
        query = next(&page);
    }
    keys
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pages_hold_every_key_once() {
    let cluster = Cluster::started(3).await;
    for key in KEYS {
        assert_eq!(cluster.put(1, &encode(key), key).await.status, 200);
    }
    // Two of them pass the request on.
    for node in [1, 2, 3] {
        let cursor = |page: &ListPage| format!("&next={}", page.next.as_deref().unwrap_or(""));
        assert_eq!(pages(&cluster, node, cursor).await, KEYS);
        // As clients do that know only the text.
        let text = |page: &ListPage| format!("&after={}", encode(page.items[0].key.as_bytes()));
        assert_eq!(pages(&cluster, node, text).await, KEYS);
    }
    for bad in ["next=%", "next=6", "next=6x"] {
        let path = format!("/v1/kv?{bad}");
        let answer = cluster.client(1).get(&path);
        assert_eq!(problem(&answer.await).kind, "bad_parameter");
    }
}

/// A page is measured as JSON, so a follower takes what the leader sends.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn any_value_fits_into_a_page() {
    let cluster = Cluster::started(3).await;
    // JSON writes six bytes for a zero, and three for what is not UTF-8.
    let mut values = vec![vec![0; 1 << 20], vec![0xff; 1 << 20], vec![b'x'; 1 << 20]];
    values[0][0] = 0xff;
    for (n, value) in values.iter().enumerate() {
        assert_eq!(cluster.put(1, &n.to_string(), value).await.status, 200);
    }
    for node in [1, 2, 3] {
        let (mut found, mut query) = (Vec::new(), String::new());
        loop {
            let page = page(&cluster, node, &query).await;
            let value = |item: &Item| exact(&item.value, item.value_base64.as_deref());
            found.extend(page.items.iter().filter_map(value));
            match page.next {
                Some(next) => query = format!("next={next}"),
                None => break,
            }
        }
        assert!(found == values, "node {node} changes values");
    }
}
