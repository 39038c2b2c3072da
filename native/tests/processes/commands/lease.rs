//! `lease`.

use crate::commands::running::Running;
use crate::commands::{code, command, run, said};
use crate::rig::Fleet;

#[test]
fn a_lease_that_is_kept_outlives_a_later_one() {
    let fleet = Fleet::start(1, &[]);
    assert_eq!(said(&fleet, &["lease", "list", "--timeout", "60"]), "");
    assert_eq!(said(&fleet, &["lease", "grant", "4", "--id", "70"]), "70\n");
    let keeper = Running::start(command(&fleet, &[1], &["lease", "keep", "70"]));
    assert_eq!(keeper.line(), "lease 70 lasts 4 s");
    said(&fleet, &["put", "kept", "", "--lease", "70", "--if-absent"]);
    let later = said(&fleet, &["lease", "grant", "4"]);
    said(&fleet, &["put", "left", "", "--lease", later.trim()]);
    let watch = Running::start(command(
        &fleet,
        &[1],
        &["watch", "", "--prefix", "--from", "4"],
    ));
    assert_eq!(watch.line(), "4\tdelete\tleft");
    assert!(said(&fleet, &["lease", "show", "70"]).ends_with(" of 4 s left\nkept\n"));
    assert!(said(&fleet, &["lease", "list"]).starts_with("70\t"));
    said(&fleet, &["lease", "keep", "70", "--once"]);
    said(&fleet, &["lease", "revoke", "70"]);
    assert_eq!(watch.line(), "5\tdelete\tkept");
    assert_eq!(keeper.end(), Some(1));
    for verb in ["show", "keep", "revoke"] {
        assert_eq!(code(&run(&fleet, &["lease", verb, "70"])), 1);
    }
}
