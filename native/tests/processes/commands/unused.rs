//! Every accepted flag takes effect, and input that would be ignored is rejected.

use crate::commands::{PROGRAM, code, command, stdout_of};
use crate::common::Cluster;
use std::path::Path;
use std::process::{Command, Output};

/// Arguments for the commands that need some.
#[rustfmt::skip]
const ARGUMENTS: [(&str, &str); 32] = [
    ("put", "k v"), ("get", "k"), ("del", "k"), ("txn", "{}"), ("watch", "k"), ("lock", "k"), ("elect", "k"),
    ("register", "web --port 80"), ("lease grant", "9"), ("lease keep", "1"), ("lease revoke", "1"),
    ("lease show", "1"), ("member add", "2 :1"), ("member promote", "1"), ("member demote", "1"),
    ("member remove", "1"), ("member replace", "1 2"), ("range add", "r a..b"), ("range move", "r 1 2"),
    ("drain", "1 --undo"), ("backup", "new"), ("record", "new"), ("restore", "old"), ("transfer", "1"),
    ("bench", "--requests 1 --clients 1"), ("access add-role", "r"), ("access permit", "r read k"),
    ("range recover", "r"), ("range split", "r"), ("range merge", "r s"), ("range remove", "r"),
    ("import", "keys.json"),
];

fn help(subcommand: &str) -> String {
    let mut command = Command::new(PROGRAM);
    let output = command
        .args(subcommand.split_whitespace())
        .arg("--help")
        .output();
    String::from_utf8(output.unwrap().stdout).unwrap()
}

/// Lists this command and its subcommands that accept `--range`.
fn with_range(subcommand: &str) -> Vec<String> {
    let text = help(subcommand);
    let listed = text.lines().skip_while(|line| *line != "Commands:").skip(1);
    let names = listed.take_while(|line| !line.is_empty());
    let names = names.filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
    let children = names.filter(|name| name.starts_with(char::is_lowercase) && *name != "help");
    let mut all = Vec::from_iter(text.contains(" --range <").then(|| subcommand.to_string()));
    all.extend(children.flat_map(|name| with_range(format!("{subcommand} {name}").trim())));
    all
}

fn run_in(dir: &Path, cluster: &Cluster, line: &str) -> Output {
    let words = line.split_whitespace().map(|word| word.trim_matches('\''));
    let mut command = command(cluster, &[1], &Vec::from_iter(words));
    command.current_dir(dir).output().unwrap()
}

fn stderr_of(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

#[test]
fn no_command_ignores_the_range_flag() {
    let cluster = Cluster::start(1, &[]);
    let dir = tempfile::tempdir().unwrap();
    assert_eq!(
        code(&run_in(dir.path(), &cluster, "backup old --timeout 60")),
        0
    );
    std::fs::write(dir.path().join("keys.json"), r#"{"keys":{"k":"v"}}"#).unwrap();
    let subcommands = with_range("");
    assert!(subcommands.len() > 40, "{subcommands:?}");
    for subcommand in subcommands {
        let known = ARGUMENTS.iter().find(|(known, _)| *known == subcommand);
        let arguments = match (known, subcommand.split_once(' ')) {
            (Some((_, arguments)), _) => arguments,
            // The remaining `access` subcommands share these flags with their parent.
            (None, Some(("access", _))) => continue,
            (None, _) => "",
        };
        let output = run_in(
            dir.path(),
            &cluster,
            &format!("{subcommand} {arguments} --range nope"),
        );
        let message = stderr_of(&output);
        let is_refused =
            message.contains("--range has no effect") || message.contains("there is no range");
        assert!(code(&output) != 0 && is_refused, "{subcommand}: {output:?}");
    }
    stdout_of(&cluster, &["member", "list", "--range", "main"]);
}

/// Each case is a command line and a part of the expected error. None may create a file.
#[test]
fn ineffective_flags_and_unexpanded_paths_are_rejected() {
    let cluster = Cluster::new(1, &[]);
    let dir = tempfile::tempdir().unwrap();
    for (line, expected) in [
        (
            "access --range main permit r read k",
            "--range has no effect",
        ),
        ("access permit r write '' --prefix", "add --all"),
        ("restore f --below '' --overwrite", "--below is empty"),
        ("put k v --cacert ca.pem", "does not use TLS"),
        ("list --base64", "required"),
        ("backup f --base64", "--prefix"),
        ("restore f --base64", "--below"),
        ("backup - --force", "--force"),
        ("bench --empty --keys 5", "cannot be used"),
        ("config --etcd-range 2380=users", "does not listen"),
        ("config --autopilot 4", "--autopilot must"),
        ("config --autopilot-dead-ms 999999999", "one day"),
        (
            "config --tls-dir d --tls-cert c --tls-key k",
            "--tls-dir has no effect",
        ),
        ("node --data ~/raft", "unexpanded"),
        ("node --data d --tls-dir $HOME/tls", "unexpanded"),
        ("play --no-open --port 0 --data ~", "unexpanded"),
        ("backup ${NAME}.backup", "unexpanded"),
        ("record ~", "unexpanded"),
        ("recover ~/raft", "unexpanded"),
        ("man ~/man", "unexpanded"),
    ] {
        let output = run_in(dir.path(), &cluster, line);
        assert!(
            code(&output) == 1 && stderr_of(&output).contains(expected),
            "{line}: {output:?}"
        );
    }
    assert_eq!(dir.path().read_dir().unwrap().count(), 0);
}

#[test]
fn unknown_variable_only_warns() {
    let mut config = Command::new(PROGRAM);
    config
        .args(["config", "--data", "/no/such/folder"])
        .env_clear();
    for name in [
        "RAFTWERK_HEARTBEAT",
        "ETCD_NAME",
        "RAFTWERK_HEARTBEAT_MS",
        "RAFTWERK_CACERT",
        "KUBERNETES_SERVICE_HOST",
        "RAFTWERK_SERVICE_HOST",
        "RAFTWERK_PORT_7878_TCP",
    ] {
        config.env(name, "50");
    }
    // Only the first two cause a warning. The next two are valid, and Kubernetes sets the rest.
    let output = config.output().unwrap();
    let message = stderr_of(&output);
    assert_eq!(
        (code(&output), message.lines().count()),
        (0, 2),
        "{message}"
    );
    assert!(
        message.contains("RAFTWERK_HEARTBEAT ") && message.contains("ETCD_NAME"),
        "{message}"
    );
}

#[tokio::test]
async fn etcd_data_directory_is_left_untouched() {
    let mut cluster = Cluster::new(1, &[]);
    let snap = cluster.data(1).join("member/snap");
    std::fs::create_dir_all(&snap).unwrap();
    std::fs::write(snap.join("db"), "").unwrap();
    cluster.restart(1);
    let (status, reason) = cluster.wait_for_exit(1).await;
    assert!(
        status == Some(1) && reason.contains("etcd data directory"),
        "{reason}"
    );
    assert_eq!(cluster.data(1).read_dir().unwrap().count(), 1);
}
