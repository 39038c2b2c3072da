//! `txn` and historical reads.

use crate::commands::lock::started;
use crate::commands::{code, run, stdout_of};
use crate::common::Cluster;
use crate::launcher::PROGRAM;

#[tokio::test]
async fn txn_prints_branch_and_results() {
    let cluster = Cluster::start(1, &[]);
    let take = |owner: &str| {
        format!(
            r#"{{"if":[{{"key":"lock","version":0}}],
                "then":[{{"do":"put","key":"lock","value":"{owner}"}},{{"do":"delete","key":"none"}}],
                "else":[{{"do":"get","key":"lock"}}]}}"#
        )
    };
    let wait = ["--timeout", "60"];
    let first = stdout_of(&cluster, &[&["txn", &take("me")], &wait[..]].concat());
    assert_eq!(first, "then, revision 2\ndeleted 0 keys\n");
    let second = stdout_of(&cluster, &["txn", &take("you")]);
    assert_eq!(second, "else, revision 2\nlock\tme\n");
    stdout_of(&cluster, &["put", "lock", "you"]);
    assert_eq!(
        stdout_of(&cluster, &["get", "lock", "--revision", "2"]),
        "me"
    );
    assert_eq!(
        stdout_of(&cluster, &["list", "--revision", "2"]),
        "lock\tme\n"
    );
    for invalid in ["", r#"{"if":[{"key":"lock"}]}"#] {
        let output = run(&cluster, &["txn", invalid]);
        assert_eq!(code(&output), 1, "{output:?}");
    }
    // Revision 9 is in the future. `get` fails with 2, because 1 means that the key is missing.
    assert_eq!(code(&run(&cluster, &["get", "lock", "--revision", "9"])), 2);
}

#[test]
fn txn_input_errors_are_explained() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("t.json");
    let long = " ".repeat(4 << 20);
    // Each case is the argument, the standard input and a part of the expected error.
    for (arg, text, expected) in [
        (file.to_str().unwrap(), "{}", "txn - < FILE"),
        ("-", &long, "at most"),
        ("-", "\u{feff}{\"iff\":[]}", "iff"),
    ] {
        std::fs::write(&file, text).unwrap();
        let mut txn = std::process::Command::new(PROGRAM);
        txn.args(["txn", arg])
            .stdin(std::fs::File::open(&file).unwrap());
        let output = txn.output().unwrap();
        let message = String::from_utf8_lossy(&output.stderr);
        assert!(
            code(&output) == 1 && message.contains(expected),
            "{message}"
        );
    }
}

#[test]
fn false_condition_without_else_exits_with_3() {
    let cluster = started(1);
    let lock = r#"{"if":[{"key":"lock","version":0}],"then":[{"do":"put","key":"lock"}]}"#;
    assert_eq!(code(&run(&cluster, &["txn", lock])), 0);
    for (args, printed) in [
        (&["txn", lock][..], "else, revision 2"),
        (&["txn", lock, "--json"], r#""succeeded": false"#),
    ] {
        let output = run(&cluster, args);
        assert_eq!(code(&output), 3, "{output:?}");
        assert!(String::from_utf8_lossy(&output.stdout).contains(printed));
    }
    // The outer transaction has run, and may have written.
    let nested = format!(r#"{{"then":[{{"do":"txn",{}]}}"#, &lock[1..]);
    assert_eq!(code(&run(&cluster, &["txn", &nested])), 0);
}
