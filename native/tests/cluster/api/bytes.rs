//! Binary keys and values survive JSON encoding, and pagination neither skips nor repeats keys.

use crate::common::{Cluster, problem, wait_until};
use raftwerk_api::encoding::bytes::decode_field;
use raftwerk_wire::client::{Item, JSON_WITH_BASE64, ListPage};
use raftwerk_wire::encoding::percent_encode;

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
    let response = cluster.client(node).get(&path).await;
    assert_eq!(response.status, 200, "{:?}", response.body);
    serde_json::from_slice(&response.body).expect("a list")
}

/// Lists all keys, one per page. `next` builds the query for the following page.
async fn pages(cluster: &Cluster, node: u64, next: impl Fn(&ListPage) -> String) -> Vec<Vec<u8>> {
    let mut keys = Vec::new();
    let mut query = String::new();
    while keys.len() <= KEYS.len() {
        let page = page(cluster, node, &format!("limit=1{query}")).await;
        let item = &page.items[0];
        keys.push(decode_field(&item.key, item.key_base64.as_deref()).expect("base64"));
        assert_eq!(page.more, page.next.is_some());
        if !page.more {
            break;
        }
        query = next(&page);
    }
    keys
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pagination_returns_every_key_once() {
    let cluster = Cluster::started(3).await;
    for key in KEYS {
        assert_eq!(cluster.put(1, &percent_encode(key), key).await.status, 200);
    }
    // The two followers forward the request.
    for node in [1, 2, 3] {
        let cursor = |page: &ListPage| format!("&next={}", page.next.as_deref().unwrap_or(""));
        assert_eq!(pages(&cluster, node, cursor).await, KEYS);
        // Paginate by key text, as clients without cursor support do.
        let text =
            |page: &ListPage| format!("&after={}", percent_encode(page.items[0].key.as_bytes()));
        assert_eq!(pages(&cluster, node, text).await, KEYS);
    }
    for bad in ["next=%", "next=6", "next=6x"] {
        let path = format!("/v1/kv?{bad}");
        let response = cluster.client(1).get(&path);
        assert_eq!(problem(&response.await).kind, "bad_parameter");
    }
}

/// The page size limit applies to the JSON encoding, so a follower can relay any page from the
/// leader.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn any_value_fits_into_a_page() {
    let cluster = Cluster::started(3).await;
    // JSON needs six bytes for a NUL, and three for an invalid UTF-8 byte.
    let mut values = vec![vec![0; 1 << 20], vec![0xff; 1 << 20], vec![b'x'; 1 << 20]];
    values[0][0] = 0xff;
    for (n, value) in values.iter().enumerate() {
        assert_eq!(cluster.put(1, &n.to_string(), value).await.status, 200);
    }
    for node in [1, 2, 3] {
        let mut found = Vec::new();
        let mut query = String::new();
        loop {
            let page = page(&cluster, node, &query).await;
            let value = |item: &Item| decode_field(&item.value, item.value_base64.as_deref());
            found.extend(page.items.iter().filter_map(value));
            match page.next {
                Some(next) => query = format!("next={next}"),
                None => break,
            }
        }
        assert!(found == values, "node {node} changes values");
    }
}

/// The pages are small or streamed, and come from one group or from two.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn accept_header_omits_only_the_text_of_binary_values() {
    let cluster = Cluster::started(1).await;
    let client = cluster.client(1);
    let range = r#"{"do":"add","name":"r","from":"large/b","to":"small/b"}"#;
    assert!(client.post("/v1/ranges", range).await.status.is_success());
    let accept = format!("text/plain, {}", JSON_WITH_BASE64.replace(' ', ""));
    let base64_client = client.with_headers(&[("accept", accept)]);
    for (folder, size) in [("small/", 10), ("large/", 100_000)] {
        let values = [vec![0xff; size], vec![b'x'; size], vec![0xfe; size]];
        for (name, value) in ["a", "b", "c"].iter().zip(&values) {
            let key = format!("{folder}{name}");
            wait_until(|| cluster.put(1, &key, value), |put| put.status == 200).await;
        }
        for (rest, count, groups) in [("", 3, 2), ("a", 1, 0)] {
            let path = format!("/v1/kv?prefix={folder}{rest}");
            let mut expected: ListPage = client.try_json(&path).await.unwrap();
            assert_eq!(
                (expected.items.len(), expected.revisions.len()),
                (count, groups)
            );
            for (item, value) in expected.items.iter_mut().zip(&values) {
                assert!(item.value == String::from_utf8_lossy(value));
                let exact = decode_field(&item.value, item.value_base64.as_deref());
                assert!(exact.as_ref() == Some(value));
                if item.lossy {
                    item.value.clear();
                }
            }
            assert!(
                base64_client.try_json(&path).await == Some(expected),
                "{path}"
            );
        }
    }
}
