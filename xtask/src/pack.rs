//! Compresses the web UI's files.

use std::io::Write;
use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use flate2::Compression;
use flate2::write::GzEncoder;

use crate::workspace::Workspace;

pub fn gzip(content: &[u8]) -> Result<Vec<u8>> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    encoder.write_all(content)?;
    Ok(encoder.finish()?)
}

/// Runs `xtask/pack`, which is compiled on first use.
pub fn brotli(workspace: &Workspace, content: &[u8]) -> Result<Vec<u8>> {
    let mut cargo = workspace.cargo();
    cargo.args(["run", "--quiet", "--package", "raftwerk-pack"]);
    let mut child = cargo.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
    let input = child.stdin.as_mut().context("no pipe to the compressor")?;
    input.write_all(content)?;
    let output = child.wait_with_output()?;
    let status = output.status;
    ensure!(status.success(), "raftwerk-pack failed ({status})");
    Ok(output.stdout)
}
