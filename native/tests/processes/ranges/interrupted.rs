//! Recovery and backup in the middle of a key migration.
//!
//! A migration's phases last only milliseconds. So these tests stop all nodes and append the log
//! entries that a power failure in a given phase would have left.

use super::recovery::nodes_of_range;
use super::{NodeCount, RangeCount};
use crate::common::{Cluster, problem};
use raftwerk_core::{Entry, EntryBody, LogId, Write, WriteSeq};
use raftwerk_disk::recover::Survivor;
use raftwerk_disk::wal::{DirFiles, Sizes, Wal};
use raftwerk_kv::{Command, MigrationStep, Request};
use raftwerk_node::settings::Settings;
use raftwerk_wire::ids::{GroupId, NodeId};
use raftwerk_wire::ranges::{MAIN_GROUP, MigrationEvent, RangesView};
use raftwerk_wire::record::{self, FileIdentity};

const SPLIT: &str = r#"{"do":"split","name":"low","at":"d","new":"top"}"#;
/// The revision that the range map records when it switches to the target. The target's own
/// revisions must continue at or above it.
const SWITCHED_AT: u64 = 99;

// Whether `crash_during_migration` stops a migration after the range map has switched to the target.
const BEFORE_SWITCH: bool = false;
const AFTER_SWITCH: bool = true;

impl Cluster {
    /// Kills all nodes and edits their logs, as if power had failed during the migration for
    /// `change`. Returns the view with the new range map.
    ///
    /// A migration seals the keys in the source, which stops serving them, copies them to the
    /// target, and switches the range map to the target. The edited logs always have the seal. With
    /// `is_after_switch`, they also have the switch, although the target's replicas lack the keys.
    fn crash_during_migration(
        &mut self,
        mut view: RangesView,
        change: &str,
        is_after_switch: bool,
    ) -> RangesView {
        self.ids().into_iter().for_each(|id| self.kill(id));
        let dirs = self.ids().into_iter().map(|id| self.data(id));
        let contents = dirs.map(|dir| Survivor::read(&dir).unwrap());
        let newest =
            contents.max_by_key(|candidate| (candidate.main.last.term, candidate.main.last.index));
        // The range map is part of the settings that the group `main` replicates. Take it from the
        // most up-to-date log, start the migration in it, and commit the result.
        let mut settings = Settings::of(&newest.unwrap().main.store);
        view.map = settings.ranges;
        let begin = view.request(&serde_json::from_str(change).unwrap());
        view.map.apply(&begin.unwrap().unwrap());
        let migration = view.map.migration.clone().unwrap();
        if is_after_switch {
            let keys = 1;
            let revision = SWITCHED_AT;
            let switch = view
                .map
                .migration_decision(MigrationEvent::Switch { keys, revision });
            view.map.apply(&switch.unwrap());
        }
        settings.ranges = view.map.clone();
        let set_settings = Command::SetSettings {
            expect: settings.revision,
            value: serde_json::to_vec(&settings).unwrap().into(),
        };
        self.append_to_stopped_logs(MAIN_GROUP, set_settings);
        let id = migration.id;
        // Commit the step by which the source stops serving the migrating key intervals.
        let parts = migration.intervals();
        // The source is removed if the migration creates no new range, as in a merge.
        let retires_source = migration.unrouted_range.is_none();
        // This is a key by which other Raft groups can find the source.
        let source_anchor = view.map.key_of(migration.source);
        let step = MigrationStep::Seal {
            parts,
            retires_source,
            source_anchor,
        };
        self.append_to_stopped_logs(migration.source, Command::Migration { id, step });
        view
    }

    /// Overwrites the log of every replica of `group` with the most up-to-date one, followed by
    /// `command`.
    fn append_to_stopped_logs(&self, group: GroupId, command: Command) {
        // Open the WAL of each stopped node that has a replica of the group, and read that
        // replica's entries.
        let logs = self.ids().into_iter().filter_map(|node| {
            let identity = Survivor::read(&self.data(node)).unwrap().identity;
            let file_identity = FileIdentity {
                format: record::FORMAT,
                cluster: identity.cluster_id().unwrap(),
                node: NodeId(node),
            };
            let files = DirFiles::new(&self.data(node).join("log")).unwrap();
            let (log, _) = Wal::open(files, file_identity, Sizes::default()).unwrap();
            let is_live = log
                .groups()
                .any(|(id, state)| id == group && !state.replica.destroyed);
            let entries = is_live.then(|| log.group(group).entries.clone())?;
            Some((log, entries))
        });
        let logs = Vec::from_iter(logs);
        let all_entries = logs.iter().map(|(_, entries)| entries);
        let newest = all_entries
            .max_by_key(|candidate| candidate.last().map(|last| (last.id.term, last.id.index)));
        let mut newest = newest.unwrap().clone();
        let last = newest.last().unwrap().id;
        newest.push(Entry {
            id: LogId::new(last.term.0, last.index.0 + 1),
            body: EntryBody::Command(Request::from(command).encode().into()),
        });
        for (mut log, replica_entries) in logs {
            // Replace whatever follows the common prefix, as AppendEntries would.
            let common_prefix = replica_entries
                .iter()
                .zip(&newest)
                .take_while(|(a, b)| a.id == b.id)
                .count();
            let mut hard_state = log.group(group).hard_state;
            hard_state.term = hard_state.term.max(last.term);
            let write = Write {
                seq: WriteSeq(0),
                install: None,
                hard_state: Some(hard_state),
                cut_from: replica_entries
                    .get(common_prefix)
                    .map(|entry| entry.id.index),
                append: newest[common_prefix..].to_vec().into(),
                trim_to: None,
                must_sync: true,
            };
            log.append(&[(group, write)]).unwrap();
        }
    }

    /// Starts five nodes with these ranges, and writes the keys `c` and `e`. The reports in the
    /// returned view include both writes.
    async fn with_keys_in(ranges: &str) -> (Cluster, RangesView) {
        let cluster = Cluster::start(5, &super::SHARDED_FLAGS);
        cluster.leader().await;
        for range in ranges.split(',') {
            cluster.run(1, &format!("range add {range}")).unwrap();
        }
        let mut view = cluster.wait_until_settled(1, NodeCount(5)).await;
        for line in ["put c unmoved", "put e migrated"] {
            cluster.run(1, line).unwrap();
        }
        let reports_both_keys = |latest: &RangesView| {
            let keys: u64 = latest.reports.iter().map(|report| report.keys).sum();
            latest.reports.len() == view.reports.len() && keys == 2
        };
        let latest = cluster.wait_for_ranges(1, reports_both_keys).await;
        view.reports = latest.reports;
        (cluster, view)
    }

    /// Restarts the cluster so that the range `target` has no quorum: two of its three nodes stay
    /// down. Returns the third node, once that node has detected the lost quorum and sees a
    /// majority of the replicas of `source` running. The reports in `view` must date from after the
    /// last write and before the migration.
    async fn restart_without_quorum(
        &mut self,
        view: &RangesView,
        target: &str,
        source: &str,
    ) -> u64 {
        let mut target_nodes = nodes_of_range(view, target);
        let source_nodes = nodes_of_range(view, source);
        let source_group = view.map.migration.as_ref().unwrap().source;
        let revision_before_seal = view.report(source_group).unwrap().revision;
        // Prefer to lose nodes without a replica of the source, so that the source keeps its
        // quorum.
        target_nodes.sort_by_key(|node| source_nodes.contains(node));
        let lost = &target_nodes[..2];
        let target_survivor = target_nodes[2];
        let surviving = self.ids().into_iter().filter(|id| !lost.contains(id));
        surviving.for_each(|id| self.restart(id));
        let has_lost_quorum = |view: &RangesView| {
            let range = |wanted: &str| view.map.groups().find(|range| range.name == wanted);
            let source_report = range(source).and_then(|range| view.report(range.group));
            let live_source_nodes = source_nodes
                .iter()
                .filter(|id| view.health(NodeId(**id)).is_alive());
            // The source's revision advances when it applies the seal, the step that makes it stop
            // serving the migrating keys.
            // `advice` returns a message once a range needs an operator.
            view.map.migration.is_some()
                && source_report.is_some_and(|report| report.revision > revision_before_seal)
                && range(target).is_some_and(|range| view.advice(range).is_some())
                && live_source_nodes.count() > 1
        };
        self.wait_for_ranges(target_survivor, has_lost_quorum).await;
        target_survivor
    }
}

/// The target of a merge loses quorum after the range map switched to it, but before it stored the
/// keys. Recovery must take them from the source.
#[tokio::test(flavor = "multi_thread")]
async fn target_lost_after_switch_recovers_keys_from_source() {
    let (mut cluster, view) = Cluster::with_keys_in("low b..d,top d..f").await;
    let cluster_backup = cluster.other_scratch_file();
    let backup = format!("backup {}", cluster_backup.display());
    cluster.run(1, &backup).unwrap();
    let merge = r#"{"do":"merge","name":"top","into":"low"}"#;
    let view = cluster.crash_during_migration(view, merge, AFTER_SWITCH);
    let node = cluster.restart_without_quorum(&view, "low", "top").await;

    // Simulate a recovery of `low` that is interrupted: save the surviving replica, and replace the
    // range's Raft group with an empty one. The source, `top`, must keep the migrating key `e`.
    let file = cluster.scratch_file().display().to_string();
    let backup = format!("backup {file} --range low --read stale --uncommitted");
    cluster.run(node, &backup).unwrap();
    let saved = crate::common::backup::stores(&cluster.scratch_file());
    let (survivor_preamble, _) = &saved[0];
    // The saved replica must not fall below the revision that the switch recorded for `low`.
    assert!(survivor_preamble.header.revision >= SWITCHED_AT);
    cluster.replace_low_with_empty_group(node).await;
    // An ordinary restore is rejected now. Only `range recover` can complete the recovery.
    let rejected = cluster.run(
        node,
        &format!("restore {} --range low", cluster_backup.display()),
    );
    assert!(
        rejected
            .unwrap_err()
            .contains("`raftwerk range recover low")
    );
    cluster
        .recover_range(node, &format!("low --from {file}"))
        .unwrap();
    cluster
        .wait_for_ranges(node, |view| view.map.migration.is_none())
        .await;
    assert_eq!(cluster.run(node, "get c").unwrap(), "unmoved");
    assert_eq!(cluster.run(node, "get e").unwrap(), "migrated");
}

/// The target of a split loses quorum before the range map switches to it. A backup still has the
/// keys, and an abort returns them to the source.
#[tokio::test(flavor = "multi_thread")]
async fn split_with_lost_target_allows_backup_and_abort() {
    let (mut cluster, view) = Cluster::with_keys_in("low b..f").await;
    let view = cluster.crash_during_migration(view, SPLIT, BEFORE_SWITCH);
    let node = cluster.restart_without_quorum(&view, "top", "low").await;

    let backup = cluster.scratch_file();
    // The source has stopped serving the migrating key `e`, so this read waits and then fails.
    let read = tokio::spawn(cluster.client(node).try_get("/v1/kv/e"));
    cluster
        .run(node, &format!("backup {}", backup.display()))
        .unwrap();
    let saved = crate::common::backup::stores(&backup);
    // In the backup, `main` is empty and the source, `low`, still has both keys.
    assert!(saved.iter().map(|(_, keys)| keys.len()).eq([0, 2]));
    // Both the failed read and an attempt to recover the target must advise an abort instead.
    let remedy = "`raftwerk range abort`";
    assert!(
        cluster
            .recover_range(node, "top")
            .unwrap_err()
            .contains(remedy)
    );
    assert!(
        problem(&read.await.unwrap().unwrap())
            .detail
            .contains(remedy)
    );
    assert!(cluster.run(node, "range abort").unwrap().starts_with("low"));
    assert_eq!(cluster.run(node, "get e").unwrap(), "migrated");
}

#[tokio::test(flavor = "multi_thread")]
async fn cluster_recovery_keeps_sealed_keys_for_missing_target() {
    let mut cluster = Cluster::start(1, &[]);
    cluster.leader_of(&[1]).await;
    for line in ["range add low b..f", "put c unmoved", "put e migrated"] {
        cluster.run(1, line).unwrap();
    }
    let view = cluster.wait_for_range_leaders(1, RangeCount(1)).await;
    cluster.crash_during_migration(view, SPLIT, AFTER_SWITCH);
    let (printed, _node) = cluster.recover_cluster(1, &[]);
    assert!(
        printed.contains("`raftwerk range recover top`"),
        "{printed}"
    );

    // The crash came before the target `top` had stored any keys. After the cluster's recovery,
    // `top` is empty and waits for an operator.
    let top_is_empty = |view: &RangesView| {
        view.map
            .named("top")
            .is_some_and(|candidate| view.awaits_keys(candidate))
    };
    cluster.wait_for_ranges(1, top_is_empty).await;
    assert_eq!(cluster.run(1, "get c").unwrap(), "unmoved");
    // Recover `top` without a backup. The migration then completes with the key `e` from the
    // source.
    cluster.recover_range(1, "top --empty").unwrap();
    cluster
        .wait_for_ranges(1, |view| view.map.migration.is_none())
        .await;
    assert_eq!(cluster.run(1, "get e").unwrap(), "migrated");
    let rejected = cluster.run(1, "put e unseen --range low").unwrap_err();
    assert!(rejected.contains("handed over"), "{rejected}");
}
