//! Help, hints and messages that lead the user to the next step.

use super::tls::authority::Authority;
use crate::commands::lock::{output_of, started};
use crate::commands::{PROGRAM, code, run, stdout_of};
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
        ("serve", "raftwerk node"),
        ("start", "raftwerk play"),
        ("stop", "Ctrl-C"),
        ("--timeout 5 set a b", "raftwerk put"),
        ("rm a", "raftwerk del"),
        ("keys", "raftwerk list"),
        ("ping", "raftwerk health"),
        ("put a b --ttl 10", "lease grant"),
        ("del --recurse k/", "PREFIX --prefix"),
        ("export --prefix k/", "export PREFIX"),
        ("put a --file app.yaml", "put KEY - < FILE"),
        ("member remove S3", "3 for the web UI's S3"),
        ("drain S3", "3 for the web UI's S3"),
        ("get a --timeout 500ms", "must be a whole number of seconds"),
        ("lock x echo hi", "`--` before"),
        ("check my_raft.py", "`--` before"),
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
        ("member list", "1\tvoter, leader\thttp", "node  role"),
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
    let file = cluster.scratch_file().display().to_string();
    for line in [
        "range add users u..v",
        "put a 1",
        "put u 1",
        &format!("backup {file}"),
    ] {
        output_of(&cluster, line);
    }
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
        ("list --range main", "read permission on all keys"),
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
fn password_that_names_a_file_gets_a_warning_without_the_password() {
    let cluster = started(1);
    let file = cluster.scratch_file().display().to_string();
    std::fs::write(&file, "pw").unwrap();
    let expect_warning = |line: &str| {
        let text = stderr(&cluster, line);
        assert!(
            text.contains("name of a file") && !text.contains(&file),
            "{text}"
        );
    };
    expect_warning(&format!("access add-user ada {file}"));
    expect_warning(&format!("access set-password ada {file}"));
    assert_eq!(stderr(&cluster, "access add-user bob /tmp"), "");
    output_of(&cluster, &format!("access init {file}"));
    expect_warning(&format!("get a --user root:{file}"));
    let text = stderr(
        &cluster,
        &format!("access add-user eve --user ada --password-file {file}"),
    );
    assert!(text.contains("add-user NAME - < FILE"), "{text}");
}

#[test]
fn argument_that_is_probably_a_slip_gets_a_warning() {
    let cluster = started(1);
    output_of(&cluster, "access add-role r");
    for (line, warning) in [
        ("put a --file=app.yaml", "looks like an option"),
        ("put a -f", "looks like an option"),
        ("put a -- --verbose", ""),
        ("put a -5", ""),
        ("put a ---", ""),
        ("access permit r read pub/", "add --prefix"),
        ("access permit r read pub/* --prefix", "no wildcards"),
        ("access permit r read pub/ --prefix", ""),
    ] {
        let output = run(&cluster, &Vec::from_iter(line.split(' ')));
        let text = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{line}: {text}");
        assert!(
            text.contains(warning) && text.is_empty() == warning.is_empty(),
            "{line}: {text}"
        );
    }
}

#[test]
fn rejection_names_its_cause_first() {
    let cluster = Cluster::start(1, &["--quota-bytes", "2000"]);
    stdout_of(&cluster, &["put", "a", "1", "--timeout", "60"]);
    let nested = format!("lock x -- {PROGRAM} lock x --wait 0 -- true");
    assert!(stderr(&cluster, &nested).contains("the lock is held"));
    let yaml = cluster.directory().join("etcd.yaml");
    std::fs::write(&yaml, "name: a # the first").unwrap();
    let text = stderr(&cluster, &format!("config --config {}", yaml.display()));
    assert!(
        text.lines().next().unwrap().contains("--config-file"),
        "{text}"
    );
    let text = stderr(
        &cluster,
        &format!("put a {} --timeout 4", "x".repeat(3_000)),
    );
    assert!(
        text.starts_with("still trying") && text.contains("tried for"),
        "{text}"
    );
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

#[test]
fn empty_result_explains_a_misread_argument() {
    let cluster = started(1);
    assert!(stderr(&cluster, "list ci*").contains("no wildcards"));
    assert!(stderr(&cluster, "export out.json").contains("--output"));
    output_of(&cluster, "put ci*.json 1");
    assert_eq!(stderr(&cluster, "list ci*"), "");
    assert_eq!(stderr(&cluster, "export ci*.json"), "exported 1 key\n");
}

#[test]
fn client_options_work_before_the_subcommand() {
    let cluster = started(1);
    for (line, status) in [
        ("--endpoint @1 put city Basel", 0),
        ("--endpoint=@1 --json --timeout 60 get city", 0),
        ("--json lease --range main grant 60", 0),
        ("--timeout 60 lock job -- true", 0),
        ("--json access", 0),
        ("access --timeout never --", 1),
        ("--json help get", 0),
        ("--json get none", 1),
        ("--range get status", 1),
        ("--timeout never get city", 2),
        ("--endpoints @1 get city", 2),
    ] {
        let line = cluster.expand(line);
        let output = run(&cluster, &Vec::from_iter(line.split(' ')));
        assert_eq!(code(&output), status, "{line}: {output:?}");
    }
}

#[test]
fn short_node_help_fits_a_screen() {
    let cluster = Cluster::new(1, &[]);
    let short = stdout_of(&cluster, &["node", "-h"]);
    assert!(
        short.lines().count() < 24 && short.lines().all(|line| line.len() <= 80),
        "{short}"
    );
    assert!(short.contains("Options:\n      --data"), "{short}");
    assert!(stdout_of(&cluster, &["node", "--help"]).contains("--snapshot-keep"));
}
