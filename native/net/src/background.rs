//! Low-priority threads for large requests and responses.
//!
//! Connections share the event loop's threads, because a thread handoff costs more than a small
//! request. But a write passes through those threads several times, and each time it would wait
//! behind a chunk of every large response. So a connection moves here while it carries large
//! messages.
//!
//! A thread inherits the priority of the thread that starts it. Handlers therefore use [`run`]
//! rather than Tokio's `spawn_blocking`, whose threads also work for Raft. Background work must
//! hold locks that it shares with the event loop only briefly, because it may be descheduled while
//! holding them.

pub use crate::budget::report_message_size;

use crate::budget::{HAS_LARGE_MESSAGE, response};
use crate::limits::BACKGROUND_TIME;
use crate::problem::ApiError;
use std::any::Any;
use std::future::poll_fn;
use std::marker::PhantomData;
use std::panic::resume_unwind;
use std::pin::{Pin, pin};
use std::sync::LazyLock;
use std::task::{Context, Poll};
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{Instant, sleep};

static THREADS: LazyLock<Runtime> = LazyLock::new(|| {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    Builder::new_multi_thread()
        .worker_threads(cores.div_ceil(2))
        .thread_name("background")
        .on_thread_start(lower_priority())
        .build()
        .expect("a runtime without I/O or timers always builds")
});

type Connection = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Runs blocking work on a low-priority thread. The work continues even if its request is
/// cancelled, so the memory that the request has reserved is held until the work ends.
pub fn run<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Task<T> {
    Task(
        spawn(Box::new(move || -> Erased { Box::new(work()) })),
        PhantomData,
    )
}

/// Builds a response on a low-priority thread if it is large, and inline otherwise. A response is
/// large if the current request has reserved memory for it.
///
/// # Errors
/// The work panicked.
pub async fn run_if_large<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, ApiError> {
    if response::is_reserved() {
        run(work).await
    } else {
        Ok(work())
    }
}

type Erased = Box<dyn Any + Send>;

/// The result of [`run`]. Dropping it does not cancel the work.
pub struct Task<T>(JoinHandle<Erased>, PhantomData<fn() -> T>);

impl<T: 'static> Future for Task<T> {
    type Output = Result<T, ApiError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let polled = Pin::new(&mut self.0)
            .poll(context)
            .map_err(|_| ApiError::stopping());
        polled.map_ok(|result| *result.downcast::<T>().expect("the work returns a T"))
    }
}

/// Not generic, so that tokio's task machinery is compiled once instead of once per caller.
fn spawn(work: Box<dyn FnOnce() -> Erased + Send>) -> JoinHandle<Erased> {
    // The background runtime has no timers, so the work uses the main runtime for timers and tasks.
    let main_runtime = Handle::try_current();
    let memory = response::clone_reservation();
    THREADS.spawn_blocking(move || {
        let _memory = memory;
        let _guard = main_runtime.as_ref().map(Handle::enter);
        work()
    })
}

/// Serves a connection, moving it to the background threads while it has [large
/// messages](report_message_size).
pub fn serve(connection: impl Future<Output = ()> + Send + 'static) -> impl Future<Output = ()> {
    let connection: Connection = Box::pin(connection);
    async move {
        // Alternate between two places: poll the connection in this task until it has a large
        // message, then in a background task until it has had none for a while.
        let mut next = Some(connection);
        while let Some(connection) = next {
            let Some(connection) = until_large(connection).await else {
                return;
            };
            // A `JoinSet` aborts the background task if this future is dropped.
            let mut task = JoinSet::new();
            let connection = Some(connection);
            let main_runtime = Handle::current();
            task.spawn_on(
                BackgroundConnection {
                    connection,
                    main_runtime,
                }
                .until_idle(),
                THREADS.handle(),
            );
            next = match task.join_next().await.expect("one task was spawned") {
                Ok(connection) => connection,
                Err(error) => resume_unwind(error.into_panic()),
            };
        }
    }
}

/// Returns the connection once it has a large message, or `None` if it closes first.
async fn until_large(mut connection: Connection) -> Option<Connection> {
    let polled = poll_fn(|context| match poll_connection(&mut connection, context) {
        Polled::NoLargeMessage => Poll::Pending,
        polled => Poll::Ready(polled),
    });
    (polled.await == Polled::LargeMessage).then_some(connection)
}

/// A connection while the low-priority threads poll it.
struct BackgroundConnection {
    /// `None` once the connection has been handed back or dropped.
    connection: Option<Connection>,
    /// The main runtime, which owns the connection's sockets, timers and spawned tasks.
    main_runtime: Handle,
}

impl BackgroundConnection {
    /// Returns the connection after a period without large messages, or `None` if it closes first.
    async fn until_idle(mut self) -> Option<Connection> {
        let mut idle = pin!({
            let _guard = self.main_runtime.enter();
            sleep(BACKGROUND_TIME)
        });
        poll_fn(|context| {
            let _guard = self.main_runtime.enter();
            let connection = self.connection.as_mut();
            match connection.map(|connection| poll_connection(connection, context)) {
                None | Some(Polled::Closed) => return Poll::Ready(None),
                Some(Polled::LargeMessage) => idle.as_mut().reset(Instant::now() + BACKGROUND_TIME),
                Some(Polled::NoLargeMessage) => {}
            }
            idle.as_mut().poll(context).map(|()| self.connection.take())
        })
        .await
    }
}

impl Drop for BackgroundConnection {
    /// Enters the main runtime, because dropping a call may spawn a cleanup task.
    fn drop(&mut self) {
        let _guard = self.main_runtime.enter();
        self.connection = None;
    }
}

/// What a connection did during one poll.
#[derive(PartialEq)]
enum Polled {
    Closed,
    LargeMessage,
    NoLargeMessage,
}

fn poll_connection(connection: &mut Connection, context: &mut Context<'_>) -> Polled {
    // During the poll, the connection sets this flag by calling `report_message_size`.
    HAS_LARGE_MESSAGE.set(false);
    if connection.as_mut().poll(context).is_ready() {
        Polled::Closed
    } else if HAS_LARGE_MESSAGE.get() {
        Polled::LargeMessage
    } else {
        Polled::NoLargeMessage
    }
}

/// Returns a hook that lowers a new thread's priority. If that is not permitted, priorities stay
/// equal.
fn lower_priority() -> impl Fn() {
    cfg_select! {
        target_os = "linux" => {
            use crate::limits::BACKGROUND_NICENESS;
            use rustix::process::{getpriority_process, setpriority_process};
            let niceness = getpriority_process(None).map(|current| current + BACKGROUND_NICENESS);
            // On Linux, `None` stands for the calling thread only.
            move || _ = niceness.and_then(|niceness| setpriority_process(None, niceness))
        }
        // On other systems, `setpriority` would affect the whole process.
        _ => || {},
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::BACKGROUND_BYTES;
    use std::thread;
    use tokio::sync::{mpsc, oneshot};
    use tokio::task::yield_now;

    #[tokio::test]
    async fn only_small_responses_are_built_inline() {
        for (bytes, is_large) in [(256, false), (25_600, true)] {
            let request = pin!(async {
                response::reserve(bytes).await.unwrap();
                run_if_large(is_in_background).await.unwrap()
            });
            let (ran_in_background, _reservation) = response::scope(request).await;
            assert_eq!(ran_in_background, is_large);
        }
    }

    fn is_in_background() -> bool {
        thread::current().name() == Some("background")
    }

    #[tokio::test]
    async fn connection_is_in_background_only_with_large_messages() {
        let (observations, mut seen) = mpsc::unbounded_channel();
        serve(async move {
            report_message_size(BACKGROUND_BYTES - 1);
            yield_now().await;
            observations.send(is_in_background()).unwrap();
            while !is_in_background() {
                report_message_size(BACKGROUND_BYTES);
                yield_now().await;
            }
            // A task that is spawned from the background still runs on the main runtime.
            let started = tokio::spawn(async { is_in_background() });
            observations.send(started.await.unwrap()).unwrap();
            // The connection returns to the main runtime after the idle period, even if nothing
            // wakes it.
            poll_fn(|_| match is_in_background() {
                true => Poll::Pending,
                false => Poll::Ready(()),
            })
            .await;
        })
        .await;
        // Neither of the two observations above was made on a background thread.
        for what in ["a short message", "a task that it starts"] {
            assert_eq!(seen.recv().await, Some(false), "{what}");
        }
    }

    #[tokio::test]
    async fn aborting_task_drops_background_connection() {
        let (arrived, has_arrived) = oneshot::channel();
        let (open, closed) = oneshot::channel::<()>();
        let task = tokio::spawn(serve(async move {
            let _open = open;
            while !is_in_background() {
                report_message_size(BACKGROUND_BYTES);
                yield_now().await;
            }
            arrived.send(()).unwrap();
            std::future::pending::<()>().await;
        }));
        has_arrived.await.unwrap();
        // Dropping the connection drops `open`, which closes its channel.
        task.abort();
        assert!(closed.await.is_err());
    }

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn only_background_threads_have_lower_priority() {
        let niceness = || rustix::process::getpriority_process(None).unwrap();
        let current = niceness();
        // 19 is the highest niceness.
        let expected = 19.min(current + crate::limits::BACKGROUND_NICENESS);
        assert_eq!(
            (run(niceness).await.unwrap(), niceness()),
            (expected, current)
        );
    }
}
