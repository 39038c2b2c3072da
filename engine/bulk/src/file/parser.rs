//! Parses the exports of Raftwerk, etcd and Consul.

use super::reader::Reader;
use crate::destination::join_key;
use crate::escape::quoted;
use crate::text::t;
use crate::transport::Meter;
use crate::{Bytes, Document, Error, Format, Phase, Transport, check_size, unescape_key};
use base64::prelude::{BASE64_STANDARD, Engine};
use raftwerk_kv::Limits;
use raftwerk_wire::encoding::decode_text;
use serde::Deserialize;
use serde::de::IgnoredAny;
use std::collections::{BTreeMap, BTreeSet};

const EXAMPLE: &str = r#"{"prefix": "app/", "keys": {"port": "80"}}"#;

/// Unknown fields are errors, because a misspelled `value` would otherwise empty the key.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "an entry of an etcd export")]
struct EtcdEntry {
    key: String,
    #[serde(default)]
    value: String,
    lease: Option<serde_json::Number>,
    #[serde(default, rename = "create_revision")]
    _create_revision: IgnoredAny,
    #[serde(default, rename = "mod_revision")]
    _mod_revision: IgnoredAny,
    #[serde(default, rename = "version")]
    _version: IgnoredAny,
}

#[derive(Deserialize)]
#[serde(expecting = "an entry of a Consul export")]
struct ConsulEntry {
    key: String,
    value: String,
    flags: Option<IgnoredAny>,
}

struct Entry {
    offset: usize,
    /// The key without the file's prefix.
    name: Vec<u8>,
    value: Bytes,
    is_leased: bool,
}

struct Parser<'a, T> {
    reader: Reader<'a>,
    meter: Meter<'a, T>,
    prefix: Vec<u8>,
    entries: Vec<Entry>,
}

/// Parses a file, and detects its format and encoding. It sends no requests.
///
/// # Errors
/// The file is invalid or too large.
pub async fn parse(transport: &impl Transport, file: &[u8]) -> Result<Document, Error> {
    Ok(parse_with_leased(transport, file).await?.0)
}

/// Like [`parse`], but also returns the keys that were skipped because they had a lease.
///
/// # Errors
/// The file is invalid or too large.
pub async fn parse_with_leased(
    transport: &impl Transport,
    file: &[u8],
) -> Result<(Document, BTreeSet<Bytes>), Error> {
    check_size(0, file.len())?;
    let text = decode_text(file).map_err(|err| Error::File {
        line: super::reader::line_after(err.valid_text.as_bytes()),
        cause: t!("file.encoding").into(),
    })?;
    let mut parser = Parser {
        reader: Reader::new(text.trim_start_matches('\u{feff}')),
        meter: Meter::new(transport, Phase::Parsing, None),
        prefix: Vec::new(),
        entries: Vec::new(),
    };
    let format = match parser.reader.peek() {
        Some('{') => parser.fields().await?,
        Some('[') => {
            parser.entries(Format::Consul).await?;
            Format::Consul
        }
        Some(_) => return Err(parser.reader.unexpected(expected_format())),
        None => return Err(parser.reader.error_at(0, t!("file.empty"))),
    };
    if parser.reader.peek().is_some() {
        return Err(parser.reader.unexpected(t!("file.trailing_text")));
    }
    parser.finish(format).await
}

fn expected_format() -> String {
    t!("file.format", example = EXAMPLE)
}

impl<T: Transport> Parser<'_, T> {
    /// Parses the top-level object, whose fields may come in any order.
    async fn fields(&mut self) -> Result<Format, Error> {
        let mut format = None;
        let mut seen = BTreeMap::new();
        let mut count = 0_u64;
        self.reader.consume('{')?;
        while self.reader.next_member('}')? {
            let offset = self.reader.offset;
            let name = self.reader.name()?;
            if let Some(first) = seen.insert(name.clone(), offset) {
                return Err(self.duplicate(name.as_bytes(), first, offset));
            }
            let format = *format.get_or_insert(match &*name {
                "prefix" | "keys" => Format::Raftwerk,
                _ => Format::Etcd,
            });
            match (format, &*name) {
                (Format::Raftwerk, "prefix") => {
                    self.prefix = unescape_key(&self.reader.value::<String>()?)
                }
                (Format::Raftwerk, "keys") | (Format::Etcd, "kvs") => self.entries(format).await?,
                (Format::Etcd, "header") => _ = self.reader.value::<IgnoredAny>()?,
                (Format::Etcd, "count") => count = self.reader.value()?,
                (Format::Etcd, "more") => {
                    if self.reader.value()? {
                        return Err(self.reader.error(t!("file.incomplete")));
                    }
                }
                _ => {
                    let name = quoted(name.as_bytes());
                    return Err(self.reader.error(t!(
                        "file.field",
                        name,
                        expected = expected_format()
                    )));
                }
            }
        }
        match format {
            Some(format) if seen.contains_key("keys") || seen.contains_key("kvs") => Ok(format),
            _ if count > 0 => Err(self.reader.error(t!("file.incomplete"))),
            // etcdctl prints only the header if no key matches.
            _ if seen.contains_key("header") => Ok(Format::Etcd),
            _ => Err(self.reader.error(expected_format())),
        }
    }

    async fn entries(&mut self, format: Format) -> Result<(), Error> {
        let [open, close] = if format == Format::Raftwerk {
            ['{', '}']
        } else {
            ['[', ']']
        };
        self.reader.consume(open)?;
        while self.reader.next_member(close)? {
            let offset = self.reader.offset;
            let mut is_leased = false;
            let (name, value) = match format {
                Format::Raftwerk => {
                    let name = unescape_key(&self.reader.name()?);
                    let value = self.value(&name).await?;
                    (name, value)
                }
                Format::Etcd => {
                    let entry: EtcdEntry = self.reader.value()?;
                    is_leased = entry.lease.is_some_and(|id| id.as_u64() != Some(0));
                    (
                        self.base64(offset, &entry.key)?,
                        self.base64(offset, &entry.value)?,
                    )
                }
                Format::Consul => {
                    let entry: ConsulEntry = self.reader.value()?;
                    // Any other list of keys and values is unlikely to use base64.
                    if entry.flags.is_none() {
                        return Err(self.reader.error_at(offset, t!("file.no_flags")));
                    }
                    (entry.key.into_bytes(), self.base64(offset, &entry.value)?)
                }
            };
            if value.len() > Limits::MAX.value_bytes {
                return Err(self
                    .reader
                    .error_at(offset, Error::value_size(&name, value.len())));
            }
            self.entries.push(Entry {
                offset,
                name,
                value: value.into(),
                is_leased,
            });
            check_size(self.entries.len(), 0)?;
            self.meter.count(self.reader.offset - offset).await?;
        }
        Ok(())
    }

    /// Parses a string, `{"lines": [...]}` or `{"base64": "..."}`.
    async fn value(&mut self, key: &[u8]) -> Result<Vec<u8>, Error> {
        const REPORT_LINES: usize = 1_024;
        let invalid = |reader: &Reader| reader.unexpected(t!("file.value", key = quoted(key)));
        match self.reader.peek() {
            Some('"') | None => return self.reader.value().map(String::into_bytes),
            Some('{') => self.reader.consume('{')?,
            Some(_) => return Err(invalid(&self.reader)),
        }
        if !self.reader.next_member('}')? {
            return Err(invalid(&self.reader));
        }
        let value = match &*self.reader.name()? {
            "base64" => {
                let text: String = self.reader.value()?;
                self.base64(self.reader.offset, &text)?
            }
            "lines" => {
                let mut text = String::new();
                let mut lines = 0;
                self.reader.consume('[')?;
                while self.reader.next_member(']')? {
                    text += &self.reader.value::<String>()?;
                    text.push('\n');
                    lines += 1;
                    if lines % REPORT_LINES == 0 {
                        self.meter.report(self.entries.len()).await?;
                    }
                }
                text.pop();
                text.into_bytes()
            }
            _ => return Err(invalid(&self.reader)),
        };
        self.reader.consume('}')?;
        Ok(value)
    }

    fn base64(&self, offset: usize, text: &str) -> Result<Vec<u8>, Error> {
        BASE64_STANDARD.decode(text).map_err(|_| {
            self.reader
                .error_at(offset, t!("file.base64", text = quoted(text.as_bytes())))
        })
    }

    fn duplicate(&self, key: &[u8], first: usize, second: usize) -> Error {
        let line = self.reader.line_at(first);
        self.reader
            .error_at(second, t!("file.duplicate", key = quoted(key), line))
    }

    /// Adds the prefix to the keys, and checks them.
    async fn finish(mut self, format: Format) -> Result<(Document, BTreeSet<Bytes>), Error> {
        let mut entries = BTreeMap::new();
        let mut leased = BTreeSet::new();
        let mut bytes = 0;
        self.meter.report(0).await?;
        for entry in &self.entries {
            let key = join_key(&self.prefix, &entry.name)
                .map_err(|err| self.reader.error_at(entry.offset, err))?;
            bytes += key.len() + entry.value.len();
            check_size(0, bytes)?;
            self.meter.count(key.len()).await?;
            let is_duplicate = if entry.is_leased {
                entries.contains_key(&key) || !leased.insert(key)
            } else {
                leased.contains(&key) || entries.insert(key, entry.value.clone()).is_some()
            };
            if is_duplicate {
                let first = self.entries.iter().find(|other| other.name == entry.name);
                return Err(self.duplicate(
                    &entry.name,
                    first.unwrap_or(entry).offset,
                    entry.offset,
                ));
            }
        }
        let document = Document {
            format,
            prefix: self.prefix.into(),
            entries,
            leased: leased.len(),
        };
        Ok((document, leased))
    }
}
