//! The way of `main` to the disk: a log of its own, until it moves into the shared log for good.
//!
//! The move holds new writes back, lets the own log finish the earlier ones, copies it, and retires it
//! (`wal::retired`). Only then do the writes go on. So the two logs are equal when the copy comes into
//! force, and a crash at any step loses nothing. A copy that never came into force is ignored, and
//! replaced by the next move.

use super::disk::{Complete, GroupQueue, SharedDisk, lock};
use super::off_thread;
use crate::inbox::{Inbox, Urgent};
use crate::metrics::Metrics;
use raftwerk_core::Write;
use raftwerk_disk::flusher::{Flusher, LogDisk, LogQueue};
use raftwerk_disk::wal::shared::{MAIN, ReplicaLog};
use raftwerk_disk::wal::{Files, retired};
use std::sync::{Arc, Mutex};

/// See the module.
pub struct MainLog<F: Files> {
    route: Mutex<Route<F>>,
    inbox: Arc<Inbox>,
    complete: Complete,
}

enum Route<F: Files> {
    Own {
        flusher: Flusher<F>,
        files: F,
        /// The shared log cannot record what a group has lost, so `main` stays until it is trusted.
        suspect: bool,
    },
    /// The writes that wait for the end of the move.
    Held(Vec<Write>),
    Shared(GroupQueue),
}

impl<F: Files + Clone> MainLog<F> {
    /// Holds all writes back, until [`MainLog::use_own`] or [`MainLog::use_shared`].
    pub fn new(inbox: Arc<Inbox>, complete: Complete) -> MainLog<F> {
        MainLog {
            route: Mutex::new(Route::Held(Vec::new())),
            inbox,
            complete,
        }
    }

    /// Starts the thread of the own log, before the first write.
    pub fn use_own(&self, disk: LogDisk<F>, metrics: Arc<Metrics>, suspect: bool) {
        let (inbox, complete) = (Arc::clone(&self.inbox), Arc::clone(&self.complete));
        let report = move |report| inbox.urgent(Urgent::Disk(report));
        *lock(&self.route) = Route::Own {
            files: disk.wal.files().clone(),
            flusher: Flusher::start(
                disk,
                move |took, writes| metrics.synced(took, writes),
                move |write| complete(write),
                report,
            ),
            suspect,
        };
    }

    /// Sends the writes that were held back, and all later ones, to the shared log. `low`: the last
    /// report to `main` was that the disk is full.
    pub fn use_shared(&self, disk: &Arc<SharedDisk>, low: bool) {
        disk.report_space_to_main(low);
        let queue = GroupQueue {
            disk: Arc::clone(disk),
            group: MAIN,
            inbox: Arc::clone(&self.inbox),
            complete: Arc::clone(&self.complete),
            // It has a file for that.
            applied: None,
        };
        let mut route = lock(&self.route);
        let Route::Held(writes) = &mut *route else {
            unreachable!("only one log takes the writes of main");
        };
        writes.drain(..).for_each(|write| queue.write(write));
        *route = Route::Shared(queue);
    }

    /// Whether `main` has its own log, is trusted, and its copy fits on the disk.
    pub fn may_move(&self) -> bool {
        let files = match &*lock(&self.route) {
            Route::Own { files, suspect, .. } if !suspect => files.clone(),
            _ => return false,
        };
        retired::has_room_for_copy(&files)
    }

    /// Moves into the shared log. After an error the node must stop: its writes may be held for ever.
    ///
    /// # Panics
    /// If `main` has no log of its own.
    pub async fn move_to(&self, disk: &Arc<SharedDisk>) -> Result<(), String> {
        let own = std::mem::replace(&mut *lock(&self.route), Route::Held(Vec::new()));
        let Route::Own { flusher, .. } = own else {
            unreachable!("main moves only once");
        };
        let read = off_thread(|| {
            let wal = flusher.finish().ok_or("the disk failed")?;
            Ok((wal.read_back()?, wal))
        });
        let (state, wal) = read.await?;
        let copy = ReplicaLog {
            state,
            ..ReplicaLog::default()
        };
        disk.replace(MAIN, copy).await?;
        let low = wal.is_low();
        let files = off_thread(|| wal.retire().map_err(|why| why.to_string())).await?;
        self.use_shared(disk, low);
        off_thread(move || retired::clear(&files).map_err(|why| why.to_string())).await
    }
}

impl<F: Files> LogQueue for MainLog<F> {
    fn write(&self, write: Write) {
        match &mut *lock(&self.route) {
            Route::Own { flusher, .. } => flusher.write(write),
            Route::Held(writes) => writes.push(write),
            Route::Shared(queue) => queue.write(write),
        }
    }

    fn forget_suspicion(&self) {
        if let Route::Own {
            flusher, suspect, ..
        } = &mut *lock(&self.route)
        {
            flusher.forget_suspicion();
            *suspect = false;
        }
    }
}

#[cfg(test)]
mod tests;
