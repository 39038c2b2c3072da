//! Charges responses to [`ANSWERS`] on their way out.
//!
//! Each request runs inside an [`Account`], which holds at most one reservation. The transport ties it to
//! the response bytes, and charges a large response that has none. So handlers hold no permits, and
//! cannot wait for the budget while holding a part of it. Code that is about to build something large
//! calls [`reserve`] first, so that waiting requests use no memory.

use super::{ANSWERS, Part};
use crate::limits::BUDGET_SMALL;
use crate::problem::ApiError;
use axum::body::{Body, HttpBody};
use axum::http::{Response, header};
use futures_util::{FutureExt, TryStreamExt};
use raftwerk_wire::problem::ErrorKind;
use std::cell::RefCell;
use std::future::poll_fn;

tokio::task_local! {
    static ACCOUNT: RefCell<Account>;
}

/// The memory reserved for a request's next response.
#[derive(Default)]
pub struct Account {
    part: Part,
    bytes: usize,
    is_write: bool,
}

impl Account {
    /// Polls a request inside this account.
    pub fn enter<T>(&mut self, poll: impl FnOnce() -> T) -> T {
        ACCOUNT.sync_scope(RefCell::new(std::mem::take(self)), || {
            let polled = poll();
            *self = ACCOUNT.with(RefCell::take);
            polled
        })
    }

    fn take(&mut self) -> Part {
        self.bytes = 0;
        std::mem::take(&mut self.part).of_write(self.is_write)
    }
}

/// Marks an HTTP response whose bytes belong to the store, or are already charged.
#[derive(Clone, Copy)]
pub struct Exempt;

/// Runs a request in a new account. Returns its output and its reservation.
pub fn scope<F: Future + Unpin>(mut request: F) -> impl Future<Output = (F::Output, Part)> {
    let mut account = Account::default();
    poll_fn(move |context| {
        account
            .enter(|| request.poll_unpin(context))
            .map(|output| (output, account.take()))
    })
}

/// Keeps an HTTP response charged until the client has read it.
///
/// # Errors
/// No memory became available. Only a request that `is_safe` to repeat gives up.
pub async fn charge(
    mut response: Response<Body>,
    mut part: Part,
    is_safe: bool,
) -> Result<Response<Body>, ApiError> {
    if let Some(length) = response.body().size_hint().exact() {
        let length = length as usize;
        if length <= BUDGET_SMALL || response.extensions().get::<Exempt>().is_some() {
            return Ok(response);
        }
        if !part.is_counted() {
            part = if is_safe {
                allocate(length).await?
            } else {
                ANSWERS.wait(length).await.of_write(true)
            };
        }
        part.shrink(length);
        response
            .headers_mut()
            .insert(header::CONTENT_LENGTH, length.into());
    } else if !part.is_counted() {
        return Ok(response);
    }
    let hold = move |bytes| part.clone().hold_answer(bytes);
    Ok(response.map(|body| Body::from_stream(body.into_data_stream().map_ok(hold))))
}

/// Reserves memory outside any account.
///
/// # Errors
/// None became available in time.
pub async fn allocate(bytes: usize) -> Result<Part, ApiError> {
    let why = "too many large responses are in flight. Nothing was done; try again shortly";
    ANSWERS
        .take(bytes)
        .await
        .ok_or_else(|| ApiError::new(ErrorKind::Overloaded, why))
}

/// Ensures that the current request has reserved this many bytes.
///
/// # Errors
/// No memory became available in time.
pub async fn reserve(bytes: usize) -> Result<(), ApiError> {
    if release_if_less(bytes) {
        set(allocate(bytes).await?, bytes);
    }
    Ok(())
}

/// The same without a timeout, for a response that can no longer be rejected.
pub async fn wait(bytes: usize) {
    if release_if_less(bytes) {
        set(ANSWERS.wait(bytes).await, bytes);
    }
}

/// Releases what the current request has reserved beyond this many bytes.
pub fn shrink(bytes: usize) {
    with(|account| {
        if bytes <= BUDGET_SMALL {
            account.take();
        } else {
            account.bytes = account.bytes.min(bytes);
            account.part.shrink(bytes);
        }
    });
}

/// Gives the client more time to read: it would not learn that its write was executed.
pub fn mark_write() {
    with(|account| account.is_write = true);
}

/// Whether the current request has a reservation.
#[must_use]
pub fn is_reserved() -> bool {
    with(|account| account.part.is_counted())
}

/// Takes the current reservation, for the message that is about to be sent.
#[must_use]
pub fn take() -> Part {
    with(Account::take)
}

/// Lets the next message share a reservation that covers several.
pub fn share(part: &Part) {
    set(part.clone(), 0);
}

/// Keeps the current reservation alive for work that may outlive its request.
pub(crate) fn retain() -> Part {
    with(|account| account.part.clone())
}

/// Returns whether a larger reservation is needed. The old one is released first, to avoid deadlock.
fn release_if_less(bytes: usize) -> bool {
    let is_less = bytes > BUDGET_SMALL && with(|account| account.bytes) < bytes;
    if is_less {
        drop(take());
    }
    is_less
}

fn set(part: Part, bytes: usize) {
    with(|account| (account.part, account.bytes) = (part, bytes));
}

fn with<T: Default>(change: impl FnOnce(&mut Account) -> T) -> T {
    ACCOUNT
        .try_with(|account| change(&mut account.borrow_mut()))
        .unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::budget::share;
    use crate::limits::ANSWERS_BYTES;
    use std::pin::pin;

    /// A connection's share has room for one response of this size.
    const LARGE: usize = ANSWERS_BYTES / 5;

    fn has_room() -> bool {
        ANSWERS.wait(LARGE).now_or_never().is_some()
    }

    #[tokio::test]
    async fn a_large_response_is_charged_once_whether_or_not_its_handler_reserves() {
        for reservations in [vec![], vec![LARGE - 1, LARGE, LARGE]] {
            share::scope(async {
                let handler = pin!(async {
                    for bytes in reservations {
                        reserve(bytes).await.unwrap();
                    }
                    Response::new(Body::from(vec![0; LARGE]))
                });
                let (response, part) = scope(handler).await;
                let response = charge(response, part, true).await.unwrap();
                let mut body = response.into_body().into_data_stream();
                let unsent = body.try_next().await.unwrap();
                drop(body);
                assert!(!has_room());
                drop(unsent);
                assert!(has_room());
            })
            .await;
        }
    }
}
