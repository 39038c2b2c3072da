//! Maps DNS names to the keys under `/skydns/`.
//!
//! `web.example.com` maps to all keys under `/skydns/com/example/web/` or, if there are none, to
//! that key itself. The labels `*` and `any` match every label. Invalid values are skipped.

use hickory_proto::rr::Name;
use raftwerk_kv::{KeyValue, Store};
use serde::Deserialize;
use serde_json::{Map, Value};

pub const ROOT: &str = "/skydns";

/// The maximum number of keys scanned for one query.
const MAX_SCANNED_KEYS: usize = 16_384;

/// The maximum number of values parsed for one query. More addresses would not fit in a message.
const MAX_RECORDS: usize = 4_096;

/// The longest value that is read as a record.
pub const RECORD_BYTES: usize = 4 << 10;

/// A parsed service record. As in CoreDNS, 0 selects a field's default.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct ServiceRecord {
    /// An address, or another name.
    pub host: String,
    pub port: u16,
    pub priority: u16,
    pub weight: u16,
    pub text: String,
    /// Whether it is a mail server, and so yields an MX record.
    pub mail: bool,
    pub ttl: u32,
    /// The number of leading labels to drop when its name is the target of an SRV record.
    pub targetstrip: usize,
    /// Services of different groups are not returned together.
    pub group: String,
    #[serde(skip)]
    pub key: String,
    #[serde(skip)]
    pub lease: i64,
}

/// Why a stored value is not a usable service record. The messages never quote the value, because
/// users without permission to read it see them.
#[derive(Debug, thiserror::Error)]
pub enum RecordError {
    #[error("larger than 4 KiB")]
    TooLarge,
    #[error("not a JSON object")]
    NotAnObject,
    #[error("the key is not UTF-8")]
    InvalidKey,
    #[error("a field has the wrong type or is out of range")]
    InvalidField,
    #[error("no host and no text")]
    Empty,
    #[error("the host is not an IP address or a name")]
    InvalidHost,
}

impl ServiceRecord {
    /// Parses a key's JSON value.
    pub fn read(item: &KeyValue) -> Result<ServiceRecord, RecordError> {
        if item.value.len() > RECORD_BYTES {
            return Err(RecordError::TooLarge);
        }
        // The format is defined by Go's JSON decoder, which ignores nulls and the case of field
        // names.
        let fields: Map<String, Value> =
            serde_json::from_slice(&item.value).or(Err(RecordError::NotAnObject))?;
        let fields = fields.into_iter().filter(|(_, value)| !value.is_null());
        let fields = fields.map(|(name, value)| (name.to_lowercase(), value));
        let service = serde_json::from_value(fields.collect());
        Ok(ServiceRecord {
            key: String::from_utf8(item.key.to_vec()).or(Err(RecordError::InvalidKey))?,
            lease: item.lease,
            ..service.or(Err(RecordError::InvalidField))?
        })
    }

    /// The name that resolves to this service's address. For example, the key
    /// `/skydns/com/example/web/1` gives `1.web.example.com`, or `web.example.com` if `targetstrip`
    /// is 1.
    pub fn target_name(&self) -> Option<Name> {
        let labels = self
            .key
            .strip_prefix(ROOT)?
            .rsplit('/')
            .filter(|label| !label.is_empty());
        Name::from_labels(labels.skip(self.targetstrip).map(str::as_bytes)).ok()
    }
}

/// The store key for a DNS name: `web.example.com` becomes `/skydns/com/example/web`.
#[must_use]
pub fn key_of(name: &str) -> String {
    let labels = name.rsplit('.').filter(|label| !label.is_empty());
    labels
        .fold(ROOT.to_string(), |key, label| key + "/" + label)
        .to_ascii_lowercase()
}

/// Looks up services for one query, within that query's scan limits.
pub struct Directory {
    store: Store,
    /// The services of the cluster's own nodes.
    built_in: Vec<ServiceRecord>,
    /// How many more keys the query may scan, and how many more values it may parse.
    keys_left: usize,
    records_left: usize,
    /// A search has reached a limit, so services may be missing.
    pub is_truncated: bool,
}

impl Directory {
    pub fn new(store: Store, built_in: Vec<ServiceRecord>) -> Directory {
        Directory {
            store,
            built_in,
            keys_left: MAX_SCANNED_KEYS,
            records_left: MAX_RECORDS,
            is_truncated: false,
        }
    }

    /// The services that match a name.
    pub fn find(&mut self, name: &Name) -> Vec<ServiceRecord> {
        if !self.has_domain(name) {
            return Vec::new();
        }
        let key = key_of(&name.to_ascii());
        let is_wild = |label: &str| matches!(label, "*" | "any");
        // Scan below the labels that precede the first wildcard, and filter by the rest. For the
        // name `db.*.shop.test`, that scans `/skydns/test/shop/`, and keeps
        // `/skydns/test/shop/a/db`.
        let fixed: Vec<&str> = key.split('/').take_while(|label| !is_wild(label)).collect();
        let prefix = fixed.join("/") + "/";
        let page = self.store.range(prefix.as_bytes(), None, self.keys_left);
        let mut items = page.items;
        self.keys_left -= items.len();
        // If there are no keys below the name, use the key of the name itself.
        if items.is_empty() && !page.more {
            items.extend(self.store.get(key.as_bytes()));
        }
        // A key matches if it starts with the segments of `key`, where a wildcard matches any
        // segment.
        let matches = |found: &[u8]| {
            let mut labels = found.split(|byte| *byte == b'/');
            key.split('/').all(|wanted| {
                labels
                    .next()
                    .is_some_and(|label| label == wanted.as_bytes() || is_wild(wanted))
            })
        };
        items.retain(|item| matches(&item.key));
        self.is_truncated |= page.more || items.len() > self.records_left;
        items.truncate(self.records_left);
        self.records_left -= items.len();
        let built_in = self
            .built_in
            .iter()
            .filter(|service| matches(service.key.as_bytes()));
        let stored = items
            .iter()
            .filter_map(|item| ServiceRecord::read(item).ok());
        one_group(stored.chain(built_in.cloned()).collect())
    }

    /// Whether this server has any key in the name's domain, which is its last two labels.
    pub fn has_domain(&self, name: &Name) -> bool {
        // This server is never authoritative for a top-level domain.
        if name.iter().count() < 2 {
            return false;
        }
        let key = key_of(&name.trim_to(2).to_ascii());
        // PTR records are not supported. If a stray key made this server claim a reverse lookup
        // domain, it would answer NXDOMAIN for all other addresses.
        if key == key_of("in-addr.arpa") || key == key_of("ip6.arpa") {
            return false;
        }
        // The domain of the cluster's own nodes always exists. Any other needs a key at or below
        // it.
        key == key_of(super::DOMAIN)
            || self.store.get(key.as_bytes()).is_some()
            || !self
                .store
                .range(
                    (key + "/").as_bytes(),
                    /* after */ None,
                    /* limit */ 1,
                )
                .items
                .is_empty()
    }
}

/// Applies the `group` field of service records, as CoreDNS does. If the records with the fewest
/// key segments all name the same group, records that name a different group are left out.
fn one_group(mut services: Vec<ServiceRecord>) -> Vec<ServiceRecord> {
    let depth = |service: &ServiceRecord| service.key.matches('/').count();
    let min_depth = services.iter().map(depth).min();
    let top = services
        .iter()
        .filter(|service| Some(depth(service)) == min_depth);
    let mut groups = top.map(|service| service.group.clone());
    if let Some(group) = groups.next().filter(|group| !group.is_empty())
        && groups.all(|other| other.is_empty() || other == group)
    {
        services.retain(|service| service.group.is_empty() || service.group == group);
    }
    services
}
