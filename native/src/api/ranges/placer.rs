//! Carries out placement and scaling. Every node watches the health of the others, keeps its own label
//! true, and steers the ranges that it leads; the leader of `main` also decides. Whatever fails is tried
//! again in the next round.

use crate::api::group::Group;
use crate::api::local_node::LocalNode;
use crate::api::members::{change_members, transfer_to};
use crate::clock;
use crate::inbox::{AdminRequest, Request};
use crate::limits::{RANGE_REPORTS, TAKE_OVER};
use crate::options::placement::PlacementOptions;
use crate::options::{NodeOptions, ValidOptions};
use crate::problem::{ApiError, ErrorKind};
use raftwerk_wire::ranges::{
    Action, Health, HealthTracker, NodeLabel, NodeState, REPLICAS, RangeChange, RangeMap,
    RangesView, Step,
};
use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

/// The flags and the memory of placement.
pub(in crate::api) struct Placer {
    pub(super) node: Arc<LocalNode>,
    pub(super) main: Arc<Group>,
    options: PlacementOptions,
    /// This node is about to leave.
    pub(super) leaving: AtomicBool,
    /// Its replicas have caught up since its start.
    pub(super) caught_up: AtomicBool,
    unseen: HealthTracker,
    health: Mutex<BTreeMap<u64, HealthTracker>>,
}

impl Placer {
    pub fn new(main: &Arc<Group>, options: &NodeOptions, checked: &ValidOptions) -> Placer {
        let policy = options.policy(REPLICAS as u64, &checked.config.timing);
        Placer {
            node: Arc::clone(&main.node),
            main: Arc::clone(main),
            options: options.placement.clone(),
            leaving: AtomicBool::new(false),
            caught_up: AtomicBool::new(false),
            unseen: HealthTracker::new(policy.stable_after, policy.dead_after),
            health: Mutex::default(),
        }
    }

    /// The size below which the cluster does not shrink, if it scales by itself.
    pub fn floor(&self) -> Option<usize> {
        self.options.expect.map(usize::from)
    }

    fn health(&self) -> MutexGuard<'_, BTreeMap<u64, HealthTracker>> {
        self.health.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The cluster as this node sees it. Each look also counts for the health of the nodes.
    pub(super) async fn ranges_view(&self) -> Result<RangesView, ApiError> {
        // The map first: a node in it that is not a member afterwards was really removed.
        let map = self.node.settings().ranges.clone();
        let status = self.main.status_with_members().await?;
        let (mut trackers, now) = (self.health(), clock::now());
        trackers.retain(|id, _| status.members.iter().any(|member| member.id == *id));
        let nodes = status.members.iter().map(|member| NodeState {
            id: member.id,
            voter: member.kind == "voter",
            health: trackers
                .entry(member.id)
                .or_insert(self.unseen)
                .look(now, member.connected)
                .max(if map.label(member.id).full {
                    Health::Alive
                } else {
                    Health::Steady
                }),
        });
        Ok(RangesView {
            nodes: nodes.collect(),
            map,
            leader: status.leader,
            reports: self.node.peers.reports(),
        })
    }

    /// Runs as long as the node does.
    pub(in crate::api) async fn keep_placement(&self) {
        let options = &self.options;
        if options.expect.is_none() && options.zone.is_none() && options.ranges.is_empty() {
            let mut changes = self.node.peers.settings.changes();
            let _ = changes
                .wait_for(|settings| !settings.ranges.is_unused())
                .await;
            // Looks from time to time say nothing about the time between them.
            self.health().clear();
        }
        // Apart, since a change of members may wait for seconds.
        let steer = async {
            let mut waiting = BTreeMap::new();
            loop {
                let _ = self.steer(&mut waiting).await;
                sleep(RANGE_REPORTS).await;
            }
        };
        let decide = async {
            let mut missing = options.ranges.clone();
            loop {
                let _ = self.keep_label().await;
                if self.main.leader.borrow().leader == Some(self.node.id) {
                    let _ = self.add_ranges(&mut missing).await;
                    let _ = self.decide().await;
                }
                sleep(RANGE_REPORTS).await;
            }
        };
        futures_util::future::join(steer, decide).await;
    }

    /// Gives the ranges that this node leads their next steps. `waiting` says since when each has wanted to
    /// return to its preferred leader.
    async fn steer(&self, waiting: &mut BTreeMap<u32, Instant>) -> Result<(), ApiError> {
        let (view, before) = (self.ranges_view().await?, std::mem::take(waiting));
        let mut orders = Vec::new();
        for report in &view.reports {
            let own = self
                .node
                .peers
                .group(report.group)
                .replica()
                .filter(|own| own.id == report.replica);
            let (Some(own), Some(step)) = (own, view.next_step(report)) else {
                continue;
            };
            // The preferred leader may have handed over because it is stopping.
            if view
                .map
                .group(report.group)
                .is_some_and(|range| range.moving == 0)
            {
                let since = before
                    .get(&report.group)
                    .copied()
                    .unwrap_or_else(Instant::now);
                if since.elapsed() < TAKE_OVER {
                    waiting.insert(report.group, since);
                    continue;
                }
            }
            orders.push((
                own,
                match step {
                    Step::Reconfigure(members) => AdminRequest::Reconfigure(Box::new(members)),
                    Step::Transfer(to) => AdminRequest::Transfer(Some(to)),
                },
            ));
        }
        if !orders.is_empty() {
            self.main.refresh_settings(true).await?;
        }
        if self.node.settings().ranges.generation == view.map.generation {
            for (own, what) in orders {
                // The next report shows the outcome.
                let _ = own.inbox.request(Request::Admin {
                    what,
                    reply: oneshot::channel().0,
                });
            }
        }
        Ok(())
    }

    async fn keep_label(&self) -> Result<(), ApiError> {
        let mut groups = self
            .node
            .peers
            .replicas()
            .map(|own| own.inbox.progress().is_disk_full());
        let full = self.main.local().inbox.progress().is_disk_full() || groups.any(|full| full);
        let wanted = |map: &RangeMap| {
            let old = map.label(self.node.id);
            let zone = self.options.zone.clone().unwrap_or_default();
            let new = NodeLabel {
                zone,
                full,
                leaving: old.leaving && self.leaving.load(SeqCst),
                ..old
            };
            (new != old).then_some(new)
        };
        if wanted(&self.node.settings().ranges).is_some() {
            let decision = |label: NodeLabel| raftwerk_wire::ranges::Decision {
                reason: match label.zone.as_str() {
                    _ if full => {
                        format!("Node {} gets no more load: its disk is full.", self.node.id)
                    }
                    "" => format!("Node {} takes load again.", self.node.id),
                    zone => format!("Node {} takes load in zone {zone}.", self.node.id),
                },
                action: Action::Label(label),
            };
            self.change_map(|view| Ok(wanted(&view.map).map(decision)))
                .await?;
        }
        Ok(())
    }

    /// Adds those of `--ranges`.
    async fn add_ranges(&self, missing: &mut Vec<RangeChange>) -> Result<(), ApiError> {
        while let Some(range) = missing.first() {
            match self.change_ranges(range).await {
                Err(why) if why.kind() == ErrorKind::NotPossible => {
                    warn!("--ranges: {}", why.problem().detail)
                }
                added => added?,
            }
            missing.remove(0);
        }
        Ok(())
    }

    async fn decide(&self) -> Result<(), ApiError> {
        let floor = self.floor();
        if self.ranges_view().await?.decide(floor).is_none() {
            return Ok(());
        }
        self.main.refresh_settings(true).await?;
        let Some(decision) = self.ranges_view().await?.decide(floor) else {
            return Ok(());
        };
        let done = match &decision.action {
            Action::Members(change) => {
                Some(change_members(&self.main, change.clone()).await.is_ok())
            }
            Action::HandOver(to) => Some(transfer_to(&self.main, *to).await.is_ok()),
            _ => None,
        };
        let entered = self.change_map(|view| {
            Ok(match done {
                Some(true) => Some(decision.clone()),
                // A change of `main` that keeps failing must not hold up the ranges.
                Some(false) => view.place(),
                None => view.decide(floor).filter(|again| *again == decision),
            })
        });
        if let Some(decision) = entered.await? {
            info!("{}", decision.reason);
        }
        Ok(())
    }
}
