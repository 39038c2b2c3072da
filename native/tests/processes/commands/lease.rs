//! Tests `raftwerk lease`.

use crate::commands::running::Running;
use crate::commands::{code, command, run, said};
use crate::common::Cluster;

#[test]
fn renewed_lease_outlives_an_unrenewed_one() {
    let cluster = Cluster::start(1, &[]);
    assert_eq!(said(&cluster, &["lease", "list", "--timeout", "60"]), "");
    assert_eq!(
        said(&cluster, &["lease", "grant", "4", "--id", "70"]),
        "70\n"
    );
    let keeper = Running::start(command(&cluster, &[1], &["lease", "keep", "70"]));
    assert_eq!(keeper.line(), "lease 70 lasts 4 s");
    said(
        &cluster,
        &["put", "kept", "", "--lease", "70", "--if-absent"],
    );
    let later = said(&cluster, &["lease", "grant", "4"]);
    said(&cluster, &["put", "left", "", "--lease", later.trim()]);
    let watch = Running::start(command(
        &cluster,
        &[1],
        &["watch", "", "--prefix", "--from", "4"],
    ));
    assert_eq!(watch.line(), "4\tdelete\tleft");
    assert!(said(&cluster, &["lease", "show", "70"]).ends_with(" of 4 s left\nkept\n"));
    assert!(said(&cluster, &["lease", "list"]).starts_with("70\t"));
    said(&cluster, &["lease", "keep", "70", "--once"]);
    said(&cluster, &["lease", "revoke", "70"]);
    assert_eq!(watch.line(), "5\tdelete\tkept");
    assert_eq!(keeper.end(), Some(1));
    for subcommand in ["show", "keep", "revoke"] {
        assert_eq!(code(&run(&cluster, &["lease", subcommand, "70"])), 1);
    }
}
