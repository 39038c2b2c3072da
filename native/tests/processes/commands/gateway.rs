//! What clients of etcd 3.5 and later, and their proxies, rely on.

use crate::common::Cluster;

const ALONE: &str = "--listen @1 --initial-cluster 1=@1";
const DONE: &str = "status: 0";

#[test]
fn a_watch_passes_nginx_and_its_header_is_never_ahead_of_its_events() {
    let cluster = Cluster::new(4, &[]);
    let _node = cluster.launch_node(1, ALONE);
    for key in ["a", "b", "b"] {
        cluster.expect_cli(&format!("put {key} v --timeout 60 --endpoint @1"), DONE);
    }
    cluster.expect_curl("-m 1 http://@1/v1/watch?key=a", "x-accel-buffering: no");
    let watch =
        r#"-m 1 -d {"create_request":{"key":"YQ==","start_revision":1}} http://@1/v3/watch"#;
    cluster.expect_curl(watch, "x-accel-buffering: no");
    cluster.expect_curl(watch, r#""revision":"2","raft_term""#);
}

#[test]
fn any_user_lists_alarms_and_a_watch_is_told_that_its_token_is_not_valid() {
    let cluster = Cluster::new(4, &[]);
    let _node = cluster.launch_node(1, &format!("{ALONE} --etcd-listen @2"));
    for change in [
        "add-user root pw",
        "grant root root",
        "add-user ada pw",
        "enable",
    ] {
        cluster.expect_cli(&format!("access {change} --timeout 60 --endpoint @1"), DONE);
    }
    cluster.expect_cli(
        "status --timeout 600 --endpoint @2",
        "authentication required",
    );
    let swapped = "access grant root ada --user root:pw --endpoint @1";
    cluster.expect_cli(swapped, r#"(user "root", role "ada")"#);
    let alarm = |action| format!(r#"-d {{"action":"{action}"}} http://@1/v3/maintenance/alarm"#);
    cluster.expect_curl(&alarm("GET"), "user name is empty");
    cluster.expect_curl(&format!("-u ada:pw {}", alarm("GET")), "200 OK");
    cluster.expect_curl(
        &format!("-u ada:pw {}", alarm("DEACTIVATE")),
        "permission denied",
    );
    cluster.expect_curl(&format!("-u root:pw {}", alarm("DEACTIVATE")), "200 OK");
    let watch = r#"-m 1 -d {"create_request":{"key":"YQ=="}} http://@1/v3/watch"#;
    cluster.expect_curl(watch, "user name is empty");
    cluster.expect_curl(
        &format!("-H authorization:old {watch}"),
        "invalid auth token",
    );
}
