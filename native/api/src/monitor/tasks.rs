//! Turns the death of a background task or thread into a health problem.
//!
//! Loops retry their own errors, so only a bug ends one. It is not restarted, because its state is unknown.

use futures_util::FutureExt;
use parking_lot::Mutex;
use raftwerk_wire::client::health::{HealthProblem, Severity};
use std::collections::BTreeSet;
use std::panic::{self, AssertUnwindSafe};
use tracing::error;

pub(crate) const TASK_FAILED: &str = "task_failed";

/// Further failures are only logged.
const MAX_FAILURES: usize = 8;

/// Process-wide, like the panic hook.
static FAILURES: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());

fn record(failure: String) {
    let mut recorded = FAILURES.lock();
    if recorded.len() < MAX_FAILURES {
        recorded.insert(failure);
    }
}

/// Reports every later panic in this process, whichever task or thread it ends.
pub fn report_panics() {
    let previous = panic::take_hook();
    panic::set_hook(Box::new(move |info| {
        // The message is left out, because it may quote user data.
        record(match info.location() {
            Some(location) => format!("a task panicked at {location}"),
            None => "a task panicked".to_string(),
        });
        previous(info);
    }));
}

/// Runs a loop that should never end. If it does, the loops that share its task continue. Never returns.
pub(crate) async fn supervise(name: &str, task: impl Future<Output = ()>) {
    let _ = AssertUnwindSafe(task).catch_unwind().await;
    let failure = format!("the {name} task has stopped");
    error!("{failure}; restart the node, and report this bug");
    record(failure);
    std::future::pending().await
}

/// The failures so far, if there are any.
pub(crate) fn problem() -> Option<HealthProblem> {
    let message = Vec::from_iter(FAILURES.lock().iter().cloned()).join("; ");
    let remedy = "Restart the node, and report this bug with its log.";
    (!message.is_empty()).then(|| Severity::Degraded.problem(TASK_FAILED, &message, remedy))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exits_and_panics_become_a_health_problem() {
        report_panics();
        let crash = || panic!("secret");
        assert!(supervise("first", async {}).now_or_never().is_none());
        let crashing = supervise("second", async { crash() });
        assert!(crashing.now_or_never().is_none());
        let line = line!() + 1;
        let thread = std::thread::spawn(|| panic!("secret"));
        assert!(thread.join().is_err());
        let message = problem().unwrap().message;
        for part in ["first task", "second task", &format!("tasks.rs:{line}:")] {
            assert!(message.contains(part), "{message}");
        }
        assert!(!message.contains("secret"), "{message}");
    }
}
