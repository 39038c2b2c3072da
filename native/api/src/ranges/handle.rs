//! The handle through which the routes and the node's placer read and change the map of ranges.

use crate::group::Group;
use crate::groups::old_map;
use crate::limits::REQUEST;
use crate::local_node::LocalNode;
use crate::members::{change_members, transfer_to};
use raftwerk_channels::clock;
use raftwerk_net::problem::ApiError;
use raftwerk_node::settings::Settings;
use raftwerk_wire::client::MemberChange;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::{
    Action, Decision, Health, HealthTracker, NodeState, RangeChange, RangesView,
};
use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::time::Instant;

/// See the module.
pub struct Ranges {
    pub(super) node: Arc<LocalNode>,
    main: Arc<Group>,
    /// The replicas of this node have caught up since its start.
    caught_up: AtomicBool,
    unseen: HealthTracker,
    health: Mutex<BTreeMap<u64, HealthTracker>>,
}

impl Ranges {
    pub(crate) fn new(main: &Arc<Group>, unseen: HealthTracker) -> Ranges {
        Ranges {
            node: Arc::clone(&main.node),
            main: Arc::clone(main),
            caught_up: AtomicBool::new(false),
            unseen,
            health: Mutex::default(),
        }
    }

    fn health(&self) -> MutexGuard<'_, BTreeMap<u64, HealthTracker>> {
        self.health.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The cluster as this node sees it. Each look also counts for the health of the nodes.
    pub async fn view(&self) -> Result<RangesView, ApiError> {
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

    /// Forgets what earlier looks have shown about the health of the nodes.
    pub fn forget_health(&self) {
        self.health().clear();
    }

    /// Makes sure that this node has the newest map.
    pub async fn refresh(&self) -> Result<(), ApiError> {
        self.main.refresh_settings(true).await
    }

    /// Changes the members of `main`.
    pub async fn change_members(&self, change: MemberChange) -> Result<(), ApiError> {
        change_members(&self.main, change).await.map(drop)
    }

    /// Transfers the leadership of `main`.
    pub async fn hand_over(&self, to: u64) -> Result<(), ApiError> {
        transfer_to(&self.main, to).await.map(drop)
    }

    /// Makes a change that an operator has asked for.
    pub async fn change(&self, change: &RangeChange) -> Result<(), ApiError> {
        self.change_map(|view| view.request(change)).await.map(drop)
    }

    /// Makes a decision on the newest map, and enters it there.
    pub async fn change_map(
        &self,
        decide: impl Fn(&RangesView) -> Result<Option<Decision>, String>,
    ) -> Result<Option<Decision>, ApiError> {
        let refused = |why| {
            ApiError::new(
                ErrorKind::NotPossible,
                format!("{why}. Nothing was changed"),
            )
        };
        let until = Instant::now() + REQUEST;
        while Instant::now() < until {
            let store = self.main.store(true).await?;
            let view = self.view().await?;
            let Some(decision) = decide(&view).map_err(refused)? else {
                return Ok(None);
            };
            if let Action::Add(range) = &decision.action
                && range.hides_keys_of(&store)
            {
                let why = "keys exist in that interval, and a range begins empty: back them up, delete them, \
                           add the range, and restore them";
                return Err(refused(why.to_string()));
            }
            let entered = self.main.change_settings(|settings: &mut Settings| {
                let is_current = settings.ranges.generation == view.map.generation;
                Ok::<_, ApiError>(is_current.then(|| settings.ranges.apply(&decision)))
            });
            match entered.await {
                Ok(Some(())) => return Ok(Some(decision)),
                Err(error) if error.kind() != ErrorKind::OldMap => return Err(error),
                _ => {}
            }
        }
        Err(old_map())
    }

    /// Whether no leader has waited for a replica of this node, at some time since its start. Until then, a
    /// rolling restart must not stop the next node.
    pub(crate) fn replicas_have_caught_up(&self) -> bool {
        let settings = self.node.settings();
        let now = self.node.peers.reports().iter().all(|report| {
            let own = settings
                .ranges
                .group(report.group)
                .and_then(|range| range.on(self.node.id));
            own.is_none_or(|own| !report.behind.contains(&own.id))
        });
        self.caught_up
            .fetch_or(now, std::sync::atomic::Ordering::SeqCst)
            || now
    }
}
