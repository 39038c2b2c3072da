//! A test harness that runs a single node's event loop on a thread.

use super::*;
use raftwerk_channels::call::{CallResult, Completion, Submission};
use raftwerk_channels::inbox::Inbox;
use raftwerk_channels::inbox::ReadQuery;
use raftwerk_channels::inbox::reply::ReadResult;
use raftwerk_channels::metrics::Metrics;
use raftwerk_channels::observe::Observer;
use raftwerk_core::{ClusterId, Config, Durable, Entry, Members, Payload, Write, WriteSeq};
use raftwerk_disk::data_dir::DataDir;
use raftwerk_disk::flusher::Flusher;
use raftwerk_disk::identity::applied;
use raftwerk_disk::snapshots::Snapshots;
use raftwerk_disk::snapshots::directory::SnapshotDir;
use raftwerk_disk::snapshots::{SnapshotDisk, SnapshotEvent, SnapshotObserver};
use raftwerk_disk::wal::faulty::MemFiles;
use raftwerk_disk::wal::{MAIN, Sizes, Wal};
use raftwerk_kv::{Command, Keys, Range};
use raftwerk_node::forward::{RequestError, RetryWindow};
use raftwerk_node::node::{AttemptError, Call};
use raftwerk_node::{ReplicaRequest, Reply};
use raftwerk_peers::records::PeerRecords;
use raftwerk_wire::client::Status;
use raftwerk_wire::frame::{ChunkAck, PeerHello};
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::peer_url::PeerUrl;
use raftwerk_wire::record::{FORMAT, FileIdentity};
use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use tokio::sync::oneshot;

/// The first WAL write of a new node.
fn bootstrap(durable: &Durable) -> Write {
    Write {
        seq: WriteSeq(0),
        install: None,
        hard_state: Some(durable.hard_state),
        cut_from: None,
        append: durable.entries.clone().into(),
        trim_to: None,
        must_sync: true,
    }
}

struct SnapshotReporter(Arc<Inbox>);

impl SnapshotObserver for SnapshotReporter {
    fn report(&self, report: SnapshotEvent) {
        self.0.push_event(PriorityEvent::Snapshot(report));
    }

    fn acknowledge(&self, _: NodeId, _: ChunkAck) {}

    fn store(&self) -> Store {
        Store::new()
    }
}

pub struct Harness {
    pub inbox: Arc<Inbox>,
    pub observer: Arc<Observer>,
    pub files: MemFiles,
    pub snapshot_dir: SnapshotDir<MemFiles>,
    loop_thread: LoopThread,
    path: std::path::PathBuf,
}

type LoopThread = std::thread::JoinHandle<Result<(), NodeError>>;

fn block_on<T>(work: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .build();
    runtime.expect("a runtime").block_on(work)
}

/// Runs the loop of a new node on a thread.
pub fn start() -> Harness {
    start_with(None)
}

/// Like [`start`], with an unvalidated command already in the log.
pub fn start_with(command: Option<Payload>) -> Harness {
    static COUNT: AtomicU64 = AtomicU64::new(0);
    let number = COUNT.fetch_add(1, Relaxed);
    let path = std::env::temp_dir().join(format!("raftwerk-loop-{}-{number}", std::process::id()));
    let dir = DataDir::lock(&path).expect("the directory is unlocked");
    let node = NodeId(1);
    let cluster = ClusterId(1);
    // A single-voter log, in memory.
    let files = MemFiles::default();
    let file_identity = FileIdentity {
        format: FORMAT,
        cluster,
        node,
    };
    let (mut wal, _) =
        Wal::open(files.clone(), file_identity, Sizes::default()).expect("a new log");
    let mut durable = Durable::bootstrap(&Members::of_voters([node.main_replica()]));
    if let Some(command) = command {
        durable.hard_state.term = Term(1);
        // Term 1, index 2. The first entry is the initial membership.
        let id = LogId::new(1, 2);
        let body = EntryBody::Command(command);
        durable.entries.push(Entry { id, body });
    }
    wal.append(&[(MAIN, bootstrap(&durable))])
        .expect("the append succeeds");
    let seed = 1;
    let mut config = Config::demo(node.main_replica(), cluster, seed);
    config.switches.snapshots = true;
    let metrics = Arc::new(Metrics::default());
    let handle = Arc::new(NodeHandle::default());
    let inbox = Arc::clone(&handle.inbox);
    // The ID of this run of the process. Any value will do.
    let boot = 7;
    let observer = Arc::new(Observer::new(node.0, boot, Arc::clone(&metrics)));
    // The node has no peers, so nothing dials this placeholder URL.
    let hello = PeerHello {
        cluster,
        node,
        boot,
        disk: 1,
        to: node,
        initial_members_checksum: 0,
        url: "http://127.0.0.1:1".to_string(),
    };
    let url = PeerUrl::parse("http://127.0.0.1:1").expect("a valid URL");
    let settings = Arc::default();
    let peers = Arc::new(Peers::new(raftwerk_peers::PeersConfig {
        settings: Arc::clone(&settings),
        client: raftwerk_net::client::Client::default(),
        hello,
        timing: config.timing,
        urls: BTreeMap::from([(NodeId(1), url)]),
        moved: BTreeMap::new(),
        flags: Default::default(),
        proofs: Default::default(),
        records: PeerRecords::new(dir).expect("readable"),
        inbox: Arc::clone(&inbox),
        observer: Arc::clone(&observer),
        metrics: Arc::clone(&metrics),
    }));
    // Connect the WAL and snapshot threads to the inbox.
    let report_to = Arc::clone(&inbox);
    let report = move |report| report_to.push_event(PriorityEvent::Disk(report));
    let snapshot_dir = SnapshotDir::new(MemFiles::default(), cluster);
    let wal_snapshot_dir = snapshot_dir.clone();
    let harness_snapshot_dir = snapshot_dir.clone();
    let on_write = move |write: &Write| {
        let installed = write.install.as_ref();
        installed.map_or(Ok(None), |meta| wal_snapshot_dir.install(meta.last))
    };
    let applied_recorder = applied::AppliedRecorder::start(&path.join("applied"));
    let mut applied = applied_recorder.tracker(MAIN, |_last_applied| true);
    // A new node rejects stale reads until it has caught up with a leader. Skip that wait.
    applied.can_catch_up = true;
    let reserve_bytes = 0;
    let wal_thread = Flusher::start(wal, reserve_bytes, |_sync_time, _writes| ());
    let reporter = SnapshotReporter(Arc::clone(&inbox));
    let snapshots = SnapshotDisk {
        dir: snapshot_dir,
        path: path.clone(),
        reserve: reserve_bytes,
    };
    let main = ReplicaParts {
        group: MAIN,
        booted: crate::disk::Booted {
            raft: Raft::boot(config, durable, clock::now()).expect("a valid initial state"),
            store: Store::new(),
            log: Box::new(wal_thread.queue(MAIN, on_write, report)),
            snapshots: Snapshots::start(snapshots, reporter),
            applied,
        },
        retention: raftwerk_node::Retention::default(),
        inbox: Arc::clone(&inbox),
        observer: Arc::clone(&observer),
        metrics,
        status: Status::default(),
        span: tracing::Span::none(),
    };
    let channels = Channels {
        node: handle,
        peers,
        settings,
        leader: watch::Sender::default(),
        helper: mpsc::unbounded_channel().0,
        booted: mpsc::unbounded_channel().1,
    };
    let mut options = NodeConfig::default();
    options.placement.id = node;
    let mut event_loop = EventLoop::new(options, main, Vec::new(), channels);
    Harness {
        inbox,
        observer,
        files,
        snapshot_dir: harness_snapshot_dir,
        loop_thread: std::thread::spawn(move || block_on(event_loop.run())),
        path,
    }
}

impl Harness {
    /// Puts the key `x`, waiting for the node to become leader if necessary.
    pub fn put(&self, value: &str) -> WriteOutcome {
        self.write(Command::put("x", value))
    }

    /// Submits a command and waits for its outcome.
    pub fn write(&self, command: Command) -> WriteOutcome {
        self.propose(raftwerk_kv::Request::from(command).encode().into())()
    }

    /// Submits an entry. The returned closure waits for its outcome.
    pub fn propose(&self, entry: Payload) -> impl FnOnce() -> WriteOutcome + use<> {
        // A write reads nothing, so its query is a placeholder.
        let result = self.submit(ReplicaRequest::Write(entry), ReadQuery::Barrier);
        move || match result.blocking_recv().expect("a result") {
            Ok(Completion::Written(write)) => WriteOutcome::Applied(write),
            Err(RequestError::Failed(failure)) => match *failure {
                AttemptError::Replied(Reply::Write(outcome)) => outcome,
                other => panic!("{other:?}"),
            },
            other => panic!("{other:?}"),
        }
    }

    /// Reads the key `x` at the leader.
    pub fn get(&self) -> ReadResult {
        let query = ReadQuery::Range(Range::of(Keys::One((*b"x").into())));
        let read = ReplicaRequest::Read {
            path: Some(ReadPath::Leader),
            subject: query.subject(),
        };
        match self.submit(read, query).blocking_recv() {
            Ok(Ok(Completion::Read(found))) => found,
            other => panic!("{other:?}"),
        }
    }

    fn submit(&self, request: ReplicaRequest, query: ReadQuery) -> oneshot::Receiver<CallResult> {
        let (mut submission, result) =
            Submission::new(Call::new(MAIN, request, RetryWindow::Election));
        submission.pending.query = query;
        self.inbox
            .request(submission)
            .expect("the inbox has capacity");
        result
    }

    /// Waits for the event loop to exit, and removes the data directory.
    pub fn end(self) -> Result<(), NodeError> {
        let result = self.loop_thread.join().expect("no panic");
        std::fs::remove_dir_all(self.path).expect("clean up");
        result
    }
}

pub fn view(harness: &Harness) -> raftwerk_wire::view::NodeView {
    let (reply, view) = oneshot::channel();
    harness.inbox.push_event(PriorityEvent::View(reply));
    *view.blocking_recv().expect("a view")
}
