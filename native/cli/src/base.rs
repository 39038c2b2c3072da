//! What every command uses, without a cluster: output, the terminal and argument parsers.

pub mod encoding;
pub mod hints;
pub mod inherited;
pub mod input;
pub mod output;
pub mod process_one;
pub mod progress;
pub mod terminal;

use anyhow::{Result, anyhow};
use raftwerk_core::ClusterId;
use std::io;
use tokio::runtime::{Builder, Runtime};

/// Release and commit. Ends in `debug` for an unoptimized build.
pub const VERSION: &str = env!("RAFTWERK_VERSION");

pub fn examples(commands: &[&str]) -> String {
    format!("Examples:\n  raftwerk {}", commands.join("\n  raftwerk "))
}

pub fn runtime(mut builder: Builder) -> Result<Runtime> {
    let built = builder.enable_all().build();
    built.map_err(|err| anyhow!("cannot start threads: {err}"))
}

/// Parses a hexadecimal cluster ID.
///
/// # Errors
/// The text is not 1 to 32 hexadecimal digits.
pub fn cluster_id(text: &str) -> io::Result<ClusterId> {
    let id = u128::from_str_radix(text, 16);
    id.map(ClusterId)
        .map_err(|_| io::Error::other("expected 1 to 32 hexadecimal digits"))
}
