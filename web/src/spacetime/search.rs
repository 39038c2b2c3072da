//! Events that contain certain words, looked for in the whole branch, a little in each frame.

use super::scene::words;
use crate::text::t;
use raftwerk_sim::History;
use raftwerk_wire::explain::explain;

/// An event that was found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Hit {
    /// Its position in the run.
    pub step: u64,
    /// Where it happened.
    pub node: u64,
    /// When, microseconds.
    pub time: u64,
}

/// What is looked for, and what was found so far.
#[derive(Default)]
pub struct Search {
    wanted: Vec<String>,
    /// The number of the last event that was read.
    read: u64,
    /// In order; several events of one step are one place.
    hits: Vec<Hit>,
}

impl Search {
    /// Looks for events that contain all words of a text; for none if it is empty.
    #[must_use]
    pub fn new(text: &str) -> Search {
        let wanted = text.to_ascii_lowercase();
        let wanted = wanted.split_whitespace().map(ToString::to_string);
        Search {
            wanted: wanted.collect(),
            ..Search::default()
        }
    }

    /// The same in another branch.
    pub fn again(&mut self) {
        let wanted = std::mem::take(&mut self.wanted);
        *self = Search {
            wanted,
            ..Search::default()
        };
    }

    /// Reads some events on; false if there was nothing to do.
    pub fn read(&mut self, history: &History, most: u64) -> bool {
        let last = history.last_event();
        if self.wanted.is_empty() || self.read >= last {
            return false;
        }
        for id in self.read + 1..=last.min(self.read + most) {
            self.read = id;
            let Some(event) = history.event(id) else {
                continue;
            };
            let compared = explain(&event.event).compared.unwrap_or_default();
            let text = format!("{} {compared}", words(history, &event));
            let text = crate::replicas::shown().text(&text).to_ascii_lowercase();
            if self.wanted.iter().all(|word| text.contains(word)) {
                let (step, event) = (event.step, event.event);
                if self.hits.last().is_none_or(|last| last.step != step) {
                    let (node, time) = (event.node.0, event.at.0);
                    self.hits.push(Hit { step, node, time });
                }
            }
        }
        true
    }

    /// The places found so far.
    #[must_use]
    pub fn hits(&self) -> &[Hit] {
        &self.hits
    }

    /// The next place after a position, or the previous one before it.
    #[must_use]
    pub fn from(&self, position: u64, forward: bool) -> Option<Hit> {
        if forward {
            let at = self.hits.partition_point(|hit| hit.step <= position);
            return self.hits.get(at).copied();
        }
        let at = self.hits.partition_point(|hit| hit.step < position);
        self.hits.get(at.checked_sub(1)?).copied()
    }

    /// How many places there are, and which of them is shown, in words.
    #[must_use]
    pub fn count(&self, position: u64) -> String {
        let (all, at) = (
            self.hits.len(),
            self.hits.partition_point(|hit| hit.step <= position),
        );
        let here = at > 0 && self.hits[at - 1].step == position;
        match (self.wanted.is_empty(), here) {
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
        while history.world().committed() < 2 && history.forward() {}
        let leader = history.world().newest_leader().expect("it committed");
        let op = Op::Put {
            key: "x".to_string(),
            value: "1".to_string(),
        };
        let ask = SimAction::Ask {
            client: 1,
            node: leader,
            op,
        };
        history.act(ask, history.now()).expect("a client may ask");
        history.run_until(history.now() + 200_000, 10_000);
        let found = |text: &str| {
            let mut search = Search::new(text);
            while search.read(&history, 7) {}
            search
        };
        let votes = found("VOTE s1");
        assert!(!votes.hits().is_empty());
        let written = found("x=1");
        let first = written.from(0, true).expect("it was written");
        assert_eq!(first.node, leader);
        assert!(written.from(first.step, false).is_none());
        assert!(written.count(first.step).starts_with("1 of "));
        assert_eq!(found("x=2").count(0), "0 found");
        assert_eq!(found("  ").count(0), "");
    }
}
