//! The outputs that the host has not fetched yet.
//!
//! An output is large, and a single command makes thirteen of them on three nodes. So each is built
//! in its place in the queue, after there is room: one that is built first has to be copied there.

use crate::io::Output;
use std::collections::VecDeque;

/// A queue of outputs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Outputs(VecDeque<Output>);

impl Outputs {
    /// Adds an output after all others.
    #[inline(always)]
    pub fn push(&mut self, output: impl FnOnce() -> Output) {
        fill(self.0.push_back_mut(VACANT), output());
    }

    /// Adds an output before all others.
    #[inline(always)]
    pub fn push_first(&mut self, output: impl FnOnce() -> Output) {
        fill(self.0.push_front_mut(VACANT), output());
    }

    #[inline]
    pub fn pop(&mut self) -> Option<Output> {
        self.0.pop_front()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn clear(&mut self) {
        self.0.clear();
    }
}

/// Holds a place. It owns nothing, so it need not be dropped.
const VACANT: Output = Output::Removed;

#[inline(always)]
fn fill(place: &mut Output, output: Output) {
    std::mem::forget(std::mem::replace(place, output));
}
