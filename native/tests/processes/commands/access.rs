//! `access` and `--user`.

use crate::commands::running::Running;
use crate::commands::{PROGRAM, code, command, run, stdout_of};
use crate::common::{Cluster, wait_blocking};
use axum::http::Method;

fn as_root(cluster: &Cluster, line: &str) -> String {
    let line = format!("{line} --user root:a:b --timeout 60");
    stdout_of(cluster, &Vec::from_iter(line.split(' ')))
}

fn cluster_with_auth() -> Cluster {
    let cluster = Cluster::start(1, &[]);
    for change in ["add-user root a:b", "grant root root", "enable"] {
        as_root(&cluster, &format!("access {change}"));
    }
    cluster
}

#[test]
fn user_has_only_its_role_permissions() {
    let cluster = cluster_with_auth();
    for change in [
        "add-user ada pw",
        "add-role shop",
        "permit shop write s/ --prefix",
        "grant ada shop",
    ] {
        as_root(&cluster, &format!("access {change}"));
    }
    let list = "authentication is enabled\nuser ada: shop\nuser root: root\nrole shop\n  write all keys with the prefix s/\n";
    assert_eq!(as_root(&cluster, "access"), list);
    // Each case is a login as `NAME:PASSWORD`, the key to write, and the expected exit status.
    for (user, key, status) in [
        ("ada:pw", "s/1", 0),
        ("ada:pw", "t", 1),
        ("ada", "s/1", 1),
        ("", "s/1", 1),
    ] {
        let output = command(&cluster, &[1], &["put", key, ""])
            .env("RAFTWERK_USER", user)
            .output();
        assert_eq!(code(&output.unwrap()), status, "{user} {key}");
    }
    assert_eq!(code(&run(&cluster, &["access", "disable"])), 1);
    as_root(&cluster, "access disable");
    stdout_of(&cluster, &["put", "t", ""]);
}

#[test]
fn a_lock_and_its_waiter_survive_a_password_change_and_migrations() {
    let cluster = cluster_with_auth();
    for change in ["add-user ada old", "grant ada root"] {
        as_root(&cluster, &format!("access {change}"));
    }
    let args = ["lock", "job", "--ttl", "8", "--user", "ada:old"];
    let holder = Running::start(command(&cluster, &[1], &args));
    let key = holder.line();
    let waiter = Running::start(command(&cluster, &[1], &args));
    wait_blocking("the waiter has joined", || {
        (as_root(&cluster, "list job/").matches("job/").count() == 2).then_some(())
    });
    as_root(&cluster, "access set-password ada new");
    as_root(&cluster, "range add jobs j..k");
    as_root(&cluster, "range remove jobs");
    // A longer lease serves as a timer: once it has expired, the lock has outlived its own TTL.
    let longer = as_root(&cluster, "lease grant 9");
    wait_blocking("the TTL has passed", || {
        let show = ["lease", "show", longer.trim(), "--user", "root:a:b"];
        (code(&run(&cluster, &show)) != 0).then_some(())
    });
    // The holder's key still exists. Deleting it passes the lock to the waiter.
    as_root(&cluster, &format!("get {key}"));
    as_root(&cluster, &format!("del {key}"));
    assert_ne!(holder.wait_for_exit(), Some(0));
    assert!(waiter.line().starts_with("job/"));
}

#[test]
fn root_keeps_its_lock_if_its_password_file_has_the_new_password() {
    let cluster = cluster_with_auth();
    let file = cluster.scratch_file();
    std::fs::write(&file, "a:b").unwrap();
    let as_root_with_file = |line: &str| {
        let mut command = command(&cluster, &[1], &Vec::from_iter(line.split(' ')));
        command
            .args(["--user", "root", "--password-file"])
            .arg(&file);
        command
    };
    let holder = Running::start(as_root_with_file("lock job --ttl 8"));
    let key = holder.line();
    let args = ["lock", "stolen", "--ttl", "8", "--user", "root:a:b"];
    let thief = Running::start(command(&cluster, &[1], &args));
    thief.line();
    std::fs::write(&file, "new").unwrap();
    as_root(&cluster, "access set-password root new");
    assert_ne!(thief.wait_for_exit(), Some(0));
    // The thief's lease is the younger one, so the holder has renewed its own when that expires.
    let exists = |key: &str| code(&as_root_with_file(&format!("get {key}")).output().unwrap()) == 0;
    wait_blocking("the thief's lease has expired", || {
        let listed = as_root_with_file("list stolen/").output().unwrap();
        let is_gone = !String::from_utf8_lossy(&listed.stdout).contains("stolen/");
        (listed.status.success() && is_gone).then_some(())
    });
    assert!(exists(&key));
}

#[test]
fn a_rejected_keep_alive_reports_the_error_and_exits() {
    let cluster = cluster_with_auth();
    for (user, change) in [("ada", "delete-user ada"), ("bob", "revoke bob root")] {
        as_root(&cluster, &format!("access add-user {user} pw"));
        as_root(&cluster, &format!("access grant {user} root"));
        let lease = as_root(&cluster, "lease grant 20").trim().to_string();
        as_root(&cluster, &format!("put k v --lease {lease}"));
        let job = ["--", "sh", "-c", "echo started; exec sleep 600"];
        let commands = [
            (format!("lease keep {lease}"), &job[..0], 1),
            (format!("register {user} --port 80 --ttl 20"), &[], 1),
            (format!("register {user} --port 80 --ttl 20"), &job, 2),
            (format!("lock {user} --ttl 20"), &job, 2),
        ];
        let running = commands.map(|(line, job, status)| {
            let log = tempfile::NamedTempFile::new().unwrap();
            let line = format!("{line} --user {user}:pw --timeout 60");
            let mut command = command(&cluster, &[1], &Vec::from_iter(line.split(' ')));
            command.args(job).stderr(log.reopen().unwrap());
            let process = Running::start(command);
            process.line();
            (line, process, log, status)
        });
        as_root(&cluster, &format!("access {change}"));
        for (line, process, log, status) in running {
            assert_eq!(process.wait_for_exit(), Some(status), "{line}");
            let log = std::fs::read_to_string(log).unwrap();
            assert!(log.contains("was rejected"), "{line}: {log}");
        }
    }
}

#[test]
fn register_and_watch_reread_a_rotated_password_file() {
    let mut cluster = cluster_with_auth();
    for change in ["add-user ada old", "grant ada root"] {
        as_root(&cluster, &format!("access {change}"));
    }
    let file = cluster.scratch_file();
    std::fs::write(&file, "old").unwrap();
    let start = |line: &str| {
        let mut command = command(&cluster, &[1], &Vec::from_iter(line.split(' ')));
        command
            .args(["--timeout", "60", "--user", "ada", "--password-file"])
            .arg(&file);
        Running::start(command)
    };
    let service = start("register web --port 80");
    let key = service.line();
    let watch = start(&format!("watch {key} --from 1"));
    assert!(watch.line().contains("put"));
    std::fs::write(&file, "new").unwrap();
    as_root(&cluster, "access set-password ada new");
    cluster.kill(1);
    cluster.restart(1);
    let leases = as_root(&cluster, "lease list");
    let (lease, _) = leases.split_once('\t').unwrap();
    as_root(&cluster, &format!("lease revoke {lease}"));
    assert!(watch.line().contains("delete"));
    assert!(watch.line().contains("put"));
}

#[test]
fn an_election_observer_survives_a_password_change() {
    let cluster = cluster_with_auth();
    for change in ["add-user ada old", "grant ada root"] {
        as_root(&cluster, &format!("access {change}"));
    }
    for lease in [0xa, 0xb] {
        as_root(&cluster, &format!("lease grant 600 --id {lease}"));
    }
    // An election's leader is the oldest contender, and the observer prints its value.
    as_root(&cluster, "put web/b first --lease 11");
    let args = ["elect", "web", "--listen", "--user", "ada:old"];
    let observer = Running::start(command(&cluster, &[1], &args));
    assert_eq!(observer.line(), "first");
    as_root(&cluster, "access set-password ada new");
    as_root(&cluster, "put web/a second --lease 10");
    for (change, leader) in [
        ("put web/b proclaimed --lease 11", "proclaimed"),
        ("del web/b", "second"),
        ("del web/a", ""),
    ] {
        as_root(&cluster, change);
        assert_eq!(observer.line(), leader);
    }
}

#[tokio::test]
async fn a_lease_is_guarded_by_its_keys_in_other_groups() {
    let cluster = Cluster::start(1, &[]);
    let run = |line: &str| stdout_of(&cluster, &Vec::from_iter(line.split(' ')));
    // Ada may write the key of the first lease, but not that of the second. Both keys then migrate.
    let [permitted, forbidden] = ["s/9", "t"].map(|key| {
        let lease = run("lease grant 3600").trim().to_string();
        run(&format!("put {key} v --lease {lease}"));
        lease
    });
    run("range add moved s/5..");
    for change in [
        "add-user root pw",
        "grant root root",
        "add-user ada pw",
        "add-role shop",
        "permit shop readwrite s/ --prefix",
        "grant ada shop",
        "enable",
    ] {
        run(&format!("access {change} --timeout 60"));
    }
    // These are the credentials `ada:pw`.
    let ada = [("authorization", "Basic YWRhOnB3".to_string())];
    // Ada tries to renew, use and revoke each lease. She succeeds only if she may write the lease's
    // key.
    for (method, path, success) in [
        (Method::POST, "/v1/leases/", 200),
        (Method::PUT, "/v1/kv/s/1?lease=", 200),
        (Method::DELETE, "/v1/leases/", 204),
    ] {
        for (lease, status) in [(&forbidden, 403), (&permitted, success)] {
            let path = format!("{path}{lease}");
            let response = cluster
                .client(1)
                .with_headers(&ada)
                .send(method.clone(), &path, "")
                .await;
            assert_eq!(response.status, status, "{method} {path}");
        }
    }
}

#[tokio::test]
async fn a_node_joins_once_root_has_added_it() {
    let mut cluster = cluster_with_auth();
    let id = cluster.join(1);
    as_root(&cluster, &format!("member add {id} {}", cluster.url(id)));
    as_root(&cluster, "access add-role meanwhile");
    assert_eq!(cluster.leader_of(&[1, id]).await, 1);
    let stale = command(&cluster, &[id], &["list", "--read", "stale"])
        .output()
        .unwrap();
    assert!(
        String::from_utf8_lossy(&stale.stderr).contains("authentication is enabled"),
        "{stale:?}"
    );
}

#[test]
fn root_backs_up_and_restores_the_longest_value() {
    let cluster = cluster_with_auth();
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("file");
    let value = "v".repeat(raftwerk_kv::MAX_LARGE_VALUE_BYTES);
    let put = serde_json::json!({"then": [{"do": "put", "key": "long", "value": value}]});
    std::fs::write(&file, put.to_string()).unwrap();
    let mut txn = command(&cluster, &[1], &["txn", "-", "--user", "root:a:b"]);
    assert_eq!(
        code(
            &txn.stdin(std::fs::File::open(&file).unwrap())
                .output()
                .unwrap()
        ),
        0
    );
    as_root(&cluster, &format!("backup {}.backup", file.display()));
    as_root(
        &cluster,
        &format!("restore {}.backup --below copy/", file.display()),
    );
    assert!(as_root(&cluster, "get copy/long") == value);
}

#[test]
fn status_tells_a_wrong_password_from_a_missing_one() {
    let cluster = Cluster::reserve_addresses(1);
    let _node = cluster.launch(1, "node --data n1 --bootstrap --listen https://@1");
    std::fs::write(cluster.directory().join("password"), "right").unwrap();
    let client = "--endpoint https://@1 --cacert n1/tls/ca.pem";
    cluster.expect_change(&format!("access init password {client}"), "status: 0");
    cluster.expect_cli(&format!("status {client}"), "authentication required");
    cluster.expect_cli(
        &format!("status {client} --user root:other"),
        "password is wrong",
    );
    cluster.expect_cli(&format!("status {client} --user root:right"), "status: 0");
}

#[test]
fn status_checks_a_password_that_it_does_not_need() {
    let cluster = cluster_with_auth();
    as_root(&cluster, "access add-user ada pw");
    // Any user may ask, and so may a probe without credentials.
    for login in ["", "--user ada:pw", "--user root:a:b"] {
        cluster.expect_cli(
            &format!("status --check --endpoint @1 {login}"),
            "status: 0",
        );
    }
    let wrong = run(&cluster, &["status", "--check", "--user", "root:wrong"]);
    assert!(!wrong.status.success());
    assert!(String::from_utf8_lossy(&wrong.stderr).contains("password is wrong"));
    cluster.expect_log(1, "log in: failed");
    // An outdated password must not make a supervisor restart the node.
    stdout_of(&cluster, &["health", "--user", "root:wrong"]);
}

#[tokio::test]
async fn only_a_new_name_must_not_have_a_colon() {
    let cluster = Cluster::start(1, &[]);
    cluster.leader().await;
    let refused = run(&cluster, &["access", "add-user", "ada:s3cr3t"]);
    let message = String::from_utf8_lossy(&refused.stderr);
    assert!(message.contains("add-user NAME -") && !message.contains("s3cr3t"));
    assert!(!refused.status.success());
    let add = r#"{"do":"add_user","user":"system:a"}"#;
    assert_eq!(cluster.client(1).post("/v1/access", add).await.status, 204);
    as_root(&cluster, "access grant system:a root");
    let list = "authentication is disabled\nuser system:a: root\n";
    assert_eq!(as_root(&cluster, "access"), list);
    as_root(&cluster, "access delete-user system:a");
}

#[test]
fn error_about_a_url_omits_its_password() {
    let cluster = Cluster::start(1, &[]);
    for url in [
        "http://root:s3cr3t@127.0.0.1:1",
        "http://root:s3cr3t/x@127.0.0.1:1",
        "root:s3cr3t@127.0.0.1:1",
    ] {
        for line in [
            "list --endpoint URL",
            "list --endpoint http://root:s3cr3t,x@127.0.0.1:1",
            "member add 2 URL --endpoint ENDPOINT",
            "status URL",
            "node --data new --join URL",
            "node --data new --bootstrap --listen URL",
            "node --data new --bootstrap --advertise URL",
            "node --data new --id 1 --cluster c --initial-cluster 1=URL",
        ] {
            let line = line.replace("URL", url);
            let line = line.replace("ENDPOINT", &cluster.url(1));
            let mut command = std::process::Command::new(PROGRAM);
            command
                .args(line.split(' '))
                .current_dir(cluster.directory());
            let output = command.output().unwrap();
            let message = String::from_utf8_lossy(&output.stderr);
            assert!(
                message.contains("***@") && !message.contains("s3cr3t"),
                "{line}: {message}"
            );
        }
    }
}
