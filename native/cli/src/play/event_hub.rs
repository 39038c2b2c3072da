//! Keeps the latest state of all nodes, and broadcasts their events to the web UI's clients.
//!
//! A new client first receives the state of all processes and each node's latest reports with their
//! age, then every later event in order. Both are taken under one lock, so there is no gap. A slow
//! client's backlog is bounded. Recent history is kept here too, because a node may have exited
//! (`GET /v1/past`).

use super::fleet::Fleet;
use axum::body::Body;
use axum::extract::ws::Utf8Bytes;
use axum::extract::{Extension, RawQuery, State};
use axum::http::Response;
use parking_lot::{Mutex, MutexGuard};
use raftwerk_api::console::history::{encode, parse_window, respond};
use raftwerk_api::console::subscriber::Class;
use raftwerk_api::console::supervisor_gate::SupervisorGate;
use raftwerk_channels::clock;
use raftwerk_channels::history::{
    EventHistory, HistoryItem, Timestamp, restore_omitted, sort_by_time,
};
use raftwerk_channels::leadership::{Leadership, LeadershipReceiver};
use raftwerk_channels::redaction::redact;
use raftwerk_core::trace::Role;
use raftwerk_net::problem::ApiError;
use raftwerk_node::access::Caller;
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::observe::{Report, ReportKind, SupervisorEvent};
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::recording::Window;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::{broadcast, watch};
use tokio::task::spawn_blocking;
use tokio::time::Instant;

/// The backlog at which a client counts as too slow.
const MAX_BACKLOG: usize = 4_096;

/// An event that is ready to send: `((class, timestamp), json)`. The class says how important the
/// event is to a client that receives only a sample of all events.
pub type Item = ((Class, u64), Utf8Bytes);

/// Collects the event streams of all nodes and broadcasts them.
pub struct EventHub {
    /// Decides who may see the events.
    pub gate: Arc<SupervisorGate>,
    fleet: Arc<Fleet>,
    records: Mutex<BTreeMap<u64, NodeRecord>>,
    /// The history of process state changes.
    history: Mutex<EventHistory>,
    subscribers: broadcast::Sender<Item>,
    /// The number of clients.
    viewers: watch::Sender<usize>,
    leader: watch::Sender<Leadership>,
}

/// A client's subscription. The nodes report in full until the last one is dropped.
pub struct Viewer {
    /// The events that follow the initial state.
    pub events: broadcast::Receiver<Item>,
    viewers: watch::Sender<usize>,
}

impl Drop for Viewer {
    fn drop(&mut self) {
        self.viewers.send_modify(|count| *count -= 1);
    }
}

/// A node's latest reports.
#[derive(Default)]
struct NodeRecord {
    connected: bool,
    /// Identifies the node's current process. A restart changes it.
    boot: u64,
    /// The highest sequence number received from that process.
    last_number: u64,
    /// The latest handshake.
    hello: Option<CachedReport>,
    /// The latest Raft state.
    view: Option<CachedReport>,
    /// The latest list of cut links.
    cuts: Option<CachedReport>,
    history: EventHistory,
}

/// A report that is kept for clients that connect later.
struct CachedReport {
    received_at: Instant,
    report: Report,
}

impl CachedReport {
    fn age_micros(&self) -> u64 {
        u64::try_from(self.received_at.elapsed().as_micros()).unwrap_or(u64::MAX)
    }
}

impl EventHub {
    /// Creates a hub with no reports.
    #[must_use]
    pub fn new(fleet: Arc<Fleet>) -> Arc<EventHub> {
        let (subscribers, _) = broadcast::channel(MAX_BACKLOG);
        Arc::new(EventHub {
            gate: Arc::default(),
            fleet,
            records: Mutex::default(),
            history: Mutex::default(),
            subscribers,
            viewers: watch::Sender::default(),
            leader: watch::Sender::default(),
        })
    }

    /// The processes of the cluster.
    #[must_use]
    pub fn fleet(&self) -> &Arc<Fleet> {
        &self.fleet
    }

    /// Returns the current state for a new client, and a receiver for later events.
    #[must_use]
    pub fn subscribe(&self) -> (Vec<Item>, Viewer) {
        let records = self.lock();
        self.viewers.send_modify(|count| *count += 1);
        let viewer = Viewer {
            events: self.subscribers.subscribe(),
            viewers: self.viewers.clone(),
        };
        let mut initial_items = vec![to_item(&self.processes())];
        for (&node, record) in records.iter() {
            let connected = record.connected;
            initial_items.push(to_item(&SupervisorEvent::Stream { node, connected }));
            // Repeat the node's latest handshake, Raft state and list of cut links.
            for cached in [&record.hello, &record.view, &record.cuts]
                .into_iter()
                .flatten()
            {
                let age_ms = cached.age_micros() / 1_000;
                let report = Box::new(redact(&cached.report, self.gate.marker()).into_owned());
                initial_items.push(to_item(&SupervisorEvent::Cached { age_ms, report }));
            }
        }
        (initial_items, viewer)
    }

    /// Subscribes to the number of clients.
    #[must_use]
    pub fn viewers(&self) -> watch::Receiver<usize> {
        self.viewers.subscribe()
    }

    /// Broadcasts which node processes are running, frozen or down, and adds that to the history.
    /// Call this after each change.
    ///
    /// The history normally samples a node's Raft state only every few seconds. So each node's
    /// latest state is recorded here too, to let a replay show the logs at the moment of the fault.
    pub fn publish_processes(&self) {
        let mut records = self.lock();
        for record in records.values_mut() {
            if let Some(view) = &record.view {
                let reported_at = clock::now().0.saturating_sub(view.age_micros());
                record.history.before_fault(reported_at, &view.report);
            }
        }
        let processes = self.processes();
        self.publish(&processes);
        // Date a crash from the kill signal, so that it precedes the election that it causes.
        let changed_at = self.fleet.take_kill_time().unwrap_or(clock::now().0);
        self.history.lock().record(changed_at, processes);
    }

    /// Records that a node's stream has connected or disconnected.
    pub fn set_connected(&self, node: u64, connected: bool) {
        let mut records = self.lock();
        let record = records.entry(node).or_default();
        if record.connected != connected {
            record.connected = connected;
            let change = SupervisorEvent::Stream { node, connected };
            self.publish(&change);
            record.history.record(clock::now().0, change);
        }
    }

    /// Records a node's report and broadcasts it, with whatever a thin stream has omitted.
    pub fn relay(&self, mut report: Report) {
        let mut records = self.lock();
        let record = records.entry(report.node).or_default();
        // The node has restarted, so its cached reports are obsolete. Its history stays.
        if record.boot != report.boot {
            *record = NodeRecord {
                connected: record.connected,
                boot: report.boot,
                history: std::mem::take(&mut record.history),
                ..NodeRecord::default()
            };
        }
        if let ReportKind::View(view) = &mut report.kind
            && let Some(cached) = &record.view
            && let ReportKind::View(previous) = &cached.report.kind
        {
            restore_omitted(view, previous);
        }
        record.last_number = record.last_number.max(report.number);
        // The nodes share this machine's clock, so a report keeps its exact time however late it arrives.
        record.history.report(report.clock, &report);
        // Keep the latest handshake (`Hello`), Raft state (`View`) and cut links for new clients.
        let slot = match &report.kind {
            ReportKind::Hello { .. } => Some(&mut record.hello),
            ReportKind::View(_) => Some(&mut record.view),
            ReportKind::Cuts { .. } => Some(&mut record.cuts),
            _ => None,
        };
        if let Some(slot) = slot {
            *slot = Some(CachedReport {
                received_at: Instant::now(),
                report: report.clone(),
            });
        }
        // A new Raft state may name a new leader. Subscribers are woken only if it has changed.
        if matches!(report.kind, ReportKind::View(_)) {
            let current = self.newest_leadership(&records);
            self.leader
                .send_if_modified(|known| std::mem::replace(known, current) != current);
        }
        self.publish(&SupervisorEvent::Node(Box::new(report)));
    }

    /// The boot ID and last sequence number received from a node, from which its stream resumes.
    #[must_use]
    pub fn position(&self, node: u64) -> Option<(u64, u64)> {
        let records = self.lock();
        let record = records.get(&node)?;
        record
            .hello
            .as_ref()
            .map(|_| (record.boot, record.last_number))
    }

    /// The best known leader, according to the running node with the highest term.
    #[must_use]
    pub fn leadership(&self) -> Leadership {
        self.newest_leadership(&self.lock())
    }

    /// Subscribes to changes of [`Self::leadership`].
    #[must_use]
    pub fn leaderships(&self) -> LeadershipReceiver {
        self.leader.subscribe()
    }

    /// The term and leader according to the running node with the highest term. Within that term,
    /// the leader's own report is preferred. A leader that is down is omitted.
    fn newest_leadership(&self, records: &BTreeMap<u64, NodeRecord>) -> Leadership {
        let views = records.iter().filter(|(node, _)| self.fleet.is_up(**node));
        let views = views.filter_map(|(_, record)| match &record.view.as_ref()?.report.kind {
            ReportKind::View(view) => Some(view),
            _ => None,
        });
        let newest_view = views.max_by_key(|view| (view.term, view.role == Role::Leader));
        let Some(newest_view) = newest_view else {
            return Leadership::default();
        };
        let leader = match newest_view.role {
            Role::Leader => Some(newest_view.id),
            _ => newest_view.leader,
        };
        Leadership {
            term: newest_view.term,
            leader: leader.filter(|&node| self.fleet.is_up(node)).map(NodeId),
        }
    }

    /// The cluster ID, and the recent events of all nodes, each with its age in microseconds.
    /// Messages and routine events are included only if the client has asked for a time `window`.
    fn recent_history(
        &self,
        now: u64,
        window: Option<Window>,
    ) -> (String, Vec<(u64, HistoryItem)>) {
        let records = self.lock();
        let mut cluster_id = String::new();
        // Start with the crashes, freezes and restarts, and add the history of each node.
        let mut items = self.history.lock().select(now, /* window */ None);
        for record in records.values() {
            items.extend(record.history.select(now, window));
            // End each node's history with its latest state.
            for cached in [&record.hello, &record.view].into_iter().flatten() {
                if let ReportKind::Hello { cluster: id, .. } = &cached.report.kind {
                    cluster_id.clone_from(id);
                }
                items.push((cached.age_micros(), cached.report.clone().into()));
            }
        }
        (cluster_id, items)
    }

    fn processes(&self) -> SupervisorEvent {
        SupervisorEvent::Processes {
            nodes: self.fleet.processes(),
            // The supervisor always allows fault injection.
            chaos: true,
        }
    }

    fn publish(&self, item: &SupervisorEvent) {
        if self.subscribers.receiver_count() > 0 {
            // An error means that the last client has just disconnected.
            let _ = self.subscribers.send(to_item(item));
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, NodeRecord>> {
        // Records are replaced as a whole, so the map is usable after a panic elsewhere.
        self.records.lock()
    }
}

/// `GET /v1/past`: the recent events of all nodes, as a recording that the web UI can replay.
pub async fn past(
    State(hub): State<Arc<EventHub>>,
    Extension(caller): Extension<Caller>,
    RawQuery(query): RawQuery,
) -> Result<Response<Body>, ApiError> {
    let window = parse_window(query.as_deref().unwrap_or_default())?;
    let end = Timestamp::now();
    let (cluster, items) = hub.recent_history(end.clock, window);
    hub.gate.check_root(&caller)?;
    let marker = hub.gate.marker();
    let text =
        spawn_blocking(move || encode(cluster, end, window, marker, sort_by_time(items))).await;
    let text =
        text.map_err(|_| ApiError::new(ErrorKind::Stopping, "the supervisor is stopping"))?;
    respond(text).await
}

/// Serializes an event once for all clients, and labels it with its importance ([`Class`]) and its
/// timestamp. A client that asks for only a sample of the events gets them selected by these labels.
fn to_item(item: &SupervisorEvent) -> Item {
    let text = serde_json::to_string(item);
    let text = text.expect("the items of the stream have text keys only");
    let label = match item {
        // The nodes run on this machine and share its clock.
        SupervisorEvent::Node(report) => (Class::of(report), report.clock),
        _ => (Class::Essential, clock::now().0),
    };
    (label, text.into())
}
