//! Tests `raftwerk lease`.

use crate::commands::lock::{output_of, started};
use crate::commands::running::Running;
use crate::commands::{code, command, run, stdout_of};
use crate::common::Cluster;

#[test]
fn renewed_lease_outlives_an_unrenewed_one() {
    let cluster = Cluster::start(1, &[]);
    assert_eq!(
        stdout_of(&cluster, &["lease", "list", "--timeout", "60"]),
        ""
    );
    assert_eq!(
        stdout_of(&cluster, &["lease", "grant", "4", "--id", "70"]),
        "70\n"
    );
    let keeper = Running::start(command(&cluster, &[1], &["lease", "keep", "70"]));
    assert_eq!(keeper.line(), "lease 70 lasts 4 s");
    stdout_of(
        &cluster,
        &["put", "kept", "", "--lease", "70", "--if-absent"],
    );
    // A second lease with the same TTL is granted later, but nothing renews it. It expires first,
    // which deletes the key `left` at revision 4.
    let later = stdout_of(&cluster, &["lease", "grant", "4"]);
    stdout_of(&cluster, &["put", "left", "", "--lease", later.trim()]);
    let watch = Running::start(command(
        &cluster,
        &[1],
        &["watch", "", "--prefix", "--from", "4"],
    ));
    assert_eq!(watch.line(), "4\tdelete\tleft");
    assert!(stdout_of(&cluster, &["lease", "show", "70"]).ends_with(" of 4 s left\nkept\n"));
    assert!(stdout_of(&cluster, &["lease", "list"]).starts_with("70\t"));
    stdout_of(&cluster, &["lease", "keep", "70", "--once"]);
    stdout_of(&cluster, &["lease", "revoke", "70"]);
    assert_eq!(watch.line(), "5\tdelete\tkept");
    // `lease keep` fails once its lease has been revoked.
    assert_eq!(keeper.wait_for_exit(), Some(1));
    for subcommand in ["show", "keep", "revoke"] {
        assert_eq!(code(&run(&cluster, &["lease", subcommand, "70"])), 1);
    }
}

#[tokio::test]
async fn id_from_etcdctl_never_names_another_lease() {
    let cluster = started(1);
    let assigned: i64 = output_of(&cluster, "lease grant 600")
        .trim()
        .parse()
        .unwrap();
    assert!((10_000..10_i64.pow(14)).contains(&assigned), "{assigned}");
    for id in [7, 10, 16] {
        output_of(&cluster, &format!("lease grant 600 --id {id}"));
    }
    for (text, decimal) in [("0000000000000010", 16), ("0x10", 16), ("a", 10)] {
        for line in ["lease revoke", "put k v --lease", "lease grant 9 --id"] {
            let output = run(&cluster, &Vec::from_iter(line.split(' ').chain([text])));
            let message = String::from_utf8_lossy(&output.stderr);
            assert!(
                code(&output) == 1 && message.contains(&format!("use {decimal}")),
                "{message}"
            );
        }
        let revoked = cluster
            .client(1)
            .delete(&format!("/v1/leases/{text}"))
            .await;
        assert_eq!(revoked.status, 400);
    }
    for unambiguous in ["0000000000000007", "010", "16"] {
        output_of(&cluster, &format!("lease revoke {unambiguous}"));
    }
}
