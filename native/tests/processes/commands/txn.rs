//! `txn`, and reads of the past.

use crate::commands::{code, run, said};
use crate::common::Cluster;
use crate::launcher::PROGRAM;

#[tokio::test]
async fn a_transaction_prints_what_it_did() {
    let cluster = Cluster::start(1, &[]);
    let take = |who: &str| {
        format!(
            r#"{{"if":[{{"key":"lock","version":0}}],
                "then":[{{"do":"put","key":"lock","value":"{who}"}},{{"do":"delete","key":"none"}}],
                "else":[{{"do":"get","key":"lock"}}]}}"#
        )
    };
    let wait = ["--timeout", "60"];
    let first = said(&cluster, &[&["txn", &take("me")], &wait[..]].concat());
    assert_eq!(first, "then, revision 2\ndeleted 0 keys\n");
    let second = said(&cluster, &["txn", &take("you")]);
    assert_eq!(second, "else, revision 2\nlock\tme\n");
    said(&cluster, &["put", "lock", "you"]);
    assert_eq!(said(&cluster, &["get", "lock", "--revision", "2"]), "me");
    assert_eq!(said(&cluster, &["list", "--revision", "2"]), "lock\tme\n");
    for wrong in ["", r#"{"if":[{"key":"lock"}]}"#] {
        let output = run(&cluster, &["txn", wrong]);
        assert_eq!(code(&output), 1, "{output:?}");
    }
    assert_eq!(code(&run(&cluster, &["get", "lock", "--revision", "9"])), 2);
}

#[test]
fn a_mistake_in_passing_a_transaction_is_named() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("t.json");
    let long = " ".repeat(4 << 20);
    for (word, text, part) in [
        (file.to_str().unwrap(), "{}", "txn - < FILE"),
        ("-", &long, "at most"),
        ("-", "\u{feff}{\"iff\":[]}", "iff"),
    ] {
        std::fs::write(&file, text).unwrap();
        let mut txn = std::process::Command::new(PROGRAM);
        txn.args(["txn", word])
            .stdin(std::fs::File::open(&file).unwrap());
        let output = txn.output().unwrap();
        let why = String::from_utf8_lossy(&output.stderr);
        assert!(code(&output) == 1 && why.contains(part), "{why}");
    }
}
