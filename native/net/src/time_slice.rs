//! Limits the time that many clients' streams together take from the event loop.
//!
//! Tokio runs ready tasks in order. If a thousand connections each yield after a millisecond, the
//! event loop still waits a second for its next turn, and loses its leadership. So work that many
//! connections may have at once runs in time slices, and only a few slices start before all other
//! ready tasks have run.
//!
//! Slices are granted in order of arrival. They are granted also under a full write load, so
//! neither kind of work starves the other.

use std::cell::Cell;
use std::time::{Duration, Instant};
use tokio::sync::{Semaphore, oneshot};
use tokio::task::yield_now;

/// Long enough for a connection to batch a hundred small responses into one write.
const SLICE: Duration = Duration::from_micros(250);

/// The slices that may start before the other tasks run again.
const SLICES_PER_ROUND: usize = 16;

static SLICES: Semaphore = Semaphore::const_new(SLICES_PER_ROUND);

thread_local! {
    /// The end of this thread's latest slice. Any task may use what is left of it.
    static ENDS_AT: Cell<Option<Instant>> = const { Cell::new(None) };
}

/// Call before each short step of such work. Returns at once during a slice, and otherwise waits
/// for a new one. This is cancel safe.
pub async fn wait() {
    if ENDS_AT.get().is_some_and(|end| Instant::now() < end) {
        return;
    }
    // A stream is not polled while its client pauses. It must not hold up the queue meanwhile, so a
    // task waits in its place.
    let (grant, granted) = oneshot::channel();
    tokio::spawn(async move {
        let _permit = SLICES.acquire().await;
        if grant.send(()).is_ok() {
            yield_now().await;
        }
    });
    // This fails only if the runtime is shutting down.
    let _ = granted.await;
    ENDS_AT.set(Some(Instant::now() + SLICE));
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

    /// Each step of 200 busy tasks uses up its slice. Another task stands for the event loop.
    #[tokio::test]
    async fn other_tasks_run_after_a_few_slices() {
        // Streams that were polled once, and whose clients have paused since.
        let mut paused = Vec::from_iter((0..2 * SLICES_PER_ROUND).map(|_| wait().boxed()));
        assert!(paused.iter_mut().all(|wait| wait.now_or_never().is_none()));

        let steps = Arc::new(AtomicUsize::new(0));
        for _ in 0..200 {
            let steps = Arc::clone(&steps);
            tokio::spawn(async move {
                for _ in 0..3 {
                    wait().await;
                    steps.fetch_add(1, Relaxed);
                    ENDS_AT.set(None);
                }
            });
        }
        let event_loop = tokio::spawn(async move {
            let mut seen = 0;
            while seen < 600 {
                yield_now().await;
                let before = std::mem::replace(&mut seen, steps.load(Relaxed));
                assert!(seen - before <= 4 * SLICES_PER_ROUND, "{before} to {seen}");
            }
        });
        event_loop.await.unwrap();
    }
}
