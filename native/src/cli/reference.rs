//! `completion` and `man`: the help of the command line, for shells and for `man`.

use super::output::{Failure, Kind, Output, print};
use clap::Command;
use clap_complete::Shell;
use serde_json::Value;
use std::path::Path;
use std::process::ExitCode;

/// `completion SHELL`.
pub fn completion(mut program: Command, shell: Shell) -> ExitCode {
    let mut plain = Vec::new();
    clap_complete::generate(shell, &mut program, "raftwerk", &mut plain);
    let (json, note) = (Value::Null, None);
    print(Ok(Output { json, plain, note }), false, Kind::Question)
}

/// `man DIR`.
pub fn man(program: Command, folder: &Path) -> ExitCode {
    let written =
        std::fs::create_dir_all(folder).and_then(|()| clap_mangen::generate_to(program, folder));
    let folder = folder.display();
    let result = match written {
        Ok(()) => Ok(Output::line(
            Value::Null,
            format!("wrote the pages to {folder}"),
        )),
        Err(why) => Err(Failure::new(
            "output",
            format!("cannot write to {folder}: {why}"),
        )),
    };
    print(result, false, Kind::Change)
}
