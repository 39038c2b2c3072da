//! Tests TLS setups with real nodes, the CLI and curl.

pub mod authority;
mod generated;
mod rejected;
mod renewal;

use crate::common::{Cluster, TIMEOUT};
use authority::Authority;
use raftwerk_net::tls::{ClientTlsOptions, NODE_PROTOCOL, client_config};
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::ranges::RangesView;
use std::fs::{copy, write};
use std::io::{Read, Write};
use std::net::TcpStream;
use tokio_rustls::rustls::{ClientConnection, StreamOwned};

const SUCCESS: &str = "status: 0";
const SINGLE_NODE: &str = "--listen https://@1 --initial-cluster 1=@1";
const WEBSOCKET: &str = "--http1.1 -H connection:upgrade -H upgrade:websocket \
                         -H sec-websocket-version:13 \
                         -H sec-websocket-key:AAAAAAAAAAAAAAAAAAAAAA==";

/// Two nodes that each generate their own CA reject each other, until one gets a copy of the
/// other's.
#[test]
fn peers_connect_once_they_share_a_tls_dir() {
    let cluster = Cluster::reserve_addresses(4);
    let flags = |id| format!("--listen https://@{id} --initial-cluster 1=@1,2=@2 --enable-chaos");
    let _nodes = [1, 2].map(|id| cluster.launch_node(id, &flags(id)));
    cluster.expect_log(2, "a copy of the same --tls-dir");
    for file in ["ca.pem", "ca.key"] {
        let [from, to] = ["n1/tls", "n2/tls"].map(|tls| cluster.directory().join(tls).join(file));
        copy(from, to).unwrap();
    }
    let ca = "--cacert n1/tls/ca.pem";
    cluster.expect_change(
        &format!("member add 3 @3 {ca} --endpoint https://@1"),
        SUCCESS,
    );
    let _third = cluster.launch_node(
        3,
        "--listen https://@3 --advertise @3 --join @1 --tls-dir n1/tls",
    );
    cluster.expect_log(3, "joined the cluster");
    // The learner forwards every request. The value is larger than the TLS buffers.
    let learner = format!("{ca} --endpoint https://@3");
    let long = "x".repeat(100_000);
    cluster.expect_cli(&format!("put long {long} {learner}"), SUCCESS);
    cluster.expect_cli(&format!("get long {learner}"), &long);
    cluster.expect_change(&format!("member promote 3 {learner}"), SUCCESS);
    cluster.expect_cli(&format!("status --check {learner}"), SUCCESS);
    cluster.expect_cli(&format!("backup copy {learner}"), SUCCESS);
    cluster.expect_curl(&format!("{ca} https://@3/v1/past"), r#""node":2,"boot""#);
    cluster.expect_curl(
        &format!("{ca} {WEBSOCKET} https://@3/v1/observe?node=2"),
        "101 Switching",
    );
}

#[test]
fn http2_works_with_and_without_tls() {
    let cluster = Cluster::reserve_addresses(4);
    let _node = cluster.launch_node(1, &format!("{SINGLE_NODE} --etcd-listen http://@2"));
    // Five zero bytes are an empty gRPC message.
    std::fs::write(cluster.directory().join("empty"), [0; 5]).unwrap();
    let call = "-H content-type:application/grpc --data-binary @empty";
    // Over TLS, curl offers both HTTP/1.1 and HTTP/2 through ALPN.
    for (name, url) in [
        ("Basel", "--http2-prior-knowledge http://@2"),
        ("Bern", "--cacert n1/tls/ca.pem https://@1"),
    ] {
        cluster.expect_curl(&format!("-X PUT -d {name} {url}/v1/kv/city"), "HTTP/2 200");
        cluster.expect_curl(&format!("{url}/v1/kv/city"), name);
        let check = format!("{call} {url}/grpc.health.v1.Health/Check");
        cluster.expect_curl(&check, "grpc-status: 0");
        let foreign = format!("-H host:evil.example {url}/v1/kv/city");
        cluster.expect_curl(&foreign, "foreign_host");
    }
}

#[test]
fn tls_can_be_enabled_by_restarting() {
    let cluster = Cluster::reserve_addresses(4);
    let plain = [1, 2]
        .map(|id| cluster.launch_node(id, &format!("--listen @{id} --initial-cluster 1=@1,2=@2")));
    cluster.expect_cli("put city Basel --endpoint @1", SUCCESS);
    drop(plain);
    let authority = Authority::new(cluster.directory(), "ca");
    authority.sign("peer");
    let files = "--peer-cert peer.pem --peer-key peer.key --peer-ca ca.pem";
    let _nodes =
        [1, 2].map(|id| cluster.launch_node(id, &format!("--listen https://@{id} {files}")));
    cluster.expect_cli("get city --cacert ca.pem --endpoint https://@2", "Basel");
    cluster.expect_cli(
        "status --check --cacert ca.pem --endpoint https://@2",
        SUCCESS,
    );
    for command in ["get city", "status --timeout 1", "health"] {
        cluster.expect_cli(&format!("{command} --endpoint @2"), "use https://");
    }
    cluster.expect_cli("get city --endpoint https://@2", "needs --cacert");
}

#[test]
fn peer_certificate_must_be_signed_by_peer_ca() {
    let cluster = Cluster::reserve_addresses(4);
    Authority::new(cluster.directory(), "nodes").sign("one");
    Authority::new(cluster.directory(), "clients").sign("two");
    let both =
        ["nodes.pem", "clients.pem"].map(|ca| std::fs::read(cluster.directory().join(ca)).unwrap());
    write(cluster.directory().join("both.pem"), both.concat()).unwrap();
    // Node 2 trusts both CAs, but its certificate comes from the client CA, which node 1 does not
    // accept for peers.
    let _nodes = [(1, "one", "nodes"), (2, "two", "both")].map(|(id, name, ca)| {
        let files = format!("--peer-cert {name}.pem --peer-key {name}.key --peer-ca {ca}.pem");
        let address_flags = format!("--listen https://@{id} --initial-cluster 1=@1,2=@2");
        cluster.launch_node(
            id,
            &format!("{address_flags} {files} --client-ca clients.pem"),
        )
    });
    cluster.expect_log(2, "UnknownCA");
    cluster.expect_curl(
        "--cacert nodes.pem --cert two.pem --key two.key https://@1/v1/peer",
        "nodes_only",
    );
    cluster.expect_curl("--cacert nodes.pem https://@1/healthz", "HTTP/2 200");
}

#[test]
fn client_only_certificate_cannot_act_as_peer() {
    let cluster = Cluster::reserve_addresses(4);
    let authority = Authority::new(cluster.directory(), "ca");
    let files = |name| {
        authority.sign(name);
        format!("--peer-cert {name}.pem --peer-key {name}.key --peer-ca ca.pem")
    };
    let _node = cluster.launch_node(1, &format!("{SINGLE_NODE} {}", files("node")));
    // The test CA limits the certificate named `client` to client authentication.
    authority.sign("client");
    for (name, accepted) in [("node", true), ("client", false)] {
        let file = |name: &str, kind| Some(cluster.directory().join(name).with_extension(kind));
        let tls_options = ClientTlsOptions {
            cacert: file("ca", "pem"),
            cert: file(name, "pem"),
            cert_key: file(name, "key"),
        };
        // Request the node-to-node protocol through ALPN. Only the node's certificate may use it.
        let mut config = (*client_config(&tls_options).unwrap().unwrap()).clone();
        config.alpn_protocols = vec![NODE_PROTOCOL.to_vec()];
        let tls = ClientConnection::new(config.into(), "127.0.0.1".try_into().unwrap()).unwrap();
        let mut stream = StreamOwned::new(tls, TcpStream::connect(cluster.expand("@1")).unwrap());
        let sent = stream.write_all(b"GET /healthz HTTP/1.0\r\n\r\n");
        assert_eq!(
            sent.and(stream.read_exact(&mut [0])).is_ok(),
            accepted,
            "{name}"
        );
    }
}

#[test]
fn bench_runs_on_both_apis_with_tls_and_a_user() {
    let cluster = Cluster::reserve_addresses(4);
    let _node = cluster.launch_node(1, SINGLE_NODE);
    let client_flags = "--endpoint https://@1 --cacert n1/tls/ca.pem --user root:pw --timeout 60";
    for change in ["add-user root pw", "grant root root", "enable"] {
        cluster.expect_cli(&format!("access {change} {client_flags}"), SUCCESS);
    }
    for load in ["--api etcd --rate 500", "--api http --reads 50"] {
        cluster.expect_cli(
            &format!(
                "bench {load} --clients 2 --requests 20 --value-bytes 3 --json {client_flags}"
            ),
            r#""errors": 0"#,
        );
        cluster.expect_cli(&format!("get bench/0000000000 {client_flags}"), "abc");
    }
}

#[test]
fn shared_cluster_commands_work_with_tls_and_a_user() {
    let cluster = Cluster::reserve_addresses(4);
    let _node = cluster.launch_node(1, SINGLE_NODE);
    let client_flags = "--endpoint https://@1 --cacert n1/tls/ca.pem --user root:pw --timeout 60";
    for (name, text) in [
        ("teams", r#"{"users": {"ada": []}, "roles": {}}"#),
        ("keys", r#"{"prefix": "a/", "keys": {"x": "1"}}"#),
    ] {
        write(cluster.directory().join(name), text).unwrap();
    }
    for (line, expected) in [
        ("access add-user root pw", SUCCESS),
        ("access grant root root", SUCCESS),
        ("access enable", SUCCESS),
        ("put a/gone 1", SUCCESS),
        ("access apply teams", "add user ada"),
        ("import keys --prune", "deleted 1"),
        ("access limit-bytes a/ 1KiB", SUCCESS),
        ("top", "1.0 KiB"),
    ] {
        cluster.expect_cli(&format!("{line} {client_flags}"), expected);
    }
}

#[test]
fn peer_routes_are_closed_to_clients() {
    let cluster = Cluster::reserve_addresses(4);
    let _node = cluster.launch_node(1, &format!("{SINGLE_NODE} --etcd-listen @2,https://@2,@3"));
    let header = raftwerk_wire::client::HEADER_FORWARDED;
    for url in ["https://@1", "http://@2", "https://@2", "http://@3"] {
        let api = format!("--cacert n1/tls/ca.pem {url}/v1");
        let is_tls = url.starts_with("https");
        let success = if is_tls { "HTTP/2 200" } else { "200 OK" };
        cluster.expect_curl(&format!("{api}/kv"), success);
        for rest in ["peer", "propose", &format!("kv -H {header}:2")] {
            cluster.expect_curl(&format!("{api}/{rest}"), "nodes_only");
        }
    }
}

/// A truncated, expired or mismatched certificate file is ignored, and a valid one is picked up.
#[test]
fn certificate_reload_keeps_the_last_valid_one() {
    let cluster = Cluster::reserve_addresses(4);
    let [old, new] = ["old", "new"].map(|name| Authority::new(cluster.directory(), name));
    old.sign("server");
    let _node = cluster.launch_node(
        1,
        &format!("{SINGLE_NODE} --tls-cert server.pem --tls-key server.key"),
    );
    let list = |ca| format!("list --endpoint https://@1 --cacert {ca}.pem");
    write(cluster.directory().join("server.pem"), "half a file").unwrap();
    cluster.expect_log(
        1,
        "keeping the previous certificates: server.pem cannot be used",
    );
    new.sign_until_year("server", 2001);
    cluster.expect_log(1, "it has expired");
    copy(
        cluster.directory().join("new.pem"),
        cluster.directory().join("server.pem"),
    )
    .unwrap();
    cluster.expect_log(1, "the key does not match server.pem");
    cluster.expect_cli(&list("old"), SUCCESS);
    new.sign("server");
    cluster.expect_cli(&list("new"), SUCCESS);
    cluster.expect_cli(&list("old"), "check --cacert");
}

#[test]
fn client_certificate_must_be_trusted_and_unrevoked() {
    let cluster = Cluster::reserve_addresses(4);
    let authority = Authority::new(cluster.directory(), "ca");
    authority.sign("ada");
    // This writes `revoked.pem`, a revocation list that does not include Ada yet.
    authority.revoke("bob");
    Authority::new(cluster.directory(), "other").sign("eve");
    let files = "--client-ca ca.pem --require-client-cert --client-crl revoked.pem";
    let _node = cluster.launch_node(1, &format!("{SINGLE_NODE} {files}"));
    let put = "put city Basel --endpoint https://@1 --cacert n1/tls/ca.pem";
    let put_as = |name| format!("{put} --cert {name}.pem --key {name}.key");
    cluster.expect_cli(&put_as("ada"), SUCCESS);
    cluster.expect_cli(put, "is missing: check --cert and --key\nexit status: 1");
    cluster.expect_cli(
        &put_as("eve"),
        "client certificate is signed by an unknown CA",
    );
    cluster.expect_log(1, "its certificate is missing");
    cluster.expect_log(1, "its certificate is signed by an unknown CA");
    authority.revoke("ada");
    cluster.expect_cli(&put_as("ada"), "is revoked");
}

#[test]
fn probe_port_serves_no_keys() {
    let cluster = Cluster::reserve_addresses(4);
    Authority::new(cluster.directory(), "ca");
    let flags = "--client-ca ca.pem --require-client-cert --listen-metrics-urls http://@2";
    let _node = cluster.launch_node(1, &format!("{SINGLE_NODE} {flags}"));
    for path in ["health", "livez", "readyz", "metrics"] {
        cluster.expect_curl(&format!("http://@2/{path}"), "200 OK");
    }
    for path in ["", "v1/kv", "v3/kv/range", "metrics/../v1/kv --path-as-is"] {
        cluster.expect_curl(&format!("http://@2/{path}"), "this port serves only");
    }
    let call = "--http2-prior-knowledge -d x -H content-type:application/grpc";
    // The probe port does not speak HTTP/2, so curl itself reports an error.
    cluster.expect_curl(
        &format!("{call} http://@2/etcdserverpb.KV/Range"),
        "curl: (",
    );
}

/// Nodes 1 and 2 form a cluster over plaintext peer ports, and serve their clients at `@3` and `@4`.
#[tokio::test]
async fn plaintext_peer_port_serves_no_clients_if_they_need_certificates() {
    let cluster = Cluster::reserve_addresses(5);
    let authority = Authority::new(cluster.directory(), "ca");
    authority.sign("server");
    authority.sign("client");
    let tls = "--tls-cert server.pem --tls-key server.key --client-ca ca.pem --require-client-cert";
    let first = "--listen @1 --initial-cluster 1=@1 --etcd-listen https://@3,http://@5";
    let second = "--listen @2 --advertise @2 --join @1 --etcd-listen https://@4";
    let _nodes = [(1, first), (2, second)]
        .map(|(id, addresses)| cluster.launch_node(id, &format!("{addresses} {tls}")));
    cluster.expect_log(1, "can impersonate a node");
    let client = "--cacert ca.pem --cert client.pem --key client.key";
    cluster.expect_log(2, "root must run `raftwerk member add 2");
    cluster.expect_change(
        &format!("member add 2 @2 {client} --endpoint https://@3"),
        SUCCESS,
    );
    cluster.expect_log(2, "joined the cluster");
    for command in ["put city Basel", "status --check"] {
        let line = format!("{command} {client} --endpoint https://@4");
        cluster.expect_cli(&line, SUCCESS);
    }
    cluster.expect_curl("http://@5/v1/kv/city", "Basel");

    let rejection = "this port serves only nodes";
    for request in [
        "",
        "v1/kv/city",
        "v1/kv/city -X PUT",
        "v1/kv/city -H via:1.1",
        "v1/backup",
        "v1/past",
        "v3/kv/range -d {}",
        "v1/cluster/members/2 -X DELETE",
        r#"v1/cluster/members -d {"do":"remove","id":2}"#,
    ] {
        cluster.expect_curl(&format!("http://@1/{request}"), rejection);
    }
    let forged = cluster.client(1).with_headers(&[("via", "1.1 raftwerk")]);
    assert_eq!(forged.get("/v1/kv/city").await.status, 403);
    crate::node_key::expect_closed(&cluster, 1);
    for path in ["readyz", "health", "metrics", "v1/cluster"] {
        cluster.expect_curl(&format!("http://@1/{path}"), "200 OK");
    }
    // Five zero bytes are an empty gRPC message.
    write(cluster.directory().join("empty"), [0; 5]).unwrap();
    let call = "--http2-prior-knowledge -H content-type:application/grpc --data-binary @empty";
    for (method, status) in [
        ("grpc.health.v1.Health/Check", 0),
        ("etcdserverpb.KV/Txn", 9),
    ] {
        let line = format!("{call} http://@1/{method}");
        cluster.expect_curl(&line, &format!("grpc-status: {status}"));
    }

    // Node 2 still reaches node 1 for its own clients.
    let api = format!("{client} https://@4/v1");
    cluster.expect_curl(&format!("{api}/kv/city?node=1"), "Basel");
    cluster.expect_curl(&format!("{api}/past"), r#""node":1,"boot""#);
    cluster.expect_curl(&format!("{WEBSOCKET} {api}/observe?node=1"), "101 Switch");
}

/// `range recover` cannot download the surviving replica from its peer URL, so a node relays it.
#[tokio::test]
async fn range_recovers_if_peer_ports_serve_no_clients() {
    let cluster = Cluster::reserve_addresses(6);
    Authority::new(cluster.directory(), "ca");
    let flags = "--initial-cluster 1=@1,2=@2,3=@3,4=@4,5=@5 --autopilot-dead-ms 600000 \
                 --client-ca ca.pem --require-client-cert --etcd-listen https://127.0.0.1:0";
    let mut nodes = Vec::from_iter((1..=5).map(|id| {
        let client_url = if id == 1 { ",http://@6" } else { "" };
        let flags = format!("--listen @{id} {flags}{client_url}");
        (NodeId(id), cluster.launch_node(id, &flags))
    }));
    cluster.expect_cli("status --check --endpoint @6", SUCCESS);
    cluster.expect_change("range add low a..b --endpoint @6", SUCCESS);
    cluster.expect_cli("status --check --endpoint @6", SUCCESS);
    let view: RangesView = cluster.client(6).try_json("/v1/ranges").await.unwrap();
    let replicas = view.map.named("low").unwrap().replicas.iter();
    let hosts = replicas.map(|replica| replica.node);
    let lost = Vec::from_iter(hosts.filter(|node| *node != NodeId(1)).take(2));
    nodes.retain(|(id, _)| !lost.contains(id));
    cluster.expect_cli("status --timeout 2 --endpoint @6", "range recover low");
    cluster.expect_change("range recover low --yes --endpoint @6", SUCCESS);
}

#[test]
fn stalled_handshake_times_out() {
    let cluster = Cluster::reserve_addresses(4);
    let _node = cluster.launch_node(1, SINGLE_NODE);
    let mut stream = TcpStream::connect(cluster.expand("@1")).unwrap();
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    // Send only the first bytes of a TLS handshake record.
    stream.write_all(&[22, 3, 1]).unwrap();
    assert_eq!(stream.read(&mut [0]).unwrap(), 0);
}

#[test]
fn insecure_public_listener_warns() {
    let cluster = Cluster::reserve_addresses(4);
    let _node = cluster.launch_node(
        1,
        "--listen @1 --initial-cluster 1=@1 --etcd-listen 0.0.0.0:0",
    );
    let warning = "without TLS and authentication";
    cluster.expect_log(1, warning);
    cluster.expect_cli("status --endpoint @1", warning);
    cluster.expect_curl("http://@1/v1/cluster", warning);
    cluster.expect_curl(&format!("{WEBSOCKET} http://@1/v1/observe"), warning);
}

#[test]
fn intermediate_crl_covers_its_own_clients() {
    let cluster = Cluster::reserve_addresses(4);
    let root = Authority::new(cluster.directory(), "ca");
    let issuer = Authority::issued_by(Some(&root), cluster.directory(), "issuer");
    issuer.revoke("eve");
    let flags = "--client-ca ca.pem --require-client-cert --client-crl revoked.pem";
    let _node = cluster.launch_node(1, &format!("{SINGLE_NODE} {flags}"));
    for (name, signer, expected) in [
        ("ada", &issuer, SUCCESS),
        ("eve", &issuer, "is revoked"),
        // The root CA has no CRL here, so the status of its own clients is unknown.
        ("unlisted", &root, "client certificate is"),
    ] {
        // The client presents its own certificate followed by that of the intermediate CA.
        signer.sign(name);
        let read = |name| std::fs::read(cluster.directory().join(format!("{name}.pem"))).unwrap();
        write(
            cluster.directory().join("chain"),
            [name, "issuer"].map(read).concat(),
        )
        .unwrap();
        let tls = format!("--cacert n1/tls/ca.pem --cert chain --key {name}.key");
        cluster.expect_cli(&format!("put k v {tls} --endpoint https://@1"), expected);
    }
}

#[test]
fn self_signed_certificate_needs_trust_and_host_name() {
    let cluster = Cluster::reserve_addresses(4);
    Authority::new(cluster.directory(), "own");
    Authority::new(cluster.directory(), "other");
    let flags =
        "--initial-cluster 1=@1,2=@2 --peer-cert own.pem --peer-key own.key --peer-ca own.pem";
    let _nodes =
        [1, 2].map(|id| cluster.launch_node(id, &format!("--listen https://@{id} {flags}")));
    let put = cluster.expand("put k v --timeout 2 --cacert own.pem --endpoint https://@1");
    cluster.expect_cli(&put, SUCCESS);
    cluster.expect_cli(&put.replace("own", "other"), "certificate");
    cluster.expect_cli(&put.replace("127.0.0.1", "localhost"), "not valid for name");
}
