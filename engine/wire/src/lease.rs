//! `/v1/leases`: bodies in JSON.

use crate::client::Item;
use serde::{Deserialize, Serialize};

/// Body of `POST /v1/leases`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct NewLease {
    /// Time to live (TTL).
    #[cfg_attr(feature = "openapi", schema(minimum = 1, maximum = 9_000_000_000_i64))]
    pub seconds: u64,
    /// Lease ID. Generated if omitted.
    #[cfg_attr(feature = "openapi", schema(minimum = 1))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<i64>,
}

/// Response to `POST /v1/leases` and `POST /v1/leases/{id}`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct LeaseTime {
    /// Lease ID.
    pub lease: i64,
    /// Remaining TTL.
    pub seconds: u64,
    /// In a list of all ranges, the range that has the lease, unless that is `main`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub range: Option<String>,
}

/// Response to `GET /v1/leases`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct LeaseList {
    /// The leases with up to 1,000 IDs, sorted by ID. An ID appears once for each range that has it.
    pub leases: Vec<LeaseTime>,
    /// Whether more leases follow. Pass the last ID as `?after=`.
    pub more: bool,
}

impl LeaseList {
    /// Merges in one group's page of up to `limit` leases. The result ends after `limit` IDs, and so
    /// not beyond any full page. It never ends between two leases with the same ID.
    pub fn merge(&mut self, page: LeaseList, limit: usize) {
        self.leases.extend(page.leases);
        self.leases.sort_by_key(|entry| entry.lease);
        let ids = self.leases.chunk_by(|a, b| a.lease == b.lease);
        let length = ids.take(limit).map(<[_]>::len).sum();
        self.more |= page.more || length < self.leases.len();
        self.leases.truncate(length);
    }
}

/// Response to `GET /v1/leases/{id}`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct LeaseDetails {
    /// Lease ID.
    pub lease: i64,
    /// Remaining TTL, rounded down.
    pub seconds: u64,
    /// Granted TTL.
    pub granted_seconds: u64,
    /// Attached keys, limited to 1,000 keys and 4 MiB.
    pub items: Vec<Item>,
    /// Whether more keys are attached.
    pub more: bool,
    /// Other ranges that share the lease. Each lists its own keys, and may name further ranges.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub shared_with: Vec<String>,
}

/// Why a text is not a lease ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LeaseIdError {
    /// It is this ID in etcdctl's notation.
    #[error("lease IDs are decimal; if this one is hexadecimal, as in etcdctl, use {0}")]
    Hexadecimal(i64),
    /// It is not a number.
    #[error("the lease ID must be a decimal number")]
    Invalid,
}

/// Parses a decimal lease ID.
///
/// # Errors
/// The text is not decimal, or it is zero-padded to 16 digits and names another lease in etcdctl.
pub fn parse_id(text: &str) -> Result<i64, LeaseIdError> {
    let is_padded = text.len() == 16 && text.starts_with('0');
    let hexadecimal = i64::from_str_radix(text.trim_prefix("0x"), 16).ok();
    match text.parse() {
        Ok(id) if !is_padded || hexadecimal == Some(id) => Ok(id),
        _ => Err(hexadecimal.map_or(LeaseIdError::Invalid, LeaseIdError::Hexadecimal)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn merged_pages_list_each_lease_of_each_group_once() {
        let groups: [&[i64]; 3] = [&[1, 2, 3, 4, 9], &[2, 4, 5], &[4, 10]];
        for limit in 1..=8 {
            let mut listed: Vec<i64> = Vec::new();
            let mut more = true;
            while more {
                let mut merged = LeaseList::default();
                for group in groups {
                    let mut rest = group.iter().filter(|id| Some(*id) > listed.last());
                    let entry = |id: &i64| LeaseTime {
                        lease: *id,
                        ..LeaseTime::default()
                    };
                    let leases = rest.by_ref().take(limit).map(entry).collect();
                    let more = rest.next().is_some();
                    merged.merge(LeaseList { leases, more }, limit);
                }
                listed.extend(merged.leases.iter().map(|entry| entry.lease));
                more = merged.more;
            }
            assert_eq!(listed, [1, 2, 2, 3, 4, 4, 4, 5, 9, 10], "{limit}");
        }
    }
}
