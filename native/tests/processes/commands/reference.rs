//! `completion` and `man`.

use crate::commands::PROGRAM;
use std::process::Command;

#[test]
fn bash_completes_subcommands() {
    let script = r#"eval "$("$0" completion bash)"; COMP_WORDS=(raftwerk lease gr); COMP_CWORD=2
                    _raftwerk raftwerk gr lease; echo "${COMPREPLY[@]}""#;
    let output = Command::new("bash").args(["-c", script, PROGRAM]).output();
    assert_eq!(output.unwrap().stdout, b"grant\n");
}

#[test]
fn subcommands_have_man_pages() {
    let dir = tempfile::tempdir().unwrap();
    let pages = dir.path().join("man1");
    let output = Command::new(PROGRAM).arg("man").arg(&pages).output();
    assert!(output.unwrap().status.success());
    for (page, expected) in [
        ("raftwerk.1", "Exit status"),
        ("raftwerk-lease-keep.1", "once"),
    ] {
        assert!(
            std::fs::read_to_string(pages.join(page))
                .unwrap()
                .contains(expected),
            "{page}"
        );
    }
}
