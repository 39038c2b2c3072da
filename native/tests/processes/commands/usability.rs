//! Help, hints and messages that lead the user to the next step.

use super::tls::authority::Authority;
use crate::commands::lock::{output_of, started};
use crate::commands::{PROGRAM, run, stdout_of};
use crate::common::Cluster;
use std::process::Command;

fn stderr(cluster: &Cluster, line: &str) -> String {
    String::from_utf8(run(cluster, &Vec::from_iter(line.split(' '))).stderr).unwrap()
}

#[test]
fn commands_from_other_tools_get_the_equivalent() {
    let cluster = Cluster::new(1, &[]);
    for (line, hint) in [
        ("get a --prefix", "raftwerk list"),
        ("snapshot save f", "raftwerk backup"),
        ("user add ada", "access add-user"),
        ("member list -o json", "--json"),
        ("--write-out=json status", "--json"),
        ("compaction 5", "raftwerk compact"),
        ("lease timetolive 1", "lease show"),
        ("range recover main", "raftwerk recover"),
        ("range add all --prefix=", "every key"),
    ] {
        let text = stderr(&cluster, line);
        assert!(
            text.contains(hint) && text.matches("tip:").count() <= 1,
            "{text}"
        );
    }
    assert_eq!(
        stdout_of(&cluster, &["version"]),
        stdout_of(&cluster, &["--version"])
    );
    assert!(stdout_of(&cluster, &["--help"]).contains("KEYS\n  put "));
    let help = stdout_of(&cluster, &["range", "split", "-h"]);
    assert!(
        help.contains("Examples:") && !help.contains("--range"),
        "{help}"
    );
}

#[test]
fn lists_are_tables_only_on_a_terminal() {
    let cluster = started(1);
    output_of(&cluster, "range add users --prefix user/");
    for (list, piped, table_header) in [
        (
            "range list",
            "users\tuser/..user0\tnodes 1\tleader 1\trevision ",
            "range  interval",
        ),
        ("member list", "1\tvoter, leads\thttp", "node  role"),
    ] {
        assert!(output_of(&cluster, list).starts_with(piped));
        let line = format!("'{PROGRAM}' {list} --endpoint {}", cluster.url(1));
        // `script` runs the command on a pseudo-terminal.
        let output = Command::new("script")
            .args(["-qec", &line, "/dev/null"])
            .output();
        let text = String::from_utf8(output.unwrap().stdout).unwrap();
        assert!(
            text.contains(table_header) && !text.contains('\t'),
            "{text}"
        );
    }
}

#[test]
fn reports_account_for_ranges() {
    let cluster = started(1);
    assert_eq!(stderr(&cluster, "lease list"), "");
    let file = cluster.scratch_file().display().to_string();
    for line in [
        "range add users u..v",
        "put a 1",
        "put u 1",
        &format!("backup {file}"),
    ] {
        output_of(&cluster, line);
    }
    assert!(stderr(&cluster, "lease list").contains("--range for: users"));
    let text = stdout_of(&cluster, &["inspect", &file]);
    for part in ["1 key, 0 leases in main", "total: 2 keys", "created 20"] {
        assert!(text.contains(part), "{text}");
    }
    let text = stderr(&cluster, &format!("recover {}", cluster.data(1).display()));
    assert!(
        text.contains("another process") && !text.contains("--data"),
        "{text}"
    );
}

#[test]
fn lock_needs_only_its_prefix_and_denials_name_the_permission() {
    let cluster = started(1);
    output_of(&cluster, "range add jobs j..k");
    let lease = output_of(&cluster, "lease grant 600").trim().to_string();
    output_of(&cluster, &format!("put secret 1 --lease {lease}"));
    let setup = "add-user root pw,grant root root,add-user ada pw,add-role jobs,grant ada jobs,\
                 permit jobs readwrite job/ --prefix,enable";
    for change in setup.split(',') {
        output_of(&cluster, &format!("access {change}"));
    }
    stdout_of(&cluster, &["lock", "job", "--user", "ada:pw", "--", "true"]);
    for (line, missing) in [
        ("put city 1", "write permission on city"),
        ("get joy", "read permission on joy"),
        ("compact", "the root role"),
        (
            &format!("lease revoke {lease}"),
            "write permission on a key of the lease",
        ),
    ] {
        let text = stderr(&cluster, &format!("{line} --user ada:pw"));
        assert!(
            text.contains(&format!("user \"ada\" lacks {missing}")),
            "{text}"
        );
    }
}

#[test]
fn invisible_whitespace_in_a_password_file_gets_a_warning() {
    let cluster = started(1);
    for (user, text, warns) in [("ada", "pw \r\n", true), ("bob", "p w\r\n", false)] {
        let file = cluster.scratch_file();
        std::fs::write(&file, text).unwrap();
        let mut add = super::command(&cluster, &[1], &["access", "add-user", user, "-"]);
        add.stdin(std::fs::File::open(file).unwrap());
        let output = add.output().unwrap();
        assert!(output.status.success());
        let text = String::from_utf8(output.stderr).unwrap();
        assert_eq!(text.contains("whitespace"), warns, "{text}");
    }
}

#[test]
fn last_administrator_with_a_password_stays() {
    let cluster = started(1);
    assert!(stderr(&cluster, "access add-user root").contains("no password"));
    output_of(&cluster, "access grant root root");
    assert!(stderr(&cluster, "access enable").contains("lock out"));
    assert!(
        cluster
            .curl("-d {} http://@1/v3/auth/enable")
            .contains("lock out")
    );
    for change in ["add-user ada pw", "grant ada root", "enable"] {
        output_of(&cluster, &format!("access {change}"));
    }
    for change in ["delete-user ada", "revoke ada root"] {
        assert!(stderr(&cluster, &format!("access {change} --user ada:pw")).contains("lock out"));
    }
    for change in ["set-password root pw", "delete-user ada"] {
        output_of(&cluster, &format!("access {change} --user ada:pw"));
    }
}

#[test]
fn root_with_a_certificate_needs_no_password() {
    let cluster = Cluster::reserve_addresses(1);
    Authority::new(cluster.directory(), "ca").sign("root");
    let _node = cluster.launch(
        1,
        "node --data n1 --bootstrap --listen https://@1 --client-ca ca.pem",
    );
    let client = "--endpoint https://@1 --cacert n1/tls/ca.pem --cert root.pem --key root.key";
    for change in ["add-user root", "grant root root", "enable", "disable"] {
        cluster.expect_change(&format!("access {change} {client}"), "status: 0");
    }
}
