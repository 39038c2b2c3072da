//! What a command accepts takes effect, and what it is given by accident is refused.

use crate::commands::{PROGRAM, code, command, said};
use crate::common::Cluster;
use std::path::Path;
use std::process::{Command, Output};

/// Arguments for the commands that need some.
#[rustfmt::skip]
const ARGUMENTS: [(&str, &str); 31] = [
    ("put", "k v"), ("get", "k"), ("del", "k"), ("txn", "{}"), ("watch", "k"), ("lock", "k"), ("elect", "k"),
    ("register", "web --port 80"), ("lease grant", "9"), ("lease keep", "1"), ("lease revoke", "1"),
    ("lease show", "1"), ("member add", "2 :1"), ("member promote", "1"), ("member demote", "1"),
    ("member remove", "1"), ("member replace", "1 2"), ("range add", "r a..b"), ("range move", "r 1 2"),
    ("drain", "1 --undo"), ("backup", "new"), ("record", "new"), ("restore", "old"), ("transfer", "1"),
    ("bench", "--requests 1 --clients 1"), ("access add-role", "r"), ("access permit", "r read k"),
    ("range recover", "r"), ("range split", "r"), ("range merge", "r s"), ("range remove", "r"),
];

fn help(verb: &str) -> String {
    let mut command = Command::new(PROGRAM);
    let output = command.args(verb.split_whitespace()).arg("--help").output();
    String::from_utf8(output.unwrap().stdout).unwrap()
}

/// This command and those below it, if they have `--range`.
fn with_range(verb: &str) -> Vec<String> {
    let text = help(verb);
    let listed = text.lines().skip_while(|line| *line != "Commands:").skip(1);
    let names = listed.take_while(|line| !line.is_empty());
    let names = names.filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
    let below = names.filter(|name| name.starts_with(char::is_lowercase) && *name != "help");
    let mut all = Vec::from_iter(text.contains(" --range <").then(|| verb.to_string()));
    all.extend(below.flat_map(|name| with_range(format!("{verb} {name}").trim())));
    all
}

fn run_in(folder: &Path, cluster: &Cluster, line: &str) -> Output {
    let words = line.split_whitespace().map(|word| word.trim_matches('\''));
    let mut command = command(cluster, &[1], &Vec::from_iter(words));
    command.current_dir(folder).output().unwrap()
}

fn complaint(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

#[test]
fn no_command_ignores_its_range() {
    let (cluster, folder) = (Cluster::start(1, &[]), tempfile::tempdir().unwrap());
    assert_eq!(
        code(&run_in(folder.path(), &cluster, "backup old --timeout 60")),
        0
    );
    let verbs = with_range("");
    assert!(verbs.len() > 40, "{verbs:?}");
    for verb in verbs {
        let known = ARGUMENTS.iter().find(|(known, _)| *known == verb);
        let arguments = match (known, verb.split_once(' ')) {
            (Some((_, arguments)), _) => arguments,
            // The other changes of users take their flags from `access`, too.
            (None, Some(("access", _))) => continue,
            (None, _) => "",
        };
        let output = run_in(
            folder.path(),
            &cluster,
            &format!("{verb} {arguments} --range nope"),
        );
        let why = complaint(&output);
        let is_refused = why.contains("--range has no effect") || why.contains("there is no range");
        assert!(code(&output) != 0 && is_refused, "{verb}: {output:?}");
    }
    said(&cluster, &["member", "list", "--range", "main"]);
}

#[test]
fn a_flag_without_effect_and_a_word_for_the_shell_are_refused() {
    let (cluster, folder) = (Cluster::new(1, &[]), tempfile::tempdir().unwrap());
    for (line, part) in [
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
        let output = run_in(folder.path(), &cluster, line);
        assert!(
            code(&output) == 1 && complaint(&output).contains(part),
            "{line}: {output:?}"
        );
    }
    assert_eq!(folder.path().read_dir().unwrap().count(), 0);
}

#[test]
fn an_unknown_variable_gets_a_warning_and_fails_nothing() {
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
    let output = config.output().unwrap();
    let why = complaint(&output);
    assert_eq!((code(&output), why.lines().count()), (0, 2), "{why}");
    assert!(
        why.contains("RAFTWERK_HEARTBEAT ") && why.contains("ETCD_NAME"),
        "{why}"
    );
}

#[tokio::test]
async fn a_node_leaves_the_directory_of_etcd_as_it_is() {
    let mut cluster = Cluster::new(1, &[]);
    let snap = cluster.data(1).join("member/snap");
    std::fs::create_dir_all(&snap).unwrap();
    std::fs::write(snap.join("db"), "").unwrap();
    cluster.restart(1);
    let (status, why) = cluster.wait_for_exit(1).await;
    assert!(
        status == Some(1) && why.contains("etcd data directory"),
        "{why}"
    );
    assert_eq!(cluster.data(1).read_dir().unwrap().count(), 1);
}
