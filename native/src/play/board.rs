//! The latest state of all nodes, and the pages that follow it.
//!
//! Guarantees: a new page first receives the state of all processes and the last items of each node
//! with their age, and then everything that follows, in order and without a gap. Both are taken
//! under one lock. What waits for a slow page is bounded; see `pages`. The last minutes of each node
//! are kept here, too, since the node itself may have ended (`GET /v1/past`).

use super::fleet::Fleet;
use axum::body::Body;
use axum::extract::ws::Utf8Bytes;
use axum::extract::{RawQuery, State};
use axum::http::Response;
use raftwerk_api::past::{answer, encode, parse_window};
use raftwerk_api::subscriber::Class;
use raftwerk_channels::clock;
use raftwerk_channels::leadership::{Leadership, Leaderships};
use raftwerk_channels::past::{End, Past, in_order};
use raftwerk_core::trace::Role;
use raftwerk_net::problem::ApiError;
use raftwerk_wire::observe::{FromSupervisor, Report, ReportKind};
use raftwerk_wire::past::Window;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::view::NodeCondition;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::{broadcast, watch};
use tokio::task::spawn_blocking;
use tokio::time::Instant;

/// Items that wait for a page before it counts as too slow.
const WAITING: usize = 4_096;

/// An item as JSON, after its class and the time at which it was made.
pub type Item = ((Class, u64), Utf8Bytes);

/// Collects the streams of all nodes and passes them to the pages.
pub struct Board {
    fleet: Arc<Fleet>,
    heard: Mutex<BTreeMap<u64, NodeRecord>>,
    /// What happened to the processes.
    past: Mutex<Past>,
    pages: broadcast::Sender<Item>,
    leader: watch::Sender<Leadership>,
}

/// What one node has sent last.
#[derive(Default)]
struct NodeRecord {
    connected: bool,
    boot: u64,
    number: u64,
    hello: Option<(Instant, Report)>,
    view: Option<(Instant, Report)>,
    cuts: Option<(Instant, Report)>,
    past: Past,
}

impl Board {
    /// An empty board.
    #[must_use]
    pub fn new(fleet: Arc<Fleet>) -> Arc<Board> {
        let (pages, _) = broadcast::channel(WAITING);
        Arc::new(Board {
            fleet,
            heard: Mutex::default(),
            past: Mutex::default(),
            pages,
            leader: watch::Sender::default(),
        })
    }

    /// The processes of the cluster.
    #[must_use]
    pub fn fleet(&self) -> &Arc<Fleet> {
        &self.fleet
    }

    /// The items that a new page needs first, and the ones that follow.
    #[must_use]
    pub fn subscribe(&self) -> (Vec<Item>, broadcast::Receiver<Item>) {
        let heard = self.lock();
        let next = self.pages.subscribe();
        let mut first = vec![text(&self.processes())];
        for (&node, heard) in heard.iter() {
            let connected = heard.connected;
            first.push(text(&FromSupervisor::Stream { node, connected }));
            for (since, report) in [&heard.hello, &heard.view, &heard.cuts]
                .into_iter()
                .flatten()
            {
                let age_ms = u64::try_from(since.elapsed().as_millis()).unwrap_or(u64::MAX);
                let report = Box::new(report.clone());
                first.push(text(&FromSupervisor::Kept { age_ms, report }));
            }
        }
        (first, next)
    }

    /// Sends the state of the processes to every page, and keeps it with the states of the nodes.
    pub fn publish_processes(&self) {
        let mut heard = self.lock();
        for one in heard.values_mut() {
            if let Some((since, view)) = &one.view {
                let age = u64::try_from(since.elapsed().as_micros()).unwrap_or(u64::MAX);
                one.past
                    .before_fault(clock::now().0.saturating_sub(age), view);
            }
        }
        let processes = self.processes();
        self.publish(&processes);
        let changed_at = self.fleet.take_kill_time().unwrap_or(clock::now().0);
        self.lock_past().note(changed_at, processes);
    }

    /// Notes that the stream of a node has started or ended.
    pub fn stream(&self, node: u64, connected: bool) {
        let mut heard = self.lock();
        let one = heard.entry(node).or_default();
        if one.connected != connected {
            one.connected = connected;
            let change = FromSupervisor::Stream { node, connected };
            self.publish(&change);
            one.past.note(clock::now().0, change);
        }
    }

    /// A node said something; it is kept and passed on word for word.
    pub fn relay(&self, report: Report) {
        let mut heard = self.lock();
        let one = heard.entry(report.node).or_default();
        if one.boot != report.boot {
            *one = NodeRecord {
                connected: one.connected,
                boot: report.boot,
                past: std::mem::take(&mut one.past),
                ..NodeRecord::default()
            };
        }
        one.number = one.number.max(report.number);
        // The nodes share this machine's clock, so a report keeps its exact time however late it arrives.
        one.past.report(report.clock, &report);
        let place = match &report.kind {
            ReportKind::Hello { .. } => Some(&mut one.hello),
            ReportKind::View(_) => Some(&mut one.view),
            ReportKind::Cuts { .. } => Some(&mut one.cuts),
            _ => None,
        };
        if let Some(place) = place {
            *place = Some((Instant::now(), report.clone()));
        }
        if matches!(report.kind, ReportKind::View(_)) {
            let newest = self.newest(&heard);
            self.leader
                .send_if_modified(|known| std::mem::replace(known, newest) != newest);
        }
        self.publish(&FromSupervisor::Node(Box::new(report)));
    }

    /// The life of a node and the last number received from it, to continue from there; `None` if
    /// there is none.
    #[must_use]
    pub fn position(&self, node: u64) -> Option<(u64, u64)> {
        let heard = self.lock();
        let one = heard.get(&node)?;
        one.hello.as_ref().map(|_| (one.boot, one.number))
    }

    /// The leader, as far as is known: the running node with the highest term that says it leads,
    /// otherwise the one in which the running node with the highest term believes.
    #[must_use]
    pub fn leadership(&self) -> Leadership {
        self.newest(&self.lock())
    }

    /// The same, as a channel that reports changes.
    #[must_use]
    pub fn leaderships(&self) -> Leaderships {
        self.leader.subscribe()
    }

    fn newest(&self, heard: &BTreeMap<u64, NodeRecord>) -> Leadership {
        let running = |node: u64| {
            let condition = self.fleet.condition(node);
            condition.is_some_and(|(condition, _)| condition == NodeCondition::Up)
        };
        let views = heard.iter().filter(|(node, _)| running(**node));
        let views = views.filter_map(|(_, one)| match &one.view.as_ref()?.1.kind {
            ReportKind::View(view) => Some(view),
            _ => None,
        });
        let newest = views.max_by_key(|view| (view.term, view.role == Role::Leader));
        let Some(newest) = newest else {
            return Leadership::default();
        };
        let leader = match newest.role {
            Role::Leader => Some(newest.id),
            _ => newest.leader,
        };
        Leadership {
            term: newest.term,
            leader: leader.filter(|&node| running(node)),
        }
    }

    /// The last minutes of all nodes, in order, and the id of the cluster.
    fn last_minutes(
        &self,
        now: u64,
        window: Option<Window>,
    ) -> (String, Vec<(u64, Arc<FromSupervisor>)>) {
        let heard = self.lock();
        let (mut cluster, mut items) = (String::new(), self.lock_past().select(now, None));
        for one in heard.values() {
            items.extend(one.past.select(now, window));
            // The last state of a node is the end of it.
            for (since, report) in [&one.hello, &one.view].into_iter().flatten() {
                if let ReportKind::Hello { cluster: id, .. } = &report.kind {
                    cluster.clone_from(id);
                }
                let age = u64::try_from(since.elapsed().as_micros()).unwrap_or(u64::MAX);
                let report = FromSupervisor::Node(Box::new(report.clone()));
                items.push((age, Arc::new(report)));
            }
        }
        (cluster, items)
    }

    fn processes(&self) -> FromSupervisor {
        FromSupervisor::Processes {
            nodes: self.fleet.processes(),
            chaos: true,
        }
    }

    fn publish(&self, item: &FromSupervisor) {
        if self.pages.receiver_count() > 0 {
            // An error means that the last page has just left.
            let _ = self.pages.send(text(item));
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, NodeRecord>> {
        // Records are replaced as a whole, so the map is usable after a panic elsewhere.
        self.heard.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn lock_past(&self) -> MutexGuard<'_, Past> {
        self.past.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// `GET /v1/past`.
pub async fn past(
    State(board): State<Arc<Board>>,
    RawQuery(query): RawQuery,
) -> Result<Response<Body>, ApiError> {
    let window = parse_window(query.as_deref().unwrap_or_default())?;
    let end = End::now();
    let (cluster, items) = board.last_minutes(end.clock, window);
    let text = spawn_blocking(move || encode(cluster, end, window, in_order(items))).await;
    let text =
        text.map_err(|_| ApiError::new(ErrorKind::Stopping, "the supervisor is stopping"))?;
    answer(text).await
}

fn text(item: &FromSupervisor) -> Item {
    let text = serde_json::to_string(item);
    let text = text.expect("the items of the stream have text keys only");
    let label = match item {
        // The nodes run on this machine, and have its clock.
        FromSupervisor::Node(report) => (Class::of(report), report.clock),
        _ => (Class::Landmark, clock::now().0),
    };
    (label, text.into())
}
