//! Flags that limit memory, MVCC history and etcd API requests.

use super::units::{self, within};
use raftwerk_core::Span;
use raftwerk_disk::limits::SNAPSHOT_BYTES;
use raftwerk_kv::Limits;
use raftwerk_node::Retention;

/// Resource limit flags. `None` selects the default.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct LimitOptions {
    /// Storage quota per Raft group, including history. New data is rejected above it
    /// [default: 0, no limit].
    #[arg(long, value_name = "BYTES", value_parser = units::bytes)]
    pub quota_bytes: Option<u64>,
    /// Memory limit. When this node reaches 80% of it, the cluster rejects new data. 0 disables the
    /// limit [default: the cgroup limit, or the host's memory].
    #[arg(long, value_name = "BYTES", value_parser = units::bytes)]
    pub memory_bytes: Option<u64>,
    /// How long past revisions remain available to reads and watches. 0 retains them until
    /// --history-bytes is reached. Without either flag, a node also keeps about 16MiB of history
    /// regardless of its age [default: 10m].
    #[arg(long, value_name = "SECONDS", value_parser = within::<u64>(units::seconds, 0..=31_536_000))]
    pub history_seconds: Option<u64>,
    /// Memory limit for the MVCC history of `main` and of each range. Older revisions are compacted
    /// early to stay within it. The limit shrinks as the store approaches --quota-bytes or 8GiB,
    /// and as the node approaches --memory-bytes. At most 2GiB [default: 512MiB].
    // A snapshot must hold the history as well as the keys.
    #[arg(long, value_name = "BYTES", value_parser = within::<u64>(units::bytes, 1..=2 << 30))]
    pub history_bytes: Option<u64>,
    /// Maximum etcd API request size, up to 10MiB [default: 1.5MiB].
    #[arg(long, value_name = "BYTES", value_parser = within::<usize>(units::bytes, 1..=u64::MAX))]
    pub max_request_bytes: Option<usize>,
    /// Maximum number of comparisons, and of operations per branch, in an etcd API transaction, up
    /// to 16384 [default: 128].
    #[arg(long, value_name = "NUMBER", value_parser = clap::builder::RangedU64ValueParser::<usize>::new().range(1..))]
    pub max_txn_ops: Option<usize>,
}

impl LimitOptions {
    /// The storage quota in bytes, if there is one.
    #[must_use]
    pub fn quota(&self) -> Option<u64> {
        self.quota_bytes.filter(|bytes| *bytes > 0)
    }

    /// How much history this node retains while it is the leader.
    #[must_use]
    pub fn retention(&self) -> Retention {
        let default = Retention::default();
        Retention {
            time: match self.history_seconds {
                None => default.time,
                Some(0) => None,
                Some(seconds) => Some(Span::millis(seconds.saturating_mul(1_000))),
            },
            // An operator who configures retention may rely on old values going away.
            spared_bytes: match self.history_seconds.or(self.history_bytes) {
                None => default.spared_bytes,
                Some(_) => 0,
            },
            bytes: self.history_bytes.unwrap_or(default.bytes),
            // History counts toward the quota and toward the snapshot size limit. It must not push
            // the store over either.
            ceiling: self
                .quota()
                .map_or(SNAPSHOT_BYTES, |quota| quota.min(SNAPSHOT_BYTES)),
        }
    }

    /// The size limits for etcd API requests. etcd configurations often exceed the maximums, so
    /// larger values are capped.
    #[must_use]
    pub fn request_limits(&self) -> Limits {
        Limits {
            value_bytes: self
                .max_request_bytes
                .unwrap_or(Limits::DEFAULT.value_bytes)
                .min(Limits::MAX.value_bytes),
            operations: self
                .max_txn_ops
                .unwrap_or(Limits::DEFAULT.operations)
                .min(Limits::MAX.operations),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_default_retention_spares_old_history() {
        let spared_mib = [(None, None), (Some(600), None), (None, Some(1 << 30))].map(
            |(history_seconds, history_bytes)| {
                let options = LimitOptions {
                    history_seconds,
                    history_bytes,
                    ..LimitOptions::default()
                };
                options.retention().spared_bytes >> 20
            },
        );
        assert_eq!(spared_mib, [16, 0, 0]);
    }

    #[test]
    fn history_ceiling_is_min_of_quota_and_snapshot_limit() {
        let mut options = LimitOptions::default();
        let quotas = [None, Some(0), Some(9 << 30), Some(2 << 30)];
        let ceilings_gib = quotas.map(|quota| {
            options.quota_bytes = quota;
            options.retention().ceiling >> 30
        });
        // The snapshot limit is 8 GiB, and a quota of 0 means no quota.
        assert_eq!(ceilings_gib, [8, 8, 8, 2]);
        options.history_seconds = Some(0);
        options.history_bytes = Some(7);
        let time = None;
        let bytes = 7;
        let ceiling = 2 << 30;
        assert_eq!(
            options.retention(),
            Retention {
                time,
                spared_bytes: 0,
                bytes,
                ceiling
            }
        );
    }
}
