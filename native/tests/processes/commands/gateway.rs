//! Gateway behavior that etcd 3.5+ clients and their proxies rely on.

use crate::common::Cluster;

const SINGLE_NODE: &str = "--listen @1 --initial-cluster 1=@1";
const SUCCESS: &str = "status: 0";

#[test]
fn watch_disables_proxy_buffering_and_header_matches_events() {
    let cluster = Cluster::reserve_addresses(4);
    let _node = cluster.launch_node(1, SINGLE_NODE);
    for key in ["a", "b", "b"] {
        cluster.expect_change(&format!("put {key} v --endpoint @1"), SUCCESS);
    }
    cluster.expect_curl("-m 1 http://@1/v1/watch?key=a", "x-accel-buffering: no");
    let watch =
        r#"-m 1 -d {"create_request":{"key":"YQ==","start_revision":1}} http://@1/v3/watch"#;
    cluster.expect_curl(watch, "x-accel-buffering: no");
    // The store is at revision 4, but the only event of `a` (`YQ==`) is at revision 2. The
    // response's header, in which `raft_term` follows `revision`, must have the event's revision.
    cluster.expect_curl(watch, r#""revision":"2","raft_term""#);
}

#[test]
fn alarm_and_watch_auth_errors_match_etcd() {
    let cluster = Cluster::reserve_addresses(4);
    let _node = cluster.launch_node(1, &format!("{SINGLE_NODE} --etcd-listen @2"));
    for change in [
        "add-user root pw",
        "grant root root",
        "add-user ada pw",
        "enable",
    ] {
        cluster.expect_change(&format!("access {change} --endpoint @1"), SUCCESS);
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
