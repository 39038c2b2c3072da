//! Builds the starter program of each language and runs the checker on it.

mod common;

use common::{LONG_TIMEOUT, run};
use raftwerk_check::{Options, STARTERS};
use std::process::Command;

#[test]
fn every_starter_names_the_first_task() {
    let directory = tempfile::tempdir().unwrap();
    for (language, source) in STARTERS {
        let path = format!("{}/{language}", directory.path().display());
        let binary = format!("{path}.out");
        std::fs::write(&path, source).unwrap();
        let command = match language {
            "python" => vec!["python3", &path],
            "javascript" => vec!["node", &path],
            "go" => {
                let source = format!("{path}.go");
                std::fs::rename(&path, &source).unwrap();
                let go = Command::new("go")
                    .args(["build", "-o", &binary, &source])
                    .status();
                assert!(go.unwrap().success());
                vec![binary.as_str()]
            }
            _ => {
                let rustc = Command::new("rustc")
                    .args(["-Dwarnings", &path, "-o", &binary])
                    .status();
                assert!(rustc.unwrap().success());
                vec![binary.as_str()]
            }
        };
        let report = run(&command, &Options::default(), LONG_TIMEOUT).to_string();
        assert!(
            report.contains("Implement `election_timeout` first"),
            "{report}"
        );
    }
}
