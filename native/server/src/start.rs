//! Starts a node, in a safe order. `stop` stops it.

mod listeners;
mod stop;
mod warning;

pub use listeners::listen;
pub(crate) use listeners::open_for_probes;

use crate::disk::{Booted, Disk, Writers};
use crate::event_loop::{Channels, EventLoop, Parts};
use crate::helper;
use crate::join;
use crate::logging;
use crate::options::{ListenUrl, NodeOptions, ValidOptions};
use crate::replicas::{Replicas, remove_snapshots};
use futures_util::FutureExt;
use raftwerk_api::{Api, Shared};
use raftwerk_channels::clock;
use raftwerk_channels::error::NodeError;
use raftwerk_channels::figures::Activity;
use raftwerk_channels::inbox::{Inbox, Urgent};
use raftwerk_channels::leadership::Leadership;
use raftwerk_channels::metrics::Metrics;
use raftwerk_channels::node::NodeHandle;
use raftwerk_channels::observe::Observer;
use raftwerk_channels::settings::LocalSettings;
use raftwerk_disk::identity::new_id;
use raftwerk_disk::wal::MAIN;
use raftwerk_net::client::Client;
use raftwerk_net::listener::Listener;
use raftwerk_net::shutdown::{ShutdownPhase, ShutdownPhases};
use raftwerk_node::Retention;
use raftwerk_node::admission::{REMOVED, asks_to_join};
use raftwerk_peers::Peers;
use raftwerk_peers::records::PeerDisks;
use raftwerk_wire::client::Status;
use raftwerk_wire::frame::PeerHello;
use raftwerk_wire::peer_url::PeerUrl;
use raftwerk_wire::record::Replica;
use std::collections::BTreeMap;
use std::net::{SocketAddr, TcpListener};
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::{JoinHandle, spawn_blocking};
use tracing::{Instrument, Span, info, warn};

/// A running node.
pub struct Node {
    listens: Vec<ListenUrl>,
    inbox: Arc<Inbox>,
    end: End,
    event_loop: JoinHandle<()>,
    peers: Arc<Peers>,
    machine: Arc<NodeHandle>,
    joining: Option<JoinHandle<()>>,
    /// Receives the reason if this node can never be a member.
    refused: oneshot::Receiver<NodeError>,
    server: JoinHandle<()>,
    /// Ends after the event loop, when the log has finished its work.
    helper: JoinHandle<()>,
    phase: watch::Sender<ShutdownPhase>,
    span: Span,
}

impl Node {
    /// Starts a node on a listening socket; must be called inside a tokio runtime.
    ///
    /// # Errors
    /// Why it cannot start. Nothing is left running then.
    ///
    /// # Panics
    /// If the operating system cannot start a thread.
    pub fn start(mut options: NodeOptions, listener: TcpListener) -> Result<Node, NodeError> {
        let span = logging::node(options.id);
        let _speaks = span.clone().entered();
        let checked = options.check().map_err(NodeError::Options)?;
        options.check_data()?;
        let tls = options.certificates(&checked)?;
        let listeners = listeners::open(&mut options, listener, tls.as_ref())?;
        let listens: Vec<ListenUrl> = options.all_urls().collect();
        let dns = options
            .names
            .dns
            .map(raftwerk_api::dns::Sockets::bind)
            .transpose()?;
        let disk = Disk::open(&options, &checked)?;
        let drawn = || new_id().map_err(NodeError::from);
        let (boot, seed) = (drawn()?, drawn()?);
        disk.say();
        if let Some(tls) = &tls {
            tls.follow();
        }
        let ranges = replicas_in_log(&options, &disk)?;
        let common = Common::new(&options, boot, Client::of_node(tls));
        let status = constant_status(&options, &disk);
        let hello = disk.hello(&options, &checked, boot);
        let removed = disk.removed;
        // A removed node connects to no other node; it only answers.
        let urls = if removed { BTreeMap::new() } else { disk.urls };
        let disks = PeerDisks::new(disk.dir)?;
        let mut admission = disks.admission().clone();
        admission.begin(clock::now(), &disk.start);
        disks.publish(&admission);
        let peers = common.peers(&checked, hello, urls, disk.moved, disks);
        // An earlier run may have ended right after it synced these entries.
        let entries = &disk.main.loaded.durable.entries;
        common.settings.note_logged(entries);
        let noted = peers.levels.note_entries(entries);
        noted.map_err(|error| NodeError::Data(format!("cannot write identity.json: {error}")))?;
        let mut config = checked.config.clone();
        config.seed = seed;
        let (metrics, activity) = (Arc::clone(&common.metrics), Arc::clone(&common.activity));
        let writers = Writers::start(&options, disk.wal, metrics, activity);
        let main = disk
            .main
            .boot(config, &writers, &common.inbox, &peers, &common.settings)?;
        let joins = asks_to_join(&main.raft, removed).filter(|_| !options.join.is_empty());
        let ((work, to_do), (send_booted, booted)) =
            (mpsc::unbounded_channel(), mpsc::unbounded_channel());
        let replicas = common.replicas(&options, boot, &peers, writers, send_booted);
        let (leader, leaderships) = watch::channel(Leadership::default());
        let parts = common.parts(main, &peers, status);
        let channels = Channels {
            node: Arc::clone(&common.node),
            peers: Arc::clone(&peers),
            settings: Arc::clone(&common.settings),
            leader,
            helper: work,
            booted,
        };
        // Before the loop runs, because what it records in the data directory at once needs the
        // runtime.
        peers.dial_all(options.seeds());
        let machine = options.for_machine(&checked, admission);
        let (event_loop, end) = start_loop(EventLoop::new(machine, parts, ranges, channels));
        let (phase, phases) = watch::channel(ShutdownPhase::default());
        let shared = common.shared(&peers, leaderships, phases);
        let api = Arc::new(Api::new(&options.api, options.node_info(&checked), shared));
        let helper = helper::run(to_do, replicas, Arc::clone(&common.node));
        let helper = tokio::spawn(helper.in_current_span());
        let server = serve(api, listeners, dns, Arc::clone(&common.inbox));
        let server = tokio::spawn(server.in_current_span());
        let inbox = Arc::clone(&common.inbox);
        tokio::spawn(warning::warn(options.clone(), inbox, common.settings).in_current_span());
        let (refuse, refused) = oneshot::channel();
        let join_peers = Arc::clone(&peers);
        let enter = |joining| async move {
            if let Err(why) = join::enter(options, &join_peers, joining).await {
                let _ = refuse.send(why);
            }
        };
        let joining = joins.map(|joining| tokio::spawn(enter(joining).in_current_span()));
        for url in &listens {
            info!("listening on {url}");
        }
        if removed {
            warn!("{REMOVED}");
        }
        Ok(Node {
            listens,
            inbox: common.inbox,
            end,
            event_loop,
            peers,
            machine: common.node,
            joining,
            refused,
            server,
            helper,
            phase,
            span,
        })
    }

    /// The address on which it listens.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.listens[0].address
    }

    /// Waits until the node has to stop by itself.
    ///
    /// # Errors
    /// Why it had to.
    pub async fn ended(&mut self) -> Result<(), NodeError> {
        let end = tokio::select! {
            Ok(why) = &mut self.refused => return Err(why),
            end = &mut self.end => end,
        };
        end.unwrap_or_else(|_| Err(bug()))
    }
}

/// What all parts of a node share.
struct Common {
    client: Client,
    settings: Arc<LocalSettings>,
    node: Arc<NodeHandle>,
    inbox: Arc<Inbox>,
    observer: Arc<Observer>,
    metrics: Arc<Metrics>,
    activity: Arc<Activity>,
    retention: Retention,
}

impl Common {
    fn new(options: &NodeOptions, boot: u64, client: Client) -> Common {
        let (metrics, node) = (Arc::new(Metrics::default()), NodeHandle::default());
        Common {
            client,
            settings: Arc::default(),
            inbox: Arc::clone(&node.inbox),
            node: Arc::new(node),
            observer: Arc::new(Observer::new(options.id, boot, Arc::clone(&metrics))),
            metrics,
            activity: Arc::default(),
            retention: options.api.bounds.retention(),
        }
    }

    /// The peers, without any connection yet.
    fn peers(
        &self,
        checked: &ValidOptions,
        hello: PeerHello,
        urls: BTreeMap<u64, PeerUrl>,
        moved: BTreeMap<u64, PeerUrl>,
        disks: PeerDisks,
    ) -> Arc<Peers> {
        Arc::new(Peers::new(raftwerk_peers::Parts {
            settings: Arc::clone(&self.settings),
            hello,
            timing: checked.config.timing,
            urls,
            moved,
            flags: raftwerk_peers::flags(&checked.config),
            disks,
            client: self.client.clone(),
            inbox: Arc::clone(&self.inbox),
            observer: Arc::clone(&self.observer),
            metrics: Arc::clone(&self.metrics),
        }))
    }

    /// The replica of `main`, ready to run.
    fn parts(&self, main: Booted, peers: &Peers, status: Status) -> Parts {
        peers.groups.take_chunks(main.snapshots.chunks());
        Parts {
            group: MAIN,
            booted: main,
            retention: self.retention,
            inbox: Arc::clone(&self.inbox),
            observer: Arc::clone(&self.observer),
            metrics: Arc::clone(&self.metrics),
            status,
            span: Span::current(),
        }
    }

    /// What the replicas of ranges work with.
    fn replicas(
        &self,
        options: &NodeOptions,
        boot: u64,
        peers: &Arc<Peers>,
        writers: Writers,
        booted: mpsc::UnboundedSender<Parts>,
    ) -> Replicas {
        Replicas {
            options: options.clone(),
            boot,
            peers: Arc::clone(peers),
            settings: Arc::clone(&self.settings),
            main: Arc::clone(&self.inbox),
            writers,
            booted,
            names: std::sync::Mutex::default(),
        }
    }

    /// What the HTTP server works with.
    fn shared(
        &self,
        peers: &Arc<Peers>,
        leader: watch::Receiver<Leadership>,
        phases: ShutdownPhases,
    ) -> Shared {
        Shared {
            inbox: Arc::clone(&self.inbox),
            peers: Arc::clone(peers),
            settings: Arc::clone(&self.settings),
            node: Arc::clone(&self.node),
            observer: Arc::clone(&self.observer),
            metrics: Arc::clone(&self.metrics),
            activity: Arc::clone(&self.activity),
            leader,
            phases,
        }
    }
}

/// The replicas of ranges that the log holds. A crash may have left snapshots of those that are destroyed.
fn replicas_in_log(options: &NodeOptions, disk: &Disk) -> Result<Vec<(u32, Replica)>, NodeError> {
    let ranges = disk.wal.groups().filter(|(group, _)| *group != MAIN);
    let replicas: Vec<_> = ranges.map(|(group, log)| (group, log.replica)).collect();
    for (group, _) in replicas.iter().filter(|(_, replica)| replica.destroyed) {
        remove_snapshots(&options.data, *group)?;
    }
    Ok(replicas)
}

/// Serves clients until the node stops. A node without its listeners could not report that, so a panic
/// here stops it.
async fn serve(
    api: Arc<Api>,
    listeners: Vec<Listener>,
    dns: Option<raftwerk_api::dns::Sockets>,
    inbox: Arc<Inbox>,
) {
    let serving = AssertUnwindSafe(Arc::clone(&api).serve(listeners, dns));
    if serving.catch_unwind().await.is_err() {
        inbox.urgent(Urgent::Fail(bug()));
    }
    api.finish().await;
}

type End = oneshot::Receiver<Result<(), NodeError>>;

/// Starts the event loop, which logs in the current span. The receiver learns of its end even if it panics.
fn start_loop(mut event_loop: EventLoop) -> (JoinHandle<()>, End) {
    let (report_end, end) = oneshot::channel();
    let span = Span::current();
    let task = tokio::spawn(async move {
        let ended = event_loop.run().instrument(span).await;
        // That waits for the threads that write to the disk.
        let _ = spawn_blocking(|| drop(event_loop)).await;
        let _ = report_end.send(ended);
    });
    (task, end)
}

/// The error after the event loop has panicked.
pub(super) fn bug() -> NodeError {
    let why = "the node has stopped because of a bug. Keep its data directory, and report the message above";
    NodeError::Fenced(why.to_string())
}

fn constant_status(options: &NodeOptions, disk: &Disk) -> Status {
    Status {
        cluster: options.cluster.to_string(),
        node: options.id,
        version: options.version.to_string(),
        disk: disk.main.condition.clone(),
        founders: disk.identity.founders.clone(),
        removed: disk.removed,
        ..Status::default()
    }
}
