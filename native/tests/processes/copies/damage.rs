//! Damages each kind of file in each way, and then does what the node's messages say. Afterward,
//! every acknowledged write in `main` and in a range must exist, or its loss was reported.
//!
//! `wal::tests::salvage` in `raftwerk-disk` tries every position in the WAL, on a simulated disk.

mod faults;

use super::{path_str, run_captured};
use crate::common::{Cluster, WITHOUT_ENTRIES, wait_for, wait_until};
use crate::launcher::wait_until_stopped;
use faults::{Fault, TARGETS, WHOLE, copy, is_same, make_fifo, remove};
use raftwerk_disk::inspect::{Inspection, inspect};
use raftwerk_wire::client::health::{HealthProblem, Severity};
use raftwerk_wire::client::{ListPage, Status};
use raftwerk_wire::ranges::RangesView;
use rustix::process::{Pid, Signal};
use std::collections::BTreeSet;
use std::path::PathBuf;

const VICTIM: u64 = 1;
/// The prefixes of keys in `main` and in the range.
const PREFIXES: [&str; 2] = ["a", "c"];
#[rustfmt::skip]
const FLAGS: [&str; 5] = [
    "--ranges=low=b..f", "--snapshot-entries=40", "--snapshot-keep=1", "--disk-reserve=0",
    "--autopilot-stable-ms=200",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Moment {
    Running,
    Stopped,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    /// This node must have every acknowledged write.
    Intact(u64),
    LossReported,
}

struct Fixture {
    cluster: Cluster,
    nodes: u64,
    acknowledged: BTreeSet<String>,
}

impl Fixture {
    /// A stopped cluster whose logs are useless without their snapshots. Saves the directories as
    /// `older` and, after more writes, as `intact`.
    async fn new(nodes: u64) -> Fixture {
        let cluster = Cluster::start(nodes as usize, &FLAGS);
        let mut fixture = Fixture {
            cluster,
            nodes,
            acknowledged: BTreeSet::new(),
        };
        // `--ranges` does not add a range over existing keys, so write none until it exists.
        let client = fixture.cluster.client(VICTIM);
        let has_range = |view: &Option<RangesView>| {
            view.as_ref()
                .is_some_and(|view| !view.map.ranges.is_empty())
        };
        wait_until(|| client.try_json("/v1/ranges"), has_range).await;
        let is_trimmed = |found: Inspection| {
            found.log.first > 1 && found.shared.is_some_and(|log| log.replicas[0].first > 1)
        };
        while !inspect(&fixture.cluster.data(VICTIM), WITHOUT_ENTRIES).is_ok_and(is_trimmed) {
            assert!(fixture.acknowledged.len() < 5_000, "no log was trimmed");
            fixture.write(25).await;
        }
        fixture.stop_and_save("older").await;
        fixture.start_all().await;
        fixture.write(60).await;
        fixture.stop_and_save("intact").await;
        fixture
    }

    fn saved(&self, name: &str, id: u64) -> PathBuf {
        self.cluster.directory().join(format!("{name}-{id}"))
    }

    async fn stop_and_save(&mut self, name: &str) {
        self.assert_complete(VICTIM).await;
        for id in 1..=self.nodes {
            self.stop(id).await;
            copy(&self.cluster.data(id), &self.saved(name, id));
        }
    }

    async fn stop(&mut self, id: u64) {
        self.cluster.signal(id, Signal::TERM);
        let (code, last_line) = self.cluster.wait_for_exit(id).await;
        assert_eq!(code, Some(0), "{last_line}");
    }

    async fn start_all(&mut self) {
        (1..=self.nodes).for_each(|id| self.cluster.restart(id));
        self.assert_complete(VICTIM).await;
    }

    async fn write(&mut self, count: usize) {
        for prefix in PREFIXES.repeat(count) {
            let key = format!("{prefix}{}", self.acknowledged.len());
            self.cluster.put_with_retry(VICTIM, &key, "value").await;
            self.acknowledged.insert(key);
        }
    }

    /// The keys in a node's own replicas, if it serves linearizable reads.
    async fn keys(&self, id: u64) -> Option<BTreeSet<String>> {
        let mut keys = BTreeSet::new();
        for prefix in PREFIXES {
            let path = format!("/v1/kv?prefix={prefix}&read=follower&limit=1000");
            let page: ListPage = self.cluster.client(id).try_json(&path).await?;
            keys.extend(page.items.into_iter().map(|item| item.key));
        }
        Some(keys)
    }

    async fn assert_complete(&self, id: u64) {
        let keys = wait_until(|| self.keys(id), Option::is_some).await.unwrap();
        let lost = Vec::from_iter(self.acknowledged.difference(&keys));
        assert!(lost.is_empty(), "silently lost {lost:?}");
    }

    async fn problem(&self, id: u64, kind: &str) -> HealthProblem {
        let find = |status: &Status| {
            status
                .problems
                .iter()
                .find(|found| found.kind == kind)
                .cloned()
        };
        let status = self
            .cluster
            .wait_for_status(id, kind, |status| find(status).is_some());
        find(&status.await).unwrap()
    }

    /// Pauses a node during `change`, so that it does not write into a half-deleted directory.
    fn while_paused(&self, id: u64, change: impl FnOnce()) {
        self.cluster.signal(id, Signal::STOP);
        wait_until_stopped(Pid::from_raw(self.cluster.pid(id) as i32).unwrap());
        change();
        self.cluster.signal(id, Signal::CONT);
    }

    async fn run_row(&mut self, target: &str, fault: Fault, moment: Moment) -> Outcome {
        let data = self.cluster.data(VICTIM);
        let older = self.saved("older", VICTIM);
        if moment == Moment::Stopped {
            fault.apply(target, &data, &older);
            (2..=self.nodes).for_each(|id| self.cluster.restart(id));
        } else {
            self.start_all().await;
            self.while_paused(VICTIM, || fault.apply(target, &data, &older));
            if target == WHOLE {
                return self.follow_remedy().await;
            }
            self.write(1).await;
            self.stop(VICTIM).await;
        }
        self.start_and_follow_advice().await
    }

    /// Follows the remedy of a running node that has lost its files.
    async fn follow_remedy(&mut self) -> Outcome {
        let problem = self.problem(VICTIM, "data_directory_missing").await;
        assert_eq!(problem.severity, Severity::Critical);
        for prefix in PREFIXES {
            assert_eq!(self.cluster.put(VICTIM, prefix, b"").await.status, 503);
        }
        let file = self.cluster.scratch_file();
        remove(&file);
        let backup = quoted_command(&problem.remedy).replace("FILE", path_str(&file));
        self.cluster.run(self.nodes, &backup).unwrap();
        for range in ["main", "low"] {
            let part = self.cluster.other_scratch_file();
            remove(&part);
            let fallback = format!("backup {} --read stale --range {range}", path_str(&part));
            self.cluster.run(VICTIM, &fallback).unwrap();
        }
        self.cluster.signal(VICTIM, Signal::TERM);
        let (code, last_line) = self.cluster.wait_for_exit(VICTIM).await;
        assert_eq!(code, Some(1), "{last_line}");
        assert!(last_line.contains("writes missing"), "{last_line}");
        if problem.remedy.contains("replace this node") {
            return self.replace().await;
        }
        assert!(problem.remedy.contains("restore the backup"), "{problem}");
        remove(&self.cluster.data(VICTIM));
        self.cluster.restart(VICTIM);
        wait_until(|| self.keys(VICTIM), Option::is_some).await;
        self.cluster
            .run(VICTIM, &format!("restore {}", path_str(&file)))
            .unwrap();
        Outcome::Intact(VICTIM)
    }

    async fn start_and_follow_advice(&mut self) -> Outcome {
        let data = self.cluster.data(VICTIM);
        let before = self.saved("before", VICTIM);
        copy(&data, &before);
        self.cluster.restart(VICTIM);
        wait_for("the node serves or exits", async || {
            !self.cluster.is_running(VICTIM) || self.keys(VICTIM).await.is_some()
        })
        .await;
        if self.cluster.is_running(VICTIM) {
            return Outcome::Intact(VICTIM);
        }
        let advice = self.cluster.last_log_line(VICTIM).await;
        println!("    {advice}");
        let (code, report) = run_captured(&["inspect", "--check", path_str(&before)]);
        assert!(code == 1 && !report.contains("no damage"), "{report}");
        // A range's snapshot is verified when `main` already runs, and appends to the WAL.
        let unchanged = if advice.contains("range low:") {
            "ranges"
        } else {
            WHOLE
        };
        assert!(is_same(&before.join(unchanged), &data.join(unchanged)));
        if advice.contains("Move this file aside") {
            let file = advice
                .split(' ')
                .find(|word| word.ends_with(".json"))
                .unwrap();
            std::fs::rename(data.join(file), self.cluster.other_scratch_file()).unwrap();
            self.cluster.restart(VICTIM);
            Outcome::Intact(VICTIM)
        } else if advice.contains("replace this node") {
            self.replace().await
        } else {
            self.recover(&quoted_command(&advice))
        }
    }

    async fn replace(&mut self) -> Outcome {
        assert!(self.nodes > 1, "a sole node cannot be replaced");
        self.cluster.leader_of(&[2, 3]).await;
        let new = self.cluster.join(2);
        self.cluster.leader_of(&[2, 3, new]).await;
        self.cluster.run(2, &format!("drain {VICTIM}")).unwrap();
        self.cluster
            .run(2, &format!("member replace {VICTIM} {new}"))
            .unwrap();
        Outcome::Intact(new)
    }

    fn recover(&mut self, command: &str) -> Outcome {
        assert_eq!(self.nodes, 1, "recovery would split a healthy cluster");
        let mut args = Vec::from_iter(command.split(' ').chain(["--yes", "--cluster", "abc"]));
        let (code, text) = run_captured(&args);
        if code == 0 {
            self.cluster.cluster = "abc".to_string();
            self.cluster.restart(VICTIM);
            return Outcome::Intact(VICTIM);
        }
        if !text.contains("no readable data") {
            assert!(
                text.contains("LOST") && text.contains("--accept-loss"),
                "{text}"
            );
            args.push("--accept-loss");
            super::run_ok(&args);
            super::run_ok(&["inspect", "--check", path_str(&self.cluster.data(VICTIM))]);
        }
        Outcome::LossReported
    }
}

/// The arguments of the first `raftwerk` command in a message.
fn quoted_command(message: &str) -> String {
    let (_, rest) = message.split_once("`raftwerk ").expect(message);
    rest.split('`').next().unwrap().to_string()
}

async fn run_table(nodes: u64, moment: Moment) {
    let mut fixture = Fixture::new(nodes).await;
    let cluster_id = fixture.cluster.cluster.clone();
    let acknowledged = fixture.acknowledged.clone();
    let [intact, older] = ["intact", "older"].map(|name| fixture.saved(name, VICTIM));
    for target in TARGETS {
        for fault in Fault::ALL {
            // Such a directory holds no evidence. The `cluster` suite tests that peers notice.
            let is_undetectable = target == WHOLE && moment == Moment::Stopped;
            if is_undetectable || !fault.affects(target, &intact, &older) {
                continue;
            }
            println!("{target:?} {fault:?}");
            match fixture.run_row(target, fault, moment).await {
                Outcome::Intact(id) => fixture.assert_complete(id).await,
                Outcome::LossReported => {
                    let holds_data = ["log", "snapshots", "ranges"]
                        .iter()
                        .any(|dir| target.starts_with(dir));
                    // A running node does not read its WAL back.
                    let is_unseen = moment == Moment::Stopped
                        || (target, fault) == ("log/*.rwl", Fault::Corrupted);
                    assert!(holds_data && is_unseen, "the loss was avoidable");
                }
            }
            for id in fixture.cluster.ids() {
                if fixture.cluster.is_running(id) {
                    fixture.cluster.kill(id);
                }
            }
            for id in 1..=nodes {
                copy(&fixture.saved("intact", id), &fixture.cluster.data(id));
            }
            fixture.cluster.cluster.clone_from(&cluster_id);
            fixture.acknowledged.clone_from(&acknowledged);
        }
    }
}

#[tokio::test]
async fn sole_node_is_damaged_while_running() {
    run_table(1, Moment::Running).await;
}

#[tokio::test]
async fn sole_node_is_damaged_while_stopped() {
    run_table(1, Moment::Stopped).await;
}

#[tokio::test]
async fn one_of_three_nodes_is_damaged_while_running() {
    run_table(3, Moment::Running).await;
}

#[tokio::test]
async fn one_of_three_nodes_is_damaged_while_stopped() {
    run_table(3, Moment::Stopped).await;
}

#[tokio::test]
async fn idle_nodes_rewrite_all_their_files_without_a_shutdown() {
    let mut fixture = Fixture::new(3).await;
    fixture.start_all().await;
    for id in 1..=3 {
        fixture.assert_complete(id).await;
        let dirs = ["log", "snapshots", "ranges"].map(|dir| fixture.cluster.data(id).join(dir));
        fixture.while_paused(id, || dirs.iter().for_each(|dir| remove(dir)));
    }
    for id in 1..=3 {
        fixture.problem(id, "file_rewritten").await;
    }
    (1..=3).for_each(|id| fixture.cluster.kill(id));
    fixture.start_all().await;
}

#[tokio::test]
async fn writes_pause_until_files_can_be_rewritten_or_are_put_back() {
    let mut fixture = Fixture::new(1).await;
    fixture.start_all().await;
    let data = fixture.cluster.data(VICTIM);
    let aside = fixture.cluster.scratch_file();
    for path in [data.join("snapshots"), data.join("log"), data] {
        fixture.while_paused(VICTIM, || {
            std::fs::rename(&path, &aside).unwrap();
            std::fs::write(&path, "in the way").unwrap();
        });
        fixture.problem(VICTIM, "data_directory_missing").await;
        if path.ends_with("snapshots") {
            fixture.problem(VICTIM, "snapshot_failing").await;
        }
        assert_eq!(fixture.cluster.put(VICTIM, "a", b"").await.status, 503);
        assert_eq!(
            fixture.cluster.client(VICTIM).get("/readyz").await.status,
            503
        );
        fixture.while_paused(VICTIM, || {
            remove(&path);
            std::fs::rename(&aside, &path).unwrap();
        });
        fixture.write(1).await;
    }
    fixture.cluster.kill(VICTIM);
    fixture.start_all().await;
}

#[tokio::test]
async fn shutdown_waits_for_a_stalled_file_check() {
    let mut fixture = Fixture::new(1).await;
    fixture.start_all().await;
    let data = fixture.cluster.data(VICTIM);
    let identity = data.join("identity.json");
    let aside = fixture.cluster.scratch_file();
    // The check starts by reading this file.
    fixture.while_paused(VICTIM, || {
        std::fs::rename(&identity, &aside).unwrap();
        make_fifo(&identity);
        remove(&data.join("snapshots"));
    });
    fixture.cluster.signal(VICTIM, Signal::TERM);
    wait_for("the shutdown waits", async || {
        assert!(fixture.cluster.is_running(VICTIM));
        let log = fixture.cluster.process(VICTIM).output();
        log.contains("waiting for the disk")
    })
    .await;
    let fifo = std::fs::File::create(&identity).unwrap();
    std::fs::rename(&aside, &identity).unwrap();
    drop(fifo);
    fixture.cluster.wait_for_exit(VICTIM).await;
    fixture.start_all().await;
}

#[tokio::test]
async fn shutdown_rewrites_a_snapshot_despite_earlier_failures() {
    let mut fixture = Fixture::new(1).await;
    fixture.start_all().await;
    let snapshots = fixture.cluster.data(VICTIM).join("snapshots");
    fixture.while_paused(VICTIM, || {
        remove(&snapshots);
        std::fs::write(&snapshots, "in the way").unwrap();
    });
    fixture.problem(VICTIM, "data_directory_missing").await;
    fixture.while_paused(VICTIM, || {
        remove(&snapshots);
        std::fs::create_dir(&snapshots).unwrap();
    });
    fixture.stop(VICTIM).await;
    fixture.start_all().await;
}

#[tokio::test]
async fn signal_during_startup_rewrites_loaded_files() {
    let mut fixture = Fixture::new(1).await;
    let data = fixture.cluster.data(VICTIM);
    // A starting node reads this file once it has loaded its WAL and the snapshot of `main`.
    let peers = data.join("peers.json");
    remove(&peers);
    make_fifo(&peers);
    fixture.cluster.start_node(VICTIM);
    let mut fifo = std::fs::File::create(&peers).unwrap();
    for path in [peers, data.join("log"), data.join("snapshots")] {
        remove(&path);
    }
    fixture.cluster.signal(VICTIM, Signal::TERM);
    fixture.cluster.expect_log(VICTIM, "during startup");
    std::io::Write::write_all(&mut fifo, b"{}").unwrap();
    drop(fifo);
    let (code, last_line) = fixture.cluster.wait_for_exit(VICTIM).await;
    assert_eq!(code, Some(0), "{last_line}");
    fixture.start_all().await;
}

#[tokio::test]
async fn writes_resume_in_a_complete_copy_of_the_directory() {
    let mut fixture = Fixture::new(1).await;
    fixture.start_all().await;
    let data = fixture.cluster.data(VICTIM);
    let aside = fixture.cluster.scratch_file();
    std::fs::rename(&data, &aside).unwrap();
    fixture.problem(VICTIM, "data_directory_missing").await;
    fixture.while_paused(VICTIM, || copy(&aside, &data));
    fixture.write(1).await;
    fixture.cluster.kill(VICTIM);
    fixture.start_all().await;
}
