//! Serves the web UI built by `cargo xtask ui`, for both nodes and `play`.
//!
//! A release build embeds it; a debug build reads `dist-dev/`. Files are precompressed and
//! served in the best encoding that the browser accepts. Files with a content hash in their name
//! are cached indefinitely; all others are revalidated with an `ETag`.
//!
//! A meta tag tells the UI who serves it: `/` opens the live cluster on a node, and the tutorial on
//! `play`.
//!
//! The content security policy restricts resources to the same origin, and scripts to the UI's own
//! files and the inline scripts of `index.html`. Only a node's page may connect to other origins.

pub(crate) mod admission;
pub(crate) mod browser;
pub mod files;
pub(crate) mod viewer;

use crate::base::output::print_line;
use axum::Router;
use axum::body::{Body, Bytes};
use axum::http::{HeaderMap, HeaderValue, StatusCode, Uri, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use files::File;
use raftwerk_net::background;
use raftwerk_net::etag::matches_tag;
use raftwerk_net::problem::ApiError;
use raftwerk_wire::problem::ErrorKind;
use sha2::{Digest, Sha256};
use std::fmt::Write;

const INDEX: &str = "index.html";

/// Content encodings and their file suffixes, best compression first. Browsers accept Brotli only
/// over HTTPS or from localhost.
const ENCODINGS: [(&str, &str); 2] = [("br", ".br"), ("gzip", ".gz")];

/// The `raftwerk-mode` meta tag values for a node and for `play`. `web/src/source/host.rs` reads the tag.
const NODE: &str = "live";
pub(crate) const PLAY: &str = "play";
/// The meta tag value for a server without a cluster.
pub(crate) const STANDALONE: &str = "playground";

const MISSING: &str = "<!doctype html><html lang=\"en\"><meta charset=\"utf-8\">\
<title>Raftwerk</title><p>This build has no web UI. For a debug build, run \
<code>cargo xtask ui --dev</code> and reload. For a release build, unset <code>RAFTWERK_NO_PAGE</code> and \
rebuild the server. The API under <code>/v1/</code> works without it.</p></html>\n";

/// Serves the web UI on every path that no other route matches. `mode` is the value of the tag.
pub fn routes(mode: &'static str) -> Router {
    Router::new().fallback_service(get(move |uri, headers| serve(uri, headers, mode)))
}

async fn serve(uri: Uri, headers: HeaderMap, mode: &'static str) -> Response {
    let path = uri.path().to_string();
    let found = background::run(move || file(&path, &headers, mode)).await;
    found.ok().flatten().unwrap_or_else(|| {
        let detail = format!("no route for {}", uri.path());
        ApiError::new(ErrorKind::NoSuchPath, detail).into_response()
    })
}

/// Serves a file of a node's web UI by URL path. Returns `None` if there is no such file.
#[must_use]
pub fn page(path: &str, headers: &HeaderMap) -> Option<Response> {
    file(path, headers, NODE)
}

/// Looks up a file in the best encoding. Precompressed copies are not served under their own names.
fn file(path: &str, headers: &HeaderMap, mode: &str) -> Option<Response> {
    let name = match path.trim_start_matches('/') {
        "" => INDEX,
        name => name,
    };
    if ENCODINGS.iter().any(|(_, suffix)| name.ends_with(suffix)) {
        return None;
    }
    // The mode tag and the security policy need a page's text, so its compressed copies are not used.
    let compressed = accepted_encodings(headers)
        .filter(|_| !name.ends_with(".html"))
        .find_map(|(coding, suffix)| Some((Some(coding), files::get(&format!("{name}{suffix}"))?)));
    match compressed.or_else(|| Some((None, files::get(name)?))) {
        Some((coding, file)) => Some(respond(name, &file, coding, headers, mode)),
        None => (name == INDEX).then(missing),
    }
}

fn missing() -> Response {
    let response_headers = [
        (header::CONTENT_TYPE, "text/html; charset=utf-8"),
        (header::CACHE_CONTROL, "no-store"),
    ];
    (StatusCode::SERVICE_UNAVAILABLE, response_headers, MISSING).into_response()
}

/// Builds the response for a file: handles `If-None-Match` and sets the caching and security
/// headers.
fn respond(
    name: &str,
    file: &File,
    coding: Option<&'static str>,
    request_headers: &HeaderMap,
    mode: &str,
) -> Response {
    let (data, hash) = if name == INDEX {
        let html = with_mode_tag(&String::from_utf8_lossy(&file.data), mode).into_bytes();
        let hash = Sha256::digest(&html);
        (Bytes::from(html), hash.into())
    } else {
        (file.data.clone(), file.version)
    };
    let entity_tag = entity_tag(&hash);
    let not_modified = request_headers
        .get_all(header::IF_NONE_MATCH)
        .iter()
        .any(|candidate| {
            candidate
                .to_str()
                .is_ok_and(|candidate| matches_tag(candidate, &entity_tag))
        });
    let mut response = if not_modified {
        StatusCode::NOT_MODIFIED.into_response()
    } else {
        Response::new(Body::from(data))
    };
    let headers = response.headers_mut();
    let fixed = HeaderValue::from_static;
    headers.insert(header::CONTENT_TYPE, fixed(mime(name)));
    headers.insert(header::VARY, fixed("accept-encoding"));
    headers.insert(header::X_CONTENT_TYPE_OPTIONS, fixed("nosniff"));
    headers.insert(header::REFERRER_POLICY, fixed("no-referrer"));
    let cache_control = if has_hash(name) {
        "public, max-age=31536000, immutable"
    } else {
        "no-cache"
    };
    headers.insert(header::CACHE_CONTROL, fixed(cache_control));
    if let Some(coding) = coding
        && !not_modified
    {
        headers.insert(header::CONTENT_ENCODING, fixed(coding));
    }
    if let Ok(entity_tag) = HeaderValue::try_from(entity_tag) {
        headers.insert(header::ETAG, entity_tag);
    }
    if name.ends_with(".html") {
        let policy = policy(&String::from_utf8_lossy(&file.data), mode);
        if let Ok(policy) = HeaderValue::try_from(policy) {
            headers.insert(header::CONTENT_SECURITY_POLICY, policy);
        }
    }
    response
}

/// Inserts the `raftwerk-mode` meta tag.
fn with_mode_tag(html: &str, mode: &str) -> String {
    let head = format!("<head><meta name=\"raftwerk-mode\" content=\"{mode}\" />");
    html.replacen("<head>", &head, 1)
}

/// Builds the content security policy, which allows the page's inline scripts by hash.
fn policy(html: &str, mode: &str) -> String {
    // The console may continue on any member. A list could name neither the members that join after
    // the page has loaded, nor IPv6 addresses.
    let connections = match mode {
        NODE => "http: https: ws: wss:",
        _ => "'self'",
    };
    let mut scripts = String::from("'self' 'wasm-unsafe-eval'");
    for script in inline_scripts(html) {
        let digest = STANDARD.encode(Sha256::digest(script.as_bytes()));
        // Writing to a string does not fail.
        let _ = write!(scripts, " 'sha256-{digest}'");
    }
    format!(
        "default-src 'none'; script-src {scripts}; style-src 'self' 'unsafe-inline'; \
         img-src 'self' data: blob:; font-src 'self'; connect-src {connections}; \
         manifest-src 'self'; base-uri 'none'; form-action 'self'; frame-ancestors 'none'"
    )
}

/// Extracts the source of each inline `<script>`.
fn inline_scripts(html: &str) -> Vec<&str> {
    let mut found = Vec::new();
    let mut rest = html;
    while let Some(start) = rest.find("<script") {
        rest = &rest[start..];
        let Some(open) = rest.find('>') else { break };
        let Some(close) = rest.find("</script>") else {
            break;
        };
        if open < close && !rest[..open].contains(" src=") {
            found.push(&rest[open + 1..close]);
        }
        rest = &rest[close + 1..];
    }
    found
}

/// The entries of `ENCODINGS` that the client accepts.
fn accepted_encodings(
    request_headers: &HeaderMap,
) -> impl Iterator<Item = (&'static str, &'static str)> {
    ENCODINGS
        .into_iter()
        .filter(|(coding, _)| accepts_encoding(request_headers, coding))
}

/// Whether `Accept-Encoding` allows the encoding `wanted`.
#[doc(hidden)]
#[must_use]
pub fn accepts_encoding(headers: &HeaderMap, wanted: &str) -> bool {
    let accepted = headers.get_all(header::ACCEPT_ENCODING).iter();
    accepted
        .filter_map(|value| value.to_str().ok())
        .any(|list| {
            list.split(',').any(|item| {
                let (coding, weight) = item.split_once(';').unwrap_or((item, "q=1"));
                let weight = weight.trim().strip_prefix(['q', 'Q']);
                let weight = weight.and_then(|weight| weight.strip_prefix('='));
                coding.trim().eq_ignore_ascii_case(wanted)
                    && weight.is_some_and(|w| w.trim().parse().is_ok_and(|w: f32| w > 0.0))
            })
        })
}

fn entity_tag(hash: &[u8]) -> String {
    let mut text = String::from("\"");
    for byte in &hash[..16] {
        // Writing to a string does not fail.
        let _ = write!(text, "{byte:02x}");
    }
    text + "\""
}

/// Whether the bundler put a content hash in the name, as in `name-0123456789abcdef.js`.
fn has_hash(name: &str) -> bool {
    let stem = name.split_once('.').map_or(name, |(stem, _)| stem);
    stem.rsplit_once('-').is_some_and(|(_, hash)| {
        hash.len() == 16 && hash.bytes().all(|byte| byte.is_ascii_hexdigit())
    })
}

fn mime(name: &str) -> &'static str {
    match name.rsplit_once('.').map_or("", |(_, suffix)| suffix) {
        "html" => "text/html; charset=utf-8",
        "js" | "mjs" => "text/javascript; charset=utf-8",
        "css" => "text/css; charset=utf-8",
        "wasm" => "application/wasm",
        "json" | "map" => "application/json",
        "svg" => "image/svg+xml",
        "png" => "image/png",
        "ico" => "image/x-icon",
        "woff2" => "font/woff2",
        "txt" | "md" => "text/plain; charset=utf-8",
        "webmanifest" => "application/manifest+json",
        _ => "application/octet-stream",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request_headers(name: header::HeaderName, value: &str) -> HeaderMap {
        let value = HeaderValue::try_from(value).unwrap();
        HeaderMap::from_iter([(name, value)])
    }

    #[test]
    fn accept_encoding_is_parsed() {
        for (value, is_accepted) in [
            ("gzip", true),
            ("br, GZIP;q=0.5", true),
            ("gzip;q=0", false),
            ("gzip; Q=0", false),
            ("gzip; Q=0.1", true),
            ("br", false),
            ("", false),
        ] {
            assert_eq!(
                accepts_encoding(&request_headers(header::ACCEPT_ENCODING, value), "gzip"),
                is_accepted,
                "{value}"
            );
        }
    }

    #[test]
    fn index_gets_the_mode_tag() {
        let page = include_str!("../../../web/index.html");
        assert!(with_mode_tag(page, PLAY).contains("\"raftwerk-mode\" content=\"play\""));
        assert!(with_mode_tag("<head></head><head>", NODE).ends_with("</head><head>"));
    }

    #[test]
    fn content_hashes_are_recognized() {
        assert!(has_hash("raftwerk_bg-2ad7a0bcba8220ce.wasm"));
        assert!(has_hash("style-a8c7f832281a39c5.css"));
        assert!(!has_hash("index.html"));
        assert!(!has_hash("a-b.js"));
    }

    #[test]
    fn csp_allows_inline_scripts_and_wasm() {
        let html = "<script src=\"a.js\"></script><script type=\"module\">let a = 1;</script>\
                    <style></style><script>b()</script>";
        assert_eq!(inline_scripts(html), ["let a = 1;", "b()"]);
        let policy = policy("<script>alert('Hello, world.');</script>", NODE);
        // The example from the Content Security Policy Level 2 specification.
        assert!(policy.contains("'sha256-qznLcsROx4GACP2dm0UCKCzCG+HiZ1guq6ZZDob/Tng='"));
        assert!(policy.contains("'wasm-unsafe-eval'"));
        assert!(inline_scripts("<script>never closed").is_empty());
    }

    #[test]
    fn matching_etag_returns_not_modified() {
        let file = File {
            data: "<p>hi".into(),
            version: [7; 32],
        };
        let first = respond("x.html", &file, None, &HeaderMap::new(), NODE);
        assert_eq!(first.status(), StatusCode::OK);
        let entity_tag = first.headers()[header::ETAG].to_str().unwrap().to_string();
        let again = respond(
            "x.html",
            &file,
            None,
            &request_headers(header::IF_NONE_MATCH, &entity_tag),
            NODE,
        );
        assert_eq!(again.status(), StatusCode::NOT_MODIFIED);
        let other = respond(
            "x.html",
            &file,
            None,
            &request_headers(header::IF_NONE_MATCH, "\"other\""),
            NODE,
        );
        assert_eq!(other.status(), StatusCode::OK);
    }

    #[test]
    fn brotli_is_preferred_over_gzip() {
        for (value, first) in [
            ("gzip, deflate, br", Some("br")),
            ("gzip, br;q=0", Some("gzip")),
            ("identity", None),
        ] {
            let request_headers = request_headers(header::ACCEPT_ENCODING, value);
            assert_eq!(
                accepted_encodings(&request_headers)
                    .next()
                    .map(|(coding, _)| coding),
                first
            );
        }
    }

    #[test]
    fn unknown_paths_and_compressed_files_are_not_served() {
        let none = HeaderMap::new();
        assert!(page("/no-such-file", &none).is_none());
        assert!(page("/index.html.gz", &none).is_none());
        assert!(page("/../Cargo.toml", &none).is_none());
        assert!(page("/", &none).is_some());
    }
}
