//! Certificates that etcd accepts and rustls does not. They are made with `openssl`, as users make them.

use crate::commands::PROGRAM;
use crate::common::Cluster;
use std::path::Path;
use std::process::Command;

const P256: &str = "ec -pkeyopt ec_paramgen_curve:P-256";
const P521: &str = "ec -pkeyopt ec_paramgen_curve:P-521";
const LEAF: &str = "-addext basicConstraints=CA:FALSE";

fn shell(dir: &Path, line: &str) {
    let mut command = Command::new("sh");
    let output = command.args(["-ec", line]).current_dir(dir).output();
    let output = output.unwrap();
    assert!(output.status.success(), "{line}: {output:?}");
}

/// Writes `ca.pem` and `ca.key`.
fn create_ca(dir: &Path, key: &str) {
    let files = "-keyout ca.key -out ca.pem";
    shell(
        dir,
        &format!("openssl req -x509 -nodes -subj /CN=ca -newkey {key} {files}"),
    );
}

/// Writes `NAME.pem` and `NAME.key`. `options` begin with the type of key.
fn issue(dir: &Path, name: &str, options: &str) {
    shell(
        dir,
        &format!(
            "openssl req -x509 -nodes -CA ca.pem -CAkey ca.key -subj '/CN=$(false)' \
             -addext subjectAltName=IP:127.0.0.1 -keyout \"{name}.key\" -out \"{name}.pem\" \
             -newkey {options}"
        ),
    );
}

/// The error for a node with these files, if any.
fn error_with(dir: &Path, cert: &str, key: &str, ca: &str) -> Option<String> {
    let mut command = Command::new(PROGRAM);
    command.args(["config", "--listen", "https://127.0.0.1:1"]);
    command.args(["--peer-cert", cert, "--peer-key", key, "--peer-ca", ca]);
    let output = command.current_dir(dir).output().unwrap();
    (!output.status.success()).then(|| String::from_utf8(output.stderr).unwrap())
}

#[test]
fn printed_command_reissues_a_rejected_certificate() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    create_ca(dir, P256);
    let policy = "-addext certificatePolicies=critical,1.2.3";
    let any_usage = "-addext extendedKeyUsage=anyExtendedKeyUsage";
    let marked_as_ca = "-addext basicConstraints=CA:TRUE";
    // Each row has the options, the file at fault, and a part of the reason.
    for (options, kind, reason) in [
        (format!("{P256} {LEAF} -sha512"), "pem", "SHA-512"),
        (format!("{P256} {marked_as_ca}"), "pem", "CA:TRUE"),
        (format!("{P256} {LEAF} {policy}"), "pem", "critical"),
        (format!("{P256} {LEAF} {any_usage}"), "pem", "(clientAuth)"),
        (format!("rsa:1024 {LEAF}"), "key", "2,048"),
        (format!("{P521} {LEAF}"), "key", "P-384"),
    ] {
        issue(dir, "it's mine", &options);
        let error = error_with(dir, "it's mine.pem", "it's mine.key", "ca.pem").unwrap();
        let blame = format!("it's mine.{kind} cannot be used");
        assert!(error.contains(&blame) && error.contains(reason), "{error}");
        let (_, command) = error.split_once("CA_KEY: ").expect(&error);
        let command = command.replace("CA_CERT", "ca.pem");
        shell(dir, &command.replace("CA_KEY", "ca.key"));
        shell(
            dir,
            "openssl verify -CAfile ca.pem -verify_ip 127.0.0.1 reissued.pem",
        );
        let key = match kind {
            "key" => "reissued.key",
            _ => "it's mine.key",
        };
        assert_eq!(error_with(dir, "reissued.pem", key, "ca.pem"), None);
    }
}

#[test]
fn printed_command_completes_a_key_without_its_public_part() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    create_ca(dir, P256);
    issue(dir, "node", &format!("{P256} {LEAF}"));
    shell(
        dir,
        "openssl ec -in node.key -no_public | openssl pkcs8 -topk8 -nocrypt -out java.key",
    );
    let error = error_with(dir, "node.pem", "java.key", "ca.pem").unwrap();
    let (_, command) = error.split_once("Add that with: ").expect(&error);
    shell(dir, command);
    assert_eq!(error_with(dir, "node.pem", "complete.key", "ca.pem"), None);
}

#[test]
fn ca_file_is_named_only_if_it_is_at_fault() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    for (ca_key, trusted, reason) in [
        (P521, "ca.pem", "P-521"),
        ("rsa:1024", "ca.pem", "fewer than 2,048 bits"),
        (P256, "node.pem", "must hold the CA that signed node.pem"),
    ] {
        create_ca(dir, ca_key);
        issue(dir, "node", &format!("{P256} {LEAF} -sha512"));
        let error = error_with(dir, "node.pem", "node.key", trusted).unwrap();
        let blame = format!("{trusted} cannot be used");
        assert!(error.contains(&blame) && error.contains(reason), "{error}");
    }
}

#[test]
fn faulty_intermediate_gets_no_command_for_the_leaf() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    for fault in ["-sha512", "-addext certificatePolicies=critical,1.2.3"] {
        create_ca(dir, P256);
        shell(
            dir,
            &format!(
                "mv ca.pem root.pem; mv ca.key root.key
                 openssl req -x509 -nodes -CA root.pem -CAkey root.key -subj /CN=intermediate \
                 -addext basicConstraints=CA:TRUE -keyout ca.key -out ca.pem -newkey {P256} {fault}"
            ),
        );
        issue(dir, "node", &format!("{P256} {LEAF}"));
        shell(dir, "cat ca.pem >> node.pem");
        let error = error_with(dir, "node.pem", "node.key", "root.pem").unwrap();
        let blame = "node.pem cannot be used: an intermediate CA";
        assert!(
            error.contains(blame) && !error.contains("openssl"),
            "{error}"
        );
    }
}

#[test]
fn log_gives_the_reason_for_rejecting_a_client() {
    let cluster = Cluster::reserve_addresses(1);
    let dir = cluster.directory();
    create_ca(dir, P256);
    let flags = format!("{} --client-ca ca.pem", super::SINGLE_NODE);
    let _node = cluster.launch_node(1, &flags);
    for (options, reason) in [
        (
            format!("{LEAF} -sha512"),
            "is signed with ECDSA and SHA-512",
        ),
        (
            "-addext basicConstraints=CA:TRUE".to_string(),
            "is a CA certificate (CA:TRUE)",
        ),
    ] {
        issue(dir, "client", &format!("{P256} {options}"));
        let files = "--cacert n1/tls/ca.pem --cert client.pem --key client.key";
        let line = format!("get city {files} --endpoint https://@1");
        cluster.expect_cli(&line, "the node's log has the reason");
        cluster.expect_log(1, &format!("its certificate {reason}"));
    }
}
