//! `top`, limits and `access apply`, on a cluster with a range and authentication.

use super::lock::{output_of, started};
use super::running::Running;
use super::{code, command};
use crate::common::{Cluster, wait_blocking};
use serde_json::{Value, json};

/// Runs a command as this user. Returns its stdout followed by its stderr.
#[track_caller]
fn run_as(cluster: &Cluster, user: &str, status: i32, line: &str) -> String {
    let line = format!("{line} --user {user}:pw --timeout 60");
    let mut command = command(cluster, &[1], &Vec::from_iter(line.split(' ')));
    let output = command.current_dir(cluster.directory()).output().unwrap();
    assert_eq!(code(&output), status, "{line}: {output:?}");
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

#[track_caller]
fn as_root(cluster: &Cluster, line: &str) -> String {
    run_as(cluster, "root", 0, line)
}

fn save(cluster: &Cluster, contents: impl AsRef<[u8]>) {
    std::fs::write(cluster.directory().join("f"), contents).unwrap();
}

fn folder(prefix: &str) -> Value {
    json!([{"right": "readwrite", "key": prefix, "prefix": true}])
}

fn teams() -> Value {
    json!({
        "users": {"ada": ["shop"], "bob": ["logs"]},
        "roles": {"shop": folder("shop/"), "logs": folder("logs/")},
    })
}

/// The teams of [`teams`]. `logs/` has its own range.
fn shared_cluster(nodes: usize) -> Cluster {
    let cluster = started(nodes);
    save(&cluster, teams().to_string());
    for line in [
        "range add logs --prefix logs/",
        "access add-user root pw",
        "access grant root root",
        "access enable",
        "access apply f",
        "access set-password ada pw",
        "access set-password bob pw",
    ] {
        as_root(&cluster, line);
    }
    cluster
}

/// Returns once the watch has delivered the key's last write.
fn watch_as(cluster: &Cluster, node: u64, user: &str, key: &str) -> Running {
    let login = format!("{user}:pw");
    let item = run_as(cluster, user, 0, &format!("get {key} --json"));
    let revision = item.parse::<Value>().unwrap()["revision"].to_string();
    let args = ["watch", key, "--from", &revision, "--user", &login];
    let watch = Running::start(command(cluster, &[node], &args));
    watch.line();
    watch
}

#[test]
fn top_names_clients_of_other_nodes_and_folders_of_every_range() {
    let mut cluster = shared_cluster(3);
    let large = "v".repeat(3_000);
    run_as(&cluster, "bob", 0, &format!("put logs/old/1 {large}"));
    run_as(&cluster, "bob", 0, "put logs/\u{1b}[2J\nx v");
    run_as(&cluster, "ada", 0, "put shop/open yes");
    let _watches = [2, 3].map(|node| watch_as(&cluster, node, "ada", "shop/open"));
    let top = |line: &str| as_root(&cluster, line).parse::<Value>().unwrap();
    let shows = |user: &str, holds: fn(&Value) -> bool| {
        let top = top("top --json");
        let mut clients = top["clients"].as_array().unwrap().iter();
        clients.any(|client| client["user"] == user && holds(client))
    };
    wait_blocking("top shows the watches and the writes", || {
        run_as(&cluster, "bob", 0, &format!("put logs/old/1 {large}"));
        let writes = shows("bob", |bob| bob["written_bytes"].as_u64() > Some(500));
        (writes && shows("ada", |ada| ada["watches"] == 2)).then_some(())
    });
    let largest = top("top --limit 1 --json");
    assert_eq!(largest["folders"].as_array().unwrap().len(), 1);
    assert_eq!(largest["folders"][0]["name"], "logs/");
    assert_eq!(largest["keys"], 3);

    let inside = as_root(&cluster, "top logs/");
    assert!(inside.contains("user ada") && !inside.contains('\u{1b}'));
    let folders = Vec::from_iter(inside.split_once("\n\n").unwrap().1.lines());
    assert_eq!(folders.len(), 4, "{inside}");
    assert_eq!(folders[1], "2.9 KiB  -      1     logs/old/");
    assert!(as_root(&cluster, "top logs").contains("pass logs/"));
    assert!(run_as(&cluster, "ada", 1, "top").contains("root role"));
    cluster.kill(3);
    assert!(as_root(&cluster, "top").contains("node 3 are not counted"));
}

#[test]
fn limits_refuse_only_the_offender_until_they_are_removed() {
    let cluster = shared_cluster(1);
    let large = "v".repeat(2_000);
    as_root(&cluster, "access limit-bytes logs/ 1KiB");
    as_root(&cluster, "access limit-watches logs 1");
    assert!(as_root(&cluster, "access").ends_with(
        "limit on the prefix logs/: 1.0 KiB\nlimit on the role logs: 1 watch per user and node\n"
    ));
    run_as(&cluster, "bob", 0, "put logs/small v");
    run_as(&cluster, "ada", 0, &format!("put shop/large {large}"));
    save(&cluster, json!({"keys": {"logs/large": large}}).to_string());
    let put = format!("put logs/large {large}");
    for line in [&put, "import f"] {
        let error = run_as(&cluster, "bob", 1, line);
        assert!(error.contains("\"logs/\" is limited to 1024"), "{error}");
        assert_eq!(error.matches("Nothing was").count(), 1, "{error}");
    }
    let _first = watch_as(&cluster, 1, "bob", "logs/small");
    let error = run_as(&cluster, "bob", 1, "watch logs/small");
    assert!(error.contains("limit of 1 watch"), "{error}");
    let _others = [(); 2].map(|()| watch_as(&cluster, 1, "ada", "shop/large"));
    assert!(as_root(&cluster, "top").contains("1.0 KiB"));
    as_root(&cluster, "status --check");
    run_as(&cluster, "bob", 1, "access unlimit-bytes logs/");

    // This prefix would also limit another team.
    as_root(&cluster, "put shopping/x v");
    let error = run_as(&cluster, "root", 1, "access limit-bytes shop 1MiB");
    assert!(error.contains("also shopping/"), "{error}");
    as_root(&cluster, "access limit-bytes shop 1MiB --literal-prefix");
    for line in ["bytes shop", "bytes logs/", "watches logs"] {
        as_root(&cluster, &format!("access unlimit-{line}"));
        run_as(&cluster, "root", 1, &format!("access unlimit-{line}"));
    }
    assert!(!as_root(&cluster, "access").contains("limit"));
    run_as(&cluster, "bob", 0, &put);
    watch_as(&cluster, 1, "bob", "logs/small");
}

#[test]
fn apply_previews_adds_and_prunes() {
    let cluster = shared_cluster(1);
    let before = as_root(&cluster, "access --json");
    // PowerShell redirects output as UTF-16.
    let units = "\u{feff}".encode_utf16().chain(before.encode_utf16());
    save(&cluster, Vec::from_iter(units.flat_map(u16::to_le_bytes)));
    assert_eq!(
        as_root(&cluster, "access apply f --prune"),
        "made 0 changes\n"
    );

    let file = json!({
        "users": {"ada": ["shop"], "e\nve": ["shop"]},
        "roles": {"shop": folder("shop/")},
        "byte_limits": {"shop/": 2048},
    });
    save(&cluster, file.to_string());
    let preview = as_root(&cluster, "access apply f --prune --dry-run");
    let mut lines = Vec::from_iter(preview.lines());
    lines.sort_unstable();
    assert_eq!(
        lines,
        [
            r"add grant of role shop to user e\nve",
            "add limit on the prefix shop/: 2.0 KiB",
            r"add user e\nve",
            "remove grant of role logs to user bob",
            "remove permission of role logs: readwrite all keys with the prefix logs/",
            "remove role logs",
            "remove user bob",
            "would make 7 changes",
        ]
    );
    run_as(&cluster, "ada", 1, "access apply f");
    assert_eq!(as_root(&cluster, "access --json"), before);

    let printed = as_root(&cluster, "access apply f");
    for part in ["made 3 changes", "lacks 4 items", "no password"] {
        assert!(printed.contains(part), "{printed}");
    }
    run_as(&cluster, "bob", 0, "put logs/x v");
    assert!(as_root(&cluster, "access apply f --prune").ends_with("made 4 changes\n"));
    run_as(&cluster, "bob", 1, "put logs/x v");
    run_as(&cluster, "ada", 0, "put shop/x v");

    let one_key = json!({"users": {}, "roles": {"r": [{"right": "read", "key": "shop/"}]}});
    save(&cluster, one_key.to_string());
    assert!(as_root(&cluster, "access apply f").contains("shop/ is taken literally"));
}

#[test]
fn rejected_file_changes_nothing() {
    let cluster = shared_cluster(1);
    as_root(&cluster, "access grant ada root");
    let before = as_root(&cluster, "access");
    let mut reaching = teams();
    reaching["users"]["ada"] = json!(["shop", "root"]);
    reaching["roles"]["log"] = folder("log");
    reaching["roles"]["reader"] = folder("log/public/");
    for (file, reason) in [
        (teams().to_string(), "root role"),
        (r#"{"users": {}, "role": {}}"#.into(), "line 1"),
        (String::new(), "must be JSON"),
        (format!("// teams\n{}", teams()), "without comments"),
        (
            " ".repeat(raftwerk_wire::access::MAX_ACCESS_FILE_BYTES + 1),
            "exceeds",
        ),
        (teams().to_string().replace("shop/", ""), "an empty prefix"),
        (reaching.to_string(), "also logs/"),
    ] {
        save(&cluster, file);
        for line in ["access apply f --prune", "access apply f --prune --dry-run"] {
            let error = run_as(&cluster, "ada", 1, line);
            assert!(error.contains(reason), "{error}");
        }
    }
    assert_eq!(as_root(&cluster, "access"), before);
    as_root(&cluster, "access apply f --literal-prefix");
    // Only a new permission needs the flag.
    assert_eq!(as_root(&cluster, "access apply f"), "made 0 changes\n");
}

#[test]
fn file_permits_all_keys_in_the_form_that_is_printed() {
    let cluster = shared_cluster(1);
    let mut file = teams();
    file["roles"]["shop"] = folder("");
    save(&cluster, file.to_string());
    let error = run_as(&cluster, "root", 1, "access apply f");
    assert!(
        error.contains(r#""key": "\u0000", "end": "\u0000""#),
        "{error}"
    );
    run_as(&cluster, "ada", 1, "put other v");

    file["roles"]["shop"] = json!([{"right": "readwrite", "key": "\0", "end": "\0"}]);
    save(&cluster, file.to_string());
    as_root(&cluster, "access apply f --prune");
    run_as(&cluster, "ada", 0, "put other v");
    let printed = as_root(&cluster, "access --json");
    assert_eq!(
        printed.parse::<Value>().unwrap()["roles"]["shop"],
        file["roles"]["shop"]
    );
    save(&cluster, printed);
    assert_eq!(
        as_root(&cluster, "access apply f --prune"),
        "made 0 changes\n"
    );
}

#[test]
fn status_reports_the_refusals_of_a_full_range() {
    let cluster = Cluster::start(1, &["--quota-bytes", "100000"]);
    output_of(&cluster, "range add logs --prefix logs/");
    let large = "v".repeat(60_000);
    output_of(&cluster, &format!("put logs/1 {large}"));
    let error = super::run(&cluster, &["put", "logs/2", &large, "--timeout", "1"]).stderr;
    assert!(
        String::from_utf8(error)
            .unwrap()
            .contains("logs has reached")
    );
    let status = wait_blocking("status reports the range", || {
        let status = output_of(&cluster, "status");
        status.contains("--quota-bytes").then_some(status)
    });
    assert!(
        status.contains("logs") && status.contains("raftwerk top"),
        "{status}"
    );
    output_of(&cluster, &format!("put other {large}"));
}
