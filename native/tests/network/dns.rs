//! `--dns` and `register`.

use crate::common::wait_blocking;
use crate::joining::NODE_FLAGS;
use crate::namespaces::{Network, sh, status, try_sh};
use std::net::UdpSocket;
use std::time::Duration;

fn one_node() -> Option<Network> {
    let mut net = Network::enter()?;
    net.start(1, "--join 10.9.0.1:7878 --expect 1 --dns 0.0.0.0:53");
    net.wait_for_cluster();
    Some(net)
}

fn put(key: &str, value: &str) {
    sh(&format!("raftwerk put /skydns/test/shop/{key} '{value}'"));
}

/// Runs `dig +short` and returns the records, sorted and comma-separated.
fn dig(question: &str) -> String {
    sh(&format!("dig +short {question} | LC_ALL=C sort")).replace('\n', ", ")
}

#[test]
fn records_are_compatible_with_coredns() {
    let Some(_net) = one_node() else { return };
    // `put` stores a record below `shop.test`, with its labels reversed: `web/a` is
    // `a.web.shop.test`.
    put("web/a", r#"{"host":"192.0.2.1","port":80,"weight":30}"#);
    put("web/b", r#"{"Host":"2001:db8::1","Port":81,"weight":10}"#);
    put("web/broken", "no JSON");
    put("webmail", r#"{"host":"192.0.2.9","text":"hi","ttl":7}"#);
    put("www", r#"{"host":"web.shop.test"}"#);
    put("far", r#"{"host":"elsewhere.test"}"#);
    put("loop", r#"{"host":"loop.shop.test"}"#);
    // `targetstrip` drops leading labels from the SRV target. The record with the shortest key
    // selects the `group`, so a query for `db` omits `db/y/z`.
    put(
        "db/x",
        r#"{"host":"192.0.2.3","targetstrip":1,"group":"g"}"#,
    );
    put("db/y/z", r#"{"host":"192.0.2.4","group":"h"}"#);
    // A TXT string holds at most 255 bytes, so this text is split before its last letter.
    put("long", &format!(r#"{{"text":"{}yz"}}"#, "x".repeat(254)));
    put("post", r#"{"host":"mx.elsewhere.test","mail":true}"#);
    sh(r#"raftwerk put /skydns/arpa/in-addr/192/0/2/1 '{"host":"web.shop.test"}'"#);
    // An alias of a name that does not exist.
    put("stale", r#"{"host":"none.shop.test"}"#);
    // Queries and their exact records. An SRV record reads `PRIORITY WEIGHT PORT TARGET`, with the
    // weights scaled to percentages. The label `any` is a wildcard, and names under
    // `raftwerk.internal` describe the cluster's own nodes.
    for (question, response) in [
        ("post.shop.test MX", "10 mx.elsewhere.test."),
        ("_etcd-client._tcp.raftwerk.internal A", ""),
        ("_tcp.raftwerk.internal A", ""),
        ("WEB.shop.test", "192.0.2.1"),
        ("web.shop.test AAAA +tcp", "2001:db8::1"),
        (
            "web.shop.test SRV",
            "10 25 81 b.web.shop.test., 10 75 80 a.web.shop.test.",
        ),
        ("a.any.shop.test", "192.0.2.1"),
        ("webmail.shop.test TXT", "\"hi\""),
        ("www.shop.test", "192.0.2.1, web.shop.test."),
        ("www.shop.test CNAME", "web.shop.test."),
        ("far.shop.test", "elsewhere.test."),
        ("db.shop.test SRV", "10 100 0 db.shop.test."),
        ("nodes.raftwerk.internal", "10.9.0.1"),
        (
            "_etcd-client._tcp.raftwerk.internal SRV",
            "10 100 7878 1.nodes.raftwerk.internal.",
        ),
    ] {
        assert_eq!(dig(question), response, "{question}");
    }
    // Queries and a part of dig's full output: TTLs, flags and response codes.
    for (question, expected) in [
        ("webmail.shop.test", "\t7\tIN"),
        ("web.shop.test SRV", "\t300\tIN\tA\t192.0.2.1"),
        ("long.shop.test TXT", "xy\" \"z\""),
        ("webmail.shop.test AAAA", "NOERROR"),
        ("none.shop.test", "NXDOMAIN"),
        ("none.shop.test", "\t5\tIN\tSOA\tshop.test."),
        ("webmail.shop.test AAAA", "\tSOA\t"),
        ("shop.test SOA", "ANSWER: 1"),
        ("stale.shop.test", "NXDOMAIN"),
        ("web.shop.test +dnssec", "flags: do"),
        ("-x 192.0.2.2", "REFUSED"),
        ("elsewhere.test", "REFUSED"),
        ("loop.shop.test", "SERVFAIL"),
        ("shop.test +opcode=status", "NOTIMP"),
        ("shop.test +edns=1 +noednsneg", "BADVERS"),
    ] {
        let reply = sh(&format!("dig {question}"));
        assert!(reply.contains(expected), "{reply}");
    }
    // Give the node's machine a second address. `dig` accepts a reply only from the address it
    // queried.
    sh("nsenter --net=/run/netns/m1 ip address add 10.9.0.11/24 dev eth0");
    assert_eq!(
        dig("@10.9.0.11 web.shop.test"),
        "192.0.2.1",
        "at a second address"
    );
    // `getent` uses the system's resolver, as ordinary programs do.
    assert!(sh("getent ahostsv4 www.shop.test").starts_with("192.0.2.1"));
    assert!(try_sh("getent hosts none.shop.test").is_err());
}

#[test]
fn large_responses_are_truncated_and_bad_queries_rejected() {
    let Some(_net) = one_node() else { return };
    let socket = UdpSocket::bind("10.9.0.100:0").unwrap();
    socket
        .set_read_timeout(Some(Duration::from_secs(60)))
        .unwrap();
    // Send a short packet, a response, and a header without its question. Only the last gets a
    // reply (FORMERR).
    for bytes in [&[1][..], &[0xff; 12], &[0, 7, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0]] {
        socket.send_to(bytes, "10.9.0.1:53").unwrap();
    }
    let mut reply = [0; 4];
    socket.recv(&mut reply).unwrap();
    // The reply has the query's ID (7), the response flag (0x80) and the code FORMERR (1).
    assert_eq!(reply, [0, 7, 0x80, 1]);
    for n in 0..50 {
        put(
            &format!("many/{n}"),
            &format!(r#"{{"host":"192.0.2.{n}"}}"#),
        );
    }
    for n in 0..10 {
        put(
            &format!("some/{n}"),
            &format!(r#"{{"host":"2001:db8::{n}"}}"#),
        );
    }
    // Dropping only the additional section must not set the truncation flag, `tc`. With `+ignore`,
    // `dig` shows a truncated response instead of retrying over TCP.
    let complete = sh("dig some.shop.test SRV +ignore +noedns");
    assert!(
        !complete.contains(" tc ") && complete.contains("ANSWER: 10,"),
        "{complete}"
    );
    for (dig_flags, limit) in [
        ("+noedns", 512),
        ("+bufsize=700", 700),
        ("SRV +bufsize=4096", 1_232),
    ] {
        let truncated = sh(&format!("dig many.shop.test +ignore {dig_flags}"));
        assert!(
            truncated.contains(" tc ") && truncated.contains("ANSWER SECTION"),
            "{truncated}"
        );
        assert!(
            !truncated.contains("malformed") && !truncated.contains("extra byte"),
            "{truncated}"
        );
        // The output of `dig` ends with the size of the response.
        let size: usize = truncated.rsplit(' ').next().unwrap().parse().unwrap();
        assert!(size <= limit, "{truncated}");
    }
    assert_eq!(dig("many.shop.test SRV").split(", ").count(), 50);
    assert_eq!(sh("getent ahostsv4 many.shop.test | grep -c STREAM"), "50");
}

#[test]
fn lease_caps_ttl_and_dns_works_without_leader() {
    let Some(mut net) = Network::enter() else {
        return;
    };
    net.set_dns_hosts(1..=3);
    (1..=3).for_each(|n| net.start(n, &format!("{NODE_FLAGS} --dns 0.0.0.0:53")));
    net.wait_for_cluster();
    put(
        "web --lease $(raftwerk lease grant 200)",
        r#"{"host":"192.0.2.1"}"#,
    );
    put(
        "db --lease $(raftwerk lease grant 200)",
        r#"{"host":"192.0.2.2"}"#,
    );
    put("fixed", r#"{"host":"192.0.2.3"}"#);
    sh("raftwerk get /skydns/test/shop/db --read follower");
    let ttl = |n: u8, name: &str| {
        let line = sh(&format!("dig @10.9.0.{n} +noall +answer {name}.shop.test"));
        line.split_whitespace().nth(1)?.parse::<u32>().ok()
    };
    // Each node must cap the record's TTL at the time that is left on its 200-second lease.
    for n in 1..=3 {
        assert!(wait_blocking("a time to live", || ttl(n, "web").filter(|ttl| *ttl > 0)) < 200);
    }
    let wait_for_ttl = |expected| {
        wait_blocking("the TTL", || ttl(1, "fixed").filter(|ttl| *ttl == expected));
    };
    wait_for_ttl(300);
    (2..=3).for_each(|n| net.kill(n));
    wait_blocking("no leader", || {
        status(1).filter(|status| status.leader.is_none())
    });
    assert_eq!(dig("web.shop.test"), "192.0.2.1");
    assert_eq!(
        ttl(1, "db"),
        Some(0),
        "the TTL should be 0 if no leader has reported the lease's remaining time"
    );
    // The others may be running, and may have moved this name or added another.
    wait_for_ttl(5);
    assert!(sh("dig @10.9.0.1 new.shop.test").contains("SERVFAIL"));
    net.start(2, &format!("{NODE_FLAGS} --dns 0.0.0.0:53"));
    wait_for_ttl(300);
    assert!(sh("dig @10.9.0.1 new.shop.test").contains("NXDOMAIN"));
}

#[test]
fn registered_record_lasts_as_long_as_its_process() {
    let Some(_net) = one_node() else { return };
    let name = "web.raftwerk.internal";
    let register = "raftwerk register web --port 8080";
    // The record exists while the command after `--` runs. It has the address of the test's own
    // host, and the SRV record reads `PRIORITY WEIGHT PORT`.
    let seen = sh(&format!("{register} -- dig +short {name} A {name} SRV"));
    assert!(seen.starts_with("10.9.0.100\n10 100 8080 "), "{seen}");
    // `register` passes on the command's exit status, and removes the record in every case.
    assert_eq!(sh(&format!("{register} -- sh -c 'exit 7' || echo $?")), "7");
    assert_eq!(sh(&format!("{register} -- ./missing || echo $?")), "1");
    assert_eq!(dig(name), "");

    // Without a command, `register` prints the record's key and runs until it is killed. If its
    // lease is revoked, it registers the record again.
    let pid = sh(&format!(
        "{register} --ttl 12 --text hi >key 2>>log & echo $!"
    ));
    wait_blocking("its key", || try_sh("test -s key").ok());
    sh("raftwerk lease revoke $(raftwerk lease list | cut -f1)");
    wait_blocking("the record again", || {
        (dig(&format!("{name} TXT")) == "\"hi\"").then_some(())
    });
    sh(&format!("kill {pid}"));
    wait_blocking("no record", || dig(name).is_empty().then_some(()));
}
