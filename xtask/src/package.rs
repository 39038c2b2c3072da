//! `cargo xtask package`: builds a release archive for hosts without Rust.
//!
//! It contains the binary with the embedded web UI, the documentation and the licenses. On Linux the
//! binary is statically linked.

use std::fs;
use std::path::PathBuf;

use anyhow::{Context, Result};

use crate::workspace::{Workspace, run_checked};
use crate::{bundle, image, server};

/// The files and directories that are packaged with the binary.
pub const CONTENT: [&str; 14] = [
    "README.md",
    "ARCHITECTURE.md",
    "CHANGELOG.md",
    "CONTRIBUTING.md",
    "SECURITY.md",
    "core/tests/paper/FIGURE-2.md",
    "core/tests/traps/TRAPS.md",
    "docs",
    "tests/fuzz/README.md",
    "tests/lab/FIGURES.md",
    "tests/lab/figures",
    "tests/lab/MUTATION.md",
    "LICENSE-APACHE",
    "LICENSE-MIT",
];

/// Builds the binary that the archive contains; returns its path.
pub fn binary(workspace: &Workspace) -> Result<PathBuf> {
    if cfg!(target_os = "macos") {
        server::release(workspace, None)
    } else {
        image::static_binary(workspace)
    }
}

/// Builds the archive; returns its path.
pub fn run(workspace: &Workspace) -> Result<PathBuf> {
    let is_macos = cfg!(target_os = "macos");
    let system = if is_macos { "macos" } else { "linux" };
    let binary = binary(workspace)?;
    let version = env!("CARGO_PKG_VERSION");
    let arch = std::env::consts::ARCH;
    let name = format!("raftwerk-{version}-{arch}-{system}");
    let staging = workspace.target.join("xtask/package");
    if staging.exists() {
        fs::remove_dir_all(&staging)?;
    }
    let mut files = vec![("raftwerk".to_string(), binary)];
    for entry in CONTENT {
        let path = workspace.root.join(entry);
        if path.is_dir() {
            let entries = bundle::list(&path)?.into_iter();
            files.extend(entries.map(|(file, path)| (format!("{entry}/{file}"), path)));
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
    run_checked(chmod.args(["-R", "u+rwX,go+rX,go-w"]).arg(&staging))?;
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
    run_checked(tar.arg("--directory").arg(&staging).arg(&name))?;
    Ok(archive)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::Path;

    /// Every relative link in the packaged Markdown files must point to another packaged file.
    #[test]
    fn packaged_links_resolve() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        let root = root.canonicalize().unwrap();
        let content = CONTENT.map(|name| root.join(name));
        let docs = bundle::list(&root.join("docs")).unwrap();
        let pages = content.iter().chain(docs.values());
        let mut links = 0;
        for page in pages.filter(|page| page.extension().is_some_and(|extension| extension == "md"))
        {
            let text = fs::read_to_string(page).unwrap();
            // Code blocks can contain `](` too.
            let prose: String = text.split("```").step_by(2).collect();
            let targets = prose.split("](").skip(1);
            let targets = targets.filter_map(|rest| rest.split([')', '#']).next());
            for target in targets.filter(|target| !target.is_empty() && !target.contains("://")) {
                let found = page.with_file_name(target).canonicalize();
                let found =
                    found.unwrap_or_else(|err| panic!("{}: {target}: {err}", page.display()));
                let is_packaged = content.iter().any(|part| found.starts_with(part));
                assert!(is_packaged, "{}: {target} is not packaged", page.display());
                links += 1;
            }
        }
        assert!(links > 20, "found only {links} links");
    }
}
