//! `top`: the busiest clients and the largest folders.

use crate::base::encoding::{argument, escape_bytes};
use crate::base::output::{Failure, Output, table};
use crate::client::ClientFlags;
use crate::client::endpoints::{Endpoints, explain_missing_route, parse_json};
use clap::{Args, value_parser};
use hyper::body::Bytes;
use hyper::http::Method;
use raftwerk_wire::encoding::percent_encode;
use raftwerk_wire::metrics::{format_size, pluralize};
use raftwerk_wire::top::{ClientLoad, DEFAULT_ROWS, FolderSize, MAX_ROWS, Top};
use serde_json::json;
use std::ffi::OsString;
use std::os::unix::ffi::OsStrExt;

pub const HELP: &str = "\
Examples:
  raftwerk top
  raftwerk top shop/    # look inside a folder

A client is a user, or an address without authentication. Its figures cover all nodes and APIs, and
rates are the mean of the last 5 seconds. Sizes count current keys and values, but not the history.
This needs the root role. See docs/operate/share.md.";

/// Flags of `top`.
#[derive(Debug, Args)]
pub struct TopFlags {
    /// Folder to look inside, such as shop/ [default: the top level].
    prefix: Option<OsString>,
    /// Show this many folders, and this many clients for each of the three measures.
    #[arg(long, value_name = "N", default_value_t = DEFAULT_ROWS as u64)]
    #[arg(value_parser = value_parser!(u64).range(1..=MAX_ROWS as u64))]
    limit: u64,
    #[command(flatten)]
    pub client_flags: ClientFlags,
}

/// `top [PREFIX]`.
pub async fn top(endpoints: &Endpoints, flags: &TopFlags) -> Result<Output, Failure> {
    let prefix = flags.prefix.as_deref().unwrap_or_default().as_bytes();
    let path = format!(
        "/v1/top?limit={}&prefix={}",
        flags.limit,
        percent_encode(prefix)
    );
    let result = endpoints.request(Method::GET, &path, Bytes::new()).await;
    let top: Top = parse_json(&result.map_err(explain_missing_route)?.1)?;
    let notes = notes(&top, prefix);
    Ok(Output {
        json: json!(top),
        plain: render(&top).into_bytes(),
        note: (!notes.is_empty()).then(|| notes.join("\n")),
    })
}

fn text(name: &str) -> String {
    escape_bytes(name.as_bytes())
}

fn render(top: &Top) -> String {
    let head = ["client", "requests/s", "written/s", "watches"];
    let clients = table(&head, top.clients.iter().map(client_row));
    // The name comes last, because a key can be much wider than a terminal.
    let head = ["size", "limit", "keys", "name"];
    let folders = table(&head, top.folders.iter().map(folder_row));
    let place = match top.prefix.as_str() {
        "" => "in total".to_string(),
        prefix => format!("with the prefix {}", text(prefix)),
    };
    let size = format_size(top.bytes);
    let keys = pluralize(top.keys, "key");
    format!("{clients}\n{folders}{size} in {keys} {place}\n")
}

fn client_row(client: &ClientLoad) -> Vec<String> {
    let kind = client.user.as_ref().map_or("address", |_| "user");
    let mut watches = client.watches.to_string();
    if let Some(limit) = client.watch_limit {
        watches += &format!(" (limit {limit} per node)");
    }
    vec![
        format!("{kind} {}", text(client.name())),
        client.requests.to_string(),
        format_size(client.written_bytes),
        watches,
    ]
}

fn folder_row(folder: &FolderSize) -> Vec<String> {
    vec![
        format_size(folder.bytes),
        folder.byte_limit.map_or_else(|| "-".into(), format_size),
        folder.keys.to_string(),
        text(&folder.name),
    ]
}

fn notes(top: &Top, prefix: &[u8]) -> Vec<String> {
    let mut notes = Vec::new();
    for node in &top.missing_nodes {
        notes.push(format!(
            "the clients of node {node} are not counted: it did not respond, or needs an upgrade"
        ));
    }
    for range in &top.missing_ranges {
        notes.push(format!(
            "the keys of {} are not counted: no replica responded",
            text(range)
        ));
    }
    let folder = [prefix, b"/"].concat();
    let is_folder = |entry: &FolderSize| entry.name.as_bytes() == folder;
    if !prefix.is_empty() && top.folders.iter().any(is_folder) {
        let folder = argument(&folder);
        notes.push(format!("to look inside the folder, pass {folder}"));
    }
    notes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_stay_on_their_line() {
        let top = Top {
            clients: vec![ClientLoad {
                user: Some("a\nb".into()),
                requests: 7,
                written_bytes: 2_048,
                watches: 3,
                watch_limit: Some(5),
                ..ClientLoad::default()
            }],
            prefix: "\t".into(),
            keys: 1,
            bytes: 9,
            folders: vec![FolderSize {
                name: "\t\u{1b}[2J/".into(),
                keys: 1,
                bytes: 9,
                ..FolderSize::default()
            }],
            ..Top::default()
        };
        let expected = r"client     requests/s  written/s  watches
user a\nb  7           2.0 KiB    3 (limit 5 per node)

size  limit  keys  name
9 B   -      1     \t\u{1b}[2J/
9 B in 1 key with the prefix \t
";
        assert_eq!(render(&top), expected);
    }
}
