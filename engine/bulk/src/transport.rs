//! The I/O that the caller provides.

use crate::Error;
use raftwerk_wire::client::Problem;

/// A loop reports its progress after this much work, in bytes.
const REPORT_BYTES: usize = 64 << 10;
/// The work per key, in addition to its data.
const KEY_OVERHEAD_BYTES: usize = 256;

/// Connects an operation to a cluster and to the user.
#[allow(async_fn_in_trait, reason = "a browser's futures are not `Send`")]
pub trait Transport {
    /// Whether writes are sent in a client session, whose ID counts toward the quota.
    const HAS_SESSION: bool = false;

    /// Sends a request. It must not resend a write that may have been executed. Lists are
    /// faster if it accepts [`JSON_WITH_BASE64`](raftwerk_wire::client::JSON_WITH_BASE64).
    ///
    /// # Errors
    /// The server's error, which has no kind if it came from a proxy, or `outcome_unknown` if there
    /// was no response.
    async fn send(&self, request: &Request) -> Result<Response, Problem>;

    /// Waits before a retry, after this many consecutive failures. Returns false to give up.
    async fn backoff(&self, failures: u32) -> bool;

    /// Reports progress, often enough for a browser to yield to its event loop here. Returns false
    /// to cancel the operation.
    async fn progress(&self, progress: Progress) -> bool;
}

/// An HTTP request.
#[derive(Clone, Debug)]
pub struct Request {
    /// The path and query, without a leading slash.
    pub path: String,
    /// The `Raftwerk-Range` header.
    pub range: Option<String>,
    /// The body of a `POST`, or `None` for a `GET`.
    pub body: Option<String>,
    /// Whether the request can change keys.
    pub is_write: bool,
}

/// A successful HTTP response.
#[derive(Clone, Debug)]
pub struct Response {
    /// The body.
    pub body: Vec<u8>,
    /// The `Raftwerk-Range` header.
    pub range: Option<String>,
}

/// What an operation is doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// Parsing a file.
    Parsing,
    /// Reading keys from the cluster.
    Reading,
    /// Comparing values and checking permissions.
    Planning,
    /// Applying changes.
    Writing,
    /// Producing a file.
    Formatting,
}

/// The progress of one pass over the keys. Only [`Phase::Writing`] is always a single pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Progress {
    /// The current phase.
    pub phase: Phase,
    /// The number of finished keys.
    pub done: usize,
    /// The number of all keys, if known.
    pub total: Option<usize>,
}

/// Counts the work of a loop, and reports it at intervals.
pub(crate) struct Meter<'a, T> {
    transport: &'a T,
    progress: Progress,
    unreported_bytes: usize,
}

impl<'a, T: Transport> Meter<'a, T> {
    pub fn new(transport: &'a T, phase: Phase, total: Option<usize>) -> Self {
        Meter {
            transport,
            progress: Progress {
                phase,
                done: 0,
                total,
            },
            unreported_bytes: 0,
        }
    }

    /// Counts one key with this much data.
    pub async fn count(&mut self, bytes: usize) -> Result<(), Error> {
        self.progress.done += 1;
        self.unreported_bytes += KEY_OVERHEAD_BYTES + bytes;
        if self.unreported_bytes < REPORT_BYTES {
            return Ok(());
        }
        self.report(self.progress.done).await
    }

    /// Reports immediately.
    pub async fn report(&mut self, done: usize) -> Result<(), Error> {
        self.progress.done = done;
        self.unreported_bytes = 0;
        let proceeds = self.transport.progress(self.progress).await;
        proceeds.then_some(()).ok_or(Error::Cancelled)
    }
}
