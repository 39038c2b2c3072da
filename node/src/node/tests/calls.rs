//! Writes that depend on a settings revision, and writes that have to queue.

use super::*;

fn put() -> Call {
    let entry = raftwerk_kv::Request::from(Command::put("a", "1")).encode();
    Call::new(MAIN, Request::Write(entry.into()), RetryWindow::Short)
}

impl Rig {
    fn put_authorized_by(&mut self, at: usize, revision: u64) -> Result<Answer, Failure> {
        self.call(
            at,
            Call {
                settings: Some(revision),
                ..put()
            },
        );
        self.answer()
    }

    fn begin_settings_change(&mut self, at: usize) {
        let value = b"{}"[..].into();
        self.begin_write(at, MAIN, Command::SetSettings { expect: 0, value });
    }

    fn settled() -> (Rig, usize) {
        let mut rig = Rig::new();
        let leader = rig.leader();
        rig.call(leader, put());
        rig.answer().unwrap();
        (rig, leader)
    }
}

#[test]
fn a_write_is_rejected_as_soon_as_newer_settings_are_committed() {
    let (mut rig, leader) = Rig::settled();
    assert!(rig.put_authorized_by(leader, 0).is_ok());
    rig.delays_apply = true;
    rig.begin_settings_change(leader);
    rig.until(|rig| rig.nodes[leader][MAIN].applicable() > rig.nodes[leader][MAIN].applied());
    assert!(matches!(
        rig.put_authorized_by(leader, 0),
        Err(Failure::StaleSettings)
    ));
    rig.delays_apply = false;
    rig.answer().unwrap();
    assert!(matches!(
        rig.put_authorized_by(leader, 0),
        Err(Failure::StaleSettings)
    ));
    assert!(rig.put_authorized_by(leader, 1).is_ok());
}

#[test]
fn a_new_leader_never_confirms_settings_that_its_predecessor_replaced() {
    let (mut rig, old) = Rig::settled();
    rig.begin_settings_change(old);
    rig.answer().unwrap();
    // The followers have the entry, but do not learn that it is committed.
    rig.silent = Some(old);
    let confirmed = |rig: &Rig| {
        (0..3)
            .filter(|at| *at != old)
            .find_map(|at| rig.nodes[at][MAIN].current_settings())
    };
    rig.until(|rig| confirmed(rig).is_some());
    assert_eq!(confirmed(&rig), Some(1));
}

#[test]
fn a_burst_waits_for_room_in_the_log_only_if_it_may_queue() {
    const BURST: usize = 200;
    let entry = raftwerk_kv::Request::from(Command::put("a", "v".repeat(1_000))).encode();
    let request = Request::Write(entry.into());
    for (queue_for, all_succeed) in [(Span(0), false), (Span::millis(15_000), true)] {
        let (mut rig, leader) = Rig::settled();
        for _ in 0..BURST {
            rig.call(
                leader,
                Call {
                    queue_for,
                    request: request.clone(),
                    ..put()
                },
            );
        }
        rig.until(|rig| rig.answers.len() == BURST);
        assert_eq!(rig.answers.iter().all(Result::is_ok), all_succeed);
    }
}

fn throttled_put(bytes: usize) -> Call {
    let entry = raftwerk_kv::Request::from(Command::put("a", "v".repeat(bytes))).encode();
    Call {
        is_throttled: true,
        queue_for: Span::millis(15_000),
        ..Call::new(MAIN, Request::Write(entry.into()), RetryWindow::Election)
    }
}

/// A cluster that has lost its leader, and the node that will win the election.
fn before_election() -> (Rig, usize) {
    let start = || {
        let (mut rig, old) = Rig::settled();
        rig.silent = Some(old);
        rig
    };
    let winner = |rig: &Rig| {
        (0..3).find(|&at| {
            Some(at) != rig.silent && rig.nodes[at].groups[0].leader.leader == Some(at as u64 + 1)
        })
    };
    let (mut trial, mut rig) = (start(), start());
    trial.until(|rig| winner(rig).is_some());
    let next = winner(&trial).unwrap();
    rig.until(|rig| rig.nodes[next].groups[0].leader.leader.is_none());
    (rig, next)
}

#[test]
fn a_write_that_waits_through_an_election_honors_a_backup_pause() {
    let (mut rig, next) = before_election();
    let until = rig.now + Span::millis(3_000);
    rig.call(next, throttled_put(1));
    rig.nodes[next].handle(rig.now, Input::PauseWrites(until));
    rig.answer().unwrap();
    assert!(rig.now >= until);
}

#[test]
fn large_writes_that_wait_through_an_election_are_throttled() {
    let (mut rig, next) = before_election();
    for _ in 0..8 {
        rig.call(next, throttled_put(250_000));
    }
    rig.delays_apply = true;
    let (before, until) = (
        rig.nodes[next][MAIN].applied(),
        rig.now + Span::millis(2_000),
    );
    rig.until(|rig| rig.now >= until);
    // Four writes, the new leader's empty entry, and possibly the old leader's last one.
    let committed = rig.nodes[next][MAIN].applicable().0 - before.0;
    assert!((5..=6).contains(&committed), "{committed}");
    rig.delays_apply = false;
    rig.until(|rig| rig.answers.len() == 8);
    assert!(rig.answers.iter().all(Result::is_ok));
}

#[test]
fn a_paused_write_times_out_without_effect_or_resumes_early() {
    let (mut rig, leader) = Rig::settled();
    rig.nodes[leader].handle(rig.now, Input::PauseWrites(Time::NEVER));
    rig.call(
        leader,
        Call {
            queue_for: Span::millis(100),
            ..throttled_put(1)
        },
    );
    rig.call(leader, throttled_put(1));
    assert!(rig.answer().unwrap_err().is_overload());
    rig.nodes[leader].handle(rig.now, Input::PauseWrites(Time(0)));
    assert!(matches!(rig.answer(), Ok(Answer::Put { revision: 3, .. })));
}

#[test]
fn a_stale_read_at_a_starting_replica_can_fall_back_to_read_index() {
    for (falls_back, silent, succeeds) in [
        (false, None, false),
        (true, None, true),
        (true, Some(0), false),
    ] {
        let mut rig = Rig {
            silent,
            ..Rig::boot(true)
        };
        let read = Request::Read {
            path: None,
            subject: crate::Subject::Store,
        };
        rig.call(
            0,
            Call {
                falls_back,
                ..Call::new(MAIN, read, RetryWindow::Short)
            },
        );
        rig.until(|rig| !rig.answers.is_empty());
        assert_eq!(rig.answers[0].is_ok(), succeeds);
        let starting = Reply::Read(Err(crate::ReadError::Starting));
        assert!(
            succeeds || matches!(rig.answer(), Err(Failure::Replied(reply)) if reply == starting)
        );
    }
}
