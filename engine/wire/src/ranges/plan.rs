//! The key migration that a range change would start.

use super::{Action, MigrationEvent, RangeChange, RangeChangeError, RangesView};
use crate::ids::NodeId;
use serde::{Deserialize, Serialize};

/// Response to `POST /v1/ranges/plan`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RangePlan {
    /// Null if the change would start no key migration.
    pub migration: Option<Migration>,
}

/// A planned key migration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Migration {
    /// The range that the keys leave, or `main`.
    pub source: String,
    /// The range that receives them, or `main`.
    pub target: String,
    /// Start key (inclusive).
    pub from: String,
    /// End key (exclusive), or empty if unbounded.
    pub to: String,
    /// The nodes that would host a new target. Empty for a merge.
    #[cfg_attr(feature = "openapi", schema(value_type = Vec<u64>))]
    pub new_replicas: Vec<NodeId>,
    /// Null if a member's version cannot measure it.
    pub size: Option<MigrationSize>,
}

/// The amount of data in a migration, excluding history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct MigrationSize {
    /// Number of keys that move.
    pub keys: u64,
    /// Size of those keys and their values.
    pub bytes: u64,
    /// Size of the target afterward.
    pub target_bytes: u64,
}

impl Migration {
    /// Whether the source is absorbed by an existing group.
    #[must_use]
    pub fn is_merge(&self) -> bool {
        self.new_replicas.is_empty()
    }
}

impl RangesView {
    /// A dry run of a change: the key migration that it would start, if any. `size` is left empty.
    ///
    /// # Errors
    /// Why the change is not possible.
    pub fn plan(&self, change: &RangeChange) -> Result<Option<Migration>, RangeChangeError> {
        let (source, target, from, to, created_range) =
            match self.request(change)?.map(|decision| decision.action) {
                // A new range takes over its interval from the default group, `main`.
                Some(Action::Add(new)) => (
                    super::MAIN_GROUP,
                    new.group,
                    new.from.clone(),
                    new.to.clone(),
                    Some(new),
                ),
                // A split or a merge. `unrouted_range` is the range that a split creates.
                Some(Action::Migrate(MigrationEvent::Begin(migration))) => (
                    migration.source,
                    migration.target,
                    migration.from,
                    migration.to,
                    migration.unrouted_range,
                ),
                _ => return Ok(None),
            };
        let replicas = created_range.iter().flat_map(|range| &range.replicas);
        Ok(Some(Migration {
            new_replicas: replicas.map(|replica| replica.node).collect(),
            source: self.map.name_of(source).into(),
            target: created_range
                .map_or_else(|| self.map.name_of(target).into(), |range| range.name),
            from,
            to,
            size: None,
        }))
    }
}
