//! The `data-trunk` directives of `web/index.html`.
//!
//! Trunk and our bundler share this file, so this module parses the subset of Trunk's syntax that
//! it uses: `<link data-trunk rel="rust|css|icon|copy-file|copy-dir" href="...">`. Any other
//! directive is an error, so none is silently left in the output.

use std::ops::Range;

use anyhow::{Context, Result, bail, ensure};

/// The `rel` attribute of a directive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// The WebAssembly module.
    Rust,
    /// A style sheet. All are concatenated into one file with a content hash in its name.
    Css,
    /// The favicon, which also gets a content hash.
    Icon,
    /// A file that keeps its name.
    CopyFile,
    /// A directory whose files keep their names.
    CopyDir,
}

/// A parsed `<link data-trunk>` tag.
#[derive(Debug)]
pub struct Directive {
    /// The byte range of the tag in the HTML source.
    pub span: Range<usize>,
    pub kind: Kind,
    /// The asset's path, relative to `index.html`.
    pub href: String,
    /// The media type of an icon, if given.
    pub media_type: Option<String>,
}

/// Adds the `<meta>` tag that tells the UI how it is hosted. `web/src/source/host.rs` lists the modes.
pub fn with_mode(html: &str, mode: &str) -> Result<String> {
    ensure!(html.contains("<head>"), "index.html has no head");
    let head = format!("<head><meta name=\"raftwerk-mode\" content=\"{mode}\" />");
    Ok(html.replacen("<head>", &head, 1))
}

/// Parses all directives, in document order.
pub fn directives(html: &str) -> Result<Vec<Directive>> {
    let mut found = Vec::new();
    let mut position = 0;
    while let Some(open) = html[position..].find('<').map(|offset| position + offset) {
        let rest = &html[open..];
        // Find the end of the comment or tag. Any other `<` is text, and is skipped.
        let end = if rest.starts_with("<!--") {
            open + rest
                .find("-->")
                .context("a comment in index.html is not closed")?
                + 3
        } else if let Some(end) = tag_end(rest) {
            open + end
        } else {
            open + 1
        };
        let tag = &html[open..end];
        let attributes = if tag.starts_with("<link") {
            attributes(tag)
        } else {
            Vec::new()
        };
        if value(&attributes, "data-trunk").is_some() {
            found.push(directive(open..end, &attributes)?);
        } else if !tag.starts_with("<!--") && tag.contains("data-trunk") {
            bail!("index.html: cannot bundle {tag}");
        }
        position = end + raw_text_len(tag, &html[end..]);
    }
    Ok(found)
}

/// If `tag` opens a script or style element, returns the length of its content, in which `<` does
/// not start a tag.
fn raw_text_len(tag: &str, after: &str) -> usize {
    let close = match tag {
        tag if tag.starts_with("<script") => "</script",
        tag if tag.starts_with("<style") => "</style",
        _ => return 0,
    };
    after.find(close).unwrap_or(after.len())
}

fn directive(span: Range<usize>, attributes: &[(String, String)]) -> Result<Directive> {
    let rel = value(attributes, "rel").context("a data-trunk link without rel")?;
    let kind = match rel {
        "rust" => Kind::Rust,
        "css" => Kind::Css,
        "icon" => Kind::Icon,
        "copy-file" => Kind::CopyFile,
        "copy-dir" => Kind::CopyDir,
        other => bail!("index.html: cannot bundle rel=\"{other}\""),
    };
    let href = value(attributes, "href")
        .context("a data-trunk link without href")?
        .to_owned();
    let media_type = value(attributes, "type").map(str::to_owned);
    Ok(Directive {
        span,
        kind,
        href,
        media_type,
    })
}

fn value<'a>(attributes: &'a [(String, String)], name: &str) -> Option<&'a str> {
    attributes
        .iter()
        .find(|(key, _)| key == name)
        .map(|(_, value)| value.as_str())
}

/// The length of the tag at the start of the text, if there is one; a `>` inside quotes does not
/// end it.
fn tag_end(text: &str) -> Option<usize> {
    if !text[1..].starts_with(|c: char| c.is_ascii_alphabetic() || c == '/' || c == '!') {
        return None;
    }
    let mut quote = None;
    for (position, c) in text.char_indices() {
        match quote {
            Some(open) if c == open => quote = None,
            Some(_) => {}
            None if c == '"' || c == '\'' => quote = Some(c),
            None if c == '>' => return Some(position + 1),
            None => {}
        }
    }
    None
}

/// Parses a tag's attributes. An attribute without a value gets an empty string.
fn attributes(tag: &str) -> Vec<(String, String)> {
    let inner = tag
        .trim_start_matches('<')
        .trim_end_matches('>')
        .trim_end_matches('/');
    let mut rest = inner
        .trim_start_matches(|c: char| !c.is_whitespace())
        .trim_start();
    let mut found = Vec::new();
    // Each iteration consumes one `name`, `name=value` or `name="value"`.
    while !rest.is_empty() {
        let end = rest
            .find(|c: char| c == '=' || c.is_whitespace())
            .unwrap_or(rest.len());
        let name = rest[..end].to_owned();
        rest = rest[end..].trim_start();
        let mut value = String::new();
        if let Some(after) = rest.strip_prefix('=') {
            let after = after.trim_start();
            let quote = after.chars().next().filter(|c| *c == '"' || *c == '\'');
            let body = &after[quote.map_or(0, char::len_utf8)..];
            let end = match quote {
                Some(quote) => body.find(quote).unwrap_or(body.len()),
                None => body.find(char::is_whitespace).unwrap_or(body.len()),
            };
            value.push_str(&body[..end]);
            rest = body[end..].trim_start_matches(['"', '\'']).trim_start();
        }
        found.push((name, value));
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_directives_and_skips_comments_and_scripts() {
        let html = r#"<!doctype html><head>
            <!-- <link data-trunk rel="css" href="no.css"> -->
            <script>if (i<n) say('<link data-trunk>" it');</script>
            <link data-trunk rel="icon" href="../static/a.svg" type="image/svg+xml" />
            <link rel="stylesheet" href="plain.css">
            <link data-trunk rel=rust data-cargo-profile='wasm' href="Cargo.toml">"#;
        let found = directives(html).unwrap();
        assert_eq!(found.len(), 2);
        assert_eq!(found[0].kind, Kind::Icon);
        assert_eq!(found[0].href, "../static/a.svg");
        assert_eq!(found[0].media_type.as_deref(), Some("image/svg+xml"));
        assert_eq!(found[1].kind, Kind::Rust);
        assert_eq!(found[1].href, "Cargo.toml");
        assert!(html[found[1].span.clone()].starts_with("<link"));
        assert!(html[found[1].span.clone()].ends_with('>'));
    }

    #[test]
    fn rejects_unsupported_directives() {
        assert!(directives(r#"<link data-trunk rel="sass" href="a.scss">"#).is_err());
        assert!(directives(r#"<script data-trunk src="a.js"></script>"#).is_err());
        assert!(directives(r#"<link data-trunk rel="css">"#).is_err());
    }
}
