//! "Break a rule": a reader takes a rule away, and the page looks for a run that shows what it is for.
//!
//! `list` names the rules, each with the lines of the core that change. `search` plays storms in a worker,
//! with the same program as the page. `found` explains what the missing rule does in the run shown. The run is an
//! ordinary one: its address holds the missing rule, and everybody who opens it sees the same.
//!
//! These are functions and not components, each of which would make the page 2 kB larger.

#[cfg(feature = "sabotage")]
mod found;
mod lessons;
#[cfg(feature = "sabotage")]
mod list;
#[cfg(not(feature = "sabotage"))]
mod none;
#[cfg(feature = "sabotage")]
mod search;

pub use lessons::of_lesson;
#[cfg(not(feature = "sabotage"))]
pub use none::*;
#[cfg(feature = "sabotage")]
pub use {
    found::{kept, story},
    list::list,
    search::{News, Search, work},
};

/// What a reader does with the rules.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(not(feature = "sabotage"), allow(dead_code))]
pub enum Request {
    /// Take one away, by its place in the list, and look for a run that shows what it is for.
    Break(usize),
    /// Stop looking.
    Stop,
    /// Play the run shown again, with the rule in force.
    Keep,
    /// Go back to the run that was shown before, or to a new one, with every rule in force.
    Heal,
}
