//! The slow-reader timeout, for every protocol.
//!
//! A transport that is blocked on its client also waits for [`Reading::stalled`] if it sends one message in
//! chunks, or else for the connection's [`stalled`].

use super::{ANSWERS, BodyBytes, Part, share};
use crate::limits::{
    BUDGET_SMALL, GRPC_STALL, READING_BYTES, SLOW_TIME, SLOW_TIME_OF_WRITE, SLOW_TIME_SHORT,
};
use bytes::Bytes;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Pause before the next check whether memory is short.
const LOOK: Duration = Duration::from_millis(100);

/// How long a client may take for so many bytes while others wait. If it lost the response to a write, it
/// would not learn that the write was executed. That has a limit all the same, or writes could keep a budget.
fn time_for(bytes: usize, is_of_write: bool) -> Duration {
    let earned = Duration::from_secs((bytes / READING_BYTES) as u64);
    earned
        + if is_of_write {
            SLOW_TIME_OF_WRITE
        } else {
            SLOW_TIME
        }
}

/// A client that reads an answer in pieces.
#[derive(Debug)]
pub struct Reading {
    part: Part,
    began: Instant,
    bytes: usize,
    _answer: Option<Arc<Answer>>,
}

impl Reading {
    /// For an answer with this part, whose first byte was ready at that time.
    #[must_use]
    pub fn new(part: Part, began: Instant) -> Reading {
        Reading {
            _answer: part.is_of_write.then(|| Answer::enter(None, true)),
            part,
            began,
            bytes: 0,
        }
    }

    /// The client is offered so many more bytes.
    pub fn advance(&mut self, bytes: usize) {
        self.bytes += bytes;
    }

    /// Whether the client has had its time, and others may be waiting for this very memory.
    #[must_use]
    pub fn is_overdue(&self) -> bool {
        self.part.is_wanted() && self.began.elapsed() > time_for(self.bytes, self.part.is_of_write)
    }

    /// Completes when a client that reads nothing more should lose this response. `is_shared` means that
    /// its memory is charged elsewhere.
    pub async fn stalled(&self, is_shared: bool) {
        let holds_memory = is_shared || self.part.is_counted();
        timeout(GRPC_STALL, |since, now| {
            self.is_overdue() || (holds_memory && is_stalled(now - since, self.part.is_of_write))
        })
        .await;
    }
}

/// The same text, which holds memory of a budget and goes to the client of this connection now.
#[must_use]
pub fn whole(text: Bytes, is_of_write: bool) -> Bytes {
    if text.len() <= BUDGET_SMALL {
        return text;
    }
    let due = Instant::now() + time_for(text.len(), is_of_write);
    Bytes::from_owner(BodyBytes {
        bytes: text,
        _held: Answer::enter(Some(due), is_of_write),
    })
}

/// What a connection knows of a long answer, for as long as that exists.
#[derive(Debug)]
struct Answer {
    /// `None`: it has a [`Reading`].
    due: Option<Instant>,
    is_of_write: bool,
}

impl Answer {
    fn enter(due: Option<Instant>, is_of_write: bool) -> Arc<Answer> {
        let answer = Arc::new(Answer { due, is_of_write });
        share::with(|share| {
            let mut all = share.unread.lock();
            if all.len() == all.capacity() {
                all.retain(|other| other.strong_count() > 0);
            }
            all.push(Arc::downgrade(&answer));
        });
        answer
    }
}

/// Those of one connection.
#[derive(Default)]
pub(super) struct Answers(Mutex<Vec<Weak<Answer>>>);

impl Answers {
    fn lock(&self) -> MutexGuard<'_, Vec<Weak<Answer>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Completes when a client that reads nothing more should lose its HTTP stream or its connection.
pub async fn stalled() {
    timeout(SLOW_TIME, has_to_give_way).await;
}

/// Waits for `limit`, or until other requests need memory and the client `must_yield`.
async fn timeout(limit: Duration, must_yield: impl Fn(Instant, Instant) -> bool) {
    let began = Instant::now();
    while began.elapsed() < limit && !(ANSWERS.is_short() && must_yield(began, Instant::now())) {
        sleep(LOOK.max(SLOW_TIME_SHORT.saturating_sub(began.elapsed()))).await;
    }
}

fn is_stalled(pause: Duration, is_of_write: bool) -> bool {
    pause >= SLOW_TIME_SHORT && !is_of_write
}

/// Whether a client that has paused since then loses its answers to those who wait for memory.
fn has_to_give_way(paused: Instant, now: Instant) -> bool {
    let any = |test: &dyn Fn(&Answer) -> bool| {
        let fits = |one: &Weak<Answer>| one.upgrade().is_some_and(|one| test(&one));
        share::with(|share| share.unread.lock().iter().any(fits)) == Some(true)
    };
    any(&|answer| answer.due.is_some_and(|due| due < now))
        || is_stalled(now - paused, any(&|answer| answer.is_of_write))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::budget::Budget;
    use crate::limits::{ANSWERS_BYTES, QUEUE_WAIT};
    use futures_util::FutureExt;
    use std::pin::pin;

    const MIB: usize = 1 << 20;

    #[tokio::test]
    async fn a_slow_reader_is_overdue_only_while_others_wait_for_its_memory() {
        let budget = Budget::new(8 * MIB);
        let long_ago = Instant::now() - SLOW_TIME - LOOK;
        let mut huge = Reading::new(budget.wait(100 * MIB).await, long_ago);
        let other = Reading::new(budget.wait(MIB).await, long_ago);
        assert!(!huge.is_overdue());
        let mut next = pin!(budget.wait(3 * MIB));
        assert!(next.as_mut().now_or_never().is_none());
        assert!(huge.is_overdue() && !other.is_overdue());
        let of_write = Reading::new(huge.part.clone().of_write(true), long_ago);
        assert!(!of_write.is_overdue());
        huge.advance(400 * READING_BYTES);
        assert!(!huge.is_overdue(), "it is a fast one");
    }

    #[test]
    fn the_largest_part_is_given_up_before_those_who_wait_for_it_are_refused() {
        assert!(time_for(ANSWERS_BYTES / 4, true) < QUEUE_WAIT);
    }

    #[tokio::test]
    async fn a_whole_answer_has_its_time_however_steadily_it_is_read() {
        let text = Bytes::from(vec![7; MIB]);
        share::scope(async {
            for (is_of_write, time) in [(false, SLOW_TIME), (true, SLOW_TIME_OF_WRITE)] {
                let early = Instant::now() + time;
                let rest = whole(text.clone(), is_of_write).slice(9..);
                let late = Instant::now() + time + LOOK;
                assert!(!has_to_give_way(early, early) && has_to_give_way(late, late));
                drop(rest);
                assert!(!has_to_give_way(late, late));
            }
        })
        .await;
    }

    #[tokio::test]
    async fn a_short_pause_does_not_cost_the_response_to_a_write() {
        share::scope(async {
            let (paused, now) = (Instant::now(), Instant::now() + SLOW_TIME_SHORT);
            let reading = Reading::new(Part::default().of_write(true), paused);
            assert!(!has_to_give_way(paused, now));
            drop(reading);
            assert!(has_to_give_way(paused, now));
        })
        .await;
    }
}
