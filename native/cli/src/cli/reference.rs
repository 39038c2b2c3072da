//! `completion` and `man`: generate shell completions and man pages.

use crate::base::output::{CommandKind, Failure, Output, print};
use clap::Command;
use clap_complete::Shell;
use serde_json::Value;
use std::path::Path;
use std::process::ExitCode;

/// `completion SHELL`.
pub fn completion(mut program: Command, shell: Shell) -> ExitCode {
    let mut plain = Vec::new();
    clap_complete::generate(shell, &mut program, "raftwerk", &mut plain);
    let json = Value::Null;
    let note = None;
    print(Ok(Output { json, plain, note }), false, CommandKind::Query)
}

/// `man DIR`.
pub fn man(program: Command, dir: &Path) -> ExitCode {
    let written =
        std::fs::create_dir_all(dir).and_then(|()| clap_mangen::generate_to(program, dir));
    let dir = dir.display();
    let result = match written {
        Ok(()) => Ok(Output::line(
            Value::Null,
            format!("wrote the pages to {dir}"),
        )),
        Err(err) => Err(Failure::new(
            "output",
            format!("cannot write to {dir}: {err}"),
        )),
    };
    print(result, false, CommandKind::Write)
}
