//! Warnings about settings that a node accepts, but that are unlikely to work as intended.
//!
//! They are not errors, because a node that runs with such a setting must still start after an
//! upgrade.

use super::NodeOptions;
use raftwerk_disk::limits::SNAPSHOT_BYTES;
use raftwerk_wire::ranges::MAX_RANGES;

/// A smaller memory limit is probably a number whose unit was forgotten.
const MIN_MEMORY_BYTES: u64 = 64 << 20;
/// The same for a quota.
const MIN_QUOTA_BYTES: u64 = 16 << 10;

impl NodeOptions {
    /// All warnings that depend only on the flags.
    #[must_use]
    pub fn warnings(&self) -> Vec<String> {
        let mut warnings = self.tls_warnings();
        if self.tls.tls_migration {
            let warning = "this node accepts plaintext peers without a certificate. Once all nodes \
                           have --tls-migration, replace it with --listen https:// on each";
            warnings.push(warning.to_string());
        }
        let prefixes = self.api.audit_prefixes.iter();
        for prefix in prefixes.filter(|prefix| prefix.contains(['*', '?'])) {
            warnings.push(format!(
                "--audit-prefixes {prefix:?} is taken literally, because there are no wildcards. \
                 List each prefix, or pass '' for all keys"
            ));
        }
        warnings.extend(self.limit_warnings());
        warnings.extend_from_slice(&self.names.warnings);
        warnings
    }

    fn limit_warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        let bounds = &self.api.bounds;
        if bounds.quota() > Some(SNAPSHOT_BYTES) {
            warnings.push(format!(
                "--quota-bytes exceeds {} GiB, the largest store that fits in a snapshot. Lower \
                 it, and use ranges for more data",
                SNAPSHOT_BYTES >> 30
            ));
        }
        if let Some(bytes @ ..MIN_QUOTA_BYTES) = bounds.quota() {
            warnings.push(format!(
                "--quota-bytes is only {bytes} bytes; a number without a unit means bytes"
            ));
        }
        let limits = bounds.request_limits();
        for (flag, requested, limit) in [
            (
                "--max-request-bytes",
                bounds.max_request_bytes,
                limits.value_bytes,
            ),
            ("--max-txn-ops", bounds.max_txn_ops, limits.operations),
        ] {
            if requested > Some(limit) {
                warnings.push(format!(
                    "{flag} is lowered to the maximum of {limit}. Larger requests are rejected"
                ));
            }
        }
        if let Some(bytes @ 1..MIN_MEMORY_BYTES) = bounds.memory_bytes {
            warnings.push(format!(
                "--memory-bytes is only {bytes} bytes, so the cluster may reject all new data. Use \
                 at least {}MiB; a number without a unit means bytes",
                MIN_MEMORY_BYTES >> 20
            ));
        }
        let ranges = self.placement.ranges.len();
        if ranges > MAX_RANGES {
            warnings.push(format!(
                "--ranges lists {ranges} ranges, but a cluster can have only {MAX_RANGES}, so \
                 some will not be created"
            ));
        }
        warnings
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::{Args, Command, FromArgMatches};

    fn warnings_for(flag: &str, value: &str) -> Vec<String> {
        let command = NodeOptions::augment_args(Command::new("node"));
        let matches = command.try_get_matches_from(["node", "--data=.", flag, value]);
        let options = NodeOptions::from_arg_matches(&matches.unwrap());
        options.unwrap().warnings()
    }

    fn range_list(count: usize) -> String {
        // All numbers have three digits, so that the keys sort in numeric order.
        let ranges = (100..100 + count).map(|key| format!("r{key}=k{key}..k{}", key + 1));
        Vec::from_iter(ranges).join(",")
    }

    #[test]
    fn warns_only_past_each_limit() {
        let most_ranges = range_list(MAX_RANGES);
        let too_many_ranges = range_list(MAX_RANGES + 1);
        for (flag, within, past) in [
            ("--quota-bytes", "8GiB", "9GiB"),
            ("--quota-bytes", "2GB", "2"),
            ("--max-request-bytes", "10MiB", "52428800"),
            ("--max-txn-ops", "16384", "100000"),
            ("--memory-bytes", "64MiB", "63MiB"),
            // 0 disables the limit, so it needs no warning.
            ("--memory-bytes", "0", "6"),
            ("--audit-prefixes", "shop/config/", "flags/,*/config/"),
            ("--ranges", most_ranges.as_str(), too_many_ranges.as_str()),
        ] {
            assert!(warnings_for(flag, within).is_empty(), "{flag} {within}");
            assert!(
                warnings_for(flag, past)[0].starts_with(flag),
                "{flag} {past}"
            );
        }
    }
}
