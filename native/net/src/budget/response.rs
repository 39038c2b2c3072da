//! Charges responses to [`OUTBOUND`] on their way out.
//!
//! Each request runs inside an [`Account`], which holds its reservation. The transport resizes that
//! to the actual response, and releases it once the client has read the bytes, so a handler cannot
//! forget to account for its memory. The service calls [`reserve`] before building a large
//! response, so that waiting requests use no memory.

use super::{OUTBOUND, Reservation};
use crate::limits::{BUDGET_SMALL, HTTP2_BUFFER_BYTES};
use crate::problem::ApiError;
use crate::rejections::Limit;
use axum::body::{Body, Bytes, HttpBody};
use axum::http::{Response, header};
use futures_util::{FutureExt, TryStreamExt};
use std::cell::RefCell;
use std::future::poll_fn;

tokio::task_local! {
    static ACCOUNT: RefCell<Account>;
}

/// Holds the memory that a request has reserved for its next response. While the request is polled,
/// its account is in a task-local variable, where the functions of this module find it.
#[derive(Default)]
pub struct Account {
    reservation: Reservation,
    is_write: bool,
}

impl Account {
    /// Calls `poll` with this account as the current one, and keeps any changes that it makes.
    pub fn enter<T>(&mut self, poll: impl FnOnce() -> T) -> T {
        ACCOUNT.sync_scope(RefCell::new(std::mem::take(self)), || {
            let polled = poll();
            *self = ACCOUNT.with(RefCell::take);
            polled
        })
    }

    fn take(&mut self) -> Reservation {
        std::mem::take(&mut self.reservation).for_write(self.is_write)
    }
}

/// Marks an HTTP response that [`charge`] skips, because it needs no memory of its own: its bytes
/// are shared with the store, or have already been charged to the budget.
#[derive(Clone, Copy)]
pub struct Exempt;

/// Runs a request in a new account. Returns its output and its reservation.
pub fn scope<F: Future + Unpin>(mut request: F) -> impl Future<Output = (F::Output, Reservation)> {
    let mut account = Account::default();
    poll_fn(move |context| {
        account
            .enter(|| request.poll_unpin(context))
            .map(|output| (output, account.take()))
    })
}

/// Charges an HTTP response to the outbound memory budget until the client has read it.
/// `reservation` is the memory that the handler has already reserved.
///
/// # Errors
/// No memory became available in time. Only a read-only request can fail this way: a write has been
/// executed by now, so its response waits for as long as necessary.
pub async fn charge(
    mut response: Response<Body>,
    mut reservation: Reservation,
    is_read_only: bool,
) -> Result<Response<Body>, ApiError> {
    let length = response
        .body()
        .size_hint()
        .exact()
        .map(|length| length as usize);
    if length.is_some_and(|length| length <= BUDGET_SMALL)
        || response.extensions().get::<Exempt>().is_some()
    {
        return Ok(response);
    }
    reservation = reservation.for_write(!is_read_only);
    if let Some(length) = length {
        // A read that has reserved nothing yet may still be rejected, so it waits with a timeout.
        if is_read_only && !reservation.is_counted() {
            reservation = allocate(length).await?;
        }
        // Grow or shrink the reservation to the response's actual length.
        reservation = OUTBOUND.grow(reservation, length).await;
        reservation.shrink(length);
        // The body becomes a stream below, which no longer knows its length.
        response
            .headers_mut()
            .insert(header::CONTENT_LENGTH, length.into());
    }
    let hold = move |chunk| charge_chunk(chunk, reservation.clone()).map(Ok);
    Ok(response.map(|body| Body::from_stream(body.into_data_stream().and_then(hold))))
}

/// Ties the reservation to one chunk of a response, so that it is held until the chunk is sent.
/// Only a chunk that is larger than the connection's send buffer can make the reservation grow.
async fn charge_chunk(chunk: Bytes, mut reservation: Reservation) -> Bytes {
    if chunk.len() > HTTP2_BUFFER_BYTES {
        reservation = OUTBOUND.grow(reservation, chunk.len()).await;
    }
    reservation.hold_response(chunk)
}

/// Grows the current request's reservation to `bytes`, for a response that already exists. This
/// waits without a timeout, because the request may be a write that has already been executed.
pub(crate) async fn grow(bytes: usize) {
    set_reservation(OUTBOUND.grow(take(), bytes).await);
}

/// Reserves response memory and returns the reservation, instead of storing it for the current
/// request as [`reserve`] does.
///
/// # Errors
/// None became available in time.
pub async fn allocate(bytes: usize) -> Result<Reservation, ApiError> {
    let message = "too many large responses are in flight. Nothing was done; try again shortly";
    OUTBOUND
        .wait_with_timeout(bytes)
        .await
        .ok_or_else(|| Limit::ResponseMemory.overloaded(message))
}

/// Ensures that the current request has reserved this many bytes.
///
/// # Errors
/// No memory became available in time.
pub async fn reserve(bytes: usize) -> Result<(), ApiError> {
    if release_if_too_small(bytes) {
        set_reservation(allocate(bytes).await?);
    }
    Ok(())
}

/// Like [`reserve`] without a timeout, for a request that can no longer be rejected.
pub async fn wait(bytes: usize) {
    if release_if_too_small(bytes) {
        set_reservation(OUTBOUND.wait(bytes).await);
    }
}

/// Releases what the current request has reserved beyond this many bytes.
pub fn shrink(bytes: usize) {
    with_account(|account| {
        // A small response is free, so it needs no reservation at all.
        if bytes <= BUDGET_SMALL {
            drop(account.take());
        } else {
            account.reservation.shrink(bytes);
        }
    });
}

/// Marks the current request as a write. Its client gets more time to read the response, because
/// losing the response would hide that the write was executed.
pub fn mark_write() {
    with_account(|account| account.is_write = true);
}

/// Whether the request that is being polled has reserved memory for its next response.
#[must_use]
pub fn is_reserved() -> bool {
    with_account(|account| account.reservation.is_counted())
}

/// Takes the current reservation, for the message that is about to be sent.
#[must_use]
pub fn take() -> Reservation {
    with_account(Account::take)
}

/// Charges the current request's next message to an existing reservation. A streaming response uses
/// this to send several messages under one reservation.
pub fn share(reservation: &Reservation) {
    set_reservation(reservation.clone());
}

/// Returns a clone of the current request's reservation, which keeps the memory reserved for work
/// that may outlive the request.
pub(crate) fn clone_reservation() -> Reservation {
    with_account(|account| account.reservation.clone())
}

/// If the current request's reservation does not cover `bytes`, releases it and returns true. The
/// caller then waits for a larger one. Requests that kept their memory while waiting for more could
/// deadlock.
fn release_if_too_small(bytes: usize) -> bool {
    let is_too_small =
        bytes > BUDGET_SMALL && with_account(|account| account.reservation.bytes()) < bytes;
    if is_too_small {
        drop(take());
    }
    is_too_small
}

fn set_reservation(reservation: Reservation) {
    with_account(|account| account.reservation = reservation);
}

/// Runs `change` on the current request's account. Outside a request, returns the default value.
fn with_account<T: Default>(change: impl FnOnce(&mut Account) -> T) -> T {
    ACCOUNT
        .try_with(|account| change(&mut account.borrow_mut()))
        .unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::budget::share;
    use crate::limits::OUTBOUND_BYTES;
    use std::pin::pin;

    /// One connection may hold one response of this size, but not two.
    const LARGE: usize = OUTBOUND_BYTES / 5;

    /// The `is_read_only` argument of `charge`.
    const IS_READ_ONLY: bool = true;

    /// Whether another large response would get its memory immediately.
    fn has_capacity() -> bool {
        OUTBOUND.wait(LARGE).now_or_never().is_some()
    }

    #[tokio::test]
    async fn streamed_body_is_charged_unless_exempt() {
        for is_exempt in [false, true] {
            share::scope(Default::default(), async {
                let chunks = Body::from(vec![0; LARGE]).into_data_stream();
                let mut response = Response::new(Body::from_stream(chunks));
                if is_exempt {
                    response.extensions_mut().insert(Exempt);
                }
                let response = charge(response, Reservation::default(), IS_READ_ONLY)
                    .await
                    .unwrap();
                let mut body = response.into_body().into_data_stream();
                let unsent = body.try_next().await.unwrap();
                assert_eq!(has_capacity(), is_exempt);
                drop(unsent);
                assert!(has_capacity());
            })
            .await;
        }
    }

    /// Before it responds, the handler reserves nothing, too little, or the right amount
    /// repeatedly. In each case, the response holds its memory until its bytes are dropped.
    #[tokio::test]
    async fn large_response_is_charged_once() {
        for reservations in [vec![], vec![LARGE / 8], vec![LARGE / 2, LARGE, LARGE]] {
            share::scope(Default::default(), async {
                let handler = pin!(async {
                    for bytes in reservations {
                        reserve(bytes).await.unwrap();
                    }
                    Response::new(Body::from(vec![0; LARGE]))
                });
                let (response, reservation) = scope(handler).await;
                let response = charge(response, reservation, IS_READ_ONLY).await.unwrap();
                let mut body = response.into_body().into_data_stream();
                let unsent = body.try_next().await.unwrap();
                drop(body);
                assert!(!has_capacity());
                drop(unsent);
                assert!(has_capacity());
            })
            .await;
        }
    }
}
