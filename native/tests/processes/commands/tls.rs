//! TLS as an operator sets it up: with real nodes, the command line and curl.

pub mod authority;
mod renewal;
pub mod site;

use crate::rig::BOUND;
use authority::Authority;
use raftwerk_net::tls::{ClientTlsOptions, NODE_PROTOCOL, client_config};
use site::Site;
use std::fs::{copy, write};
use std::io::{Read, Write};
use std::net::TcpStream;
use tokio_rustls::rustls::{ClientConnection, StreamOwned};

const DONE: &str = "status: 0";
const ALONE: &str = "--listen https://@1 --initial-cluster 1=@1";
const WEBSOCKET: &str = "--http1.1 -H connection:upgrade -H upgrade:websocket \
                         -H sec-websocket-version:13 \
                         -H sec-websocket-key:AAAAAAAAAAAAAAAAAAAAAA==";

#[test]
fn nodes_trust_each_other_once_they_have_the_same_folder() {
    let site = Site::new();
    let flags = |id| format!("--listen https://@{id} --initial-cluster 1=@1,2=@2 --enable-chaos");
    let _nodes = [1, 2].map(|id| site.node(id, &flags(id)));
    site.logs(2, "a copy of the same --tls-dir");
    for file in ["ca.pem", "ca.key"] {
        let [from, to] = ["n1/tls", "n2/tls"].map(|tls| site.path().join(tls).join(file));
        copy(from, to).unwrap();
    }
    let ca = "--cacert n1/tls/ca.pem";
    site.says(&format!("member add 3 @3 {ca} --endpoint https://@1"), DONE);
    let _third = site.node(
        3,
        "--listen https://@3 --advertise @3 --join @1 --tls-dir n1/tls",
    );
    site.logs(3, "joined the cluster");
    // A learner passes everything on. The value is longer than the buffers of TLS.
    let (learner, long) = (format!("{ca} --endpoint https://@3"), "x".repeat(100_000));
    site.says(&format!("put long {long} {learner}"), DONE);
    site.says(&format!("get long {learner}"), &long);
    site.says(&format!("status --check {learner}"), DONE);
    site.says(&format!("backup copy {learner}"), DONE);
    site.answers(&format!("{ca} https://@3/v1/past"), r#""node":2,"boot""#);
    site.answers(
        &format!("{ca} {WEBSOCKET} https://@3/v1/observe?node=2"),
        "101 Switching",
    );
}

#[test]
fn http2_serves_the_routes_and_calls_with_and_without_tls() {
    let site = Site::new();
    let _node = site.node(1, &format!("{ALONE} --etcd-listen http://@2"));
    std::fs::write(site.path().join("empty"), [0; 5]).unwrap();
    let call = "-H content-type:application/grpc --data-binary @empty";
    // In its handshake, curl offers both protocols.
    for (name, url) in [
        ("Basel", "--http2-prior-knowledge http://@2"),
        ("Bern", "--cacert n1/tls/ca.pem https://@1"),
    ] {
        site.answers(&format!("-X PUT -d {name} {url}/v1/kv/city"), "HTTP/2 200");
        site.answers(&format!("{url}/v1/kv/city"), name);
        let check = format!("{call} {url}/grpc.health.v1.Health/Check");
        site.answers(&check, "grpc-status: 0");
        let foreign = format!("-H host:evil.example {url}/v1/kv/city");
        site.answers(&foreign, "foreign_host");
    }
}

#[test]
fn a_cluster_gets_tls_by_a_restart_and_keeps_its_data() {
    let site = Site::new();
    let plain =
        [1, 2].map(|id| site.node(id, &format!("--listen @{id} --initial-cluster 1=@1,2=@2")));
    site.says("put city Basel --endpoint @1", DONE);
    drop(plain);
    let authority = Authority::new(site.path(), "ca");
    authority.sign("peer");
    let files = "--peer-cert peer.pem --peer-key peer.key --peer-ca ca.pem";
    let _nodes = [1, 2].map(|id| site.node(id, &format!("--listen https://@{id} {files}")));
    site.says("get city --cacert ca.pem --endpoint https://@2", "Basel");
    site.says("status --check --cacert ca.pem --endpoint https://@2", DONE);
    site.says("get city --endpoint @2", "use https://");
    site.says("get city --endpoint https://@2", "needs --cacert");
}

#[test]
fn a_node_needs_a_certificate_of_the_nodes_authority() {
    let site = Site::new();
    Authority::new(site.path(), "nodes").sign("one");
    Authority::new(site.path(), "clients").sign("two");
    let both = ["nodes.pem", "clients.pem"].map(|ca| std::fs::read(site.path().join(ca)).unwrap());
    write(site.path().join("both.pem"), both.concat()).unwrap();
    let _nodes = [(1, "one", "nodes"), (2, "two", "both")].map(|(id, name, ca)| {
        let files = format!("--peer-cert {name}.pem --peer-key {name}.key --peer-ca {ca}.pem");
        let place = format!("--listen https://@{id} --initial-cluster 1=@1,2=@2");
        site.node(id, &format!("{place} {files} --client-ca clients.pem"))
    });
    site.logs(2, "UnknownCA");
    site.answers(
        "--cacert nodes.pem --cert two.pem --key two.key https://@1/v1/peer",
        "nodes_only",
    );
    site.answers("--cacert nodes.pem https://@1/healthz", "HTTP/2 200");
}

#[test]
fn a_client_of_the_nodes_authority_is_not_a_node() {
    let site = Site::new();
    let authority = Authority::new(site.path(), "ca");
    let files = |name| {
        authority.sign(name);
        format!("--peer-cert {name}.pem --peer-key {name}.key --peer-ca ca.pem")
    };
    let _node = site.node(1, &format!("{ALONE} {}", files("node")));
    authority.sign("client");
    for (name, accepted) in [("node", true), ("client", false)] {
        let file = |name: &str, kind| Some(site.path().join(name).with_extension(kind));
        let given = ClientTlsOptions {
            cacert: file("ca", "pem"),
            cert: file(name, "pem"),
            cert_key: file(name, "key"),
        };
        let mut config = (*client_config(&given).unwrap().unwrap()).clone();
        config.alpn_protocols = vec![NODE_PROTOCOL.to_vec()];
        let tls = ClientConnection::new(config.into(), "127.0.0.1".try_into().unwrap()).unwrap();
        let mut stream = StreamOwned::new(tls, TcpStream::connect(site.fill("@1")).unwrap());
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
    let site = Site::new();
    let _node = site.node(1, ALONE);
    let reach = "--endpoint https://@1 --cacert n1/tls/ca.pem --user root:pw --timeout 60";
    for change in ["add-user root pw", "grant root root", "enable"] {
        site.says(&format!("access {change} {reach}"), DONE);
    }
    for load in ["--api etcd --rate 500", "--api http --reads 50"] {
        site.says(
            &format!("bench {load} --clients 2 --requests 20 --value-bytes 3 --json {reach}"),
            r#""errors": 0"#,
        );
        site.says(&format!("get bench/0000000000 {reach}"), "abc");
    }
}

#[test]
fn clients_get_no_route_of_the_nodes_on_any_port() {
    let site = Site::new();
    let _node = site.node(1, &format!("{ALONE} --etcd-listen @2,https://@2,@3"));
    let header = raftwerk_wire::client::HEADER_FORWARDED;
    for url in ["https://@1", "http://@2", "https://@2", "http://@3"] {
        let api = format!("--cacert n1/tls/ca.pem {url}/v1");
        let is_tls = url.starts_with("https");
        let success = if is_tls { "HTTP/2 200" } else { "200 OK" };
        site.answers(&format!("{api}/kv"), success);
        for rest in ["peer", "forward", "propose", &format!("kv -H {header}:2")] {
            site.answers(&format!("{api}/{rest}"), "nodes_only");
        }
    }
}

#[test]
fn a_new_certificate_is_used_without_a_restart_and_a_bad_one_is_not() {
    let site = Site::new();
    let [old, new] = ["old", "new"].map(|name| Authority::new(site.path(), name));
    old.sign("server");
    let _node = site.node(
        1,
        &format!("{ALONE} --tls-cert server.pem --tls-key server.key"),
    );
    let list = |ca| format!("list --endpoint https://@1 --cacert {ca}.pem");
    write(site.path().join("server.pem"), "half a file").unwrap();
    site.logs(
        1,
        "keeping the previous certificates: server.pem cannot be used",
    );
    new.sign_until("server", 2001);
    site.logs(1, "it has expired");
    copy(site.path().join("new.pem"), site.path().join("server.pem")).unwrap();
    site.logs(1, "the key does not match server.pem");
    site.says(&list("old"), DONE);
    new.sign("server");
    site.says(&list("new"), DONE);
    site.says(&list("old"), "check --cacert");
}

#[test]
fn a_client_needs_a_certificate_that_is_not_revoked() {
    let site = Site::new();
    let authority = Authority::new(site.path(), "ca");
    authority.sign("ada");
    authority.revoke("bob");
    Authority::new(site.path(), "other").sign("eve");
    let files = "--client-ca ca.pem --require-client-cert --client-crl revoked.pem";
    let _node = site.node(1, &format!("{ALONE} {files}"));
    let put = "put city Basel --endpoint https://@1 --cacert n1/tls/ca.pem";
    let put_as = |name| format!("{put} --cert {name}.pem --key {name}.key");
    site.says(&put_as("ada"), DONE);
    site.says(put, "is missing: check --cert and --key\nexit status: 1");
    site.says(
        &put_as("eve"),
        "client certificate is signed by an unknown CA",
    );
    site.logs(1, "its certificate is missing");
    site.logs(1, "its certificate is signed by an unknown CA");
    authority.revoke("ada");
    site.says(&put_as("ada"), "is revoked");
}

#[test]
fn the_port_for_probes_serves_no_keys() {
    let site = Site::new();
    Authority::new(site.path(), "ca");
    let flags = "--client-ca ca.pem --require-client-cert --listen-metrics-urls http://@2";
    let _node = site.node(1, &format!("{ALONE} {flags}"));
    for path in ["health", "livez", "readyz", "metrics"] {
        site.answers(&format!("http://@2/{path}"), "200 OK");
    }
    for path in ["", "v1/kv", "v3/kv/range", "metrics/../v1/kv --path-as-is"] {
        site.answers(&format!("http://@2/{path}"), "this port serves only");
    }
    let call = "--http2-prior-knowledge -d x -H content-type:application/grpc";
    site.answers(
        &format!("{call} http://@2/etcdserverpb.KV/Range"),
        "curl: (",
    );
}

#[test]
fn a_handshake_that_stalls_is_ended() {
    let site = Site::new();
    let _node = site.node(1, ALONE);
    let mut stream = TcpStream::connect(site.fill("@1")).unwrap();
    stream.set_read_timeout(Some(BOUND)).unwrap();
    stream.write_all(&[22, 3, 1]).unwrap();
    assert_eq!(stream.read(&mut [0]).unwrap(), 0);
}

#[test]
fn a_node_that_is_open_to_other_machines_says_so() {
    let site = Site::new();
    let _node = site.node(
        1,
        "--listen @1 --initial-cluster 1=@1 --etcd-listen 0.0.0.0:0",
    );
    let warning = "without TLS and authentication";
    site.logs(1, warning);
    site.says("status --endpoint @1", warning);
    site.answers("http://@1/v1/cluster", warning);
    site.answers(&format!("{WEBSOCKET} http://@1/v1/observe"), warning);
}

#[test]
fn the_crl_of_an_intermediate_is_enough_for_its_own_clients() {
    let site = Site::new();
    let root = Authority::new(site.path(), "ca");
    let issuer = Authority::issued_by(Some(&root), site.path(), "issuer");
    issuer.revoke("eve");
    let flags = "--client-ca ca.pem --require-client-cert --client-crl revoked.pem";
    let _node = site.node(1, &format!("{ALONE} {flags}"));
    for (name, signer, expected) in [
        ("ada", &issuer, DONE),
        ("eve", &issuer, "is revoked"),
        ("unlisted", &root, "client certificate is"),
    ] {
        signer.sign(name);
        let read = |name| std::fs::read(site.path().join(format!("{name}.pem"))).unwrap();
        write(
            site.path().join("chain"),
            [name, "issuer"].map(read).concat(),
        )
        .unwrap();
        let tls = format!("--cacert n1/tls/ca.pem --cert chain --key {name}.key");
        site.says(&format!("put k v {tls} --endpoint https://@1"), expected);
    }
}

#[test]
fn a_self_signed_certificate_is_accepted_if_it_is_trusted_and_names_the_host() {
    let site = Site::new();
    Authority::new(site.path(), "own");
    Authority::new(site.path(), "other");
    let flags =
        "--initial-cluster 1=@1,2=@2 --peer-cert own.pem --peer-key own.key --peer-ca own.pem";
    let _nodes = [1, 2].map(|id| site.node(id, &format!("--listen https://@{id} {flags}")));
    let put = site.fill("put k v --timeout 2 --cacert own.pem --endpoint https://@1");
    site.says(&put, DONE);
    site.says(&put.replace("own", "other"), "certificate");
    site.says(&put.replace("127.0.0.1", "localhost"), "not valid for name");
}
