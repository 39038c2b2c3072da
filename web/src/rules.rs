//! "Break a rule": runs of the real core in which every node breaks one rule of Raft.
//!
//! Each is a scenario of `static/rules` and is played like a lesson; the same scenario with the rule in
//! force is a second one. `cards` is the page that offers them, `source` draws the lines that change,
//! `result` adds to the words of such a run, and `lessons` knows which lesson teaches which rule.

mod cards;
mod lessons;
mod result;
mod source;

pub use cards::cards;
pub use lessons::of_lesson;
pub use result::{ending, next, opening, verdict};
pub use source::source;

use crate::lessons::text;
use raftwerk_sim::scenario::{File, KEPT};
use raftwerk_sim::{Recording, Run};
use std::sync::Arc;

/// The text of each scenario, in the order of the cards.
const SCENARIOS: &[&str] = include!(concat!(env!("OUT_DIR"), "/rules.rs"));

thread_local! {
    /// A build that keeps every rule has none to break.
    static ALL: Vec<Arc<File>> = {
        let texts = SCENARIOS.iter().filter(|_| cfg!(feature = "sabotage"));
        texts.filter_map(|text| File::trusted(text).ok()).map(Arc::new).collect()
    };
}

/// Every rule that can be broken.
#[must_use]
pub fn all() -> Vec<Arc<File>> {
    ALL.with(Clone::clone)
}

/// The scenario of the rule that a run is about, whether the run breaks it or keeps it.
#[must_use]
pub fn about(id: &str) -> Option<Arc<File>> {
    let rule = id.strip_suffix(KEPT).unwrap_or(id);
    ALL.with(|all| all.iter().find(|file| file.id == rule).cloned())
}

/// The scenario of this name: a rule broken, or kept.
#[must_use]
pub fn find(id: &str) -> Option<Arc<File>> {
    let file = about(id)?;
    if file.id == id {
        return Some(file);
    }
    file.with_its_rule().map(Arc::new)
}

/// Any run up to the moment shown, with every rule in force.
#[must_use]
pub fn kept(recording: &Recording) -> Recording {
    let run = recording.run();
    Recording::from(Run {
        #[cfg(feature = "sabotage")]
        setup: raftwerk_sim::Setup {
            core_mutant: None,
            host_mutant: None,
            only_safety: false,
            ..run.setup
        },
        claim: None,
        ..run
    })
}
