//! `cargo xtask site`: builds the playground as a static site.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};

use crate::bundle;
use crate::html;
use crate::ui::{self, Profile};
use crate::workspace::Workspace;

/// The start of the tag that names the link preview image.
const PREVIEW: &str = "<meta property=\"og:image\" content=\"";

/// Builds the site into an empty directory, and returns its path. `url` is where it will be published.
pub fn run(workspace: &Workspace, url: Option<&str>) -> Result<PathBuf> {
    let url = url.map(base_url).transpose()?;
    ui::build(workspace, Profile::Release)?;
    let site = workspace.target.join("site");
    if site.exists() {
        fs::remove_dir_all(&site)?;
    }
    copy_site(&workspace.dist, &site, url.as_deref().unwrap_or_default())?;
    if url.is_none() {
        eprintln!("Shared links get a preview image only with `cargo xtask site URL`.");
    }
    Ok(site)
}

/// Validates the site's URL, and adds a trailing `/`. It may contain only characters that need no
/// HTML escaping.
fn base_url(url: &str) -> Result<String> {
    let rest = url.strip_prefix("https://");
    let rest = rest.or(url.strip_prefix("http://")).unwrap_or_default();
    let is_safe = |c: char| c.is_alphanumeric() || "-._~%:/[]".contains(c);
    ensure!(
        !rest.is_empty() && !rest.starts_with('/') && rest.chars().all(is_safe),
        "{url:?} is not a valid base URL, such as https://example.org/raftwerk/"
    );
    Ok(format!("{}/", url.trim_end_matches('/')))
}

/// Copies the bundle, except for precompressed files, because static hosts compress files themselves.
fn copy_site(dist: &Path, site: &Path, url: &str) -> Result<()> {
    for (name, path) in bundle::list(dist)? {
        if bundle::is_compressed(&name) {
            continue;
        }
        let to = site.join(&name);
        fs::create_dir_all(to.parent().context("the file has no parent directory")?)?;
        if name == "index.html" {
            let page = fs::read_to_string(&path)?;
            // Link preview crawlers do not resolve relative URLs.
            ensure!(page.contains(PREVIEW), "index.html has no preview image");
            let page = page.replacen(PREVIEW, &format!("{PREVIEW}{url}"), 1);
            // There is no cluster behind a static site, so the UI must not try to connect to one.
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
    fn site_is_in_playground_mode() {
        let dir = std::env::temp_dir().join(format!("raftwerk-site-{}", std::process::id()));
        let dist = dir.join("dist");
        let site = dir.join("site");
        fs::create_dir_all(dist.join("snippets")).unwrap();
        for name in ["a-1.wasm", "a-1.wasm.gz", "a-1.wasm.br", "snippets/b.js"] {
            fs::write(dist.join(name), name).unwrap();
        }
        let page = format!("<html><head>{PREVIEW}social.png\" />");
        fs::write(dist.join("index.html"), page).unwrap();
        copy_site(&dist, &site, "https://example.org/a/").unwrap();
        let names: Vec<String> = bundle::list(&site).unwrap().into_keys().collect();
        assert_eq!(names, ["a-1.wasm", "index.html", "snippets/b.js"]);
        let page = fs::read_to_string(site.join("index.html")).unwrap();
        let mode_tag = "<meta name=\"raftwerk-mode\" content=\"playground\" />";
        let preview = format!("{PREVIEW}https://example.org/a/social.png\" />");
        assert_eq!(page, format!("<html><head>{mode_tag}{preview}"));
        fs::remove_dir_all(dir).unwrap();
    }

    #[test]
    fn index_has_preview_tag() {
        assert!(include_str!("../../web/index.html").contains(PREVIEW));
    }

    #[test]
    fn base_url_is_validated_and_normalized() {
        for url in ["https://example.org/a", "https://example.org/a/"] {
            assert_eq!(base_url(url).unwrap(), "https://example.org/a/");
        }
        for invalid in [
            "example.org",
            "https://",
            "http:///",
            "http://a/?b",
            "http://a/\"><b",
        ] {
            assert!(base_url(invalid).is_err(), "{invalid}");
        }
    }
}
