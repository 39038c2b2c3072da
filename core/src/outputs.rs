//! The queue of outputs that the host has not polled yet.
//!
//! An `Output` is large, and one command creates thirteen of them on three nodes. The push methods
//! take a closure, so that each output is constructed in its slot instead of being copied there.

use crate::io::Output;
use std::collections::VecDeque;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Outputs(VecDeque<Output>);

impl Outputs {
    #[inline(always)]
    pub fn push(&mut self, output: impl FnOnce() -> Output) {
        fill(self.0.push_back_mut(VACANT), output());
    }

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

/// The placeholder that reserves a slot in the queue, so that the real output can be built in
/// place. Any variant without heap data would do.
const VACANT: Output = Output::Removed;

/// Overwrites a `VACANT` slot. The placeholder owns nothing, so its destructor is skipped.
#[inline(always)]
fn fill(slot: &mut Output, output: Output) {
    std::mem::forget(std::mem::replace(slot, output));
}
