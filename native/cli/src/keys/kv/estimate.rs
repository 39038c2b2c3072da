//! Rejects a `del --prefix` whose undo would not work.
//!
//! The undo is an export of a past revision. So the deleted values must fit both in the history and
//! in one file.

use super::name;
use crate::base::output::{Failure, warn};
use crate::client::endpoints::{Endpoints, parse_json};
use hyper::body::Bytes;
use hyper::http::Method;
use raftwerk_bulk::{MAX_FILE_BYTES, MAX_KEYS};
use raftwerk_wire::encoding::percent_encode;
use raftwerk_wire::metrics::{format_size, pluralize};
use serde::Deserialize;

/// The error kind of the rejection.
pub const NO_UNDO: &str = "no_undo";

/// What the history needs for one delete, in addition to the key and its value.
const HISTORY_BYTES_PER_KEY: u64 = 200;

/// A delete may fill half of the history. The rest is for other clients' writes until the export.
const HISTORY_MARGIN: u64 = 2;

/// A user needs this long to notice the mistake and run the export.
const MIN_HISTORY_SECONDS: u64 = 60;

/// The indentation and punctuation of one key in an export.
const FILE_BYTES_PER_KEY: u64 = 40;

/// Allows for base64 and JSON escapes.
const FILE_EXPANSION: u64 = 2;

/// What an export adds for a line break in a value. A binary byte in a key needs less.
const FILE_BYTES_PER_ESCAPE: u64 = 8;

/// The response of `GET /v1/browse?show=size`.
#[derive(Deserialize)]
struct Measured {
    keys: u64,
    size: Size,
}

#[derive(Default, Deserialize)]
struct Size {
    bytes: u64,
    escaped_bytes: u64,
    #[serde(default)]
    leased_keys: u64,
    history_limit: Option<u64>,
    history_seconds: Option<u64>,
}

/// Fails unless an export could bring back the keys with this prefix after their deletion, except in a
/// dry run. An export skips keys with a lease, so this warns about those.
pub async fn check_undo(
    endpoints: &Endpoints,
    prefix: &[u8],
    dry_run: bool,
) -> Result<(), Failure> {
    let path = format!("/v1/browse?show=size&prefix={}", percent_encode(prefix));
    let (_, response) = endpoints.request(Method::GET, &path, Bytes::new()).await?;
    let measured: Measured = parse_json(&response).map_err(|failure| Failure {
        outcome_unknown: false,
        ..failure
    })?;
    if !dry_run && let Some(message) = rejection(prefix, &measured) {
        return Err(Failure::new(NO_UNDO, message));
    }
    if measured.size.leased_keys > 0 {
        let keys = pluralize(measured.size.leased_keys, "key");
        warn(&format!("the undo cannot bring back {keys} with a lease"));
    }
    Ok(())
}

fn rejection(prefix: &[u8], Measured { keys, size }: &Measured) -> Option<String> {
    let history_limit = size.history_limit?;
    let history_bytes = size.bytes + keys * HISTORY_BYTES_PER_KEY;
    let file_bytes = size.bytes * FILE_EXPANSION
        + size.escaped_bytes * FILE_BYTES_PER_ESCAPE
        + keys * FILE_BYTES_PER_KEY;
    let fits_in_file = *keys <= MAX_KEYS as u64 && file_bytes <= MAX_FILE_BYTES as u64;
    let obstacle = if history_bytes * HISTORY_MARGIN > history_limit {
        let limit = format_size(history_limit);
        format!("the history keeps only {limit} of recent changes")
    } else if let Some(seconds @ ..MIN_HISTORY_SECONDS) = size.history_seconds {
        format!("the history lasts only {}", pluralize(seconds, "second"))
    } else if !fits_in_file {
        let limit = format_size(MAX_FILE_BYTES as u64);
        format!("one export holds only {limit} of JSON, and {MAX_KEYS} keys")
    } else if prefix.contains(&0) {
        "`export` takes no prefix with a NUL byte".to_string()
    } else {
        return None;
    };
    let alternative = match fits_in_file {
        true => "To save the keys first, add --save-old FILE",
        false => "To keep a copy, run `raftwerk backup FILE` first",
    };
    Some(format!(
        "deleting {} ({}) with the prefix {} might be impossible to undo, because {obstacle}. \
         Nothing was deleted.\n{alternative}. To delete without an undo, add --yes",
        pluralize(*keys, "key"),
        format_size(size.bytes),
        name(prefix)
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejection_names_the_obstacle_and_a_remedy_that_works() {
        const MIB: u64 = 1 << 20;
        let reason = |prefix: &[u8], keys, bytes, history_limit| {
            let size = Size {
                bytes,
                history_limit,
                ..Size::default()
            };
            rejection(prefix, &Measured { keys, size })
        };
        assert_eq!(reason(b"p", 0, 0, None), None);
        assert_eq!(reason(b"p", 500_000, 20 * MIB, Some(512 * MIB)), None);
        for (prefix, keys, bytes, limit, obstacle, remedy) in [
            (&b"p"[..], 10, MIB, MIB, "history", "--save-old"),
            (b"p", 9_000, 90_000, MIB, "history", "--save-old"),
            (b"p", 120, 60 * MIB, 70 * MIB, "history", "backup"),
            (b"p", 120, 50 * MIB, 512 * MIB, "one export", "backup"),
            (b"p", 500_001, MIB, 512 * MIB, "one export", "backup"),
            (b"\0", 1, 1, MIB, "NUL", "--save-old"),
        ] {
            let text = reason(prefix, keys, bytes, Some(limit)).unwrap();
            for part in [obstacle, remedy, "--yes"] {
                assert!(text.contains(part), "{text}");
            }
        }
    }
}
