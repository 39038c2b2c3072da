//! Recoveries and backups in the middle of a hand-over.
//!
//! Its phases last for milliseconds. So the tests stop all nodes, and add the entries to their logs that a
//! power failure in that phase would have left.

use super::recovery::nodes;
use crate::common::{Cluster, problem};
use raftwerk_core::{Entry, EntryBody, LogId, NodeId, Write, WriteSeq};
use raftwerk_disk::recover::Survivor;
use raftwerk_disk::wal::{DirFiles, Sizes, Wal};
use raftwerk_kv::{Command, HandOverStep, Request};
use raftwerk_node::settings::Settings;
use raftwerk_wire::ranges::{Progress, RangesView};
use raftwerk_wire::record::{self, Opening};

const SPLIT: &str = r#"{"do":"split","name":"low","at":"d","new":"top"}"#;
/// The lowest revision at which a target may go on.
const SWITCHED_AT: u64 = 99;

impl Cluster {
    /// Stops all nodes as if this change had begun, and the source had sealed its keys. If the map has been
    /// `switched`, the replicas of the target have missed the whole copy. Returns the view with that map.
    fn stop_during(&mut self, mut view: RangesView, change: &str, switched: bool) -> RangesView {
        self.ids().into_iter().for_each(|id| self.kill(id));
        let dirs = self.ids().into_iter().map(|id| self.data(id));
        let dirs = dirs.map(|dir| Survivor::read(&dir).unwrap());
        let best = dirs.max_by_key(|it| (it.main.last.term, it.main.last.index));
        let mut settings = Settings::of(&best.unwrap().main.store);
        view.map = settings.ranges;
        let begin = view.request(&serde_json::from_str(change).unwrap());
        view.map.apply(&begin.unwrap().unwrap());
        let state = view.map.hand_over.clone().unwrap();
        if switched {
            let (keys, revision) = (1, SWITCHED_AT);
            let switch = view.map.record(Progress::Switch { keys, revision });
            view.map.apply(&switch.unwrap());
        }
        settings.ranges = view.map.clone();
        let (expect, value) = (
            settings.revision,
            serde_json::to_vec(&settings).unwrap().into(),
        );
        self.commit(0, Command::SetSettings { expect, value });
        let (id, parts, whole) = (state.id, state.parts(), state.spare.is_none());
        let home = view.map.key_of(state.source);
        let step = HandOverStep::Seal { parts, whole, home };
        self.commit(state.source, Command::HandOver { id, step });
        view
    }

    /// Gives all replicas of a group the best of their logs, and this command after it.
    fn commit(&self, group: u32, command: Command) {
        let logs = self.ids().into_iter().filter_map(|node| {
            let identity = Survivor::read(&self.data(node)).unwrap().identity;
            let opening = Opening {
                format: record::FORMAT,
                cluster: identity.cluster_id().unwrap(),
                node: NodeId(node),
            };
            let files = DirFiles::new(&self.data(node).join("log")).unwrap();
            let (log, _) = Wal::open(files, opening, Sizes::default()).unwrap();
            let is_live = log
                .groups()
                .any(|(it, state)| it == group && !state.replica.destroyed);
            let entries = is_live.then(|| log.group(group).entries.clone())?;
            Some((log, entries))
        });
        let logs = Vec::from_iter(logs);
        let all = logs.iter().map(|(_, entries)| entries);
        let best = all.max_by_key(|it| it.last().map(|last| (last.id.term, last.id.index)));
        let mut best = best.unwrap().clone();
        let last = best.last().unwrap().id;
        best.push(Entry {
            id: LogId::new(last.term.0, last.index.0 + 1),
            body: EntryBody::Command(Request::from(command).encode().into()),
        });
        for (mut log, own) in logs {
            let same = own
                .iter()
                .zip(&best)
                .take_while(|(a, b)| a.id == b.id)
                .count();
            let mut hard_state = log.group(group).hard_state;
            hard_state.term = hard_state.term.max(last.term);
            let write = Write {
                seq: WriteSeq(0),
                install: None,
                hard_state: Some(hard_state),
                cut_from: own.get(same).map(|entry| entry.id.index),
                append: best[same..].to_vec().into(),
                trim_to: None,
                must_sync: true,
            };
            log.append(&[(group, write)]).unwrap();
        }
    }

    /// Five nodes with these ranges, and the keys `c` and `e`.
    async fn with_keys_in(ranges: &str) -> (Cluster, RangesView) {
        let cluster = Cluster::start(5, &["--autopilot-stable-ms=500"]);
        cluster.leader().await;
        for range in ranges.split(',') {
            cluster.run(1, &format!("range add {range}")).unwrap();
        }
        let view = cluster.settled(1, 5).await;
        for line in ["put c own", "put e handed"] {
            cluster.run(1, line).unwrap();
        }
        (cluster, view)
    }

    /// Starts all nodes but two of a range, and returns its third when that has noticed the loss.
    async fn start_without(&mut self, view: &RangesView, name: &str, source: &str) -> u64 {
        let (mut held, others) = (nodes(view, name), nodes(view, source));
        held.sort_by_key(|node| others.contains(node));
        let left = self.ids().into_iter().filter(|id| !held[..2].contains(id));
        left.for_each(|id| self.restart(id));
        let has_noticed = |view: &RangesView| {
            let range = |name: &str| view.map.groups().find(|it| it.name == name);
            let source = range(source).and_then(|it| view.report(it.group));
            // The seal has raised the revision of the source above those of the writes.
            view.map.hand_over.is_some()
                && source.is_some_and(|report| report.revision > 5)
                && range(name).is_some_and(|it| view.advice(it).is_some())
                && others
                    .iter()
                    .filter(|id| view.health(**id).is_alive())
                    .count()
                    > 1
        };
        self.until(held[2], has_noticed).await;
        held[2]
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_target_that_is_lost_after_the_switch_gets_the_sealed_keys_of_its_source() {
    let (mut cluster, view) = Cluster::with_keys_in("low b..d,top d..f").await;
    let whole = cluster.data(8);
    let backup = format!("backup {}", whole.display());
    cluster.run(1, &backup).unwrap();
    let merge = r#"{"do":"merge","name":"top","into":"low"}"#;
    let view = cluster.stop_during(view, merge, true);
    let node = cluster.start_without(&view, "low", "top").await;

    // The first attempt ends after the group was replaced. The source has to keep its keys.
    let file = cluster.data(9).display().to_string();
    let backup = format!("backup {file} --range low --read stale --uncommitted");
    cluster.run(node, &backup).unwrap();
    let saved = crate::common::backup::stores(&cluster.data(9));
    assert!(saved[0].0.head.revision >= SWITCHED_AT);
    cluster.replace_low(node).await;
    let refused = cluster.run(node, &format!("restore {} --range low", whole.display()));
    assert!(refused.unwrap_err().contains("`raftwerk range recover low"));
    cluster
        .recover(node, &format!("low --from {file}"))
        .unwrap();
    cluster
        .until(node, |view| view.map.hand_over.is_none())
        .await;
    assert_eq!(cluster.run(node, "get c").unwrap(), "own");
    assert_eq!(cluster.run(node, "get e").unwrap(), "handed");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_split_whose_target_is_lost_stops_no_backup_and_names_its_remedy() {
    let (mut cluster, view) = Cluster::with_keys_in("low b..f").await;
    let view = cluster.stop_during(view, SPLIT, false);
    let node = cluster.start_without(&view, "top", "low").await;

    let backup = cluster.data(9);
    let read = tokio::spawn(cluster.client(node).try_get("/v1/kv/e"));
    cluster
        .run(node, &format!("backup {}", backup.display()))
        .unwrap();
    let saved = crate::common::backup::stores(&backup);
    assert!(saved.iter().map(|(_, keys)| keys.len()).eq([0, 2]));
    let remedy = "`raftwerk range abort`";
    assert!(cluster.recover(node, "top").unwrap_err().contains(remedy));
    assert!(
        problem(&read.await.unwrap().unwrap())
            .detail
            .contains(remedy)
    );
    assert!(cluster.run(node, "range abort").unwrap().starts_with("low"));
    assert_eq!(cluster.run(node, "get e").unwrap(), "handed");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_cluster_keeps_the_sealed_keys_for_a_target_without_a_replica() {
    let mut cluster = Cluster::start(1, &[]);
    cluster.leader_of(&[1]).await;
    for line in ["range add low b..f", "put c own", "put e handed"] {
        cluster.run(1, line).unwrap();
    }
    let view = cluster.until(1, |view| view.reports.len() == 1).await;
    cluster.stop_during(view, SPLIT, true);
    let (said, _node) = cluster.recover_cluster(1, &[]);
    assert!(said.contains("`raftwerk range recover top`"), "{said}");

    let waits = |view: &RangesView| view.map.named("top").is_some_and(|it| view.awaits_keys(it));
    cluster.until(1, waits).await;
    assert_eq!(cluster.run(1, "get c").unwrap(), "own");
    cluster.recover(1, "top --empty").unwrap();
    cluster.until(1, |view| view.map.hand_over.is_none()).await;
    assert_eq!(cluster.run(1, "get e").unwrap(), "handed");
    let refused = cluster.run(1, "put e unseen --range low").unwrap_err();
    assert!(refused.contains("handed over"), "{refused}");
}
