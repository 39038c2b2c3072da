//! Hosts whose addresses and names appear only after the node has started.

use crate::common::wait_blocking;
use crate::namespaces::{Network, sh, status, try_sh, wait_for_log};
use std::fs;
use std::os::unix::net::UnixDatagram;
use std::time::Duration;

const WAITING: &str = "Waiting for the network";

fn set_address(machine: u8, action: &str, address: &str) {
    sh(&format!(
        "nsenter --net=/run/netns/m{machine} ip address {action} {address}/24 dev eth0"
    ));
}

fn wait_for_output(script: &str, text: &str) {
    wait_blocking(text, || {
        try_sh(script).ok().filter(|output| output.contains(text))
    });
}

#[test]
fn node_with_data_waits_for_listen_and_binds_the_others_later() {
    let Some(mut net) = Network::enter() else {
        return;
    };
    net.start(1, "--bootstrap");
    net.wait_for_cluster();
    sh("raftwerk put city Basel");
    net.kill(1);
    set_address(1, "del", "10.9.0.1");
    let flags = "--listen 10.9.0.1:7878 --etcd-listen node:2379 \
                 --listen-metrics-urls 10.9.0.21:2381 --dns 10.9.0.22:53";
    net.start(1, flags);
    wait_for_log("--listen 10.9.0.1:7878: this host does not have", 1);
    set_address(1, "add", "10.9.0.1");
    net.wait_for_cluster();
    assert_eq!(sh("raftwerk get city"), "Basel");

    // The node serves meanwhile, and names each listener that it lacks.
    for flag in [
        "--etcd-listen node:2379",
        "--listen-metrics-urls 10.9.0.21",
        "--dns 10.9.0.22",
    ] {
        wait_for_output("raftwerk status --check", &format!("does not serve {flag}"));
    }
    net.set_dns_hosts([1]);
    set_address(1, "add", "10.9.0.21");
    set_address(1, "add", "10.9.0.22");
    wait_for_output("raftwerk get city --endpoint 10.9.0.1:2379", "Basel");
    wait_for_output("curl -si --noproxy '*' 10.9.0.21:2381/healthz", "200 OK");
    let key = sh("curl -si --noproxy '*' 10.9.0.21:2381/v1/kv/city");
    assert!(!key.contains("Basel"), "{key}");
    wait_for_output("dig +time=1 @10.9.0.22 example.test", "status:");
    wait_blocking("no listener is missing", || {
        status(1)?.problems.is_empty().then_some(())
    });
}

#[test]
fn waiting_node_tells_systemd_the_reason_and_lets_the_boot_go_on() {
    let Some(mut net) = Network::enter() else {
        return;
    };
    net.start(1, "--bootstrap");
    net.wait_for_cluster();
    net.kill(1);
    let systemd = UnixDatagram::bind("notify").unwrap();
    systemd
        .set_read_timeout(Some(Duration::from_mins(2)))
        .unwrap();
    sh("NOTIFY_SOCKET=notify raftwerk node --data d1 --listen 10.9.0.21:7878 >>log 2>&1 &");
    for expected in [
        "STATUS=--listen 10.9.0.21:7878: this host does not have",
        "READY=1",
    ] {
        let mut buffer = [0; 1_024];
        let length = systemd.recv(&mut buffer).unwrap();
        let message = String::from_utf8_lossy(&buffer[..length]);
        assert!(message.starts_with(expected), "{message}");
    }
}

/// Until a host has its address, its own name resolves to whatever it has.
#[test]
fn node_serves_at_the_address_that_its_name_gets_later() {
    let Some(mut net) = Network::enter() else {
        return;
    };
    let set_own_name = |ip: &str| fs::write("hosts", format!("{ip} node\n")).unwrap();
    let flags = "--bootstrap --listen node:7878";
    // Without peers, the node starts on loopback.
    set_own_name("127.0.0.2");
    net.start(1, flags);
    wait_for_log("elected leader", 1);
    set_own_name("10.9.0.1");
    wait_for_output("raftwerk put city Basel && raftwerk get city", "Basel");
    net.kill(1);

    net.start(1, flags);
    net.start(2, "--join 10.9.0.1:7878");
    net.wait_for_cluster();
    wait_blocking("the peer's address is stored", || {
        let stored = fs::read_to_string("d1/addresses.json").ok()?;
        stored.contains("10.9.0.2").then_some(())
    });
    set_address(1, "add", "169.254.0.9");
    for (waits, ip) in (1..).zip(["127.0.0.2", "169.254.0.9"]) {
        net.kill(1);
        set_own_name(ip);
        net.start(1, flags);
        wait_for_log(WAITING, waits);
        set_own_name("10.9.0.1");
        net.wait_for_cluster();
        assert_eq!(status(1).unwrap().members[0].url, "http://10.9.0.1:7878");
    }
}

#[test]
fn first_start_fails_at_once_and_a_waiting_node_stops_on_a_signal() {
    let Some(mut net) = Network::enter() else {
        return;
    };
    // A failed first start leaves nothing behind that makes the next one wait.
    for flag in ["--dns", "--dns", "--listen"] {
        let line = format!("raftwerk node --data d1 --bootstrap {flag} 10.9.0.21:7000");
        let error = try_sh(&line).unwrap_err();
        assert!(error.contains("cannot listen on 10.9.0.21"), "{error}");
    }
    net.start(1, "--bootstrap");
    net.wait_for_cluster();
    net.kill(1);
    sh(&format!(
        "raftwerk node --data d1 --listen 10.9.0.21:7878 2>>log &
         until grep -q '{WAITING}' log; do kill -0 $!; sleep 0.05; done
         kill $!; wait $!"
    ));
}

/// Without a network, the first node would advertise loopback to its peers.
#[test]
fn wildcard_listener_waits_only_if_it_has_peers_on_other_hosts() {
    let Some(mut net) = Network::enter() else {
        return;
    };
    net.start(1, "--bootstrap");
    net.wait_for_cluster();
    net.kill(1);
    set_address(1, "del", "10.9.0.1");
    net.start(1, "--bootstrap");
    wait_for_log("elected leader", 2);
    net.kill(1);

    set_address(1, "add", "10.9.0.1");
    net.start(1, "--bootstrap");
    net.start(2, "--join 10.9.0.1:7878");
    net.wait_for_cluster();
    wait_blocking("the peer's address is stored", || {
        let stored = fs::read_to_string("d1/addresses.json").ok()?;
        stored.contains("10.9.0.2").then_some(())
    });
    for machine in [1, 2] {
        net.kill(machine);
        set_address(machine, "del", &format!("10.9.0.{machine}"));
    }
    net.start(1, "--bootstrap");
    net.start(2, "--join 10.9.0.1:7878");
    wait_for_log(WAITING, 2);
    for machine in [1, 2] {
        set_address(machine, "add", &format!("10.9.0.{machine}"));
    }
    net.wait_for_cluster();
    assert_eq!(status(1).unwrap().members[0].url, "http://10.9.0.1:7878");
}

#[test]
fn own_name_on_loopback_is_reported() {
    let Some(mut net) = Network::enter() else {
        return;
    };
    fs::write("hosts", "127.0.1.1 pi1\n").unwrap();
    net.start(1, "--bootstrap --listen pi1:7878");
    wait_for_log("--listen 0.0.0.0:7878 --advertise pi1:7878", 1);
}
