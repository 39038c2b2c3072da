//! Runs `tests/containers` against the Compose files, with an image of the server.
//!
//! The tests use their own Compose project and image. They need the ports that `compose.yaml`
//! publishes.

use std::path::Path;

use anyhow::{Context, Result, ensure};

use crate::image;
use crate::steps::Outcome;
use crate::workspace::{Workspace, run_checked};

/// Not the default name, so that the user's image is never replaced.
const IMAGE: &str = "raftwerk-sequences";

/// The `compose` test step, which is skipped without Docker.
pub fn check(workspace: &Workspace) -> Result<Outcome> {
    if let Err(err) = find_docker(workspace) {
        return Ok(Outcome::Skipped(err.to_string()));
    }
    run(workspace, None).map(|()| Outcome::Passed)
}

/// The `compose-sequences` test step, which also runs the container guides. It is skipped without
/// Docker.
pub fn check_sequences(workspace: &Workspace) -> Result<Outcome> {
    if let Err(err) = find_docker(workspace) {
        return Ok(Outcome::Skipped(err.to_string()));
    }
    let binary = image::static_binary(workspace)?;
    image::build(workspace, &binary, IMAGE)?;
    let mut python = workspace.command("python3");
    python.args(["-B", "tests/containers/run.py", "--image", IMAGE]);
    run_checked(&mut python)?;
    let mut guides = workspace.command("python3");
    guides.args(["-B", "tests/guides/containers.py", IMAGE]);
    run_checked(guides.arg(binary))?;
    Ok(Outcome::Passed)
}

/// `cargo xtask compose`: runs the tutorial in `docs/operate/containers.md` under write load, with
/// the given binary or the image's static one.
pub fn run(workspace: &Workspace, binary: Option<&Path>) -> Result<()> {
    find_docker(workspace)?;
    let binary = match binary {
        Some(binary) => std::path::absolute(binary)?,
        None => image::static_binary(workspace)?,
    };
    image::build(workspace, &binary, IMAGE)?;
    let mut python = workspace.command("python3");
    python.args(["-B", "tests/containers/tutorial.py", IMAGE]);
    let result = run_checked(python.arg(binary));
    let removal = run_checked(workspace.command("docker").args(["image", "rm", IMAGE]));
    result.and(removal)
}

/// Fails unless the Docker daemon is running and Compose is installed.
fn find_docker(workspace: &Workspace) -> Result<()> {
    const NEED: &str = "this needs a running Docker with `docker compose`";
    for line in ["info", "compose version"] {
        let output = workspace.command("docker").args(line.split(' ')).output();
        let output = output.context(NEED)?;
        let stderr = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "{NEED}: {}", stderr.trim());
    }
    Ok(())
}
