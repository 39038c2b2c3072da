//! Carries out placement and scaling. Every node watches the health of the others, keeps its own label
//! true, and steers the ranges that it leads; the leader of `main` also decides. Whatever fails is tried
//! again in the next round.

mod leave;

use crate::limits::TAKE_OVER;
use crate::options::NodeOptions;
use crate::options::placement::PlacementOptions;
use raftwerk_api::Ranges;
use raftwerk_channels::inbox::{Inbox, Request};
use raftwerk_channels::leadership::Leaderships;
use raftwerk_net::problem::ApiError;
use raftwerk_node::AdminRequest;
use raftwerk_peers::Peers;
use raftwerk_peers::limits::RANGE_REPORTS;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::{Action, NodeLabel, RangeChange, RangeMap, Step};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::SeqCst;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

/// See the module.
pub struct Placer {
    /// The id of this node.
    id: u64,
    options: PlacementOptions,
    ranges: Arc<Ranges>,
    peers: Arc<Peers>,
    /// The inbox of `main`.
    inbox: Arc<Inbox>,
    /// The leader of `main`.
    leader: Leaderships,
    /// This node is about to leave.
    leaving: AtomicBool,
}

impl Placer {
    pub fn new(
        options: &NodeOptions,
        ranges: Arc<Ranges>,
        peers: Arc<Peers>,
        inbox: Arc<Inbox>,
        leader: Leaderships,
    ) -> Placer {
        Placer {
            id: options.id,
            options: options.placement.clone(),
            ranges,
            peers,
            inbox,
            leader,
            leaving: AtomicBool::new(false),
        }
    }

    /// The size below which the cluster does not shrink, if it scales by itself.
    fn floor(&self) -> Option<usize> {
        self.options.expect.map(usize::from)
    }

    /// Runs as long as the node does.
    pub async fn keep_placement(&self) {
        let options = &self.options;
        if options.expect.is_none() && options.zone.is_none() && options.ranges.is_empty() {
            let mut changes = self.peers.settings.changes();
            let _ = changes
                .wait_for(|settings| !settings.ranges.is_unused())
                .await;
            // Looks from time to time say nothing about the time between them.
            self.ranges.forget_health();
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
                if self.leader.borrow().leader == Some(self.id) {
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
        let (view, before) = (self.ranges.view().await?, std::mem::take(waiting));
        let mut orders = Vec::new();
        for report in &view.reports {
            let own = self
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
            self.ranges.refresh().await?;
        }
        if self.peers.settings.get().ranges.generation == view.map.generation {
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
            .peers
            .replicas()
            .map(|own| own.inbox.progress().is_disk_full());
        let full = self.inbox.progress().is_disk_full() || groups.any(|full| full);
        let wanted = |map: &RangeMap| {
            let old = map.label(self.id);
            let zone = self.options.zone.clone().unwrap_or_default();
            let new = NodeLabel {
                zone,
                full,
                leaving: old.leaving && self.leaving.load(SeqCst),
                ..old
            };
            (new != old).then_some(new)
        };
        if wanted(&self.peers.settings.get().ranges).is_some() {
            let decision = |label: NodeLabel| raftwerk_wire::ranges::Decision {
                reason: match label.zone.as_str() {
                    _ if full => {
                        format!("Node {} gets no more load: its disk is full.", self.id)
                    }
                    "" => format!("Node {} takes load again.", self.id),
                    zone => format!("Node {} takes load in zone {zone}.", self.id),
                },
                action: Action::Label(label),
            };
            self.ranges
                .change_map(|view| Ok(wanted(&view.map).map(decision)))
                .await?;
        }
        Ok(())
    }

    /// Adds those of `--ranges`.
    async fn add_ranges(&self, missing: &mut Vec<RangeChange>) -> Result<(), ApiError> {
        while let Some(range) = missing.first() {
            match self.ranges.change(range).await {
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
        if self.ranges.view().await?.decide(floor).is_none() {
            return Ok(());
        }
        self.ranges.refresh().await?;
        let Some(decision) = self.ranges.view().await?.decide(floor) else {
            return Ok(());
        };
        let done = match &decision.action {
            Action::Members(change) => {
                Some(self.ranges.change_members(change.clone()).await.is_ok())
            }
            Action::HandOver(to) => Some(self.ranges.hand_over(*to).await.is_ok()),
            _ => None,
        };
        let entered = self.ranges.change_map(|view| {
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
