//! Threads of a lower priority for the long work of clients: long requests, long answers, passwords.
//!
//! Connections share the threads of the event loop, since handing a short request to another thread
//! costs more than serving it. But a write passes those threads several times, and each time it would wait
//! for a piece of every long answer. So a connection moves to the threads of this module while it has
//! long messages, and then returns.

use crate::limits::{BACKGROUND_BYTES, BACKGROUND_TIME};
use std::cell::Cell;
use std::future::poll_fn;
use std::panic::resume_unwind;
use std::pin::Pin;
use std::sync::LazyLock;
use std::task::{Context, Poll};
use std::time::Instant;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::task::{JoinHandle, JoinSet};

static THREADS: LazyLock<Runtime> = LazyLock::new(|| {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    Builder::new_multi_thread()
        .worker_threads(cores.div_ceil(2))
        .thread_name("background")
        .on_thread_start(lower_priority())
        .build()
        .expect("only sockets and timers can fail, and it has none")
});

thread_local! {
    /// The connection that this thread is polling has a long message.
    static HAS_LONG_MESSAGE: Cell<bool> = const { Cell::new(false) };
}

type Connection = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Does work that takes long without a pause.
pub fn run<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> JoinHandle<T> {
    THREADS.spawn_blocking(work)
}

/// The connection that calls this is at work on a message of this length.
pub fn note(bytes: usize) {
    if bytes >= BACKGROUND_BYTES {
        HAS_LONG_MESSAGE.set(true);
    }
}

/// Serves a connection to its end, in the background while it has [long messages](note).
pub fn serve(connection: impl Future<Output = ()> + Send + 'static) -> impl Future<Output = ()> {
    let connection: Connection = Box::pin(connection);
    async move {
        let mut next = Some(connection);
        while let Some(connection) = next {
            let Some(connection) = until_long(connection).await else {
                return;
            };
            // A set ends its task when it is dropped.
            let mut moved = JoinSet::new();
            moved.spawn_on(until_calm(connection, Handle::current()), THREADS.handle());
            next = match moved.join_next().await.expect("it has a task") {
                Ok(connection) => connection,
                Err(error) => resume_unwind(error.into_panic()),
            };
        }
    }
}

/// Returns the connection when it has a long message, unless it ends before.
async fn until_long(mut connection: Connection) -> Option<Connection> {
    let goes_on = poll_fn(|context| match step(&mut connection, context) {
        None => Poll::Ready(false),
        Some(true) => Poll::Ready(true),
        Some(false) => Poll::Pending,
    });
    goes_on.await.then_some(connection)
}

/// Returns the connection when it has had no long message for a while, unless it ends before.
async fn until_calm(mut connection: Connection, home: Handle) -> Option<Connection> {
    let mut last_long = Instant::now();
    let goes_on = poll_fn(|context| {
        if last_long.elapsed() > BACKGROUND_TIME {
            return Poll::Ready(true);
        }
        // Its sockets and timers, and the tasks that it starts, belong to the runtime of the node.
        let _home = home.enter();
        match step(&mut connection, context) {
            None => return Poll::Ready(false),
            Some(true) => last_long = Instant::now(),
            Some(false) => {}
        }
        Poll::Pending
    });
    goes_on.await.then_some(connection)
}

/// Polls a connection. Returns whether it had a long message; `None`: it has ended.
fn step(connection: &mut Connection, context: &mut Context<'_>) -> Option<bool> {
    HAS_LONG_MESSAGE.set(false);
    let goes_on = connection.as_mut().poll(context).is_pending();
    goes_on.then(|| HAS_LONG_MESSAGE.get())
}

/// What a new thread does. A node that may not change priorities works with equal ones.
#[cfg(target_os = "linux")]
fn lower_priority() -> impl Fn() {
    use rustix::process::{getpriority_process, setpriority_process};
    let lower = getpriority_process(None).map(|own| own + crate::limits::BACKGROUND_NICENESS);
    move || _ = lower.and_then(|lower| setpriority_process(None, lower))
}

/// On other systems, that call would lower the priority of the whole process.
#[cfg(not(target_os = "linux"))]
fn lower_priority() -> impl Fn() {
    || {}
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::thread;
    use tokio::sync::{mpsc, oneshot};
    use tokio::task::yield_now;
    use tokio::time::sleep;

    fn is_in_background() -> bool {
        thread::current().name() == Some("background")
    }

    #[tokio::test]
    async fn a_connection_is_in_the_background_only_while_it_has_long_messages() {
        let (places, mut seen) = mpsc::unbounded_channel();
        serve(async move {
            note(BACKGROUND_BYTES - 1);
            yield_now().await;
            places.send(is_in_background()).unwrap();
            while !is_in_background() {
                note(BACKGROUND_BYTES);
                yield_now().await;
            }
            let started = tokio::spawn(async { is_in_background() });
            places.send(started.await.unwrap()).unwrap();
            sleep(2 * BACKGROUND_TIME).await;
            places.send(is_in_background()).unwrap();
        })
        .await;
        for what in ["a short message", "a task that it starts", "after a pause"] {
            assert_eq!(seen.recv().await, Some(false), "{what}");
        }
    }

    #[tokio::test]
    async fn a_connection_in_the_background_ends_with_its_task() {
        let ((arrived, is_there), (open, closed)) = (oneshot::channel(), oneshot::channel::<()>());
        let task = tokio::spawn(serve(async move {
            let _open = open;
            while !is_in_background() {
                note(BACKGROUND_BYTES);
                yield_now().await;
            }
            arrived.send(()).unwrap();
            std::future::pending::<()>().await;
        }));
        is_there.await.unwrap();
        task.abort();
        assert!(closed.await.is_err());
    }

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn only_the_threads_of_the_background_have_a_lower_priority() {
        let niceness = || rustix::process::getpriority_process(None).unwrap();
        let own = niceness();
        let expected = 19.min(own + crate::limits::BACKGROUND_NICENESS);
        assert_eq!((run(niceness).await.unwrap(), niceness()), (expected, own));
    }
}
