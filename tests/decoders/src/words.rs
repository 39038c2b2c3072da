//! Fuzz targets for short text inputs: request headers, command-line flags, data file names, and
//! node positions in the web UI's URL.

use crate::layout::Layout;
use crate::meter::with_memory_limit;
use http::{HeaderMap, HeaderName, HeaderValue, Method, header};
use raftwerk_api::session;
use raftwerk_cli::cli::{cluster_id, member};
use raftwerk_cli::ui::accepts_encoding;
use raftwerk_disk::snapshots::directory::{active_name, parse, staged_name};
use raftwerk_disk::wal::{segment_name, segment_number};
use raftwerk_net::client;
use raftwerk_net::etag::matches_tag;
use raftwerk_net::guard::{Guard, is_local, same_origin};
use std::net::Ipv4Addr;

/// The allocation limit, as a multiple of the input size.
const MAX_EXPANSION: usize = 64;

/// Parses `name: value` lines, skipping those that an HTTP server would have rejected.
fn parse_headers(bytes: &[u8]) -> HeaderMap {
    let mut headers = HeaderMap::new();
    for line in bytes.split(|byte| *byte == b'\n').take(32) {
        let mut parts = line.splitn(2, |byte| *byte == b':');
        let name = parts.next();
        let value = parts.next().map(<[u8]>::trim_ascii);
        let name = name.and_then(|name| HeaderName::from_bytes(name).ok());
        let value = value.and_then(|value| HeaderValue::from_bytes(value).ok());
        if let (Some(name), Some(value)) = (name, value) {
            headers.append(name, value);
        }
    }
    headers
}

/// Request headers: the origin check, sessions, `Accept-Encoding` and `If-None-Match`.
pub fn header(bytes: &[u8]) -> bool {
    let headers = parse_headers(bytes);
    let text = |name| {
        let value = headers.get(name).map(|value| value.to_str().unwrap_or(""));
        value.unwrap_or("")
    };
    let host = text(header::HOST);
    let origin = text(header::ORIGIN);
    // A server that listens on localhost, with no other names allowed.
    let guard = Guard::new(Ipv4Addr::LOCALHOST.into(), []);
    // Run every header parser under the memory limit. The results of the first two are not checked.
    let (parsed_session, is_allowed) = with_memory_limit(bytes, MAX_EXPANSION, |_| {
        let if_none_match = text(header::IF_NONE_MATCH);
        _ = (
            accepts_encoding(&headers, "gzip"),
            matches_tag(if_none_match, "\"tag\""),
        );
        (
            // `None` if the session headers are invalid, and `Some(None)` if they are absent.
            session(&headers).ok(),
            guard.check(&Method::PUT, &headers).is_ok(),
        )
    });
    // The guard may allow a request only if it is addressed to this machine, and is not
    // cross-origin, however its headers are spelled. A missing header passes: the guard protects
    // against web pages, and a browser always sends both headers with a PUT.
    let is_local_host = headers.get(header::HOST).is_none() || is_local(host);
    let is_same_origin = headers.get(header::ORIGIN).is_none() || same_origin(origin, Some(host));
    assert!(
        !is_allowed || (is_local_host && is_same_origin),
        "{host:?} {origin:?}"
    );
    if let Some(Some(request_id)) = parsed_session {
        assert!(request_id.session > 0 && request_id.sequence > 0);
    }
    is_allowed && parsed_session.is_some()
}

/// Flag values: a cluster ID, a member and an endpoint.
pub fn flag(bytes: &[u8]) -> bool {
    let Ok(text) = std::str::from_utf8(bytes) else {
        return false;
    };
    let cluster = with_memory_limit(bytes, MAX_EXPANSION, |_| cluster_id(text));
    if let Ok(id) = &cluster {
        assert_eq!(cluster_id(&format!("{:x}", id.0)).ok().as_ref(), Some(id));
    }
    let parsed_member = with_memory_limit(bytes, MAX_EXPANSION, |_| member(text));
    if let Ok((id, url)) = &parsed_member {
        assert_eq!(
            member(&format!("{id}={url}")).ok(),
            Some((*id, url.clone()))
        );
    }
    let endpoint = with_memory_limit(bytes, MAX_EXPANSION, |_| client::check(text));
    if endpoint.is_ok() {
        assert!(text.len() > "http://".len());
    }
    cluster.is_ok() | parsed_member.is_ok() | endpoint.is_ok()
}

/// A WAL or snapshot file name. An accepted name must be the canonical one for its file.
pub fn name(bytes: &[u8]) -> bool {
    let Ok(text) = std::str::from_utf8(bytes) else {
        return false;
    };
    let found = with_memory_limit(bytes, MAX_EXPANSION, |_| {
        let snapshot = |kind| parse(text, kind);
        (segment_number(text), snapshot(".snap"), snapshot(".staged"))
    });
    // At most one parser may accept the name: as a WAL file, a snapshot, or a staged snapshot.
    let canonical = match found {
        (Some(first_record), None, None) => segment_name(first_record),
        (None, Some(last_entry), None) => active_name(last_entry),
        (None, None, Some(last_entry)) => staged_name(last_entry),
        (None, None, None) => return false,
        more => panic!("{text:?} names several files: {more:?}"),
    };
    assert_eq!(canonical, text);
    true
}

/// Node positions, as stored in the web UI's URL.
pub fn places(bytes: &[u8]) -> bool {
    let Ok(text) = std::str::from_utf8(bytes) else {
        return false;
    };
    let layout = with_memory_limit(bytes, MAX_EXPANSION, |_| Layout::parse(text));
    assert_eq!(Layout::parse(&layout.to_text()), layout);
    // Parsing never fails, but skips invalid positions. Without any, all nodes stay on the default
    // ring, which counts as a rejected input.
    !layout.is_ring()
}
