//! What the web UI draws during a scenario.

use serde::Deserialize;

/// The `show` object of a scenario file. The default hides nothing, and adds no marks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Show {
    /// The key whose value each node displays.
    pub key: Option<String>,
    /// The parts to leave out.
    pub hide: Vec<Detail>,
    /// The number of the caption that introduces terms.
    pub terms_from: usize,
    /// Whether each node shows the vote on its disk.
    pub votes: bool,
    /// The marks to add to the logs.
    pub marks: Vec<LogMark>,
    /// Whether a log cell's large text is its term, as in the paper's figures.
    pub large_terms: bool,
}

/// A mark in the logs that most scenarios do not need.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LogMark {
    /// The entries that are not on disk yet.
    Unsynced,
    /// lastApplied.
    Applied,
    /// The leader's nextIndex and matchIndex.
    Progress,
}

/// A part of the display that a scenario can hide.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Detail {
    /// Term labels.
    Terms,
    /// Election timers.
    Timers,
    /// The commit line.
    Commits,
    /// What each node is busy with.
    Internals,
    /// The logs.
    Logs,
    /// Has no effect. Lesson files written for 0.4.0 use it.
    Housekeeping,
}
