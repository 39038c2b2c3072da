//! What the web UI draws during a scenario.

use serde::Deserialize;

/// The `show` object of a scenario file. The default draws everything, with terms in the logs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Show {
    /// The key whose value each node displays. Logs then show values instead of terms.
    pub key: Option<String>,
    /// The parts to leave out.
    pub hide: Vec<Detail>,
    /// The number of the caption that introduces terms.
    pub terms_from: usize,
    /// Whether each node shows the vote on its disk.
    pub votes: bool,
}

/// A part of the display that a scenario can hide.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Detail {
    /// Term labels.
    Terms,
    /// Election timers.
    Timers,
    /// The commit line and disk state.
    Commits,
    /// nextIndex, matchIndex, lastApplied and status badges.
    Internals,
    /// The logs.
    Logs,
    /// Has no effect. Lesson files written for 0.4.0 use it.
    Housekeeping,
}
