//! Counts and logs the requests and connections that a limit has rejected.
//!
//! Many client libraries hide the text of an error, so the node's log must name the remedy.

mod log;

pub use log::RejectionLog;

use crate::problem::ApiError;
use parking_lot::Mutex;
use raftwerk_wire::problem::ErrorKind;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};
use tracing::warn;

/// Each limit logs at most one line in this time.
const LOG_INTERVAL: Duration = Duration::from_secs(60);

/// A detail may quote a request header, and is cut to this length.
const MAX_DETAIL_CHARS: usize = 200;

macro_rules! limits {
    ($($variant:ident $label:literal: $event:literal, $remedy:literal;)*) => {
        /// A limit that can reject a client.
        #[derive(Clone, Copy, Debug)]
        pub enum Limit {
            $(#[doc = $event] $variant,)*
        }

        /// The metric label, event and remedy of each [`Limit`].
        const LIMITS: &[(&str, &str, &str)] = &[$(($label, $event, $remedy)),*];
    };
}

limits! {
    Backups "backups": "rejected a backup, because too many are running",
        "Stagger the backups, or use another node";
    Connections "connections": "closed or rejected a connection at the connection limit",
        "Reuse connections, raise the open file limit (ulimit -n, LimitNOFILE), or add memory";
    Console "console": "rejected a console request, because too many are running",
        "Close some console tabs, or use another node";
    DnsConnections "dns_connections": "delayed a DNS client at the TCP connection limit, where idle connections are closed",
        "Query over UDP, or spread the resolvers over more nodes";
    Flood "flood": "closed an HTTP/2 connection that sent too many pings, settings or resets",
        "Make the client ping or cancel less often";
    Handshake "handshake": "closed a connection that did not finish its TLS handshake or request headers in time",
        "Check the client and its network";
    Host "host": "rejected a request for an unknown host name",
        "If the name is yours, add it to the node's --allowed-hosts";
    Locks "locks": "rejected a lock or election call, because too many are waiting",
        "Spread the waiters over more nodes";
    Logins "logins": "rejected a login, because too many are waiting",
        "Reuse tokens, and look for a client with a wrong password";
    Origin "origin": "did not allow a request from a page of another origin",
        "If the page is yours, add its URL to the node's --console-urls and use the /v1/ API, or serve both through one proxy";
    PrefixBytes "prefix_bytes": "rejected a write at the byte limit of a prefix",
        "Delete keys or raise the limit. `raftwerk top` shows the largest folders";
    RequestMemory "request_memory": "rejected a request, because the memory for request bodies is in use",
        "Send fewer large requests at a time";
    RequestSize "request_size": "rejected a request that is too large",
        "Split it. For the etcd API, see --max-request-bytes and --max-txn-ops";
    Requests "requests": "rejected a request, because too many are in progress",
        "Send fewer at a time, close unused streams, and check the fsync latency";
    ResponseMemory "response_memory": "rejected or shortened a response, because the memory for responses is in use",
        "Read in smaller pages, or spread the readers over more nodes";
    ResponseSize "response_size": "rejected a request that reads or returns too much",
        "Set a limit, or use narrower key intervals";
    Sessions "sessions": "rejected a write whose session is unknown, and may have been evicted",
        "Reuse sessions, and close unused ones";
    SlowReader "slow_reader": "cut off a response that its client was too slow to read",
        "Look for a stuck client. If the node is short of memory or connections, reduce its load";
    SlowUpload "slow_upload": "rejected a request whose body arrived too slowly",
        "Look for a stuck client. If the node is short of memory or connections, reduce its load";
    Space "space": "rejected a write for lack of space",
        "Run `raftwerk status` to see whether the quota, memory or a disk is full";
    UserWatches "user_watches": "rejected a watch or a waiting lock call at the watch limit of a role",
        "Close watches or raise the limit. `raftwerk top` shows each user's watches";
    WatchConnections "watch_connections": "rejected a watch, because too many connections carry watches",
        "Share connections between watches, raise the open file limit (ulimit -n, LimitNOFILE), or add memory";
    Watches "watches": "rejected a watch, because too many are open",
        "Add memory, close unused watches, watch prefixes, or spread the watches over more nodes";
}

static RECORDS: [Record; LIMITS.len()] = [const { Record::new() }; LIMITS.len()];

struct Record {
    count: AtomicU64,
    logged_at: Mutex<Option<Instant>>,
}

impl Record {
    const fn new() -> Record {
        Record {
            count: AtomicU64::new(0),
            logged_at: Mutex::new(None),
        }
    }

    /// Counts a rejection. Returns the total if a log line is due.
    fn add(&self, now: Instant) -> Option<u64> {
        let total = self.count.fetch_add(1, Relaxed) + 1;
        let mut logged_at = self.logged_at.lock();
        if logged_at.is_some_and(|at| now < at + LOG_INTERVAL) {
            return None;
        }
        *logged_at = Some(now);
        Some(total)
    }
}

impl Limit {
    /// Records one rejection.
    pub fn record(self) {
        self.record_with(None);
    }

    /// Records one rejection, with the value that caused it.
    pub fn record_with(self, detail: Option<&str>) {
        if let Some(total) = RECORDS[self as usize].add(Instant::now()) {
            let (label, event, remedy) = LIMITS[self as usize];
            let detail = detail.map(|detail| format!(", {detail:.MAX_DETAIL_CHARS$}"));
            let detail = detail.unwrap_or_default();
            warn!("{event}{detail} (limit {label}, {total} so far). {remedy}");
        }
    }

    /// Records one rejection, and passes its error through.
    pub fn reject<E>(self, error: E) -> E {
        self.record();
        error
    }

    /// Records one rejection, and returns its 503 error.
    pub fn overloaded(self, message: impl Into<String>) -> ApiError {
        self.reject(ApiError::new(ErrorKind::Overloaded, message))
    }
}

/// The label of each limit, and its rejections since the process started.
pub fn counts() -> impl Iterator<Item = (&'static str, u64)> {
    let records = LIMITS.iter().zip(&RECORDS);
    records.map(|((label, ..), record)| (*label, record.count.load(Relaxed)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_rejection_is_counted_but_few_are_logged() {
        let record = Record::new();
        let now = Instant::now();
        assert_eq!(record.add(now), Some(1));
        assert_eq!(record.add(now + LOG_INTERVAL / 2), None);
        assert_eq!(record.add(now + LOG_INTERVAL), Some(3));
    }
}
