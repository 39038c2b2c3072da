//! `list`: keys in order.

use super::age;
use super::pages::Pages;
use crate::base::encoding::{bytes, decode_json_bytes, escape_bytes};
use crate::base::hints;
use crate::base::output::{Failure, Output, StreamedArray, emit_bytes};
use crate::client::endpoints::Endpoints;
use crate::client::{ClientFlags, read_mode};
use clap::{ArgGroup, Args};
use raftwerk_wire::client::{Item, ListPage, ReadMode};
use raftwerk_wire::encoding::percent_encode;
use serde_json::{Value, json};
use std::ffi::OsString;
use std::io::IsTerminal;

/// On a terminal, values are truncated to this many characters.
const MAX_TERMINAL_CHARS: usize = 200;

/// Flags of `list`.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("bytes").args(["prefix", "after"]).multiple(true))]
pub struct ListFlags {
    /// List only keys with this prefix.
    #[arg(default_value = "")]
    prefix: OsString,
    /// Maximum number of keys to print [default: all].
    #[arg(long, value_name = "N")]
    limit: Option<u64>,
    /// Print all keys, which is the default.
    #[arg(long, conflicts_with = "limit")]
    all: bool,
    /// Fetch the next page, using the cursor printed after the previous page.
    #[arg(long, value_name = "CURSOR", conflicts_with = "after")]
    next: Option<String>,
    /// Start after this key.
    #[arg(long, value_name = "KEY", allow_hyphen_values = true)]
    after: Option<OsString>,
    /// Read at this past revision.
    #[arg(long, value_name = "N")]
    revision: Option<u64>,
    /// Print keys without values.
    #[arg(long)]
    keys: bool,
    /// Read consistency; see `raftwerk help get`.
    #[arg(long, value_name = "MODE", default_value = "leader", value_parser = read_mode)]
    read: ReadMode,
    /// Decode PREFIX and --after as base64.
    #[arg(long, requires = "bytes")]
    base64: bool,
    #[command(flatten)]
    pub client_flags: ClientFlags,
}

/// `list PREFIX`.
pub async fn list(
    endpoints: &Endpoints,
    flags: &ListFlags,
    items: &mut StreamedArray,
) -> Result<Output, Failure> {
    let prefix = bytes(&flags.prefix, flags.base64)?;
    let path = format!(
        "/v1/kv?prefix={}&read={}&keys_only={}",
        percent_encode(&prefix),
        flags.read.name(),
        flags.keys
    );
    let position = match (&flags.next, &flags.after) {
        (Some(next), _) => format!("&next={}", percent_encode(next.as_bytes())),
        (_, Some(after)) => format!("&after={}", percent_encode(&bytes(after, flags.base64)?)),
        _ => String::new(),
    };
    // JSON output has both forms of a binary value.
    let endpoints = match flags.client_flags.json {
        true => endpoints,
        false => &endpoints.accepting_base64(),
    };
    let mut pages = Pages::new(endpoints, path, position, flags.revision);
    let mut remaining = flags.limit.unwrap_or(u64::MAX);
    let (mut page, response) = pages.next(remaining).await?;
    let mut notes = Vec::from_iter(age(&response, flags.read));
    notes.extend(hints::wildcard(&prefix).filter(|_| page.items.is_empty()));
    loop {
        let has_reader = match flags.client_flags.json {
            true => items.extend(page.items.iter().map(|item| to_json(item, flags)))?,
            false => emit_bytes(to_text(&page, flags)?.as_bytes())?,
        };
        if !has_reader {
            return Ok(Output::default());
        }
        remaining = remaining.saturating_sub(page.items.len() as u64);
        if !page.more || remaining == 0 {
            break;
        }
        (page, _) = pages.next(remaining).await?;
    }
    // A cursor needs no quotes in a shell.
    notes.extend(
        page.next
            .iter()
            .map(|next| format!("more follow: --next {next}")),
    );
    page.items.clear();
    Ok(Output {
        json: json!(page),
        plain: Vec::new(),
        note: (!notes.is_empty()).then(|| notes.join("\n")),
    })
}

fn to_text(page: &ListPage, flags: &ListFlags) -> Result<String, Failure> {
    let max_chars = if std::io::stdout().is_terminal() {
        MAX_TERMINAL_CHARS
    } else {
        usize::MAX
    };
    let mut plain = String::new();
    for item in &page.items {
        plain.push_str(&escape_bytes(&key(item)?));
        if !flags.keys {
            let value = decode_json_bytes(&item.value, item.value_base64.as_deref())?;
            plain.push('\t');
            plain.push_str(&truncate(escape_bytes(&value), max_chars, value.len()));
        }
        plain.push('\n');
    }
    Ok(plain)
}

fn to_json(item: &Item, flags: &ListFlags) -> Value {
    let mut json = json!(item);
    if flags.keys
        && let Some(fields) = json.as_object_mut()
    {
        fields.retain(|field, _| !matches!(field.as_str(), "value" | "value_base64"));
    }
    json
}

/// Decodes an item's key.
pub(super) fn key(item: &Item) -> Result<Vec<u8>, Failure> {
    decode_json_bytes(&item.key, item.key_base64.as_deref())
}

/// Truncates a value to `max_chars` characters and appends its full size in `bytes`.
fn truncate(text: String, max_chars: usize, bytes: usize) -> String {
    // Output to a pipe has no limit, and should not pay for decoding every character.
    if text.len() <= max_chars {
        return text;
    }
    match text.char_indices().nth(max_chars) {
        Some((end, _)) => format!("{}... ({bytes} bytes)", &text[..end]),
        None => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_truncated_at_a_char_boundary() {
        for max_chars in [3, 5, 6, usize::MAX] {
            assert_eq!(truncate("äöü".to_string(), max_chars, 6), "äöü");
        }
        assert_eq!(truncate("abc".to_string(), 2, 3), "ab... (3 bytes)");
        assert_eq!(truncate("äöü".to_string(), 2, 6), "äö... (6 bytes)");
    }
}
