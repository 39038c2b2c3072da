//! What clients of etcd 3.5 and later, and their proxies, rely on.

use super::tls::site::Site;

const ALONE: &str = "--listen @1 --initial-cluster 1=@1";
const DONE: &str = "status: 0";

#[test]
fn a_watch_passes_nginx_and_its_header_is_never_ahead_of_its_events() {
    let site = Site::new();
    let _node = site.node(1, ALONE);
    for key in ["a", "b", "b"] {
        site.says(&format!("put {key} v --timeout 60 --endpoint @1"), DONE);
    }
    site.answers("-m 1 http://@1/v1/watch?key=a", "x-accel-buffering: no");
    let watch =
        r#"-m 1 -d {"create_request":{"key":"YQ==","start_revision":1}} http://@1/v3/watch"#;
    site.answers(watch, "x-accel-buffering: no");
    site.answers(watch, r#""revision":"2","raft_term""#);
}

#[test]
fn any_user_lists_alarms_and_a_watch_is_told_that_its_token_is_not_valid() {
    let site = Site::new();
    let _node = site.node(1, &format!("{ALONE} --etcd-listen @2"));
    for change in [
        "add-user root pw",
        "grant root root",
        "add-user ada pw",
        "enable",
    ] {
        site.says(&format!("access {change} --timeout 60 --endpoint @1"), DONE);
    }
    site.says(
        "status --timeout 600 --endpoint @2",
        "authentication required",
    );
    let swapped = "access grant root ada --user root:pw --endpoint @1";
    site.says(swapped, r#"(user "root", role "ada")"#);
    let alarm = |action| format!(r#"-d {{"action":"{action}"}} http://@1/v3/maintenance/alarm"#);
    site.answers(&alarm("GET"), "user name is empty");
    site.answers(&format!("-u ada:pw {}", alarm("GET")), "200 OK");
    site.answers(
        &format!("-u ada:pw {}", alarm("DEACTIVATE")),
        "permission denied",
    );
    site.answers(&format!("-u root:pw {}", alarm("DEACTIVATE")), "200 OK");
    let watch = r#"-m 1 -d {"create_request":{"key":"YQ=="}} http://@1/v3/watch"#;
    site.answers(watch, "user name is empty");
    site.answers(
        &format!("-H authorization:old {watch}"),
        "invalid auth token",
    );
}
