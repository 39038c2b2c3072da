//! Leases at a leader whose store lags behind its log.

use super::*;
use raftwerk_kv::LeaseNote;

const TRANSFER: Request = Request::Admin(AdminRequest::Transfer(Some(1)));

impl Rig {
    /// A leader with lease 7 and one committed write that it has not applied.
    fn with_backlog() -> Rig {
        let mut rig = Rig::with_lease();
        rig.request(put());
        rig.sync();
        rig
    }

    /// The applied index in the last log entry, if that entry holds the remaining TTLs.
    fn ttls_logged_at(&self) -> Option<Index> {
        let raft = self.replica.raft();
        let last = raft.view().last().index;
        let EntryBody::Command(command) = &raft.entries(last, last).next()?.body else {
            return None;
        };
        match LeaseNote::decode(command)? {
            LeaseNote::TimesLeft { applied, .. } => Some(Index(applied)),
            LeaseNote::Renewed(_) => None,
        }
    }
}

#[test]
fn a_large_command_delays_expiry_but_not_commits() {
    let mut rig = Rig::with_lease();
    let applied = rig.replica.applied();
    rig.host.is_executing = true;
    assert_eq!(rig.ask(put()), None);
    rig.now = rig.now + Span::millis(10_000);
    assert_eq!(rig.ask(put()), None);
    assert_eq!(rig.replica.applied(), applied);
    assert_eq!(rig.replica.raft().view().commit().0, applied.0 + 2);
    rig.host.is_executing = false;
    assert!(is_applied(&rig.run()));
    assert_eq!(rig.replica.store().revision(), 3);
    rig.run();
    assert_eq!(rig.replica.store().lease(7), None);
}

#[test]
fn a_lease_expires_although_the_store_never_catches_up() {
    let mut rig = Rig::with_backlog();
    for second in 1..=20 {
        rig.now = rig.now + Span::millis(1_000);
        rig.request(put());
        rig.sync();
        rig.host.turn = Some(ApplyBudget::new(1));
        let to = rig.replica.applicable();
        rig.replica.apply(rig.now, to, &mut rig.host);
        assert!(rig.replica.applied() < to);
        assert!(second >= 10 || rig.replica.store().lease(7).is_some());
    }
    assert_eq!(rig.replica.store().lease(7), None);
}

#[test]
fn a_transfer_waits_for_the_committed_entries() {
    let mut rig = Rig::with_backlog();
    let commit = rig.replica.raft().view().commit();
    rig.request(TRANSFER);
    rig.sync();
    assert_eq!(rig.serve(), None);
    rig.request(TRANSFER);
    let rejection = AdminOutcome::Refused(Refusal::Transferring);
    assert_eq!(rig.serve(), Some(Reply::Admin(rejection)));
    assert!(is_applied(&rig.run()));
    assert!(matches!(
        rig.run(),
        Some(Reply::Admin(AdminOutcome::Ended(_)))
    ));
    assert_eq!(rig.ttls_logged_at(), Some(commit));
}

#[test]
fn a_transfer_waits_for_the_first_entry_of_the_term() {
    let mut rig = Rig::with_lease();
    rig.step_down();
    rig.run();
    rig.replica.input(rig.now, Input::Fire(Timer::Election));
    while rig.replica.raft().view().role() != Role::Leader {
        rig.drain();
        let seq = rig.unsynced.take().unwrap();
        rig.replica.input(rig.now, Input::Persisted(seq));
    }
    assert_eq!(rig.replica.applied(), rig.replica.raft().view().commit());
    assert!(matches!(
        rig.ask(TRANSFER),
        Some(Reply::Admin(AdminOutcome::Ended(_)))
    ));
    rig.run();
    assert!(rig.ttls_logged_at().is_some());
}

#[test]
fn a_waiting_transfer_is_rejected_when_the_leader_steps_down() {
    let mut rig = Rig::with_backlog();
    rig.request(TRANSFER);
    rig.step_down();
    assert!(matches!(
        rig.serve(),
        Some(Reply::Admin(AdminOutcome::Refused(
            Refusal::NotLeader { .. }
        )))
    ));
}

#[test]
fn an_abandoned_transfer_never_starts() {
    let mut rig = Rig::with_backlog();
    rig.request(TRANSFER);
    rig.replica.drop_abandoned(|()| true);
    assert!(is_applied(&rig.run()));
    assert_eq!((rig.run(), rig.ttls_logged_at()), (None, None));
}

#[test]
fn a_stalled_store_delays_a_transfer_by_one_second() {
    let mut rig = Rig::with_backlog();
    rig.host.is_executing = true;
    assert_eq!(rig.ask(TRANSFER), None);
    rig.now = rig.now + Span::millis(1_000);
    assert!(matches!(
        rig.run(),
        Some(Reply::Admin(AdminOutcome::Ended(_)))
    ));
}

#[test]
fn a_timely_renewal_behind_the_backlog_keeps_its_lease() {
    let mut rig = Rig::with_backlog();
    let checked = rig.replica.applicable();
    rig.now = rig.now + Span::millis(9_000);
    rig.request(put());
    rig.sync();
    rig.request(read(Subject::Renewal(7)));
    rig.sync();
    rig.now = rig.now + Span::millis(2_000);
    rig.replica.apply(rig.now, checked, &mut rig.host);
    rig.sync();
    let to = rig.replica.applicable();
    rig.replica.apply(rig.now, to, &mut rig.host);
    rig.serve();
    while rig.run().is_some() {}
    assert_eq!(rig.replica.seconds_left(7, rig.now), 10);
}
