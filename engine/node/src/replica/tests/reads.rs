//! Reads that a replica must not serve yet, or any longer.

use super::*;

impl Harness {
    /// Serves a confirmed read whose leader lease expires at `end`.
    fn read_under_lease(&mut self, end: Time) -> Option<Reply> {
        let ticket = self.replica.on_accepted(Accepted::Read, &mut self.host);
        let reading = RequestState::Reading(ReadSubject::Store);
        self.replica.waiting.push(ticket, (), reading);
        self.replica.on_read_confirmed(ticket, Index(2), Some(end));
        self.serve()
    }
}

#[test]
fn a_starting_replica_serves_no_stale_read_before_it_has_caught_up() {
    let path = None;
    let subject = ReadSubject::Store;
    let mut harness = Harness::new(ReplicaOptions {
        starting: true,
        ..ReplicaOptions::default()
    });
    let starting = Reply::Read(Err(ReadError::Starting));
    assert_eq!(
        harness.call(ReplicaRequest::Read { path, subject }),
        Some(starting)
    );
    harness.elect();
    assert!(is_permitted(
        &harness.call(ReplicaRequest::Read { path, subject })
    ));
}

/// A read must not be served once the leader lease has expired, for example because the process was
/// paused. With `repeat_expired_reads`, the read is confirmed again, and succeeds because this node
/// still leads.
#[test]
fn expired_leader_lease_does_not_serve_read() {
    let mut harness = Harness::leading(ReplicaOptions::default());
    assert!(is_permitted(
        &harness.read_under_lease(harness.now + Span(1))
    ));
    assert_eq!(harness.read_under_lease(harness.now), Some(LEADER_LOST));
    harness.replica.options.repeat_expired_reads = true;
    let Some(Reply::Read(Ok(permit))) = harness.read_under_lease(harness.now) else {
        panic!("a permit")
    };
    assert!(permit.lease.is_none_or(|end| end > harness.now));
    assert_eq!(harness.replica.waiting_count(), 0);
}
