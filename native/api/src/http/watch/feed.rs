//! Adds progress events to a subscription, and ends it at a revision or when the node is cut off.

use super::compacted;
use crate::limits::{LEADERLESS_TIMEOUT, WATCH_PROGRESS};
use crate::problems;
use crate::service::group::GroupHandle;
use crate::service::{Subscription, WatchError};
use raftwerk_channels::leadership;
use raftwerk_kv::Update;
use raftwerk_net::problem::ApiError;
use std::sync::Arc;
use tokio::time::timeout;

/// The condition that ends a stream.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Until {
    /// After this revision, which the node has applied.
    Revision(u64),
    /// When the node loses its leader. Otherwise a partition would look like an absence of changes.
    LeaderIsLost,
    /// Only when the node stops.
    NodeStops,
}

/// What a watch reports.
pub enum Item {
    /// The changes of a revision, or a part of them.
    Changes(Update),
    /// Nothing else has changed up to this revision.
    Progress(u64),
}

/// An open watch.
pub struct Feed {
    group: Arc<GroupHandle>,
    subscription: Subscription,
    until: Until,
    started: bool,
    ended: bool,
}

impl Feed {
    pub fn new(group: Arc<GroupHandle>, subscription: Subscription, until: Until) -> Feed {
        Feed {
            ended: matches!(until, Until::Revision(last) if subscription.progress() >= last),
            started: false,
            group,
            subscription,
            until,
        }
    }

    /// The next item. The first gives the starting revision, so that a client can resume. Returns
    /// `None` after the last revision or an error.
    pub async fn next(&mut self) -> Result<Option<Item>, ApiError> {
        if !std::mem::replace(&mut self.started, true) {
            return Ok(Some(Item::Progress(self.subscription.progress())));
        }
        if self.ended {
            return Ok(None);
        }
        let group = Arc::clone(&self.group);
        let item = tokio::select! {
            biased;
            () = group.closed() => Err(ApiError::stopping()),
            () = group.cut_off(), if self.until == Until::LeaderIsLost => Err(problems::no_leader()),
            item = self.wait_for_item() => item,
        };
        self.ended |= item.is_err();
        item.map(Some)
    }

    /// Waits for the next update. Returns a progress item instead at the last revision, or after
    /// [`WATCH_PROGRESS`] without changes.
    async fn wait_for_item(&mut self) -> Result<Item, ApiError> {
        if let Until::Revision(last) = self.until {
            // The node has already applied `last`, so there is nothing to wait for.
            let update = self.subscription.try_next().await?;
            let Some(update) = update.filter(|update| update.revision <= last) else {
                self.ended = true;
                return Ok(Item::Progress(last));
            };
            return Ok(Item::Changes(update));
        }
        if let Ok(update) = timeout(WATCH_PROGRESS, self.subscription.next()).await {
            return Ok(Item::Changes(update?));
        }
        // The watch is idle, perhaps only because this node is cut off. An update may arrive during
        // that check.
        self.check_node().await?;
        let update = self.subscription.try_next().await?;
        Ok(update.map_or(Item::Progress(self.subscription.progress()), Item::Changes))
    }

    /// Checks that this node is still receiving changes.
    async fn check_node(&self) -> Result<(), ApiError> {
        if let Some(reason) = self.group.node.peers.records.not_admitted() {
            return Err(crate::service::local_node::not_admitted_error(&reason));
        }
        if self.until == Until::LeaderIsLost {
            let mut leaders = self.group.leader.clone();
            let known = timeout(
                LEADERLESS_TIMEOUT,
                leadership::wait_for_leader(&mut leaders),
            )
            .await;
            known.map_err(|_| problems::no_leader())?;
        }
        Ok(())
    }
}

impl From<WatchError> for ApiError {
    fn from(error: WatchError) -> ApiError {
        match error {
            WatchError::Compacted(error) => compacted(error),
            WatchError::Rejected(error) => error,
        }
    }
}
