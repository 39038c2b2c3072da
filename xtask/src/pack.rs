//! Compresses files with the program in `xtask/pack`, which is compiled only when it is needed.

use std::io::Write;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result, ensure};

use crate::workspace::{Workspace, must};

const NAME: &str = "raftwerk-pack";

/// The endings of packed files, which the program takes as its argument.
const ENDINGS: [&str; 2] = ["gz", "br"];

/// The compiled program.
pub struct Packer(PathBuf);

impl Packer {
    /// Compiles the program unless it is up to date.
    pub fn build(workspace: &Workspace) -> Result<Self> {
        must(workspace.cargo().args(["build", "--package", NAME]))?;
        let file = format!("{NAME}{}", std::env::consts::EXE_SUFFIX);
        Ok(Self(workspace.target.join("debug").join(file)))
    }

    /// Compresses the content in all ways at the same time; returns each with its ending.
    pub fn pack(&self, content: &[u8]) -> Result<Vec<(&'static str, Vec<u8>)>> {
        let started = ENDINGS.map(|ending| self.start(ending, content));
        let mut packed = Vec::new();
        for (ending, child) in ENDINGS.into_iter().zip(started) {
            let output = child?.wait_with_output()?;
            let status = output.status;
            ensure!(status.success(), "`{NAME} {ending}` failed ({status})");
            packed.push((ending, output.stdout));
        }
        Ok(packed)
    }

    fn start(&self, ending: &str, content: &[u8]) -> Result<Child> {
        let mut child = Command::new(&self.0)
            .arg(ending)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .with_context(|| format!("cannot start {}", self.0.display()))?;
        let mut input = child.stdin.take().context("no pipe to the compressor")?;
        input.write_all(content)?;
        Ok(child)
    }
}
