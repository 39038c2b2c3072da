//! Incremental full-text search over the events of a branch. Each frame scans a batch.

use super::scene::describe_event;
use crate::base::text::t;
use crate::model::replicas::Replicas;
use raftwerk_sim::History;
use raftwerk_wire::explain::explain;

/// A matching event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Hit {
    /// Its position in the run.
    pub step: u64,
    /// The node on which it happened.
    pub node: u64,
    /// Its time, in microseconds.
    pub time: u64,
}

/// A query and its results so far.
#[derive(Default)]
pub struct Search {
    words: Vec<String>,
    last_scanned_id: u64,
    /// Sorted by step, with at most one hit per step.
    hits: Vec<Hit>,
}

impl Search {
    /// Searches for events that contain every word of `text`. An empty query matches nothing.
    #[must_use]
    pub fn new(text: &str) -> Search {
        let words = text.to_ascii_lowercase();
        let words = words.split_whitespace().map(ToString::to_string);
        Search {
            words: words.collect(),
            ..Search::default()
        }
    }

    /// Restarts the search, for example on another branch.
    pub fn restart(&mut self) {
        let words = std::mem::take(&mut self.words);
        *self = Search {
            words,
            ..Search::default()
        };
    }

    /// Scans up to `limit` more events. Returns false once the search is complete.
    pub fn scan(&mut self, history: &History, replicas: &Replicas, limit: u64) -> bool {
        let last = history.last_event();
        if self.words.is_empty() || self.last_scanned_id >= last {
            return false;
        }
        for id in self.last_scanned_id + 1..=last.min(self.last_scanned_id + limit) {
            self.last_scanned_id = id;
            let Some(event) = history.event(id) else {
                continue;
            };
            // Search the event's description and the comparison that decided its outcome, with
            // replica IDs translated to the node IDs that the user sees.
            let compared = explain(&replicas.event(event.clone()).event)
                .compared
                .unwrap_or_default();
            let text = format!("{} {compared}", describe_event(history, replicas, &event));
            let text = text.to_ascii_lowercase();
            if self.words.iter().all(|word| text.contains(word)) {
                let step = event.step;
                let event = event.event;
                if self.hits.last().is_none_or(|last| last.step != step) {
                    let node = event.node.0;
                    let time = event.at.0;
                    self.hits.push(Hit { step, node, time });
                }
            }
        }
        true
    }

    /// The hits so far.
    #[must_use]
    pub fn hits(&self) -> &[Hit] {
        &self.hits
    }

    /// The first hit after `position`, or the last one before it.
    #[must_use]
    pub fn next_hit(&self, position: u64, forward: bool) -> Option<Hit> {
        if forward {
            let at = self.hits.partition_point(|hit| hit.step <= position);
            return self.hits.get(at).copied();
        }
        let at = self.hits.partition_point(|hit| hit.step < position);
        self.hits.get(at.checked_sub(1)?).copied()
    }

    /// The result count, such as "2 of 5" if `position` is on a hit.
    #[must_use]
    pub fn count(&self, position: u64) -> String {
        let all = self.hits.len();
        // `at` counts the hits up to `position`, so it is the current hit's number, starting at 1.
        let at = self.hits.partition_point(|hit| hit.step <= position);
        let is_on_hit = at > 0 && self.hits[at - 1].step == position;
        match (self.words.is_empty(), is_on_hit) {
            (true, _) => String::new(),
            (false, true) => t!("app.count-of", at, all),
            (false, false) => t!("spacetime.found", all),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_sim::{Action as SimAction, Op, Setup};

    #[test]
    fn words_and_written_values_are_found() {
        let mut history = History::new(Setup::playground(3, 7));
        // Wait until a leader has committed its no-op, which follows the initial configuration.
        // Then write x=1.
        while history.world().main().committed() < 2 && history.forward() {}
        let leader = history
            .world()
            .main()
            .newest_leader()
            .expect("a leader exists");
        let op = Op::Put {
            key: "x".to_string(),
            value: "1".to_string(),
        };
        let request = SimAction::Request {
            client: 1,
            node: leader,
            op,
        };
        history
            .act(request, history.now())
            .expect("the client is idle");
        history.run_until(history.now() + 200_000, 10_000);
        // Scan in small batches, as successive frames would.
        let found = |text: &str| {
            let mut search = Search::new(text);
            while search.scan(&history, &Replicas::default(), 7) {}
            search
        };
        let votes = found("VOTE s1");
        assert!(!votes.hits().is_empty());
        let written = found("x=1");
        let forward = true;
        let first = written.next_hit(0, forward).expect("the write is found");
        assert_eq!(first.node, leader);
        assert!(written.next_hit(first.step, !forward).is_none());
        assert!(written.count(first.step).starts_with("1 of "));
        assert_eq!(found("x=2").count(0), "0 found");
        assert_eq!(found("  ").count(0), "");
    }
}
