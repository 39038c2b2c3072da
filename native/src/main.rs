//! The `raftwerk` binary: `raftwerk-cli` with the web UI's files.
//!
//! Nothing in this package compiles until its build script has built the web UI. All logic therefore
//! belongs in `raftwerk-cli`, which compiles meanwhile.

use raftwerk_cli::ui::files::{self, File, Source};
use std::process::ExitCode;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

// Defines `DIRECTORY`, which the build script chose, and `struct Files`, which embeds it.
include!(concat!(env!("OUT_DIR"), "/page.rs"));

fn embedded_file(name: &str) -> Option<File> {
    let file = Files::get(name)?;
    Some(File {
        version: file.metadata.sha256_hash(),
        data: bytes::Bytes::from_owner(file.data),
    })
}

fn main() -> ExitCode {
    files::set_source(if cfg!(debug_assertions) {
        Source::Directory(DIRECTORY)
    } else {
        Source::Embedded(embedded_file)
    });
    raftwerk_cli::cli::main()
}
