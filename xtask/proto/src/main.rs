//! `cargo run -p raftwerk-proto [DIR]`: regenerates `native/api/proto/generated`, or writes to DIR.
//!
//! The output is committed because the protobuf compiler takes longer to build than any other
//! dependency of the server. `cargo xtask test proto` checks that it is current.

use std::path::{Path, PathBuf};
use std::{env, fs};

use anyhow::Result;

const SERVICES: &str = "auth cluster election health kv lease lock maintenance watch";

fn main() -> Result<()> {
    let proto = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../native/api/proto");
    let out = env::args_os().nth(1);
    let out = out.map_or_else(|| proto.join("generated"), PathBuf::from);
    fs::create_dir_all(&out)?;
    let mut compiler = protox::Compiler::new([&proto])?;
    compiler
        .include_imports(true)
        .open_files(SERVICES.split(' ').map(|name| format!("{name}.proto")))?;
    prost_build::Config::new()
        .bytes(["."])
        .out_dir(&out)
        .include_file("proto.rs")
        .compile_fds(compiler.file_descriptor_set())?;
    // The JSON gateway converts messages using these descriptors.
    fs::write(out.join("proto.bin"), compiler.encode_file_descriptor_set())?;
    Ok(())
}
