//! Lists the sizes and revisions of keys. Unlike a scan, it skips keys that the user may not read.

use crate::requests::{decode, decode_bytes, send};
use crate::transport::Meter;
use crate::{Bytes, Error, MAX_KEYS, Phase, Request, Transport};
use raftwerk_wire::encoding::percent_encode;
use serde::Deserialize;

const PAGE_KEYS: usize = 1_000;

#[derive(Deserialize)]
struct Page<T> {
    items: Vec<T>,
    next: Option<String>,
    restricted: bool,
}

/// A key or a folder.
#[derive(Deserialize)]
struct Name {
    key: String,
    key_base64: Option<String>,
}

#[derive(Deserialize)]
pub struct Entry {
    key: String,
    key_base64: Option<String>,
    /// The size of the value.
    pub bytes: u32,
    pub create_revision: u64,
    pub mod_revision: u64,
}

/// Visits one group's keys with a prefix, and returns whether the user may read all of them. It fails
/// after [`MAX_KEYS`].
pub async fn for_each(
    transport: &impl Transport,
    range: &str,
    prefix: &[u8],
    mut visit: impl FnMut(Bytes, &Entry),
) -> Result<bool, Error> {
    let mut meter = Meter::new(transport, Phase::Reading, None);
    let path = format!(
        "v1/browse?limit={PAGE_KEYS}&prefix={}",
        percent_encode(prefix)
    );
    let mut request = Request {
        path: path.clone(),
        range: Some(range.into()),
        body: None,
        is_write: false,
    };
    for _ in 0..MAX_KEYS / PAGE_KEYS {
        let page: Page<Entry> = decode(&send(transport, &request).await.result?)?;
        for entry in &page.items {
            visit(
                decode_bytes(&entry.key, entry.key_base64.as_deref())?,
                entry,
            );
            meter.count(0).await?;
        }
        let Some(next) = page.next else {
            return Ok(!page.restricted);
        };
        request.path = format!("{path}&next={next}");
    }
    Err(Error::TooLarge)
}

/// The first keys and folders with a prefix, and whether the user may read only part of that prefix.
pub async fn first_names(
    transport: &impl Transport,
    prefix: &[u8],
    limit: usize,
) -> Result<(Vec<Bytes>, bool), Error> {
    let prefix = percent_encode(prefix);
    let request = Request {
        path: format!("v1/browse?show=folders&limit={limit}&prefix={prefix}"),
        range: None,
        body: None,
        is_write: false,
    };
    let page: Page<Name> = decode(&send(transport, &request).await.result?)?;
    let names = page.items.iter();
    let names = names.map(|name| decode_bytes(&name.key, name.key_base64.as_deref()));
    Ok((names.collect::<Result<_, _>>()?, page.restricted))
}
