//! Metrics under etcd's names, for its dashboards and alerts. A name that has no counterpart here is
//! left out. Single numbers have no labels, since scripts look for the exact line.

use super::Metrics;
use raftwerk_kv::{Answer, OperationAnswer};
use std::fmt::Write;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

impl Metrics {
    /// Counts the operations of an entry that has made a new revision.
    pub fn count_changes(&self, answer: &Answer) {
        let counter = match answer {
            Answer::Put { .. }
            | Answer::Compared {
                current: Some(_), ..
            } => &self.puts,
            Answer::Deleted { .. } | Answer::Compared { .. } => &self.deletes,
            Answer::Transaction { answers, .. } => return self.count_operations(answers),
            _ => return,
        };
        counter.fetch_add(1, Relaxed);
    }

    fn count_operations(&self, answers: &[OperationAnswer]) {
        for answer in answers {
            match answer {
                OperationAnswer::Put { .. } => _ = self.puts.fetch_add(1, Relaxed),
                OperationAnswer::Deleted { count: 1.., .. } => {
                    _ = self.deletes.fetch_add(1, Relaxed)
                }
                OperationAnswer::Transaction { answers, .. } => self.count_operations(answers),
                OperationAnswer::Deleted { .. } | OperationAnswer::Range { .. } => {}
            }
        }
    }

    /// The text, for a node that reports this version of etcd.
    #[must_use]
    pub fn render_etcd(&self, node: u64, version: &str, quota: Option<u64>) -> String {
        let mut text = String::new();
        let mut add = |kind: &str, series: &str, help: &str, value: u64| {
            let name = series.split('{').next().unwrap_or(series);
            let _ = writeln!(text, "# HELP etcd_{name} {help}\n# TYPE etcd_{name} {kind}");
            let _ = writeln!(text, "etcd_{series} {value}");
        };
        let of = |number: &AtomicU64| number.load(Relaxed);
        #[rustfmt::skip]
        let numbers = [
            ("gauge", "server_has_leader", "1 if a leader is known.", of(&self.leader).min(1)),
            ("gauge", "server_is_leader", "1 if this node leads.", (of(&self.role) == 3).into()),
            ("gauge", "server_is_learner", "1 if this node is a learner.", of(&self.learner)),
            ("counter", "server_leader_changes_seen_total", "New leaders.", of(&self.leaders)),
            ("gauge", "server_proposals_committed_total", "Commit index.", of(&self.commit)),
            ("gauge", "server_proposals_applied_total", "Applied index.", of(&self.applied)),
            ("gauge", "server_proposals_pending", "Entries that are not committed.",
                of(&self.last).saturating_sub(of(&self.commit))),
            ("counter", "mvcc_put_total", "Puts applied.", of(&self.puts)),
            ("counter", "mvcc_delete_total", "Deletes that removed keys.", of(&self.deletes)),
            ("gauge", "mvcc_db_total_size_in_bytes", "Size of the store.", of(&self.bytes)),
            ("gauge", "mvcc_db_total_size_in_use_in_bytes", "Size of the store.", of(&self.bytes)),
            ("gauge", "debugging_mvcc_keys_total", "Keys in the store.", of(&self.keys)),
            ("gauge", "debugging_mvcc_current_revision", "Newest revision.", of(&self.revision)),
            ("gauge", "debugging_mvcc_watcher_total", "Open watches.", of(&self.watches)),
        ];
        for (kind, name, help, value) in numbers {
            add(kind, name, help, value);
        }
        if let Some(quota) = quota {
            add("gauge", "server_quota_backend_bytes", "The quota.", quota);
        }
        let (minor, _patch) = version.rsplit_once('.').unwrap_or_default();
        for (whose, version) in [("server", version), ("cluster", minor)] {
            let series = format!("{whose}_version{{{whose}_version={version:?}}}");
            add("gauge", &series, "The version reported to clients.", 1);
        }
        self.render_syncs(&mut text, node, "etcd_disk_wal_fsync_duration_seconds");
        text
    }
}
