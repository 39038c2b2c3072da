//! `put`, `get` and `del` of one key. Keys and values are bytes, on the command line as well.

mod delete_prefix;
mod estimate;
mod list;
mod pages;
mod undo;

pub use list::{ListFlags, list};

use crate::base::encoding::{
    base64_if_binary, bytes, decode_json_bytes, escape_bytes, shell_quote,
};
use crate::base::output::{Failure, Output};
use crate::client::endpoints::{Endpoints, invalid_response, parse_json};
use crate::client::{ClientFlags, neighbor, read_mode};
use clap::Args;
use delete_prefix::delete_prefix;
use hyper::body::Bytes;
use hyper::http::Method;
use raftwerk_kv::{MAX_KEY_BYTES, MAX_VALUE_BYTES};
use raftwerk_net::client::Response;
use raftwerk_wire::client::{
    HEADER_AGE, HEADER_NODE, HEADER_REVISION, HEADER_TERM, ReadMode, WriteResult,
};
use raftwerk_wire::encoding::percent_encode;
use raftwerk_wire::problem::ErrorKind;
use serde_json::json;
use std::ffi::OsString;
use std::io::{IsTerminal, Read};
use std::path::PathBuf;

/// The maximum URL-encoded length of `--if-value`. Nodes limit the size of request headers.
const MAX_IF_VALUE: usize = 48 << 10;

/// Flags of `put`.
#[derive(Debug, Args)]
pub struct PutFlags {
    /// Key to write.
    key: OsString,
    /// Value to write, or `-` to read it from standard input.
    #[arg(allow_hyphen_values = true)]
    value: OsString,
    /// Write only if the key does not exist.
    #[arg(long, conflicts_with = "condition")]
    if_absent: bool,
    #[command(flatten)]
    condition: Condition,
    /// Also print the previous value.
    #[arg(long, conflicts_with_all = ["condition", "if_absent"])]
    prev: bool,
    /// Attach the key to this lease.
    #[arg(long, value_name = "ID", value_parser = raftwerk_wire::lease::parse_id)]
    lease: Option<i64>,
    /// Decode KEY, VALUE and --if-value as base64. Standard input is not decoded.
    #[arg(long)]
    base64: bool,
    #[command(flatten)]
    pub client_flags: ClientFlags,
}

/// Flags of `get`.
#[derive(Debug, Args)]
pub struct GetFlags {
    /// Key to read.
    key: OsString,
    /// Read consistency. `leader`, `lease`, `follower` and `quorum` are linearizable; `stale` may
    /// be out of date.
    #[arg(long, value_name = "MODE", default_value = "leader", value_parser = read_mode)]
    pub read: ReadMode,
    /// Read at this past revision.
    #[arg(long, value_name = "N")]
    revision: Option<u64>,
    /// Decode KEY as base64.
    #[arg(long)]
    base64: bool,
    #[command(flatten)]
    pub client_flags: ClientFlags,
}

/// Flags of `del`.
#[derive(Debug, Args)]
pub struct DelFlags {
    /// Key to delete.
    key: OsString,
    #[command(flatten)]
    condition: Condition,
    /// Also print the previous value.
    #[arg(long, conflicts_with = "condition")]
    prev: bool,
    /// Delete all keys that start with KEY. This is not atomic: if it is interrupted, rerun the
    /// command to delete the rest.
    #[arg(long, conflicts_with_all = ["condition", "prev"])]
    prefix: bool,
    /// With --prefix, count the keys without deleting them.
    #[arg(long, requires = "prefix")]
    dry_run: bool,
    /// With --prefix, allow an empty KEY, which matches every key.
    #[arg(long, requires = "prefix")]
    all: bool,
    /// With --prefix, allow a KEY such as `data`, which matches the folder data/ but also database/.
    #[arg(long, requires = "prefix", conflicts_with_all = ["condition", "prev"])]
    literal_prefix: bool,
    /// With --prefix, first export the keys to this new file, and stop if one of them changes.
    #[arg(long, value_name = "FILE", requires = "prefix", conflicts_with_all = ["condition", "prev"])]
    save_old: Option<PathBuf>,
    /// With --prefix, delete even if that cannot be undone, and print no undo command.
    #[arg(long, requires = "prefix", conflicts_with_all = ["condition", "prev"])]
    yes: bool,
    /// Decode KEY and --if-value as base64.
    #[arg(long)]
    base64: bool,
    #[command(flatten)]
    pub client_flags: ClientFlags,
}

/// The condition of a write.
#[derive(Debug, Args)]
#[group(id = "condition", multiple = false)]
struct Condition {
    /// Proceed only if the key was last modified at this revision. 0 requires that it does not
    /// exist.
    #[arg(long, value_name = "N")]
    if_revision: Option<u64>,
    /// Proceed only if the key has this value.
    #[arg(long, value_name = "VALUE", allow_hyphen_values = true)]
    if_value: Option<OsString>,
}

impl Condition {
    /// Formats the condition as a URL query string.
    fn query(&self, base64: bool) -> Result<String, Failure> {
        if let Some(revision) = self.if_revision {
            return Ok(format!("?if_revision={revision}"));
        }
        let Some(value) = &self.if_value else {
            return Ok(String::new());
        };
        let value = percent_encode(&bytes(value, base64)?);
        if value.len() > MAX_IF_VALUE {
            let message = "--if-value is too long for a request; use --if-revision instead";
            return Err(Failure::new("too_large", message));
        }
        Ok(format!("?if_value={value}"))
    }
}

/// `put KEY VALUE`.
pub async fn put(endpoints: &Endpoints, flags: &PutFlags) -> Result<Output, Failure> {
    crate::base::hints::warn_if_option(&flags.value);
    let key = bytes(&flags.key, flags.base64)?;
    let value = if flags.value == "-" {
        read_input()?
    } else {
        bytes(&flags.value, flags.base64)?
    };
    if value.len() > MAX_VALUE_BYTES {
        let message = format!("the value exceeds {MAX_VALUE_BYTES} bytes");
        return Err(Failure::new("too_large", message));
    }
    let mut query = match (flags.if_absent, flags.prev) {
        (true, _) => "?if_revision=0".to_string(),
        (_, true) => "?prev=true".to_string(),
        _ => flags.condition.query(flags.base64)?,
    };
    if let Some(lease) = flags.lease {
        query.push(if query.is_empty() { '?' } else { '&' });
        query.push_str(&format!("lease={lease}"));
    }
    let path = path(&key)? + &query;
    let (_, response) = endpoints
        .request(Method::PUT, &path, Bytes::from(value))
        .await?;
    let result: WriteResult = parse_json(&response)?;
    write_output(format!("revision {}", result.revision), &result, flags.prev)
}

/// `del KEY`.
pub async fn del(endpoints: &Endpoints, flags: &DelFlags) -> Result<Output, Failure> {
    let key = bytes(&flags.key, flags.base64)?;
    if flags.prefix {
        if key.is_empty() && !flags.all {
            let message = "an empty KEY matches every key; add --all to delete all keys";
            return Err(Failure::new("usage", message));
        }
        if !flags.literal_prefix {
            neighbor::check(endpoints, &key, /* reserved */ &[]).await?;
        }
        let mut output = match &flags.save_old {
            Some(file) if !flags.dry_run => {
                crate::keys::files::save_and_delete(endpoints, &key, file).await?
            }
            _ => delete_prefix(endpoints, &key, flags).await?,
        };
        if output.json["deleted"] == 0 || output.json["found"] == 0 {
            output.note = crate::base::hints::wildcard(&key);
        }
        return Ok(output);
    }
    let query = if flags.prev {
        "?prev=true".to_string()
    } else {
        flags.condition.query(flags.base64)?
    };
    let path = path(&key)? + &query;
    let (_, response) = endpoints
        .request(Method::DELETE, &path, Bytes::new())
        .await?;
    let response: WriteResult = parse_json(&response)?;
    let action = match response.deleted {
        Some(false) => "the key did not exist",
        _ => "deleted",
    };
    let summary = format!("{action}, revision {}", response.revision);
    write_output(summary, &response, flags.prev)
}

/// The output of a successful write: `summary`, and the previous value if the user has asked for it.
fn write_output(
    summary: String,
    response: &WriteResult,
    wants_previous: bool,
) -> Result<Output, Failure> {
    let mut line = summary;
    match &response.previous {
        Some(item) => {
            let value = decode_json_bytes(&item.value, item.value_base64.as_deref());
            // The write has been applied, so this error must not claim that nothing was changed.
            let value = value.map_err(|failure| Failure {
                outcome_unknown: true,
                ..failure
            })?;
            line.push_str(&format!(
                "\nprevious value, since revision {}: {}",
                item.mod_revision,
                escape_bytes(&value)
            ));
        }
        None if wants_previous => line.push_str("\nprevious value: none"),
        None => {}
    }
    Ok(Output::line(json!(response), line))
}

/// `get KEY`.
pub async fn get(endpoints: &Endpoints, flags: &GetFlags) -> Result<Output, Failure> {
    let key = bytes(&flags.key, flags.base64)?;
    let mode = flags.read;
    let mut path = format!("{}?read={}", path(&key)?, mode.name());
    if let Some(revision) = flags.revision {
        path.push_str(&format!("&revision={revision}"));
    }
    let result = endpoints.request(Method::GET, &path, Bytes::new()).await;
    let (_, response) = result.map_err(|failure| match failure.server_error {
        Some(ErrorKind::NotFound) => Failure {
            detail: format!("there is no key {}", name(&key)),
            ..failure
        },
        _ => failure,
    })?;
    let Some(revision) = numeric_header(&response, HEADER_REVISION) else {
        return Err(invalid_response("it has no revision"));
    };
    let mut json = json!({
        "key": String::from_utf8_lossy(&key),
        "value": String::from_utf8_lossy(&response.body),
        "revision": revision,
        "node": numeric_header(&response, HEADER_NODE),
        "term": numeric_header(&response, HEADER_TERM),
        "read": mode.name(),
    });
    for (field, bytes) in [("key_base64", &key[..]), ("value_base64", &response.body)] {
        if let Some(base64) = base64_if_binary(bytes) {
            json[field] = base64.into();
            json["lossy"] = true.into();
        }
    }
    let note = age(&response, mode);
    if mode == ReadMode::Stale {
        json["age_ms"] = json!(numeric_header(&response, HEADER_AGE));
    }
    let plain = format_value(&response.body, std::io::stdout().is_terminal());
    Ok(Output { json, plain, note })
}

/// On a terminal, a newline is added so that the prompt starts on its
/// own line.
fn format_value(value: &[u8], terminal: bool) -> Vec<u8> {
    let mut plain = value.to_vec();
    if terminal && !plain.ends_with(b"\n") {
        plain.push(b'\n');
    }
    plain
}

/// Describes the maximum staleness of a stale read.
fn age(response: &Response, mode: ReadMode) -> Option<String> {
    (mode == ReadMode::Stale).then(|| match numeric_header(response, HEADER_AGE) {
        Some(age) => format!("at most {age} ms old"),
        None => "possibly stale: age unknown".to_string(),
    })
}

fn numeric_header(response: &Response, name: &str) -> Option<u64> {
    response.headers.get(name)?.to_str().ok()?.parse().ok()
}

/// Quotes a key for an error message.
fn name(key: &[u8]) -> String {
    shell_quote(key).unwrap_or_else(|| format!("\"{}\"", escape_bytes(key)))
}

fn path(key: &[u8]) -> Result<String, Failure> {
    if key.is_empty() || key.len() > MAX_KEY_BYTES {
        let message = format!("a key must have 1 to {MAX_KEY_BYTES} bytes");
        return Err(Failure::new("bad_key", message));
    }
    Ok(format!("/v1/kv/{}", percent_encode(key)))
}

fn read_input() -> Result<Vec<u8>, Failure> {
    let mut value = Vec::new();
    // One byte more than allowed is enough to notice that the value is too long.
    let limit = MAX_VALUE_BYTES as u64 + 1;
    let result = std::io::stdin().lock().take(limit).read_to_end(&mut value);
    result.map_err(|err| Failure::new("input", format!("cannot read the value: {err}")))?;
    Ok(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn newline_is_added_only_on_a_terminal() {
        let piped = |value: &[u8]| format_value(value, false);
        let on_terminal = |value: &[u8]| format_value(value, true);
        assert_eq!(piped(b"Basel"), b"Basel");
        assert_eq!(on_terminal(b"Basel"), b"Basel\n");
        assert_eq!(on_terminal(b"Basel\n"), b"Basel\n");
    }
}
