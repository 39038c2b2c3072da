//! A simulated or live cluster with ranges.
//!
//! | Module | Role |
//! |---|---|
//! | `state`, `simulation`, `views` | The simulated cluster at one tick, as `History` records it, and as the UI shows it |
//! | `link`, `link_v1` | `#ranges=` links, saved files, and the conversion of version 1 |
//! | `remote` | The ranges of a live cluster |
//! | `script`, `labels` | The lessons, and sentences in the reader's language |

pub mod changes;
pub mod labels;
pub mod link;
mod link_v1;
pub mod remote;
pub mod script;
mod simulation;
pub mod state;
mod views;

use crate::source::ranges::state::AnimatedWrite;
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::metrics::RangeMetrics;
use raftwerk_wire::ranges::{KeyMigration, MigrationPhase, RangesView};
use raftwerk_wire::view::NodeCondition;
use std::rc::Rc;

/// The cluster state that the view renders.
#[derive(Clone, Default, PartialEq)]
pub struct Scene {
    pub view: Rc<RangesView>,
    /// Each node's ID and condition. The condition is only known in a simulation.
    pub nodes: Vec<(NodeId, NodeCondition)>,
    /// The nodes that are partitioned from the rest.
    pub cut_off: Vec<NodeId>,
    /// The writes that are being animated.
    pub writes: Vec<AnimatedWrite>,
    /// Milliseconds between animation steps, or 0 while paused.
    pub tick_ms: u32,
    /// The cluster's status, or the reason that it cannot be shown.
    pub status: String,
    pub is_live: bool,
    /// Size and rate of each range, where a server measures them.
    pub stats: Vec<RangeMetrics>,
}

impl Scene {
    /// The most recent placement decision.
    #[must_use]
    pub fn latest_decision(&self) -> Option<String> {
        self.view.map.localized_decisions().next()
    }

    /// The key migration, while it is copying keys.
    pub fn copying(&self) -> Option<&KeyMigration> {
        let migration = self.view.map.migration.as_deref();
        migration.filter(|migration| migration.phase == MigrationPhase::Copying)
    }
}
