//! The export format, which `docs/reference/client.md` describes.

mod parser;
mod reader;

pub use parser::{parse, parse_with_leased};

use crate::destination::{ends_within_name, partial_prefix, terminated};
use crate::escape::escape_for_file;
use crate::transport::Meter;
use crate::{
    Bytes, Error, Found, Phase, Plan, Stored, Transport, check_size, common_prefix, is_binary,
    parent_folder, read,
};
use base64::prelude::{BASE64_STANDARD, Engine};
use std::collections::BTreeMap;

/// The program that wrote a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// `raftwerk export`.
    Raftwerk,
    /// `etcdctl get -w json`.
    Etcd,
    /// `consul kv export`.
    Consul,
}

/// A parsed file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Document {
    /// The detected format.
    pub format: Format,
    /// The exported prefix. It is empty for etcd and Consul, which do not record it.
    pub prefix: Bytes,
    /// The values by key. The keys include the prefix.
    pub entries: BTreeMap<Bytes, Bytes>,
    /// The number of keys that were skipped because they had a lease.
    pub leased: usize,
}

impl Document {
    /// The longest prefix of all keys that ends in a slash, or the empty prefix.
    #[must_use]
    pub fn common_folder(&self) -> Bytes {
        let mut keys = self.entries.keys();
        let ends = keys.next().into_iter().chain(keys.next_back());
        parent_folder(common_prefix(ends)).into()
    }

    /// The exported prefix, or the common folder if the format records none.
    #[must_use]
    pub fn folder(&self) -> Bytes {
        let common = self.common_folder();
        let with_slash = terminated(&self.prefix, b'/');
        match self.format {
            Format::Etcd | Format::Consul => common,
            // The folder was exported without its slash.
            Format::Raftwerk if common.starts_with(&with_slash) => with_slash,
            Format::Raftwerk => self.prefix.clone(),
        }
    }

    /// The prefix that `to` replaces. That is the recorded one, plus the final separator of `to` if the
    /// file has that separator in its keys instead.
    #[must_use]
    pub fn replaced_by(&self, to: &[u8]) -> Bytes {
        let separator = to.last().filter(|_| !ends_within_name(to));
        let folder = separator.map(|separator| terminated(&self.prefix, *separator));
        folder
            .filter(|folder| self.entries.keys().all(|key| key.starts_with(folder)))
            .unwrap_or_else(|| self.prefix.clone())
    }
}

/// An exported prefix.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Export {
    /// The prefix that the file records.
    pub prefix: Bytes,
    /// The contents of the file.
    pub text: String,
    /// The number of keys in the file.
    pub keys: usize,
    /// The number of keys that were skipped because they have a lease.
    pub leased: usize,
}

/// Exports all keys with a prefix, reading each group at one revision.
///
/// # Errors
/// Some of the keys cannot be read, or the file would be too large to import.
pub async fn export(transport: &impl Transport, prefix: &[u8]) -> Result<Export, Error> {
    let found = read::scan(transport, prefix).await?;
    write(transport, prefix, found.keys).await
}

/// Exports the keys that had a prefix at a past revision.
///
/// # Errors
/// As for [`export`]. Also, the revision is compacted, or the prefix spans several ranges.
pub async fn export_at(
    transport: &impl Transport,
    prefix: &[u8],
    revision: u64,
) -> Result<Export, Error> {
    let found = read::scan_at(transport, prefix, revision).await?;
    write(transport, prefix, found.keys).await
}

/// Exports keys with a prefix that the caller has read, for example from a backup. It sends no request.
///
/// # Errors
/// A key lacks the prefix, or the file would be too large to import.
pub async fn export_found(
    transport: &impl Transport,
    prefix: &[u8],
    found: Found,
) -> Result<Export, Error> {
    write(transport, prefix, found.keys).await
}

/// Exports the values that a plan replaces or deletes. Importing the file brings them back.
///
/// # Errors
/// The file would be too large to import.
pub async fn export_old_values(transport: &impl Transport, plan: &Plan) -> Result<Export, Error> {
    let mut meter = Meter::new(transport, Phase::Formatting, Some(plan.changes.len()));
    let mut keys = BTreeMap::new();
    for change in &plan.changes {
        keys.extend(change.before.clone().map(|old| (change.key.clone(), old)));
        meter.count(0).await?;
    }
    let folder = parent_folder(common_prefix(keys.keys()));
    let removed = &plan.baseline.removed.folders;
    // Rolling back by pruning must not delete the unchanged keys, which the file lacks.
    let prefix = if removed.iter().any(|whole| folder.starts_with(whole)) {
        folder.to_vec()
    } else {
        partial_prefix(folder).to_vec()
    };
    write(transport, &prefix, keys).await
}

async fn write(
    transport: &impl Transport,
    prefix: &[u8],
    keys: BTreeMap<Bytes, Stored>,
) -> Result<Export, Error> {
    let mut meter = Meter::new(transport, Phase::Formatting, Some(keys.len()));
    let mut export = Export {
        prefix: prefix.into(),
        ..Export::default()
    };
    let text = &mut export.text;
    *text += &format!(
        "{{\n  \"prefix\": {},\n  \"keys\": {{",
        string(&escape_for_file(prefix))
    );
    for (key, stored) in keys {
        meter.count(key.len() + stored.value.len()).await?;
        if stored.is_leased {
            export.leased += 1;
            continue;
        }
        let name = key.strip_prefix(prefix).ok_or(Error::BadResponse)?;
        *text += if export.keys == 0 {
            "\n    "
        } else {
            ",\n    "
        };
        *text += &string(&escape_for_file(name));
        *text += ": ";
        *text += &value(&stored.value);
        export.keys += 1;
        check_size(export.keys, text.len())?;
    }
    *text += "\n  }\n}\n";
    check_size(export.keys, text.len())?;
    Ok(export)
}

fn string(text: &str) -> String {
    serde_json::to_string(text).expect("a string is valid JSON")
}

fn value(bytes: &[u8]) -> String {
    match str::from_utf8(bytes).ok().filter(|_| !is_binary(bytes)) {
        None => format!("{{\"base64\": \"{}\"}}", BASE64_STANDARD.encode(bytes)),
        // With a line of JSON per line of text, a diff of the file shows only the changed lines.
        Some(text) if text.trim_end().contains('\n') => {
            let lines = Vec::from_iter(text.split('\n').map(string));
            format!("{{\"lines\": [\n      {}\n    ]}}", lines.join(",\n      "))
        }
        Some(text) => string(text),
    }
}

#[cfg(test)]
mod tests;
