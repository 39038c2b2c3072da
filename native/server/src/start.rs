//! Node startup. `stop` has the shutdown sequence.

mod hints;
mod late;
mod listeners;
mod stop;
mod warning;

pub use listeners::listen;
pub(crate) use listeners::open_for_probes;

use crate::disk::{Booted, Disk, Writers};
use crate::event_loop::{Channels, EventLoop, ReplicaParts};
use crate::helper;
use crate::join;
use crate::logging;
use crate::options::{ListenUrl, NodeOptions, ValidOptions};
use crate::replicas::{Replicas, remove_snapshots};
use futures_util::{FutureExt, Stream, StreamExt, stream};
use late::LateListeners;
use raftwerk_api::{Api, NodeChannels, random_secret};
use raftwerk_channels::clock;
use raftwerk_channels::error::NodeError;
use raftwerk_channels::inbox::{Inbox, PriorityEvent};
use raftwerk_channels::leadership::Leadership;
use raftwerk_channels::metrics::Metrics;
use raftwerk_channels::node::NodeHandle;
use raftwerk_channels::observe::Observer;
use raftwerk_channels::settings::LocalSettings;
use raftwerk_channels::stats::Activity;
use raftwerk_disk::identity::generate_id;
use raftwerk_disk::wal::MAIN;
use raftwerk_net::client::Client;
use raftwerk_net::listener::Listener;
use raftwerk_net::shutdown::{ShutdownPhase, ShutdownPhases};
use raftwerk_node::Retention;
use raftwerk_node::admission::{Origin, REMOVED, join_request};
use raftwerk_peers::Peers;
use raftwerk_peers::proofs::ProofOptions;
use raftwerk_peers::records::PeerRecords;
use raftwerk_wire::client::Status;
use raftwerk_wire::frame::PeerHello;
use raftwerk_wire::ids::{GroupId, NodeId};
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
pub struct RunningNode {
    listen_urls: Vec<ListenUrl>,
    inbox: Arc<Inbox>,
    loop_result: LoopResult,
    event_loop: JoinHandle<()>,
    peers: Arc<Peers>,
    handle: Arc<NodeHandle>,
    /// The task that asks the cluster to add this node, if it has to.
    joining: Option<JoinHandle<()>>,
    /// Receives the reason if this node can never be a member.
    join_error: oneshot::Receiver<NodeError>,
    /// The task that serves clients.
    server: JoinHandle<()>,
    /// The task that creates and destroys replicas on disk. It ends after the event loop, once the
    /// WAL thread has finished.
    helper: JoinHandle<()>,
    /// Tells the listeners and request handlers how far a graceful shutdown has got.
    shutdown_phase: watch::Sender<ShutdownPhase>,
    span: Span,
}

impl RunningNode {
    /// Starts a node on a listening socket. Must be called inside a Tokio runtime.
    ///
    /// It validates the options, binds the listeners and recovers the log before it spawns the
    /// event loop, the API server and the join task.
    ///
    /// # Errors
    /// The options, a listener or the data directory cannot be used. No task is left running.
    ///
    /// # Panics
    /// If the operating system cannot start a thread.
    pub fn start(
        mut options: NodeOptions,
        listener: TcpListener,
    ) -> Result<RunningNode, NodeError> {
        let span = logging::node(options.id);
        let _span_guard = span.clone().entered();
        // Validate and bind first, so that a mistake in the flags changes nothing on disk.
        let checked = options.check().map_err(NodeError::Options)?;
        options.check_data()?;
        let tls = options.certificates(&checked)?;
        let listeners = listeners::open(&mut options, listener, tls.as_ref())?;
        let mut listen_urls = Vec::from_iter(options.listen_urls().take(1));
        listen_urls.extend(
            options
                .etcd_listen
                .iter()
                .chain(&options.listen_metrics_urls),
        );
        let dns = options
            .names
            .dns
            .map(raftwerk_api::dns::Sockets::bind)
            .transpose()?;
        // Recover the log, and restore what this node knows about its peers.
        let disk = Disk::open(&options, &checked)?;
        // Identifies this run of the process to peers and observers.
        let boot = generate_id()?;
        let random_seed = generate_id()?;
        disk.log_summary();
        if let Some(tls) = &tls {
            tls.watch_files();
        }
        let stored_replicas = replicas_in_log(&disk);
        remove_leftover_snapshots(&options, &stored_replicas)?;
        let state = SharedState::new(&options, boot, Client::for_node(tls.clone()));
        let status = constant_status(&options, &disk);
        let hello = disk.hello(&options, &checked, boot);
        let removed = disk.removed;
        // A removed node accepts connections but opens none.
        let urls = if removed { BTreeMap::new() } else { disk.urls };
        let records = PeerRecords::new(disk.dir)?;
        let join_state = join::record::read(&options.data)
            .ok()
            .flatten()
            .unwrap_or_default();
        if let Err(err) = records.record_start(&hello, &join_state.own_addresses) {
            warn!("{err}");
        }
        // `admission` decides whether this node may take part in Raft. For example, an initial
        // member with a new disk must first be accepted by the other initial members.
        let mut admission = records.admission().clone();
        admission.origin = Origin {
            flags: options.names.flags,
            cluster: options.cluster.to_string(),
            created_cluster: options.names.created_cluster,
            url: hello.url.clone(),
        };
        admission.start(clock::now(), &disk.start);
        records.publish(&admission);
        let is_joining = disk.start.is_joining();
        let absent = options.names.absent.iter().filter(|_| is_joining);
        let proofs = ProofOptions {
            accepts_plaintext: !options.listen_tls,
            requires_client_cert: options.tls.require_client_cert,
            trusts_network: options.api.trusted_network,
            absent: absent.copied().collect(),
            seed: random_secret(),
        };
        let peers = state.peers(&checked, hello, urls, disk.moved, records, proofs);
        peers.start_proofs(&disk.start);
        // Two kinds of entry take effect as soon as they are written. An entry may enable
        // authentication. Or it may have a newer format, which `identity.json` must record to keep
        // older versions out of this directory. The previous process may have crashed between
        // writing such an entry and acting on it, so examine the whole log again.
        let entries = &disk.main.loaded.durable.entries;
        state.settings.on_entries_written(entries);
        let recorded = peers.levels.on_entries_written(entries);
        recorded
            .map_err(|error| NodeError::Data(format!("cannot write identity.json: {error}")))?;
        // Start the disk threads, and boot the Raft core of `main`.
        let mut config = checked.config.clone();
        config.seed = random_seed;
        let metrics = Arc::clone(&state.metrics);
        let activity = Arc::clone(&state.activity);
        let writers = Writers::start(&options, disk.wal, metrics, activity);
        for (group, _) in stored_replicas
            .iter()
            .filter(|(_, replica)| replica.destroyed)
        {
            writers.applied.forget(*group);
        }
        let main = disk
            .main
            .boot(config, &writers, &state.inbox, &peers, &state.settings)?;
        // With `--join`, the node asks to be added, unless it is a committed member or was removed.
        let pending_join = join_request(&main.raft, removed).filter(|_| !options.join.is_empty());
        // Booting a range replica blocks on the disk, so a helper task does it. The event loop
        // sends its requests through the first channel, and receives the replicas through the
        // second.
        let (helper_sender, helper_receiver) = mpsc::unbounded_channel();
        let (booted_sender, booted_receiver) = mpsc::unbounded_channel();
        let replicas = state.replicas(&options, boot, &peers, writers, booted_sender);
        let (leader_sender, leader_receiver) = watch::channel(Leadership::default());
        let main_replica = state.main_replica(main, &peers, status);
        let channels = Channels {
            node: Arc::clone(&state.node),
            peers: Arc::clone(&peers),
            settings: Arc::clone(&state.settings),
            leader: leader_sender,
            helper: helper_sender,
            booted: booted_receiver,
        };
        // Connect to the peers before the event loop starts. `dial_all` also gives `peers` the
        // Tokio runtime, on which it saves files in the background when the loop asks it to.
        peers.dial_all(options.seeds());
        let node_config = options.node_options(&checked, admission);
        let event_loop = EventLoop::new(node_config, main_replica, stored_replicas, channels);
        let (event_loop, loop_result) = start_loop(event_loop);
        // Serve clients, and ask to join the cluster if necessary.
        let (shutdown_phase, phase_receiver) = watch::channel(ShutdownPhase::default());
        let api_channels = state.api_channels(&peers, leader_receiver, phase_receiver);
        let node_info = options.node_info(&checked);
        let api = Arc::new(Api::new(&options.api, node_info, api_channels));
        let helper = helper::run(helper_receiver, replicas, Arc::clone(&state.node));
        let helper = tokio::spawn(helper.in_current_span());
        let (late_http, listeners) = with_late(listeners);
        let (late_dns, dns) = with_late(dns);
        let late = LateListeners {
            options: options.clone(),
            tls,
            api: Arc::clone(&api),
            http: late_http,
            dns: late_dns,
        };
        let server = serve(api, listeners, dns, late, Arc::clone(&state.inbox));
        let server = tokio::spawn(server.in_current_span());
        let inbox = Arc::clone(&state.inbox);
        // Warn the operator about risky flags, and about missing TLS or authentication.
        tokio::spawn(warning::warn(options.clone(), inbox, state.settings).in_current_span());
        let hints = hints::lines(&options, &checked.urls[&options.id]);
        let (join_error_sender, join_error) = oneshot::channel();
        let process = join::Process::new(options, &peers, &state.inbox);
        let run_join = |request| async move {
            if let Err(err) = process.join(request).await {
                let _ = join_error_sender.send(err);
            }
        };
        let joining = pending_join.map(|request| tokio::spawn(run_join(request).in_current_span()));
        for url in &listen_urls {
            info!("listening on {url}");
        }
        if removed {
            warn!("{REMOVED}");
        } else if !peers.records.has_lost_data() {
            hints.iter().for_each(|hint| info!("{hint}"));
        }
        Ok(RunningNode {
            listen_urls,
            inbox: state.inbox,
            loop_result,
            event_loop,
            peers,
            handle: state.node,
            joining,
            join_error,
            server,
            helper,
            shutdown_phase,
            span,
        })
    }

    /// The address of `--listen`.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.listen_urls[0].address
    }

    /// Returns once the process must restart, to join as a new node.
    pub(crate) fn monitor(
        &self,
        options: NodeOptions,
    ) -> impl Future<Output = Result<(), NodeError>> + use<> {
        let process = join::Process::new(options, &self.peers, &self.inbox);
        process.monitor().instrument(self.span.clone())
    }

    /// Waits until the node stops on its own.
    ///
    /// # Errors
    /// The failure that stopped it.
    pub async fn ended(&mut self) -> Result<(), NodeError> {
        let end = tokio::select! {
            Ok(err) = &mut self.join_error => return Err(err),
            end = &mut self.loop_result => end,
        };
        end.unwrap_or_else(|_| Err(internal_error()))
    }
}

/// The state that all components of a node share.
struct SharedState {
    client: Client,
    settings: Arc<LocalSettings>,
    node: Arc<NodeHandle>,
    inbox: Arc<Inbox>,
    observer: Arc<Observer>,
    metrics: Arc<Metrics>,
    activity: Arc<Activity>,
    /// How much key history the stores keep.
    retention: Retention,
}

impl SharedState {
    /// `boot` is the random ID of this run of the process.
    fn new(options: &NodeOptions, boot: u64, client: Client) -> SharedState {
        let metrics = Arc::new(Metrics::default());
        let node = NodeHandle::default();
        SharedState {
            client,
            settings: Arc::default(),
            inbox: Arc::clone(&node.inbox),
            node: Arc::new(node),
            observer: Arc::new(Observer::new(options.id.0, boot, Arc::clone(&metrics))),
            metrics,
            activity: Arc::default(),
            retention: options.api.bounds.retention(),
        }
    }

    /// Creates the peer table, without any connection yet. `hello` is this node's handshake
    /// message. `moved` has the URLs that an earlier run learned and that differ from `urls`.
    fn peers(
        &self,
        checked: &ValidOptions,
        hello: PeerHello,
        urls: BTreeMap<NodeId, PeerUrl>,
        moved: BTreeMap<NodeId, PeerUrl>,
        records: PeerRecords,
        proofs: ProofOptions,
    ) -> Arc<Peers> {
        Arc::new(Peers::new(raftwerk_peers::PeersConfig {
            settings: Arc::clone(&self.settings),
            hello,
            timing: checked.config.timing,
            urls,
            moved,
            flags: checked.flags.clone(),
            records,
            proofs,
            client: self.client.clone(),
            inbox: Arc::clone(&self.inbox),
            observer: Arc::clone(&self.observer),
            metrics: Arc::clone(&self.metrics),
        }))
    }

    /// Assembles the replica of the cluster-wide group `main`, and routes incoming snapshot chunks
    /// to its snapshot thread.
    fn main_replica(&self, main: Booted, peers: &Peers, status: Status) -> ReplicaParts {
        peers.groups.set_main_chunk_queue(main.snapshots.chunks());
        ReplicaParts {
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

    /// What the helper task needs to create, boot and destroy range replicas. It returns each
    /// booted replica to the event loop through `booted`.
    fn replicas(
        &self,
        options: &NodeOptions,
        boot: u64,
        peers: &Arc<Peers>,
        writers: Writers,
        booted: mpsc::UnboundedSender<ReplicaParts>,
    ) -> Replicas {
        Replicas {
            options: options.clone(),
            boot,
            peers: Arc::clone(peers),
            settings: Arc::clone(&self.settings),
            main_inbox: Arc::clone(&self.inbox),
            writers,
            booted,
            names: parking_lot::Mutex::default(),
        }
    }

    /// The dependencies of the HTTP server.
    fn api_channels(
        &self,
        peers: &Arc<Peers>,
        leader: watch::Receiver<Leadership>,
        phases: ShutdownPhases,
    ) -> NodeChannels {
        NodeChannels {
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

/// Lists the range replicas that the WAL records, by group number.
fn replicas_in_log(disk: &Disk) -> Vec<(GroupId, Replica)> {
    let ranges = disk.wal.groups().filter(|(group, _)| *group != MAIN);
    ranges.map(|(group, log)| (group, log.replica)).collect()
}

/// Removes the snapshots of destroyed replicas, because a crash may have interrupted their removal.
fn remove_leftover_snapshots(
    options: &NodeOptions,
    replicas: &[(GroupId, Replica)],
) -> Result<(), NodeError> {
    for (group, _) in replicas.iter().filter(|(_, replica)| replica.destroyed) {
        remove_snapshots(&options.data, *group)?;
    }
    Ok(())
}

/// The sockets that are `bound` already, followed by those that go into the sender.
fn with_late<T, B: IntoIterator<Item = T>>(
    bound: B,
) -> (mpsc::UnboundedSender<T>, impl Stream<Item = T>) {
    let (sender, mut late) = mpsc::unbounded_channel();
    let late = stream::poll_fn(move |cx| late.poll_recv(cx));
    (sender, stream::iter(bound).chain(late))
}

/// Serves clients until the node stops. If serving panics, the whole node is stopped, because it
/// would otherwise keep running without listeners and without any way to report that.
async fn serve(
    api: Arc<Api>,
    listeners: impl Stream<Item = Listener>,
    dns: impl Stream<Item = raftwerk_api::dns::Sockets>,
    late: LateListeners,
    inbox: Arc<Inbox>,
) {
    let serving = AssertUnwindSafe(async {
        tokio::select! {
            () = Arc::clone(&api).serve(listeners, dns) => {}
            () = late.run().then(|()| std::future::pending()) => {}
        }
    });
    if serving.catch_unwind().await.is_err() {
        inbox.push_event(PriorityEvent::Fail(internal_error()));
    }
    api.finish().await;
}

type LoopResult = oneshot::Receiver<Result<(), NodeError>>;

/// Spawns the event loop in the current span. The receiver also completes if the loop panics.
fn start_loop(mut event_loop: EventLoop) -> (JoinHandle<()>, LoopResult) {
    let (report_end, end) = oneshot::channel();
    let span = Span::current();
    let task = tokio::spawn(async move {
        let ended = event_loop.run().instrument(span).await;
        // Dropping the loop blocks until its disk writer threads exit.
        let _ = spawn_blocking(|| drop(event_loop)).await;
        let _ = report_end.send(ended);
    });
    (task, end)
}

/// The error after the event loop has panicked.
pub(super) fn internal_error() -> NodeError {
    let message = "the node has stopped because of a bug. Keep its data directory, and report the message above";
    NodeError::Fenced(message.to_string())
}

/// The fields of the node's status that are known at startup. Raft's state is added per request.
fn constant_status(options: &NodeOptions, disk: &Disk) -> Status {
    Status {
        cluster: options.cluster.to_string(),
        node: options.id,
        version: options.version.to_string(),
        disk: disk.main.log_health.clone(),
        initial_members: disk.identity.initial_members.clone(),
        removed: disk.removed,
        ..Status::default()
    }
}
