//! Runs async code in simulated time.
//!
//! A future cannot borrow the simulation across ticks. It submits closures instead, and the plug-in calls
//! them during its tick.

use super::RangeState;
use crate::runner::{CheckError, Context};
use std::cell::Cell;
use std::future::poll_fn;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{self, Poll, Waker};

/// A closure that the plug-in calls once per tick, until it returns true.
type TickCallback = Box<dyn FnMut(&mut Context, &mut RangeState) -> bool>;

/// A task's access to the simulation.
#[derive(Clone, Default)]
pub(super) struct Handle {
    /// The closure that the task is waiting for.
    awaited: Rc<Cell<Option<TickCallback>>>,
}

impl Handle {
    /// Calls `step` now and then once per tick, until it returns a value.
    pub async fn until<T: 'static>(
        &self,
        mut step: impl FnMut(&mut Context, &mut RangeState) -> Option<T> + 'static,
    ) -> T {
        let result = Rc::new(Cell::new(None::<T>));
        let slot = Rc::clone(&result);
        self.awaited.set(Some(Box::new(move |cx, state| {
            step(cx, state).map(|value| slot.set(Some(value))).is_some()
        })));
        poll_fn(|_| result.take().map_or(Poll::Pending, Poll::Ready)).await
    }

    /// Calls `step` in the current tick.
    pub async fn with<T: 'static>(
        &self,
        mut step: impl FnMut(&mut Context, &mut RangeState) -> T + 'static,
    ) -> T {
        self.until(move |cx, state| Some(step(cx, state))).await
    }
}

pub(super) struct Task {
    pub handle: Handle,
    /// Fails with a violation. It may await only `handle`.
    pub future: Pin<Box<dyn Future<Output = Result<(), CheckError>>>>,
}

impl Task {
    /// Runs the task until it ends or has to wait for the next tick.
    pub fn poll(
        &mut self,
        cx: &mut Context,
        state: &mut RangeState,
    ) -> Poll<Result<(), CheckError>> {
        let mut waker = task::Context::from_waker(Waker::noop());
        while self.future.as_mut().poll(&mut waker)?.is_pending() {
            let mut step = self
                .handle
                .awaited
                .take()
                .expect("the task awaits its handle");
            if !step(cx, state) {
                self.handle.awaited.set(Some(step));
                return Poll::Pending;
            }
        }
        Poll::Ready(Ok(()))
    }
}
