//! Maps DNS names to the keys under `/skydns/`.
//!
//! `web.example.com` maps to all keys under `/skydns/com/example/web/` or, if there are none, to
//! that key itself. The labels `*` and `any` match every label. Invalid values are skipped.

use hickory_proto::rr::Name;
use raftwerk_kv::{KeyValue, Store};
use serde::Deserialize;
use serde_json::{Map, Value};

pub const ROOT: &str = "/skydns";

/// The maximum number of values parsed for one name. More addresses would not fit in a message.
pub const MAX_RECORDS: usize = 4_096;

/// A search may scan this many keys for each value that it may parse. A wildcard skips some.
const KEYS_PER_RECORD: usize = 4;

/// The top-level names of private networks (RFC 6762, appendix G), and a common default of routers.
#[rustfmt::skip]
const PRIVATE_DOMAINS: [&str; 7] = [
    "corp", "home", "internal", "intranet", "lan", "localdomain", "private",
];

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
#[derive(Clone)]
pub struct Directory {
    store: Store,
    /// The services of the cluster's own nodes.
    built_in: Vec<ServiceRecord>,
    /// Selects the keys that a limited search reads, and the service that is listed first.
    rotation: usize,
    /// The limit on parsed values.
    pub max_records: usize,
    /// How many more keys the query may scan, and how many more values it may parse.
    keys_left: usize,
    records_left: usize,
    /// A search has reached a limit, so services may be missing.
    pub is_truncated: bool,
    /// A service has named a group, so a missing service may exclude those that were found.
    pub has_groups: bool,
}

impl Directory {
    pub fn new(store: Store, built_in: Vec<ServiceRecord>, rotation: usize) -> Directory {
        Directory {
            store,
            built_in,
            rotation,
            max_records: MAX_RECORDS,
            keys_left: MAX_RECORDS * KEYS_PER_RECORD,
            records_left: MAX_RECORDS,
            is_truncated: false,
            has_groups: false,
        }
    }

    /// Lets the following searches parse `max_records` values in total.
    pub fn reset_limit(&mut self, max_records: usize) {
        self.max_records = max_records;
        self.records_left = max_records;
        self.keys_left = max_records * KEYS_PER_RECORD;
        self.is_truncated = false;
    }

    /// The services that match a name.
    pub fn find(&mut self, name: &Name) -> Vec<ServiceRecord> {
        if self.domain_of(name).is_none() {
            return Vec::new();
        }
        let key = key_of(&name.to_ascii());
        let is_wild = |label: &str| matches!(label, "*" | "any");
        // Scan below the labels that precede the first wildcard, and filter by the rest. For the
        // name `db.*.shop.test`, that scans `/skydns/test/shop/`, and keeps
        // `/skydns/test/shop/a/db`.
        let fixed: Vec<&str> = key.split('/').take_while(|label| !is_wild(label)).collect();
        let prefix = fixed.join("/") + "/";
        let (mut items, count) =
            self.store
                .range_wrapping(prefix.as_bytes(), self.rotation, self.keys_left);
        self.is_truncated |= items.len() < count;
        self.keys_left -= items.len();
        // If there are no keys below the name, use the key of the name itself.
        if count == 0 {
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
        self.is_truncated |= items.len() > self.records_left;
        items.truncate(self.records_left);
        self.records_left -= items.len();
        // Rotating the keys would favor a service that follows many invalid or unmatched ones.
        items.sort_by(|a, b| a.key.cmp(&b.key));
        let built_in = self
            .built_in
            .iter()
            .filter(|service| matches(service.key.as_bytes()));
        let stored = items
            .iter()
            .filter_map(|item| ServiceRecord::read(item).ok());
        let services = Vec::from_iter(stored.chain(built_in.cloned()));
        self.has_groups |= services.iter().any(|service| !service.group.is_empty());
        let mut services = one_group(services);
        let first = self.rotation.checked_rem(services.len()).unwrap_or(0);
        services.rotate_left(first);
        services
    }

    /// The domain in which this server answers for a name: its last two labels if they have a key,
    /// or else a private top-level domain that has one.
    pub fn domain_of(&self, name: &Name) -> Option<Name> {
        let domain = name.trim_to(2);
        if domain.iter().count() == 2 && self.has_domain(&domain) {
            return Some(domain);
        }
        let top_level = name.trim_to(1);
        let key = key_of(&top_level.to_ascii());
        let is_private = PRIVATE_DOMAINS.iter().any(|label| key_of(label) == key);
        // `register` stores its records in the built-in domain, also on a network whose other
        // names below `internal` belong to another server.
        let built_in = key_of(super::DOMAIN);
        let exempt_count = match built_in.starts_with(&key) {
            true => self.count_keys(&built_in),
            false => 0,
        };
        (is_private && self.count_keys(&key) > exempt_count).then_some(top_level)
    }

    /// Whether this server has a domain of two labels.
    fn has_domain(&self, domain: &Name) -> bool {
        let key = key_of(&domain.to_ascii());
        // PTR records are not supported. If a stray key made this server claim a reverse lookup
        // domain, it would answer NXDOMAIN for all other addresses.
        if key == key_of("in-addr.arpa") || key == key_of("ip6.arpa") {
            return false;
        }
        // The domain of the cluster's own nodes always exists.
        key == key_of(super::DOMAIN) || self.count_keys(&key) > 0
    }

    /// The number of keys at or below a name's key.
    fn count_keys(&self, key: &str) -> usize {
        let prefix = format!("{key}/");
        let (_, below) =
            (self.store).range_wrapping(prefix.as_bytes(), /* offset */ 0, /* limit */ 0);
        below + usize::from(self.store.get(key.as_bytes()).is_some())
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
