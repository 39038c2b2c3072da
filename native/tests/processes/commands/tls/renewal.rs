//! Certificates that expire, are revoked or are renewed while a node runs.

use super::{Authority, SINGLE_NODE, SUCCESS};
use crate::common::{Cluster, TIMEOUT};
use raftwerk_net::tls::{ClientTlsOptions, client_config};
use rcgen::{CertificateParams, ExtendedKeyUsagePurpose, date_time_ymd};
use rustix::process::Signal;
use std::io::{self, ErrorKind, Read, Write};
use std::net::TcpStream;
use std::time::{Duration, UNIX_EPOCH};
use tokio_rustls::rustls::{ClientConnection, StreamOwned};

const CA: &str = "--cacert ca.pem";
const FILES: &str = "--peer-cert node.pem --peer-key node.key --peer-ca ca.pem --client-ca ca.pem";

type Connection = StreamOwned<ClientConnection, TcpStream>;

fn expires_in(seconds: u64) -> impl FnOnce(&mut CertificateParams) {
    let end = UNIX_EPOCH.elapsed().unwrap() + Duration::from_secs(seconds);
    move |params| params.not_after = date_time_ymd(1970, 1, 1) + Duration::from_secs(end.as_secs())
}

/// Opens a watch on the key `k` with the client certificate `name`.
fn watch(cluster: &Cluster, name: &str) -> io::Result<Connection> {
    let file = |name: &str, kind| Some(cluster.directory().join(name).with_extension(kind));
    let tls_options = ClientTlsOptions {
        cacert: file("ca", "pem"),
        cert: file(name, "pem"),
        cert_key: file(name, "key"),
    };
    let config = client_config(&tls_options)
        .map_err(io::Error::other)?
        .unwrap();
    let tls = ClientConnection::new(config, "127.0.0.1".try_into().unwrap()).unwrap();
    let mut stream = StreamOwned::new(tls, TcpStream::connect(cluster.expand("@1"))?);
    stream.sock.set_read_timeout(Some(TIMEOUT))?;
    stream.write_all(b"GET /v1/watch?key=k HTTP/1.0\r\n\r\n")?;
    read_until(&mut stream, "text/event-stream")?;
    Ok(stream)
}

fn read_until(stream: &mut Connection, expected: &str) -> io::Result<()> {
    let mut text = Vec::new();
    let mut byte = [0];
    while !text.ends_with(expected.as_bytes()) {
        stream.read_exact(&mut byte)?;
        text.extend(byte);
        assert!(text.len() < 2_000, "{}", String::from_utf8_lossy(&text));
    }
    Ok(())
}

fn assert_closed(mut stream: Connection) {
    let message = read_until(&mut stream, "the end").unwrap_err();
    assert_ne!(message.kind(), ErrorKind::WouldBlock);
}

#[test]
fn revocation_and_expiry_close_only_affected_connections() {
    let cluster = Cluster::reserve_addresses(4);
    let authority = Authority::new(cluster.directory(), "ca");
    for name in ["node", "ada", "bob"] {
        authority.sign(name);
    }
    // This writes `revoked.pem`, a revocation list that affects none of these certificates.
    authority.revoke("nobody");
    let _node = cluster.launch_node(
        1,
        &format!("{SINGLE_NODE} {FILES} --client-crl revoked.pem"),
    );
    let put = |value| {
        cluster.expect_cli(
            &format!("put k {value} {CA} --endpoint https://@1"),
            SUCCESS,
        )
    };
    put("before");
    let [mut ada, bob] = ["ada", "bob"].map(|name| watch(&cluster, name).unwrap());
    // On a slow machine, a certificate may expire before its handshake.
    let short_lived = [2, 8, 30].into_iter().find_map(|seconds| {
        authority.sign_with("eve", expires_in(seconds));
        watch(&cluster, "eve").ok()
    });
    assert_closed(short_lived.unwrap());
    cluster.expect_log(1, "its certificate has expired");
    authority.revoke("bob");
    assert_closed(bob);
    cluster.expect_log(1, "its certificate is revoked");
    put("afterwards");
    read_until(&mut ada, "afterwards").unwrap();
}

#[test]
fn expiry_warning_lasts_until_valid_renewal() {
    let cluster = Cluster::reserve_addresses(4);
    let authority = Authority::new(cluster.directory(), "ca");
    authority.sign_with("node", expires_in(36 * 3_600));
    let node = cluster.launch_node(1, &format!("{SINGLE_NODE} {FILES}"));
    let warning = "the certificate in node.pem expires within 2 days";
    let metrics = format!("{CA} https://@1/metrics");
    cluster.expect_log(1, warning);
    cluster.expect_cli(&format!("status {CA} --endpoint https://@1"), warning);
    // 36 hours are 129,600 seconds. The metric is counting down, so match only its first digits.
    cluster.expect_curl(&metrics, "certificate_seconds_left{node=\"1\"} 12");

    // Renewals without a host name, or without server authentication, are rejected.
    authority.sign_with("node", |params| params.subject_alt_names.clear());
    cluster.expect_log(1, "node.pem: it is not valid for name");
    authority.sign_with("node", |params| {
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
    });
    cluster.expect_log(1, "usage for server authentication");
    let status = format!("status {CA} --endpoint https://@1");
    cluster.expect_cli(
        &status,
        "WARNING: node 1: it rejected its changed certificate",
    );
    cluster.expect_curl(&metrics, "certificate_rejected{node=\"1\"} 1");
    cluster.expect_curl(&metrics, "certificates_expiring{node=\"1\"} 1");

    authority.sign("node");
    node.signal(Signal::HUP).unwrap();
    cluster.expect_log(1, "received SIGHUP");
    cluster.expect_curl(&metrics, "certificates_expiring{node=\"1\"} 0");
    cluster.expect_curl(&metrics, "certificate_rejected{node=\"1\"} 0");
}

#[test]
fn generated_keys_use_p256() {
    let cluster = Cluster::reserve_addresses(4);
    let _node = cluster.launch_node(1, SINGLE_NODE);
    let key = std::fs::read_to_string(cluster.directory().join("n1/tls/ca.key")).unwrap();
    let key = rcgen::KeyPair::from_pem(&key).unwrap();
    assert_eq!(key.algorithm(), &rcgen::PKCS_ECDSA_P256_SHA256);
    // These curl options imitate Envoy, which supports only some curves.
    let envoy = "--tls-max 1.2 --curves X25519:P-256 --cacert n1/tls/ca.pem";
    cluster.expect_curl(&format!("{envoy} https://@1/healthz"), "HTTP/2 200");
}
