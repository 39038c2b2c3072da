//! `access` and `--user`.

use crate::commands::{code, command, run, said};
use crate::rig::Fleet;
use axum::http::Method;

fn as_root(fleet: &Fleet, line: &str) -> String {
    let line = format!("{line} --user root:a:b --timeout 60");
    said(fleet, &Vec::from_iter(line.split(' ')))
}

fn guarded() -> Fleet {
    let fleet = Fleet::start(1, &[]);
    for change in ["add-user root a:b", "grant root root", "enable"] {
        as_root(&fleet, &format!("access {change}"));
    }
    fleet
}

#[test]
fn a_user_may_do_what_its_role_permits() {
    let fleet = guarded();
    for change in [
        "add-user ada pw",
        "add-role shop",
        "permit shop write s/ --prefix",
        "grant ada shop",
    ] {
        as_root(&fleet, &format!("access {change}"));
    }
    let list =
        "users are enabled\nuser ada: shop\nuser root: root\nrole shop\n  write from s/ below s0\n";
    assert_eq!(as_root(&fleet, "access"), list);
    for (user, key, status) in [
        ("ada:pw", "s/1", 0),
        ("ada:pw", "t", 1),
        ("ada", "s/1", 1),
        ("", "s/1", 1),
    ] {
        let output = command(&fleet, &[1], &["put", key, ""])
            .env("RAFTWERK_USER", user)
            .output();
        assert_eq!(code(&output.unwrap()), status, "{user} {key}");
    }
    assert_eq!(code(&run(&fleet, &["access", "disable"])), 1);
    as_root(&fleet, "access disable");
    said(&fleet, &["put", "t", ""]);
}

#[tokio::test]
async fn a_lease_is_guarded_by_its_keys_in_other_groups() {
    let fleet = Fleet::start(1, &[]);
    let run = |line: &str| said(&fleet, &Vec::from_iter(line.split(' ')));
    let [own, other] = ["s/9", "t"].map(|key| {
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
    let ada = [("authorization", "Basic YWRhOnB3".to_string())];
    for (method, path, success) in [
        (Method::POST, "/v1/leases/", 200),
        (Method::PUT, "/v1/kv/s/1?lease=", 200),
        (Method::DELETE, "/v1/leases/", 204),
    ] {
        for (lease, status) in [(&other, 403), (&own, success)] {
            let path = format!("{path}{lease}");
            let answer = fleet.send(1, method.clone(), &path, &ada, "").await;
            assert_eq!(answer.unwrap().status, status, "{method} {path}");
        }
    }
}

#[tokio::test]
async fn a_node_joins_once_root_has_added_it() {
    let mut fleet = guarded();
    let id = fleet.join(1);
    as_root(&fleet, &format!("member add {id} {}", fleet.url(id)));
    as_root(&fleet, "access add-role meanwhile");
    assert_eq!(fleet.leader_of(&[1, id]).await, 1);
    let stale = command(&fleet, &[id], &["list", "--read", "stale"])
        .output()
        .unwrap();
    assert!(
        String::from_utf8_lossy(&stale.stderr).contains("authentication is enabled"),
        "{stale:?}"
    );
}

#[test]
fn root_backs_up_and_restores_the_longest_value() {
    let (fleet, folder) = (guarded(), tempfile::tempdir().unwrap());
    let (file, value) = (
        folder.path().join("file"),
        "v".repeat(raftwerk_kv::MAX_LONG_VALUE_BYTES),
    );
    let put = serde_json::json!({"then": [{"do": "put", "key": "long", "value": value}]});
    std::fs::write(&file, put.to_string()).unwrap();
    let mut txn = command(&fleet, &[1], &["txn", "-", "--user", "root:a:b"]);
    assert_eq!(
        code(
            &txn.stdin(std::fs::File::open(&file).unwrap())
                .output()
                .unwrap()
        ),
        0
    );
    as_root(&fleet, &format!("backup {}.backup", file.display()));
    as_root(
        &fleet,
        &format!("restore {}.backup --below copy/", file.display()),
    );
    assert!(as_root(&fleet, "get copy/long") == value);
}
