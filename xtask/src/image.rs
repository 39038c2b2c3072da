//! `cargo xtask image`: the server as a Docker image.
//!
//! The image holds one static program and nothing else: no shell, no packages, no base image. Only
//! code built here runs in it. `docs/operate/containers.md` explains how to use it.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};

use crate::server;
use crate::setup::{self, Need};
use crate::steps::Outcome;
use crate::tools;
use crate::workspace::{Workspace, must};

/// Default name of the image.
pub const TAG: &str = "raftwerk";

/// Builds the page, the program that embeds it, and the image.
pub fn run(workspace: &Workspace, tag: &str) -> Result<()> {
    ensure!(
        tools::find("docker").is_some(),
        "there is no `docker` here: install it (Debian: docker.io), or copy the program that \
         `cargo xtask image --program` builds"
    );
    build(workspace, &program(workspace)?, tag)?;
    println!("image `{tag}`: docker run --rm {tag} --help");
    Ok(())
}

/// Builds an image of a program. One that is not static gets its shared libraries from this machine.
pub fn build(workspace: &Workspace, program: &Path, tag: &str) -> Result<()> {
    // Each image has a folder of its own, since two steps may run at a time.
    let context = workspace.target.join("xtask/images").join(tag);
    fill(workspace, &context, program)?;
    let mut recipe = fs::read_to_string(context.join("Dockerfile"))?;
    for (number, library) in libraries(workspace, program).iter().enumerate() {
        fs::copy(library, context.join(format!("library-{number}")))?;
        recipe += &format!("COPY library-{number} {library}\n");
    }
    fs::write(context.join("Dockerfile"), recipe)?;
    must(
        workspace
            .command("docker")
            .args(["build", "--tag", tag])
            .arg(&context),
    )
}

/// The paths of the shared libraries of a program, and of its loader.
fn libraries(workspace: &Workspace, program: &Path) -> Vec<String> {
    let listed = workspace.command("ldd").arg(program).output();
    let listed = listed.map(|output| output.stdout).unwrap_or_default();
    let listed = String::from_utf8_lossy(&listed);
    let paths = listed
        .split_whitespace()
        .filter(|word| word.starts_with('/'));
    paths.map(str::to_string).collect()
}

/// Builds the static program with the embedded page; returns its path.
pub fn program(workspace: &Workspace) -> Result<PathBuf> {
    let target = target()?;
    // TLS and the allocator contain C code.
    setup::require(workspace, &[setup::MUSL, Need::Target(target)])?;
    server::release(workspace, Some(target))
}

/// The user that the image runs as: the `USER` of the Dockerfile.
const USER: &str = "65532:65532";

/// Verifies that the program needs no other files: it runs in an otherwise empty folder, as the
/// user of the image, even if a strict umask removed the permissions of other users.
pub fn check(workspace: &Workspace) -> Result<Outcome> {
    if !tools::is_root() {
        let why = "only root can verify that the program needs no other files";
        return Ok(Outcome::Skipped(why.to_string()));
    }
    let program = program(workspace)?;
    let strict = workspace.target.join("xtask/strict");
    fs::copy(&program, &strict)?;
    set_mode(&strict, 0o750)?;
    let context = workspace.target.join("xtask/image");
    fill(workspace, &context, &strict)?;
    must(
        workspace
            .command("chroot")
            .arg(format!("--userspec={USER}"))
            .arg(&context)
            .args(["/raftwerk", "--version"]),
    )?;
    Ok(Outcome::Passed)
}

/// A Linux target for this machine's processor that needs no system libraries.
fn target() -> Result<&'static str> {
    match std::env::consts::ARCH {
        "x86_64" => Ok("x86_64-unknown-linux-musl"),
        "aarch64" => Ok("aarch64-unknown-linux-musl"),
        arch => bail!("static binaries can be built on x86_64 and aarch64, but not on {arch}"),
    }
}

/// Fills the folder that Docker sees: Dockerfile, program, and the folder that becomes `/data`. The image
/// keeps file modes, so they are set here and do not depend on the umask. (`COPY --chmod` would do
/// the same but needs BuildKit, which not every Docker has.)
fn fill(workspace: &Workspace, context: &Path, program: &Path) -> Result<()> {
    fs::create_dir_all(context.join("data"))?;
    let recipe = workspace.root.join("native/image/Dockerfile");
    for (from, name) in [(recipe.as_path(), "Dockerfile"), (program, "raftwerk")] {
        fs::copy(from, context.join(name))
            .with_context(|| format!("cannot copy {}", from.display()))?;
    }
    for (name, mode) in [(".", 0o755), ("raftwerk", 0o755), ("data", 0o700)] {
        set_mode(&context.join(name), mode)?;
    }
    Ok(())
}

#[cfg(unix)]
pub fn set_mode(path: &Path, mode: u32) -> Result<()> {
    use std::os::unix::fs::PermissionsExt;
    Ok(fs::set_permissions(path, fs::Permissions::from_mode(mode))?)
}

/// Other systems have no file modes, and Docker assigns default ones.
#[cfg(not(unix))]
pub fn set_mode(_: &Path, _: u32) -> Result<()> {
    Ok(())
}
