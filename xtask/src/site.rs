//! `cargo xtask site`: the page as a folder that any web server can hold.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};

use crate::bundle;
use crate::html;
use crate::ui::{self, Profile};
use crate::workspace::Workspace;

/// The tag that names the preview picture of a shared link.
const PREVIEW: &str = "<meta property=\"og:image\" content=\"";

/// Builds the page and makes the folder anew; returns its path. `address` is where it will be published.
pub fn run(workspace: &Workspace, address: Option<&str>) -> Result<PathBuf> {
    let address = address.map(folder_address).transpose()?;
    ui::build(workspace, Profile::Release)?;
    let site = workspace.target.join("site");
    if site.exists() {
        fs::remove_dir_all(&site)?;
    }
    make(
        &workspace.dist,
        &site,
        address.as_deref().unwrap_or_default(),
    )?;
    if address.is_none() {
        eprintln!("Shared links get a preview picture only with `cargo xtask site ADDRESS`.");
    }
    Ok(site)
}

/// The address with a `/` at its end. It has only characters that mean nothing to HTML.
fn folder_address(address: &str) -> Result<String> {
    let rest = address.strip_prefix("https://");
    let rest = rest.or(address.strip_prefix("http://")).unwrap_or_default();
    let plain = |letter: char| letter.is_alphanumeric() || "-._~%:/[]".contains(letter);
    ensure!(
        !rest.is_empty() && !rest.starts_with('/') && rest.chars().all(plain),
        "{address:?} is not the address of a folder, such as https://example.org/raftwerk/"
    );
    Ok(format!("{}/", address.trim_end_matches('/')))
}

/// Copies the page. Web servers compress files themselves, so the compressed ones stay behind.
fn make(dist: &Path, site: &Path, address: &str) -> Result<()> {
    for (name, path) in bundle::list(dist)? {
        if bundle::is_packed(&name) {
            continue;
        }
        let to = site.join(&name);
        fs::create_dir_all(to.parent().context("a file without a folder")?)?;
        if name == "index.html" {
            let page = fs::read_to_string(&path)?;
            // Those who draw previews do not resolve relative addresses.
            ensure!(page.contains(PREVIEW), "the page names no preview picture");
            let page = page.replacen(PREVIEW, &format!("{PREVIEW}{address}"), 1);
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
        let page = format!("<html><head>{PREVIEW}social.png\" />");
        fs::write(dist.join("index.html"), page).unwrap();
        make(&dist, &site, "https://example.org/a/").unwrap();
        let names: Vec<String> = bundle::list(&site).unwrap().into_keys().collect();
        assert_eq!(names, ["a-1.wasm", "index.html", "snippets/b.js"]);
        let page = fs::read_to_string(site.join("index.html")).unwrap();
        let alone = "<meta name=\"raftwerk-mode\" content=\"playground\" />";
        let preview = format!("{PREVIEW}https://example.org/a/social.png\" />");
        assert_eq!(page, format!("<html><head>{alone}{preview}"));
        fs::remove_dir_all(folder).unwrap();
    }

    #[test]
    fn the_page_names_a_preview_picture() {
        assert!(include_str!("../../web/index.html").contains(PREVIEW));
    }

    #[test]
    fn an_address_is_that_of_a_folder() {
        for address in ["https://example.org/a", "https://example.org/a/"] {
            assert_eq!(folder_address(address).unwrap(), "https://example.org/a/");
        }
        for wrong in [
            "example.org",
            "https://",
            "http:///",
            "http://a/?b",
            "http://a/\"><b",
        ] {
            assert!(folder_address(wrong).is_err(), "{wrong}");
        }
    }
}
