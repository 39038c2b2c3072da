//! "Break a rule": runs of the real core in which every node violates one rule of Raft.
//!
//! Each is a scenario in `static/rules` that plays like a lesson. It can also be replayed with the
//! rule enabled, under the same ID with a suffix.

mod cards;
mod lessons;
mod result;
mod source;

pub use cards::cards;
pub use lessons::of_lesson;
pub use result::{final_verdict, next_button, opening_diff, verdict};
pub use source::source;
