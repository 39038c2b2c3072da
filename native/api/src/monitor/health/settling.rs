//! Keeps the expected steps of a starting or growing cluster out of the log. The status and the
//! metrics still report them at once.

use raftwerk_wire::client::health::HealthProblem;
use std::time::{Duration, Instant};

/// The problems that a cluster normally resolves by itself.
const KINDS: [&str; 5] = [
    super::NOT_READY,
    "follower_lagging",
    "preemptible_quorum",
    "too_few_voters",
    "zone_majority",
];

/// Longer than the default `--autopilot-stable-ms`, which delays a promotion.
const GRACE: Duration = Duration::from_secs(20);

/// Since when each of [`KINDS`] has been present.
#[derive(Default)]
pub struct Settling([Option<Instant>; KINDS.len()]);

impl Settling {
    /// Returns the problems to log.
    pub fn filter(&mut self, now: Instant, mut problems: Vec<HealthProblem>) -> Vec<HealthProblem> {
        for (kind, since) in KINDS.into_iter().zip(&mut self.0) {
            if problems.iter().all(|problem| problem.kind != kind) {
                *since = None;
            } else if now < *since.get_or_insert(now) + GRACE {
                problems.retain(|problem| problem.kind != kind);
            }
        }
        problems
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_wire::client::health::Severity::Degraded;

    #[test]
    fn expected_problem_is_logged_only_if_it_lasts() {
        let both = ["disk_stalled", "too_few_voters"].map(|kind| Degraded.problem(kind, "", ""));
        let mut settling = Settling::default();
        let start = Instant::now();
        assert_eq!(settling.filter(start, both.to_vec()), both[..1]);
        assert_eq!(settling.filter(start + GRACE, both.to_vec()), both);
        settling.filter(start + GRACE, Vec::new());
        assert_eq!(settling.filter(start + GRACE, both.to_vec()), both[..1]);
    }
}
