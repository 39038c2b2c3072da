//! Snapshot transfers, with the test acting as the receiving peer.

use super::*;
use crate::limits::SNAPSHOT_CHUNK_BYTES;
use crate::records::PeerRecords;
use crate::{Peers, PeersConfig};
use raftwerk_channels::inbox::Inbox;
use raftwerk_channels::metrics::Metrics;
use raftwerk_channels::observe::Observer;
use raftwerk_core::{ClusterId, Config, LogId, Term};
use raftwerk_disk::data_dir::DataDir;
use raftwerk_disk::wal::MAIN;
use raftwerk_wire::frame::{Incoming, PeerHello, decode};
use raftwerk_wire::ids::{NodeId, ReplicaId};
use raftwerk_wire::peer_url::PeerUrl;
use raftwerk_wire::snapshot::set_length_and_hash;
use std::assert_matches;

// Values for the `staged` argument of `Harness::acknowledge`.
const COMPLETE: bool = true;
const INCOMPLETE: bool = false;

// Values for the second result of `Harness::outcome`.
const FILE_CORRUPT: bool = true;
const NOT_CORRUPT: bool = false;

const CLUSTER: ClusterId = ClusterId(1);

pub struct Harness {
    pub(crate) peers: Arc<Peers>,
    pub(crate) inbox: Arc<Inbox>,
    temp: tempfile::TempDir,
}

/// Creates node 1, with its link to node 2 marked as connected.
pub fn harness() -> Harness {
    let temp = tempfile::tempdir().unwrap();
    let dir = DataDir::lock(&temp.path().join("data")).unwrap();
    let node = ReplicaId(1);
    let to = ReplicaId(2);
    let metrics = Arc::new(Metrics::default());
    let inbox = Arc::new(Inbox::default());
    let url = PeerUrl::parse("http://127.0.0.1:1").unwrap();
    let peers = Arc::new(Peers::new(PeersConfig {
        settings: Arc::default(),

        client: raftwerk_net::client::Client::default(),
        hello: PeerHello {
            cluster: CLUSTER,
            node: NodeId::of_main_replica(node),
            boot: 7,
            disk: 1,
            to: NodeId::of_main_replica(to),
            initial_members_checksum: 0,
            url: url.to_string(),
        },
        timing: Config::server(node, CLUSTER, 1).timing,
        urls: BTreeMap::from([(NodeId(2), url)]),
        moved: BTreeMap::new(),
        flags: Default::default(),
        proofs: Default::default(),
        records: PeerRecords::new(dir).unwrap(),
        inbox: Arc::clone(&inbox),
        observer: Arc::new(Observer::new(1, 7, Arc::clone(&metrics))),
        metrics,
    }));
    peers.tasks.start(async {});
    peers.links.find(NodeId(2)).unwrap().mark_connected();
    Harness { peers, inbox, temp }
}

/// The replication session to which the test's transfers belong.
fn lane() -> Lane {
    Lane {
        term: Term(3),
        ..Lane::default()
    }
}

impl Harness {
    /// Writes a snapshot file with `length` bytes of state. Returns its metadata, the state, and
    /// the two paths at which a transfer looks for it. Only the second path exists.
    fn write_snapshot(&self, length: usize) -> (SnapshotMeta, Vec<u8>, [PathBuf; 2]) {
        let state: Vec<u8> = (0..length).map(|index| (index / 7) as u8).collect();
        let mut meta = SnapshotMeta {
            last: LogId::new(2, 90),
            ..SnapshotMeta::default()
        };
        set_length_and_hash(&mut meta, &state);
        let head = SnapshotHeader::new(CLUSTER, meta.clone()).encode().unwrap();
        let path = self.temp.path().join("90-2.staged");
        std::fs::write(&path, [head, state.clone()].concat()).unwrap();
        (meta, state, [self.temp.path().join("90-2.snap"), path])
    }

    /// Starts sending a snapshot of the default group to node 2.
    fn start_transfer(&self, meta: SnapshotMeta, paths: [PathBuf; 2]) {
        let transfers = &self.peers.transfers;
        transfers.start(MAIN, ReplicaId(2), lane(), meta, paths);
    }

    /// Waits for the next chunk that is queued for node 2.
    async fn next_chunk(&self) -> Chunk {
        let link = self.peers.links.find(NodeId(2)).unwrap();
        let end = Instant::now() + Duration::from_secs(20);
        loop {
            if let (Some(frame), _) = link.next_bulk() {
                let Ok(Incoming::Chunk(chunk)) = decode(&frame) else {
                    panic!("only chunks are sent");
                };
                return *chunk;
            }
            assert!(Instant::now() < end, "no chunk was sent");
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    }

    /// Acknowledges `received_bytes` bytes of the snapshot ending at `last`. `staged` means that
    /// the peer has stored the whole snapshot.
    fn acknowledge(&self, last: LogId, received_bytes: u64, staged: bool) {
        let ack = ChunkAck {
            group: MAIN,
            lane: lane(),
            last,
            received_bytes,
            staged,
        };
        self.peers.transfers.on_ack(NodeId(2), ack);
    }

    /// Waits for the transfer's outcome, and whether the local file was corrupt.
    async fn outcome(&self) -> (Streamed, bool) {
        let filled = tokio::time::timeout(Duration::from_secs(20), async {
            while !self.inbox.has_input() {
                self.inbox.filled().await;
            }
        });
        filled.await.expect("the transfer should end");
        let mut events = self.inbox.take().events;
        assert_eq!(events.len(), 1);
        match events.pop_front() {
            Some(PriorityEvent::Streamed {
                to: ReplicaId(2),
                outcome,
                corrupt,
                ..
            }) => (outcome, corrupt),
            other => panic!("{other:?}"),
        }
    }
}

/// The peer reports how much it has, and receives the rest despite a lost chunk.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn s7_transfer_resumes_and_retransmits() {
    let harness = harness();
    let (meta, state, paths) = harness.write_snapshot(500_000);
    // An earlier transfer has delivered the first 200,000 bytes.
    let mut received = state[..200_000].to_vec();
    harness.start_transfer(meta.clone(), paths);
    let first = harness.next_chunk().await;
    assert_eq!(
        (first.offset, first.bytes.len()),
        (0, 0),
        "the first chunk is a probe"
    );
    assert_eq!((first.lane, &first.meta), (lane(), &meta));
    harness.acknowledge(meta.last, received.len() as u64, INCOMPLETE);
    let mut chunks = 0;
    while received.len() < state.len() {
        let chunk = harness.next_chunk().await;
        chunks += 1;
        if chunks == 2 {
            // Drop this chunk, and repeat the previous acknowledgment.
            harness.acknowledge(meta.last, received.len() as u64, INCOMPLETE);
            continue;
        }
        assert!(chunk.bytes.len() <= SNAPSHOT_CHUNK_BYTES);
        // Like a real receiver, ignore chunks that follow a lost one.
        if chunk.offset == received.len() as u64 {
            received.extend(chunk.bytes);
        }
        let is_complete = received.len() == state.len();
        // An acknowledgment for another snapshot must be ignored.
        let other_snapshot = LogId::new(2, 89);
        harness.acknowledge(other_snapshot, 7, COMPLETE);
        harness.acknowledge(meta.last, received.len() as u64, is_complete);
    }
    assert_eq!(received, state);
    assert_eq!(harness.outcome().await, (Streamed::Delivered, NOT_CORRUPT));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn position_advances_with_the_data_and_the_decoder() {
    let harness = harness();
    let (meta, _, paths) = harness.write_snapshot(1_000);
    harness.start_transfer(meta.clone(), paths);
    let position = |node| harness.peers.transfers.position(NodeId(node));
    assert_eq!(position(2), None);
    for (received, expected) in [(500, 500), (500, 500), (1_000, 1_000), (1_000, 1_001)] {
        harness.acknowledge(meta.last, received, INCOMPLETE);
        assert_eq!(position(2), Some((MAIN, expected)));
    }
    assert_eq!(position(3), None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn transfer_fails_after_too_many_restarts() {
    let harness = harness();
    let (meta, _, paths) = harness.write_snapshot(1_000);
    harness.start_transfer(meta.clone(), paths);
    harness.next_chunk().await;
    harness.acknowledge(meta.last, 0, INCOMPLETE);
    // In each round, the peer acknowledges 500 bytes and then reports that it has discarded them.
    for _ in 0..=SNAPSHOT_MAX_RESTARTS {
        harness.next_chunk().await;
        harness.acknowledge(meta.last, 500, INCOMPLETE);
        harness.next_chunk().await;
        harness.acknowledge(meta.last, 0, INCOMPLETE);
    }
    assert_eq!(harness.outcome().await, (Streamed::Failed, NOT_CORRUPT));
}

/// The outcome reports a corrupt file, so that the node takes a new snapshot.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn corrupt_snapshot_is_never_sent_in_full() {
    let harness = harness();
    let (meta, _, paths) = harness.write_snapshot(300_000);
    let [_, file] = paths.clone();
    let mut bytes = std::fs::read(&file).unwrap();
    bytes[250_000] ^= 1;
    std::fs::write(&file, bytes).unwrap();
    // The transfer starts at the beginning, within a hash block, or after the corrupt byte.
    for mut received in [0, 100_000, 290_000] {
        harness.start_transfer(meta.clone(), paths.clone());
        harness.next_chunk().await;
        harness.acknowledge(meta.last, received, INCOMPLETE);
        let receive = async {
            loop {
                let chunk = harness.next_chunk().await;
                let end = chunk.offset + chunk.bytes.len() as u64;
                assert!(end < meta.bytes);
                received = received.max(end);
                harness.acknowledge(meta.last, received, INCOMPLETE);
            }
        };
        tokio::select! {
            outcome = harness.outcome() => assert_eq!(outcome, (Streamed::Failed, FILE_CORRUPT)),
            () = receive => {}
        }
        let link = harness.peers.links.find(NodeId(2)).unwrap();
        for frame in link.bulk().drain(..) {
            assert_matches!(
                decode(&frame), Ok(Incoming::Chunk(chunk)) if meta.bytes > chunk.offset + chunk.bytes.len() as u64
            );
        }
    }
    // A file that does not match the requested snapshot also counts as corrupt.
    let other = SnapshotMeta {
        last: LogId::new(2, 91),
        ..meta
    };
    harness.start_transfer(other.clone(), paths.clone());
    assert_eq!(harness.outcome().await, (Streamed::Failed, FILE_CORRUPT));
    // A missing file is not corrupt: a newer snapshot has replaced it.
    std::fs::remove_file(&file).unwrap();
    harness.start_transfer(other, paths);
    assert_eq!(harness.outcome().await, (Streamed::Failed, NOT_CORRUPT));
    let link = harness.peers.links.find(NodeId(2)).unwrap();
    assert!(link.bulk().is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn diverged_replica_stops_sending_its_snapshot() {
    let harness = harness();
    let (meta, _, paths) = harness.write_snapshot(500_000);
    harness.start_transfer(meta.clone(), paths);
    harness.next_chunk().await;
    let local = &harness.peers.transfers.settings;
    let mut settings = (*local.get()).clone();
    settings.revision = 1;
    settings
        .diverged
        .entry(MAIN)
        .or_default()
        .replicas
        .insert(ReplicaId(1));
    local.publish(&Arc::new(settings));
    harness.acknowledge(meta.last, 0, INCOMPLETE);
    assert_eq!(harness.outcome().await, (Streamed::Failed, NOT_CORRUPT));
    assert!(
        harness
            .peers
            .links
            .find(NodeId(2))
            .unwrap()
            .next_bulk()
            .0
            .is_none()
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn finished_transfers_are_forgotten_and_running_ones_stay() {
    let harness = harness();
    let transfers = &harness.peers.transfers;
    let (meta, _, paths) = harness.write_snapshot(100);
    harness.start_transfer(meta.clone(), paths.clone());
    harness.next_chunk().await;
    for member in 3..20 {
        transfers.start(MAIN, ReplicaId(member), lane(), meta.clone(), paths.clone());
        let key = (MAIN, NodeId(member));
        transfers.transfers.lock()[&key].task.abort();
        while !transfers.transfers.lock()[&key].task.is_finished() {
            tokio::task::yield_now().await;
        }
    }
    let remaining = Vec::from_iter(transfers.transfers.lock().keys().map(|(_, to)| to.0));
    assert_eq!(remaining, [2, 19]);
}
