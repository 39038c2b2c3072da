//! Data directories and backups with history, leases, users and ranges, which exist since the
//! second release (e3c4c09).
//!
//! For each layout, a fixture holds the data directory `LAYOUT`, the backup `LAYOUT.backup`, and the
//! released binary's responses in `LAYOUT.json`. `killed` holds the sharded layout on three nodes that
//! were killed at different times, so that their logs and snapshots differ.

use super::{RELEASES, copy, fixture_dir, hex, recording};
use crate::common::{Cluster, wait_for};
use crate::contract::send_with_retry;
use base64::prelude::{BASE64_STANDARD, Engine};
use raftwerk_net::client::Response;
use raftwerk_wire::client::{HEADER_REVISION, HEADER_SEQUENCE, HEADER_SESSION, SessionOpened};
use rustix::process::Signal;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;

const LAYOUTS: [&str; 2] = ["unsharded", "sharded"];
/// The ID of the cluster that recorded the fixtures.
const FIXTURE_CLUSTER_ID: &str = "5eed";
/// The directories of `killed` store their peers' addresses, so every run uses the same ports.
const KILLED_FIRST_PORT: u16 = 30_011;
/// The releases between these have a cluster among the `bootstrap` fixtures.
const KILLED_RELEASES: [&str; 6] = ["e3c4c09", "d4c2f89d", "0.4.0", "0.5.0", "0.10.0", "0.11.0"];
const FLAGS: [&str; 2] = ["--disk-reserve=0", "--snapshot-entries=40"];
const ROOT: &str = "root:secret";
const SHOP: &str = "shop:secret";
const LEASE: &str = "/v1/leases/77";

/// The second release (e3c4c09) cannot split ranges, and its backups hold only the keys and values
/// of one range.
fn has_splits_and_full_backups(release: &str) -> bool {
    release != "e3c4c09"
}

#[derive(Default, Serialize, Deserialize)]
struct Recorded {
    /// Reads of current values, by path.
    keys: BTreeMap<String, Read>,
    /// Reads at earlier revisions, by path.
    history: BTreeMap<String, Read>,
    /// The paths of the keys attached to [`LEASE`].
    leased: Vec<String>,
    /// This session's first request wrote the key `once`.
    session: u64,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Read {
    status: u16,
    revision: Option<u64>,
    hex: Option<String>,
}

/// The first node of a cluster, and the credentials that requests use.
struct Node {
    cluster: Cluster,
    login: Option<&'static str>,
}

impl Node {
    async fn start(cluster_id: &str, prepare: impl FnOnce(&mut Cluster)) -> Node {
        Node::start_in(Cluster::new(1, &FLAGS), cluster_id, prepare).await
    }

    /// `prepare` also starts the other nodes.
    async fn start_of_three(prepare: impl FnOnce(&mut Cluster)) -> Node {
        let mut cluster = Cluster::new(3, &FLAGS);
        cluster.use_ports_from(KILLED_FIRST_PORT);
        Node::start_in(cluster, FIXTURE_CLUSTER_ID, prepare).await
    }

    async fn start_in(
        mut cluster: Cluster,
        cluster_id: &str,
        prepare: impl FnOnce(&mut Cluster),
    ) -> Node {
        cluster.cluster = cluster_id.to_string();
        prepare(&mut cluster);
        cluster.restart(1);
        let url = cluster.url(1);
        wait_for("the node listens", async || {
            cluster.process(1).ensure_running().unwrap();
            std::net::TcpStream::connect(("127.0.0.1", cluster.port(1))).is_ok()
        })
        .await;
        assert_eq!(
            send_with_retry(&url, "GET", "/readyz", &[], "")
                .await
                .status,
            200
        );
        Node {
            cluster,
            login: None,
        }
    }

    fn headers(&self) -> Vec<(&'static str, String)> {
        let login = self.login.map(|login| BASE64_STANDARD.encode(login));
        Vec::from_iter(login.map(|login| ("authorization", format!("Basic {login}"))))
    }

    async fn send(&self, method: &str, path: &str, body: &str) -> Response {
        send_with_retry(&self.cluster.url(1), method, path, &self.headers(), body).await
    }

    async fn write(&self, method: &str, path: &str, body: &str) -> Response {
        let response = self.send(method, path, body).await;
        assert!(response.status.is_success(), "{path}: {:?}", response.body);
        response
    }

    /// Writes the key `once` as the session's first request, so a second call is a retry.
    async fn write_once(&self, session: u64) {
        let mut headers = self.headers();
        headers.push((HEADER_SESSION, session.to_string()));
        headers.push((HEADER_SEQUENCE, "1".to_string()));
        let response =
            send_with_retry(&self.cluster.url(1), "PUT", "/v1/kv/once", &headers, "1").await;
        assert_eq!(response.status, 200);
    }

    async fn read(&self, path: &str) -> Read {
        self.read_at(1, path).await
    }

    async fn read_at(&self, id: u64, path: &str) -> Read {
        let url = self.cluster.url(id);
        let response = send_with_retry(&url, "GET", path, &self.headers(), "").await;
        let found = response.status.is_success();
        let revision = || response.headers[HEADER_REVISION].to_str().unwrap();
        Read {
            status: response.status.as_u16(),
            revision: found.then(|| revision().parse().unwrap()),
            hex: found.then(|| hex(&response.body)),
        }
    }

    fn run(&self, line: &str) {
        self.run_with_file(line, None);
    }

    fn run_with_file(&self, line: &str, file: Option<&Path>) {
        let mut command = Command::new(self.cluster.program(1));
        command.args(line.split(' ')).args(file);
        command.args(["--endpoint", &self.cluster.url(1)]);
        command.args(self.login.map(|login| format!("--user={login}")));
        let output = command.output().unwrap();
        assert!(output.status.success(), "{line}: {output:?}");
    }

    /// Checks keys, permissions and the lease, and that every range accepts writes.
    async fn check(&mut self, recorded: &Recorded) {
        for (login, key, status) in [
            (None, "shop/1", 401),
            (Some(SHOP), "shop/1", 200),
            (Some(SHOP), "user/1", 403),
        ] {
            self.login = login;
            assert_eq!(self.read(&format!("/v1/kv/{key}")).await.status, status);
        }
        self.login = Some(ROOT);
        for (path, expected) in &recorded.keys {
            assert_eq!(self.read(path).await, *expected, "{path}");
        }
        self.write("DELETE", LEASE, "").await;
        for path in &recorded.leased {
            let is_gone = async || self.read(path).await.status == 404;
            wait_for("the key is deleted with its lease", is_gone).await;
        }
        for path in ["/v1/kv/shop/1", "/v1/kv/user/1", "/v1/kv/user/8"] {
            self.write("PUT", path, "new").await;
            assert!(self.read(path).await.revision > recorded.keys[path].revision);
        }
    }
}

fn recorded(fixture: &Path) -> Recorded {
    println!("checking {}", fixture.display());
    serde_json::from_slice(&fs::read(fixture.with_extension("json")).unwrap()).unwrap()
}

#[tokio::test]
async fn released_data_directories_open() {
    // The first release has fixtures of another kind, and its own test.
    for release in &RELEASES[1..] {
        for fixture in LAYOUTS.map(|layout| fixture_dir(release).join(layout)) {
            let recorded = recorded(&fixture);
            let mut node = Node::start(FIXTURE_CLUSTER_ID, |cluster| {
                copy(&fixture, &cluster.data(1))
            })
            .await;
            node.login = Some(ROOT);
            for (path, expected) in &recorded.history {
                assert_eq!(node.read(path).await, *expected, "{path}");
            }
            // If the session were lost, this retry would fail or change the key's revision.
            node.write_once(recorded.session).await;
            node.check(&recorded).await;
        }
    }
}

/// The upgrade from a release before the last: all nodes stop, and start with this build.
#[tokio::test]
async fn killed_released_cluster_recovers_with_any_majority() {
    for release in KILLED_RELEASES {
        let fixture = fixture_dir(release).join("killed");
        let recorded = recorded(&fixture);
        // Node 1 lags. Node 3 starts late, so its old version is all that the others know of it.
        let mut node = Node::start_of_three(|cluster| {
            for id in cluster.ids() {
                copy(&fixture.join(format!("n{id}")), &cluster.data(id));
            }
            cluster.restart(2);
        })
        .await;
        node.login = Some(ROOT);
        node.write_once(recorded.session).await;
        node.write("PUT", "/v1/kv/upgraded", "1").await;
        node.cluster.restart(3);
        wait_for("node 3 listens", async || {
            std::net::TcpStream::connect(("127.0.0.1", node.cluster.port(3))).is_ok()
        })
        .await;
        for id in node.cluster.ids() {
            for (path, expected) in &recorded.keys {
                let read = node.read_at(id, &format!("{path}?read=follower")).await;
                assert_eq!(read, *expected, "{path} at node {id}");
            }
        }
        node.check(&recorded).await;
    }
}

#[tokio::test]
#[ignore = "records the fixtures of a release"]
async fn record_fixtures_of_killed_cluster() {
    let (release, binary) = recording();
    let mut node = Node::start_of_three(|cluster| {
        cluster
            .programs
            .extend([1, 2, 3].map(|id| (id, binary.clone())));
        cluster.restart(2);
        cluster.restart(3);
    })
    .await;
    let can_migrate_keys = has_splits_and_full_backups(&release);
    let mut recorded = populate(&mut node, /* is_sharded */ true, can_migrate_keys).await;
    node.cluster.kill(1);
    // The others write more snapshots, in `main` and in a range.
    for path in ["/v1/kv/shop/2", "/v1/kv/user/2"] {
        for round in 0..50 {
            let (url, headers) = (node.cluster.url(2), node.headers());
            let written = send_with_retry(&url, "PUT", path, &headers, &round.to_string()).await;
            assert!(written.status.is_success(), "{path}: {:?}", written.body);
        }
        recorded
            .keys
            .insert(path.to_string(), node.read_at(2, path).await);
    }
    node.cluster.kill(2);
    node.cluster.kill(3);
    let fixture = fixture_dir(&release).join("killed");
    for id in node.cluster.ids() {
        copy(&node.cluster.data(id), &fixture.join(format!("n{id}")));
    }
    trim_preallocation(&fixture);
    recorded.history.clear();
    let json = serde_json::to_string_pretty(&recorded).unwrap();
    fs::write(fixture.with_extension("json"), json + "\n").unwrap();
}

#[tokio::test]
async fn released_backups_restore() {
    for release in &RELEASES[1..] {
        let has_full_backups = has_splits_and_full_backups(release);
        // A release without full backups has a backup of the unsharded layout only.
        for layout in if has_full_backups {
            &LAYOUTS
        } else {
            &LAYOUTS[..1]
        } {
            let fixture = fixture_dir(release).join(layout);
            let recorded = recorded(&fixture);
            let new_cluster_id = "beef";
            let mut node = Node::start(new_cluster_id, |_| {}).await;
            let line = match has_full_backups {
                true => "restore",
                false => "restore --allow-public",
            };
            node.run_with_file(line, Some(&fixture.with_extension("backup")));
            if has_full_backups {
                node.check(&recorded).await;
                continue;
            }
            for (path, expected) in &recorded.keys {
                if !recorded.leased.contains(path) {
                    assert_eq!(node.read(path).await.hex, expected.hex, "{path}");
                }
            }
        }
    }
}

#[tokio::test]
#[ignore = "records the fixtures of a release"]
async fn record_fixtures() {
    let (release, binary) = recording();
    let has_full_backups = has_splits_and_full_backups(&release);
    for layout in LAYOUTS {
        let use_release = |cluster: &mut Cluster| drop(cluster.programs.insert(1, binary.clone()));
        let mut node = Node::start(FIXTURE_CLUSTER_ID, use_release).await;
        let is_sharded = layout == "sharded";
        let recorded = populate(&mut node, is_sharded, has_full_backups).await;
        let fixture = fixture_dir(&release).join(layout);
        if has_full_backups || !is_sharded {
            node.run_with_file("backup", Some(&fixture.with_extension("backup")));
        }
        node.cluster.signal(1, Signal::TERM);
        let (exit_code, _) = node.cluster.wait_for_exit(1).await;
        assert_eq!(exit_code, Some(0));
        copy(&node.cluster.data(1), &fixture);
        trim_preallocation(&fixture);
        let json = serde_json::to_string_pretty(&recorded).unwrap();
        fs::write(fixture.with_extension("json"), json + "\n").unwrap();
    }
}

/// Writes enough for snapshots, and leaves the last changes in the WAL only.
/// `can_migrate_keys` says whether the release can move existing keys between ranges.
async fn populate(node: &mut Node, is_sharded: bool, can_migrate_keys: bool) -> Recorded {
    let mut recorded = Recorded::default();
    recorded.leased.push("/v1/kv/leased".to_string());
    if is_sharded && !can_migrate_keys {
        // This release can only add a range before its keys exist. A lease then belongs to `main`
        // alone, so no key in the range is attached to it.
        node.run("range add users u..v");
    } else {
        // In the sharded layout, this key later migrates to a range and takes a copy of its lease.
        recorded.leased.push("/v1/kv/user/leased".to_string());
    }
    let lease = r#"{"seconds":900000000,"id":77}"#;
    node.write("POST", "/v1/leases", lease).await;
    for path in &recorded.leased {
        node.write("PUT", &format!("{path}?lease=77"), "1").await;
    }
    let names = ["1", "2", "8", "%FF%00%80", "gr%C3%BCn", "deleted"];
    let paths = ["shop", "user"].map(|prefix| names.map(|name| format!("/v1/kv/{prefix}/{name}")));
    let mut paths = paths.concat();
    let mut history = Vec::new();
    // Write every key twelve times, and change the ranges near the end.
    for round in 0..12 {
        if round == 10 && is_sharded && can_migrate_keys {
            node.run("range add users u..v");
            node.run("range split users user/5 --new late");
            node.run("range add shop s..t");
            node.run("range remove shop");
        }
        // Record the revision of every third key, in a round before the range changes and in a
        // round after them.
        let is_recorded_round = round == 3 || round == 10;
        for (index, path) in paths.iter().enumerate() {
            node.write("PUT", path, &format!("{index}\0{round}")).await;
            if is_recorded_round && index % 3 == 0 {
                let revision = node.read(path).await.revision.unwrap();
                history.push(format!("{path}?revision={revision}"));
            }
        }
    }
    for path in ["/v1/kv/shop/deleted", "/v1/kv/user/deleted"] {
        node.write("DELETE", path, "").await;
    }
    for line in [
        "add-user root secret",
        "grant root root",
        "add-user shop secret",
        "add-role shop",
        "permit shop readwrite shop/ --prefix",
        "grant shop shop",
        "enable",
    ] {
        node.run(&format!("access {line}"));
    }
    node.login = Some(ROOT);
    node.write("POST", LEASE, "").await;
    let opened = node.write("POST", "/v1/sessions", "").await;
    let SessionOpened { session } = serde_json::from_slice(&opened.body).unwrap();
    recorded.session = session;
    node.write_once(session).await;
    paths.push("/v1/kv/once".to_string());
    paths.extend(recorded.leased.clone());
    for (paths, reads) in [
        (paths, &mut recorded.keys),
        (history, &mut recorded.history),
    ] {
        for path in paths {
            reads.insert(path.clone(), node.read(&path).await);
        }
    }
    recorded
}

/// Cuts the preallocated zeros off WAL segments, except for a margin in case a record ends in zeros.
pub(super) fn trim_preallocation(directory: &Path) {
    const BLOCK: usize = 4096;
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            trim_preallocation(&path);
        } else if path.extension().is_some_and(|extension| extension == "rwl") {
            let mut bytes = fs::read(&path).unwrap();
            let used = bytes.iter().rposition(|byte| *byte != 0).unwrap_or(0);
            bytes.truncate(used.next_multiple_of(BLOCK) + BLOCK);
            fs::write(path, bytes).unwrap();
        }
    }
}
