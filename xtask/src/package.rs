//! `cargo xtask package`: the server as an archive for machines without Rust.
//!
//! It contains the static program with the embedded page, which needs no system libraries, the
//! documentation with working relative links, and the licenses.

use std::fs;
use std::path::PathBuf;

use anyhow::{Context, Result};

use crate::image;
use crate::workspace::{Workspace, must};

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
    let program = image::program(workspace)?;
    let (version, arch) = (env!("CARGO_PKG_VERSION"), std::env::consts::ARCH);
    let name = format!("raftwerk-{version}-{arch}-linux");
    let folder = workspace.target.join("package");
    fs::create_dir_all(&folder)?;
    let archive = folder.join(format!("{name}.tar.gz"));
    let mut tar = workspace.command("tar");
    tar.args(["--create", "--gzip", "--file"]).arg(&archive);
    // Readable for all users, whatever the umask was.
    tar.args(["--owner=0", "--group=0", "--mode=u+rwX,go+rX,go-w"]);
    tar.arg(format!("--transform=s,^,{name}/,"));
    tar.arg("--directory").arg(&workspace.root).args(CONTENT);
    let place = program.parent().context("the program lies in a folder")?;
    must(tar.arg("--directory").arg(place).arg("raftwerk"))?;
    Ok(archive)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bundle;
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
