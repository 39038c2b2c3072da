//! `cargo xtask site`: the page as a folder that any web server can hold.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use crate::bundle;
use crate::html;
use crate::ui::{self, Profile};
use crate::workspace::Workspace;

/// Builds the page and makes the folder anew; returns its path.
pub fn run(workspace: &Workspace) -> Result<PathBuf> {
    ui::build(workspace, Profile::Small)?;
    let site = workspace.target.join("site");
    if site.exists() {
        fs::remove_dir_all(&site)?;
    }
    make(&workspace.dist, &site)?;
    Ok(site)
}

/// Copies the page. Web servers compress files themselves, so the compressed ones stay behind.
fn make(dist: &Path, site: &Path) -> Result<()> {
    for (name, path) in bundle::list(dist)? {
        if bundle::is_packed(&name) {
            continue;
        }
        let to = site.join(&name);
        fs::create_dir_all(to.parent().context("a file without a folder")?)?;
        if name == "index.html" {
            let page = fs::read_to_string(&path)?;
            // No cluster serves it, so it must not ask for one.
            fs::write(&to, html::with_mode(&page, "playground")?)?;
        } else {
            fs::copy(&path, &to)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_holds_the_page_and_says_that_no_cluster_serves_it() {
        let folder = std::env::temp_dir().join(format!("raftwerk-site-{}", std::process::id()));
        let (dist, site) = (folder.join("dist"), folder.join("site"));
        fs::create_dir_all(dist.join("snippets")).unwrap();
        for name in ["a-1.wasm", "a-1.wasm.gz", "a-1.wasm.br", "snippets/b.js"] {
            fs::write(dist.join(name), name).unwrap();
        }
        fs::write(dist.join("index.html"), "<html><head><title>").unwrap();
        make(&dist, &site).unwrap();
        let names: Vec<String> = bundle::list(&site).unwrap().into_keys().collect();
        assert_eq!(names, ["a-1.wasm", "index.html", "snippets/b.js"]);
        let page = fs::read_to_string(site.join("index.html")).unwrap();
        let alone = "<meta name=\"raftwerk-mode\" content=\"playground\" />";
        assert_eq!(page, format!("<html><head>{alone}<title>"));
        fs::remove_dir_all(folder).unwrap();
    }
}
