//! `cargo xtask package`: the server as an archive for machines without Rust.
//!
//! It contains the binary with the embedded web UI, the documentation and the licenses. On Linux the
//! binary is statically linked.

use std::fs;
use std::path::PathBuf;

use anyhow::{Context, Result};

use crate::workspace::{Workspace, must};
use crate::{bundle, image, server};

/// Files and whole folders next to the program.
pub const CONTENT: [&str; 12] = [
    "README.md",
    "ARCHITECTURE.md",
    "CONTRIBUTING.md",
    "core/tests/paper/FIGURE-2.md",
    "core/tests/traps/TRAPS.md",
    "docs",
    "fuzz/README.md",
    "lab/FIGURES.md",
    "lab/figures",
    "lab/SABOTAGE.md",
    "LICENSE-APACHE",
    "LICENSE-MIT",
];

/// Builds the archive; returns its path.
pub fn run(workspace: &Workspace) -> Result<PathBuf> {
    let is_macos = cfg!(target_os = "macos");
    let (binary, system) = if is_macos {
        (server::release(workspace, None)?, "macos")
    } else {
        (image::program(workspace)?, "linux")
    };
    let (version, arch) = (env!("CARGO_PKG_VERSION"), std::env::consts::ARCH);
    let name = format!("raftwerk-{version}-{arch}-{system}");
    let staging = workspace.target.join("xtask/package");
    if staging.exists() {
        fs::remove_dir_all(&staging)?;
    }
    let mut files = vec![("raftwerk".to_string(), binary)];
    for entry in CONTENT {
        let path = workspace.root.join(entry);
        if path.is_dir() {
            let inside = bundle::list(&path)?.into_iter();
            files.extend(inside.map(|(file, path)| (format!("{entry}/{file}"), path)));
        } else {
            files.push((entry.to_string(), path));
        }
    }
    for (file, from) in files {
        let to = staging.join(&name).join(file);
        fs::create_dir_all(to.parent().context("the file has no directory")?)?;
        fs::copy(from, to)?;
    }
    // Readable by all users, whatever the umask was.
    let mut chmod = workspace.command("chmod");
    must(chmod.args(["-R", "u+rwX,go+rX,go-w"]).arg(&staging))?;
    let directory = workspace.target.join("package");
    fs::create_dir_all(&directory)?;
    let archive = directory.join(format!("{name}.tar.gz"));
    let mut tar = workspace.command("tar");
    tar.args(["--create", "--gzip", "--file"]).arg(&archive);
    // BSD tar and GNU tar name these options differently.
    tar.args(if is_macos {
        ["--uid=0", "--gid=0"]
    } else {
        ["--owner=0", "--group=0"]
    });
    must(tar.arg("--directory").arg(&staging).arg(&name))?;
    Ok(archive)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::Path;

    /// Every link on a page of the archive leads to another file in it.
    #[test]
    fn no_link_is_dead() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        let root = root.canonicalize().unwrap();
        let content = CONTENT.map(|name| root.join(name));
        let docs = bundle::list(&root.join("docs")).unwrap();
        let pages = content.iter().chain(docs.values());
        let mut links = 0;
        for page in pages.filter(|page| page.extension().is_some_and(|end| end == "md")) {
            let text = fs::read_to_string(page).unwrap();
            let targets = text.split("](").skip(1);
            let targets = targets.filter_map(|rest| rest.split([')', '#']).next());
            for target in targets.filter(|target| !target.is_empty() && !target.contains("://")) {
                let found = page.with_file_name(target).canonicalize();
                let found =
                    found.unwrap_or_else(|why| panic!("{}: {target}: {why}", page.display()));
                let is_there = content.iter().any(|part| found.starts_with(part));
                assert!(is_there, "{}: {target} is not in it", page.display());
                links += 1;
            }
        }
        assert!(links > 20, "only {links} found");
    }
}
