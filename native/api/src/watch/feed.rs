//! A watch of this node's store, with the checks that end it: rights, ranges, and contact with the leader.

use super::compacted;
use crate::ApiCall;
use crate::group::Group;
use crate::groups::old_map;
use crate::limits::{LEADERLESS, WATCH_PROGRESS};
use raftwerk_channels::leadership;
use raftwerk_channels::watches::Watcher;
use raftwerk_kv::Update;
use raftwerk_net::problem::ApiError;
use raftwerk_node::access::Caller;
use raftwerk_wire::access::Right;
use std::sync::Arc;
use tokio::task::coop::consume_budget;
use tokio::time::timeout;

/// When a stream ends at the latest.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Until {
    /// After this revision, which the node has applied.
    Revision(u64),
    /// Silence at a node that is cut off would look as if nothing changed.
    LeaderIsLost,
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
    group: Arc<Group>,
    watcher: Watcher,
    until: Until,
    caller: Caller,
    /// Its keys were routed to `main`, and a new range may take some of them.
    is_routed: bool,
    begun: bool,
    ended: bool,
}

impl Feed {
    pub fn new(group: Arc<Group>, watcher: Watcher, until: Until, call: &ApiCall) -> Feed {
        Feed {
            ended: matches!(until, Until::Revision(last) if watcher.progress() >= last),
            begun: false,
            group,
            watcher,
            until,
            caller: call.caller.clone(),
            is_routed: !call.names_range(),
        }
    }

    /// The first item says where the watch begins, so that a client can resume it. `None`: it has reached
    /// its last revision, or has failed before.
    pub async fn next(&mut self) -> Result<Option<Item>, ApiError> {
        if !std::mem::replace(&mut self.begun, true) {
            return Ok(Some(Item::Progress(self.watcher.progress())));
        }
        if self.ended {
            return Ok(None);
        }
        // A client that reads a long past must not keep the thread to itself.
        consume_budget().await;
        let group = Arc::clone(&self.group);
        let item = tokio::select! {
            biased;
            () = group.closed() => Err(ApiError::stopping()),
            item = self.item() => item,
        };
        self.ended |= item.is_err();
        item.map(Some)
    }

    async fn item(&mut self) -> Result<Item, ApiError> {
        let update = if let Until::Revision(last) = self.until {
            let update = self.watcher.try_next().map_err(compacted)?;
            let Some(update) = update.filter(|update| update.revision <= last) else {
                self.ended = true;
                return Ok(Item::Progress(last));
            };
            Some(update)
        } else if let Ok(update) = timeout(WATCH_PROGRESS, self.watcher.next()).await {
            Some(update.map_err(compacted)?)
        } else {
            self.check_node().await?;
            self.watcher.try_next().map_err(compacted)?
        };
        let keys = self.watcher.keys();
        if self.is_routed && self.group.check_claims(|| vec![keys.clone()]).is_err() {
            return Err(old_map());
        }
        self.group
            .node
            .authorize(&self.caller, |rights| rights.keys(Right::Read, keys))?;
        Ok(update.map_or(Item::Progress(self.watcher.progress()), Item::Changes))
    }

    /// Checks that this node still learns of changes.
    async fn check_node(&self) -> Result<(), ApiError> {
        if let Some(why) = self.group.node.peers.disks.outside() {
            return Err(crate::local_node::outside_error(&why));
        }
        if self.until == Until::LeaderIsLost {
            let mut news = self.group.leader.clone();
            let known = timeout(LEADERLESS, leadership::any(&mut news)).await;
            known.map_err(|_| ApiError::no_leader())?;
        }
        Ok(())
    }
}
