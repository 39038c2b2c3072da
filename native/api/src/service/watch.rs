//! Watches, for every protocol. Events leave a [`Subscription`] only after it has rechecked the caller's
//! permissions, by settings that are at least as new as the events, and that its group still owns the keys.

use super::clients::WatchEntry;
use super::watch_memory::WatchReservation;
use super::{Context, KEY_BYTES, Operation, Scan};
use crate::limits::{WATCH_BATCH_BYTES, WATCH_BATCH_EVENTS};
use crate::service::group::{GroupHandle, RangeCheck, Served};
use raftwerk_channels::inbox::ReadQuery;
use raftwerk_channels::watches::Watcher;
use raftwerk_core::ReadPath;
use raftwerk_kv::{Compacted, EVENT_BYTES, Event, Keys, Update, Watch};
use raftwerk_net::budget::response;
use raftwerk_net::problem::ApiError;
use raftwerk_net::rejections::Limit;
use raftwerk_net::time_slice;
use raftwerk_node::access::Caller;
use raftwerk_wire::access::PermissionType;
use std::net::IpAddr;
use std::sync::Arc;

/// Opens a watch at the local replica.
pub struct Subscribe {
    /// How the read that opens the watch is made linearizable, or `None` for a stale read.
    pub path: Option<ReadPath>,
    pub watch: Watch,
    /// How the users and roles are brought up to date before events are sent. `None` accepts this
    /// node's copy, which may be stale.
    pub permission_path: Option<ReadPath>,
    /// Skip all events up to the current revision.
    pub from_now: bool,
    pub range_check: RangeCheck,
    /// The memory of the watch's stream, unless another watch is charged for it.
    pub stream_bytes: u64,
    /// The client's address, under which the watch is counted if it has no user.
    pub address: Option<IpAddr>,
    /// It continues a watch that is open for the client, so no watch limit applies.
    pub is_reopened: bool,
}

impl Operation for Subscribe {
    type Reply = Served<Result<Subscription, Compacted>>;

    async fn execute(&self, cx: &Context<'_>) -> Result<Self::Reply, ApiError> {
        // All clients of a failed node open their streams at once, and renewals must not wait for
        // that. A stream opens its further watches one at a time, so those cannot crowd the thread.
        if self.stream_bytes > 0 {
            time_slice::wait().await;
        }
        let group = cx.group;
        let range_check = self.range_check;
        let keys = &self.watch.keys;
        check_may_watch(group, cx.origin.caller, range_check, keys)?;
        // etcd clients treat one group as the whole store, so the group must hold every watched
        // key. A `Scan` fails if some keys are in another group, so run one just for that check.
        // The check is unnecessary in `main` while no key has ever migrated.
        let needs_all_keys = matches!(range_check, RangeCheck::Always | RangeCheck::AfterMigration);
        let is_main = group.range.is_none();
        if needs_all_keys && (!is_main || group.node.settings().ranges.migration_count > 0) {
            let scan = Scan {
                path: self.path,
                keys: vec![keys.clone()],
                range_check,
                is_probe: false,
            };
            scan.execute(cx).await?;
        }
        let permits = &group.node.permits;
        let memory = permits.watches.reserve(keys, self.stream_bytes);
        let memory = memory.map_err(|count| {
            permits.capacity.watches.report();
            Limit::Watches.overloaded(format!(
                "this node has reached its limit of {count} watches; close one or use another node"
            ))
        })?;
        let query = ReadQuery::Watch {
            watch: self.watch.clone(),
            from_now: self.from_now,
        };
        let found = group.read_checked(cx.origin, self.path, query).await?;
        let (opened, served) = found.typed::<Result<Watcher, Compacted>>().split();
        let watcher = match opened {
            Ok(watcher) => watcher,
            Err(compacted) => return Ok(served.with(Err(compacted))),
        };
        let caller = cx.origin.caller;
        let access = &group.node.settings().access;
        let limits = (!self.is_reopened).then_some(access);
        let entry =
            group
                .node
                .clients
                .add_watch(limits, caller, self.address, keys, watcher.waker())?;
        // Only from now on does a change of permissions wake the watch.
        check_may_watch(group, caller, range_check, keys)?;
        Ok(served.with(Ok(Subscription {
            group: Arc::clone(group),
            caller: caller.clone(),
            watcher,
            range_check,
            permission_path: self.permission_path,
            unchecked: None,
            _memory: memory,
            entry,
        })))
    }
}

/// Checks that the caller may read `keys`, and that no other range owns them.
fn check_may_watch(
    group: &GroupHandle,
    caller: &Caller,
    range_check: RangeCheck,
    keys: &Keys,
) -> Result<(), ApiError> {
    group.node.authorize(caller, |permissions| {
        permissions.keys(PermissionType::Read, keys)
    })?;
    group.check_range(range_check, keys)
}

/// Why a watch has ended.
pub enum WatchError {
    Compacted(Compacted),
    /// The caller may no longer read the keys, its permissions cannot be verified, the keys have
    /// migrated to another group, or the replica has diverged.
    Rejected(ApiError),
}

/// An open watch. Dropping it cancels the watch.
pub struct Subscription {
    group: Arc<GroupHandle>,
    caller: Caller,
    watcher: Watcher,
    range_check: RangeCheck,
    permission_path: Option<ReadPath>,
    /// An update that was read, and waits for its permission check.
    unchecked: Option<Update>,
    _memory: WatchReservation,
    entry: WatchEntry,
}

/// The events for one response.
pub struct EventBatch<T> {
    pub events: Vec<T>,
    /// The last revision that was read, or 0 if there was nothing new to read.
    pub revision: u64,
    /// The batch ends in the middle of `revision`, whose other events follow in the next batch.
    pub fragment: bool,
    /// The batch ended at a size limit, so more events may be ready.
    pub is_full: bool,
    /// Set if the next events were compacted, so that the watch ends after this batch.
    pub compacted: Option<Compacted>,
}

impl Subscription {
    /// Ends the watch, but keeps it counted for its user.
    pub fn into_entry(self) -> WatchEntry {
        self.entry
    }

    /// The next update, or `None` if the watch has caught up.
    pub async fn try_next(&mut self) -> Result<Option<Update>, WatchError> {
        if self.unchecked.is_none() {
            self.unchecked = self
                .watcher
                .try_next()
                .await
                .map_err(WatchError::Compacted)?;
        }
        // Check even without an update (revision 0), so that an idle watch also ends when its
        // caller loses access.
        let revision = self.unchecked.as_ref().map_or(0, |update| update.revision);
        self.check_access(revision).await?;
        Ok(self.unchecked.take())
    }

    /// Waits for the next update. This is cancel safe.
    pub async fn next(&mut self) -> Result<Update, WatchError> {
        loop {
            if let Some(update) = self.try_next().await? {
                return Ok(update);
            }
            self.watcher.woken().await;
        }
    }

    /// Reads the events that are ready, up to the batch limits.
    ///
    /// The store delivers a revision with many events in several updates, called fragments. Memory
    /// is reserved before the rest of such a revision is read. The batch may end in the middle of
    /// the revision only if `allows_fragments` is set.
    pub async fn next_batch<T>(
        &mut self,
        allows_fragments: bool,
        convert: fn(Event) -> T,
    ) -> Result<EventBatch<T>, WatchError> {
        let mut batch = EventBatch {
            events: Vec::new(),
            revision: 0,
            fragment: false,
            is_full: false,
            compacted: None,
        };
        let mut bytes = 0;
        // The number of events in the batch whose revision has been read to its end.
        let mut complete_events = 0;
        while !batch.is_full {
            // In the middle of a large revision, reserve memory for its remaining events first. The
            // `response` functions keep that reservation in the current request's memory account.
            if batch.fragment && !response::is_reserved() {
                let mut remaining_events = self.watcher.rest_of_revision();
                if allows_fragments {
                    remaining_events = remaining_events.min(WATCH_BATCH_BYTES / EVENT_BYTES);
                }
                // An event may carry both the new and the previous version of its key.
                response::wait(2 * KEY_BYTES * (batch.events.len() + remaining_events)).await;
            }
            let update = match self.watcher.try_next().await {
                Ok(Some(update)) => update,
                Ok(None) => break,
                Err(compacted) if complete_events == 0 => {
                    return Err(WatchError::Compacted(compacted));
                }
                // Return the complete revisions, and drop the partial one.
                Err(compacted) => {
                    batch.events.truncate(complete_events);
                    batch.fragment = false;
                    batch.compacted = Some(compacted);
                    break;
                }
            };
            bytes += update.events.iter().map(Event::bytes).sum::<usize>();
            batch.events.extend(update.events.into_iter().map(convert));
            batch.revision = update.revision;
            batch.fragment = update.fragment;
            if batch.fragment {
                // A batch may end in the middle of a revision only if the client accepts that.
                batch.is_full = allows_fragments && bytes >= WATCH_BATCH_BYTES;
            } else {
                complete_events = batch.events.len();
                // If memory was reserved above, it covers no further revision, so stop here too.
                batch.is_full = bytes >= WATCH_BATCH_BYTES
                    || complete_events >= WATCH_BATCH_EVENTS
                    || response::is_reserved();
            }
        }
        self.check_access(batch.revision).await?;
        Ok(batch)
    }

    /// Completes when there may be new events. The future does not borrow the subscription, so one
    /// task can wait for many watches.
    pub fn woken(&self) -> impl Future<Output = ()> + use<> {
        self.watcher.woken()
    }

    /// The revision up to which all events have been returned.
    pub fn progress(&self) -> u64 {
        self.watcher.progress()
    }

    /// See [`Watcher::has_reached`].
    pub fn has_reached(&self, revision: u64) -> bool {
        self.watcher.has_reached(revision)
    }

    /// Whether the replica has diverged, or some of the watched keys have migrated to another range.
    /// Neither produces a watch event, so the caller has to check this.
    pub fn has_lost_keys(&self) -> bool {
        self.group.check_not_diverged().is_err()
            || self
                .group
                .check_range(self.range_check, self.watcher.keys())
                .is_err()
    }

    /// Checks that the caller may still read the watched keys, and that this group still owns them.
    /// First updates the permissions if they may be older than the events up to `revision`.
    async fn check_access(&self, revision: u64) -> Result<(), WatchError> {
        let group = &self.group;
        let caller = &self.caller;
        let confirmed = group
            .confirm_events(caller, self.permission_path, revision)
            .await;
        confirmed
            .and_then(|()| group.check_not_diverged())
            .and_then(|()| check_may_watch(group, caller, self.range_check, self.watcher.keys()))
            .map_err(WatchError::Rejected)
    }
}
