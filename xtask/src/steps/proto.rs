//! Checks that the committed etcd API types match the `.proto` files.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use anyhow::{Result, ensure};

use super::Outcome;
use crate::bundle;
use crate::workspace::{Workspace, run_checked};

const GENERATE: &str = "run -p raftwerk-proto";
const COMMITTED: &str = "native/api/proto/generated";

pub fn run(workspace: &Workspace) -> Result<Outcome> {
    let fresh = workspace.target.join("xtask/proto");
    if fresh.exists() {
        fs::remove_dir_all(&fresh)?;
    }
    run_checked(workspace.cargo().args(GENERATE.split(' ')).arg(&fresh))?;
    ensure!(
        contents(&fresh)? == contents(&workspace.root.join(COMMITTED))?,
        "{COMMITTED} is out of date; run `cargo {GENERATE}`"
    );
    Ok(Outcome::Passed)
}

fn contents(directory: &Path) -> Result<BTreeMap<String, Vec<u8>>> {
    let files = bundle::list(directory)?.into_iter();
    files
        .map(|(name, path)| Ok((name, fs::read(path)?)))
        .collect()
}
