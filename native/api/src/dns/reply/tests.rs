//! Whole queries and responses, from a store without a cluster.

use super::*;
use crate::dns::{NodeUrls, key_of};
use ResponseCode::{NXDomain, NoError, Refused, ServFail};
use hickory_proto::rr::Name;
use raftwerk_kv::{Command, Request, Store};
use std::assert_matches;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::timeout;

#[derive(Clone)]
struct Records {
    store: Store,
    may_be_outdated: bool,
}

impl DnsSource for Records {
    async fn local_store(&self) -> Option<Store> {
        Some(self.store.clone())
    }

    fn may_be_outdated(&self) -> bool {
        self.may_be_outdated
    }

    async fn node_urls(&self) -> Option<Vec<NodeUrls>> {
        Some(Vec::new())
    }

    async fn seconds_left(&self, _lease: i64) -> Option<u64> {
        None
    }
}

impl Records {
    fn new() -> Records {
        Records {
            store: Store::new(),
            may_be_outdated: false,
        }
    }

    fn put(&mut self, name: &str, value: &str) {
        let put = Request::from(Command::put(key_of(name).as_str(), value));
        self.store.apply(self.store.applied() + 1, 0, &put.encode());
    }

    fn put_host(&mut self, name: &str, host: &str) {
        self.put(name, &format!(r#"{{"host":"{host}"}}"#));
    }

    /// Gives `main.N.PARENT` an address for each number.
    fn put_instances(&mut self, parent: &str, numbers: std::ops::Range<u32>) {
        for n in numbers {
            let address = format!("10.0.{}.{}", n >> 8, n & 255);
            self.put_host(&format!("main.{n}.{parent}"), &address);
        }
    }

    fn responder(&self) -> Responder<Records> {
        Responder::new(Arc::new(self.clone()))
    }

    async fn udp(&self, name: &str, kind: RecordType) -> Message {
        query(&self.responder(), name, kind, 0, Transport::Udp).await
    }

    async fn code(&self, name: &str) -> ResponseCode {
        self.udp(name, RecordType::A).await.response_code
    }
}

async fn query(
    responder: &Responder<Records>,
    name: &str,
    kind: RecordType,
    id: u16,
    transport: Transport,
) -> Message {
    let mut question = Message::new(id, MessageType::Query, OpCode::Query);
    question.add_query(Query::query(Name::from_ascii(name).unwrap(), kind));
    let bytes = question.to_vec().unwrap();
    Message::from_vec(&responder.reply(&bytes, transport).await.unwrap()).unwrap()
}

#[tokio::test]
async fn outdated_node_gives_nothing_that_resolvers_keep() {
    let mut records = Records::new();
    records.put_host("db.shop.test", "192.0.2.1");
    records.put("brief.shop.test", r#"{"host":"192.0.2.2","ttl":1}"#);
    records.put_host("www.shop.test", "new.shop.test");
    for (may_be_outdated, ttl, unknown) in [(false, 300, NXDomain), (true, 5, ServFail)] {
        records.may_be_outdated = may_be_outdated;
        for (name, ttl) in [("db.shop.test.", ttl), ("brief.shop.test.", 1)] {
            assert_eq!(records.udp(name, RecordType::A).await.answers[0].ttl, ttl);
        }
        assert_eq!(records.code("new.shop.test.").await, unknown);
        assert_eq!(records.code("www.shop.test.").await, unknown);
        // Resolvers ask for both address types, and wait if one of them fails.
        let other_type = records.udp("db.shop.test.", RecordType::AAAA).await;
        assert_eq!(other_type.response_code, NoError);
    }
}

#[tokio::test]
async fn private_top_level_domain_is_served_once_it_has_a_record() {
    let mut records = Records::new();
    for name in ["nas.lan", "web.raftwerk.internal", "example.com"] {
        records.put_host(name, "192.0.2.1");
    }
    for (name, code) in [
        ("nas.lan.", NoError),
        ("lan.", NoError),
        ("Printer.LAN.", NXDomain),
        ("www.example.org.lan.", NXDomain),
        ("printer.home.", Refused),
        ("host.ec2.internal.", Refused),
        ("other.com.", Refused),
        ("com.", Refused),
        (".", Refused),
    ] {
        assert_eq!(records.code(name).await, code, "{name}");
    }
    // A resolver rejects the SOA of a domain above the one that it has delegated.
    for (name, domain) in [("printer.lan.", "lan."), ("x.nas.lan.", "nas.lan.")] {
        let reply = records.udp(name, RecordType::A).await;
        assert_eq!(reply.authorities[0].name.to_ascii(), domain);
    }
    records.put_host("db.shop.internal", "host.ec2.internal");
    assert_eq!(records.code("other.internal.").await, NXDomain);
    // Another server may know the target of that alias.
    assert_eq!(records.code("db.shop.internal.").await, NoError);
}

#[tokio::test]
async fn full_udp_response_needs_no_long_search_and_shows_every_instance_in_turn() {
    let mut records = Records::new();
    records.put_instances("shop.test", 0..5_000);
    let responder = records.responder();
    let all_permits = responder
        .background_queries
        .acquire_many(BACKGROUND_QUERIES as u32);
    let _held = all_permits.await.unwrap();
    let inline = async |kind, id| {
        let reply = query(&responder, "shop.test.", kind, id, Transport::Udp);
        timeout(Duration::from_secs(60), reply).await.unwrap()
    };
    let mut seen = BTreeSet::new();
    for id in (0..5_000).step_by(5) {
        let reply = inline(RecordType::A, id).await;
        assert!(reply.truncation);
        seen.extend(reply.answers.iter().map(|record| record.data.to_string()));
    }
    assert_eq!(seen.len(), 5_000);
    assert!(inline(RecordType::SRV, 0).await.truncation);
    assert_eq!(inline(RecordType::NS, 0).await.response_code, NoError);
    // Only a long search can tell whether some instance has an IPv6 address.
    let long = query(
        &responder,
        "shop.test.",
        RecordType::AAAA,
        0,
        Transport::Udp,
    );
    assert!(timeout(Duration::from_millis(500), long).await.is_err());
}

#[tokio::test]
async fn short_search_does_not_hide_a_distant_key() {
    let mut records = Records::new();
    for n in 0..200 {
        records.put_host(&format!("{n}.alias.shop.test"), "elsewhere.test");
        let grouped = format!(r#"{{"host":"10.0.0.{n}","group":"old"}}"#);
        records.put(&format!("x.{n}.grouped.shop.test"), &grouped);
    }
    records.put_instances("dual.shop.test", 0..200);
    records.put_host("z.dual.shop.test", "2001:db8::1");
    records.put_host("z.alias.shop.test", "192.0.2.1");
    records.put(
        "z.grouped.shop.test",
        r#"{"host":"192.0.2.2","group":"new"}"#,
    );
    for (name, kind, expected) in [
        ("dual.shop.test.", RecordType::AAAA, &["2001:db8::1"][..]),
        ("alias.shop.test.", RecordType::A, &["192.0.2.1"]),
        ("alias.shop.test.", RecordType::CAA, &[]),
        ("grouped.shop.test.", RecordType::A, &["192.0.2.2"]),
    ] {
        let reply = records.udp(name, kind).await;
        let answers = reply.answers.iter().map(|record| record.data.to_string());
        assert_eq!(Vec::from_iter(answers), expected, "{name}");
        assert_eq!((reply.response_code, reply.truncation), (NoError, false));
    }
}

#[tokio::test]
async fn type_that_no_key_holds_gets_the_same_in_a_large_domain() {
    for count in [2, 5_000] {
        let mut records = Records::new();
        records.put_instances("hosts.shop.test", 0..count);
        for n in 0..count {
            records.put_host(&format!("{n}.www.shop.test"), "hosts.shop.test");
            records.put(&format!("{n}.notes.shop.test"), r#"{"text":"x"}"#);
        }
        for (name, code, aliases) in [
            ("shop.test.", NoError, 0),
            ("notes.shop.test.", NoError, 0),
            ("www.shop.test.", NoError, 1),
            ("none.shop.test.", NXDomain, 0),
        ] {
            let reply = records.udp(name, RecordType::HTTPS).await;
            let found = (reply.response_code, reply.answers.len(), reply.truncation);
            assert_eq!(found, (code, aliases, false), "{name} of {count}");
        }
    }
}

/// A query parses at most 4,096 records and scans at most 16,384 keys. The `canary` key sorts last,
/// so a wildcard query with the ID 0 finds it only if the scan is complete.
#[tokio::test]
async fn search_limit_is_reported_as_truncation() {
    let mut records = Records::new();
    records.put_host("canary.z.shop.test", "192.0.2.1");
    records.put_instances("shop.test", 0..1_000);
    let tcp = async |records: &Records, name| {
        let responder = records.responder();
        let reply = query(&responder, name, RecordType::A, 0, Transport::Tcp).await;
        (reply.response_code, reply.answers.len(), reply.truncation)
    };
    assert_eq!(tcp(&records, "shop.test.").await, (NoError, 1_001, false));
    // There are too many records to parse, but few enough keys to scan. The label `any` is a
    // wildcard, and only the keys that match it are parsed.
    records.put_instances("shop.test", 1_000..5_000);
    let directory = Directory::new(records.store.clone(), Vec::new(), /* rotation */ 0);
    let all = Query::query(Name::from_ascii("shop.test.").unwrap(), RecordType::A);
    let responder = records.responder();
    let lookup = responder.look_up(directory, &all, u16::MAX).await.unwrap();
    assert_eq!((lookup.answers.len(), lookup.is_truncated), (4_096, true));
    assert_matches!(tcp(&records, "shop.test.").await, (NoError, 1_001.., true));
    assert_eq!(
        tcp(&records, "canary.any.shop.test.").await,
        (NoError, 1, false)
    );
    // Now the scan ends just before the canary. A query without a wildcard still finds it.
    records.put_instances("shop.test", 5_000..16_384);
    assert_eq!(records.code("canary.any.shop.test.").await, ServFail);
    assert_eq!(records.code("canary.z.shop.test.").await, NoError);
}
