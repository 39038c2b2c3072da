//! `cargo xtask image`: builds the server's Docker image.
//!
//! The image contains only a static binary, with no shell, packages or base image.
//! `docs/operate/containers.md` explains how to use it.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};

use crate::server;
use crate::setup::{self, Need};
use crate::steps::Outcome;
use crate::tools;
use crate::workspace::{Workspace, run_checked};

/// Default name of the image.
pub const TAG: &str = "raftwerk";

/// Builds the web UI, the binary that embeds it, and the image.
pub fn run(workspace: &Workspace, tag: &str) -> Result<()> {
    ensure!(
        tools::find("docker").is_some(),
        "cannot find `docker`: install it (Debian: docker.io), or copy the binary that \
         `cargo xtask image --program` builds"
    );
    build(workspace, &static_binary(workspace)?, tag)?;
    println!("image `{tag}`: docker run --rm {tag} --help");
    Ok(())
}

/// Builds an image from a binary. If it is dynamically linked, the host's shared libraries are
/// copied in.
pub fn build(workspace: &Workspace, binary: &Path, tag: &str) -> Result<()> {
    // Each image has its own build context, because two steps may run concurrently.
    let context = workspace.target.join("xtask/images").join(tag);
    write_context(workspace, &context, binary)?;
    let mut dockerfile = fs::read_to_string(context.join("Dockerfile"))?;
    for (number, library) in libraries(workspace, binary).iter().enumerate() {
        fs::copy(library, context.join(format!("library-{number}")))?;
        dockerfile += &format!("COPY library-{number} {library}\n");
    }
    fs::write(context.join("Dockerfile"), dockerfile)?;
    run_checked(
        workspace
            .command("docker")
            .args(["build", "--tag", tag])
            .arg(&context),
    )
}

/// The paths of a binary's shared libraries and dynamic loader.
fn libraries(workspace: &Workspace, binary: &Path) -> Vec<String> {
    let ldd_output = workspace.command("ldd").arg(binary).output();
    let ldd_output = ldd_output.map_or_default(|output| output.stdout);
    let ldd_output = String::from_utf8_lossy(&ldd_output);
    let paths = ldd_output
        .split_whitespace()
        .filter(|word| word.starts_with('/'));
    paths.map(str::to_string).collect()
}

/// Builds the static binary with the embedded web UI, and returns its path.
pub fn static_binary(workspace: &Workspace) -> Result<PathBuf> {
    let target = target()?;
    // TLS and the allocator contain C code.
    setup::require(workspace, &[setup::MUSL, Need::Target(target)])?;
    server::release(workspace, Some(target))
}

/// The user that the image runs as: the `USER` of the Dockerfile.
const USER: &str = "65532:65532";

/// Verifies that the binary is self-contained. It must run in an otherwise empty chroot as the
/// image's user, even if a strict umask removed the permissions for other users.
pub fn check(workspace: &Workspace) -> Result<Outcome> {
    if !tools::is_root() {
        let reason = "only root can verify that the binary is self-contained";
        return Ok(Outcome::Skipped(reason.to_string()));
    }
    let binary = static_binary(workspace)?;
    // Imitate a build under a strict umask. `write_context` must make the binary executable for the
    // image's user again.
    let restricted = workspace.target.join("xtask/strict");
    fs::copy(&binary, &restricted)?;
    set_mode(&restricted, 0o750)?;
    let context = workspace.target.join("xtask/image");
    write_context(workspace, &context, &restricted)?;
    run_checked(
        workspace
            .command("chroot")
            .arg(format!("--userspec={USER}"))
            .arg(&context)
            .args(["/raftwerk", "--version"]),
    )?;
    Ok(Outcome::Passed)
}

/// The musl target for the host architecture.
pub fn target() -> Result<&'static str> {
    match std::env::consts::ARCH {
        "x86_64" => Ok("x86_64-unknown-linux-musl"),
        "aarch64" => Ok("aarch64-unknown-linux-musl"),
        arch => bail!("static binaries can be built on x86_64 and aarch64, but not on {arch}"),
    }
}

/// Writes the build context: the Dockerfile, the binary, and the directory that becomes `/data`.
/// The image keeps file modes, so they are set explicitly. `COPY --chmod` would require BuildKit,
/// which some Docker installations lack.
fn write_context(workspace: &Workspace, context: &Path, binary: &Path) -> Result<()> {
    fs::create_dir_all(context.join("empty"))?;
    let dockerfile = fs::read_to_string(workspace.root.join("Dockerfile"))?;
    fs::write(context.join("Dockerfile"), last_stage(&dockerfile)?)?;
    fs::copy(binary, context.join("raftwerk"))
        .with_context(|| format!("cannot copy {}", binary.display()))?;
    for (name, mode) in [(".", 0o755), ("raftwerk", 0o755), ("empty", 0o700)] {
        set_mode(&context.join(name), mode)?;
    }
    Ok(())
}

/// The Dockerfile's last stage, changed to copy from the context instead of the build stage.
fn last_stage(dockerfile: &str) -> Result<String> {
    let start = dockerfile.rfind("FROM scratch");
    let start = start.context("the Dockerfile has no `FROM scratch` stage")?;
    Ok(dockerfile[start..].replace("--from=build ", ""))
}

pub fn set_mode(path: &Path, mode: u32) -> Result<()> {
    cfg_select! {
        unix => {
            use std::os::unix::fs::PermissionsExt;
            Ok(fs::set_permissions(path, fs::Permissions::from_mode(mode))?)
        }
        // Other systems have no file modes, and Docker assigns default ones.
        _ => {
            let _ = (path, mode);
            Ok(())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dockerfile_uses_the_tested_rust_version() {
        let base = concat!("FROM rust:", env!("CARGO_PKG_RUST_VERSION"), "-");
        assert!(include_str!("../../Dockerfile").contains(base));
    }

    #[test]
    fn last_stage_copies_only_files_of_the_context() {
        let stage = last_stage(include_str!("../../Dockerfile")).unwrap();
        assert!(stage.contains(&format!("USER {USER}")));
        assert!(stage.contains("COPY /raftwerk /raftwerk"));
        for copy in stage.lines().filter(|line| line.starts_with("COPY")) {
            let source = copy.rsplit(' ').nth(1).unwrap();
            assert!(["/raftwerk", "/empty"].contains(&source), "{copy}");
            assert!(!copy.contains("--from"), "{copy}");
        }
    }
}
