//! Sessions: exactly-once execution (thesis section 6.3) and eviction.

use raftwerk_kv::{
    Command, CommandResult, Detail, MAX_SESSION_CACHE_BYTES, MAX_SESSIONS, MAX_VALUE_BYTES,
    Request, SessionInfo, Store,
};
use std::assert_matches;

use crate::{ExpectedItem, Log, item};

#[test]
fn without_a_session_a_retry_executes_again() {
    let mut log = Log::default();
    log.put("x", "1");
    let previous = Some(item("x", "1").created_at(2));
    assert_eq!(
        log.put("x", "1"),
        CommandResult::Put {
            revision: 3,
            previous
        }
    );
}

#[test]
fn retry_returns_cached_result() {
    let mut log = Log::default();
    let session = log.open_session();
    let request = Request::tagged(session, 1, Command::put("x", "1"));
    let first = log.submit(request.clone());
    assert_eq!(
        first,
        CommandResult::Put {
            revision: 2,
            previous: None
        }
    );
    // Another client writes in between; the late retry must not undo that.
    log.put("x", "2");
    assert_eq!(log.submit(request), first);
    assert_eq!(
        log.store.get(b"x"),
        Some(item("x", "2").created_at(2).modified_at(3).with_version(2))
    );
    assert_eq!(log.store.revision(), 3);
}

#[test]
fn duplicates_are_detected_by_sequence_only() {
    let mut log = Log::default();
    let session = log.open_session();
    let first = log.submit(Request::tagged(session, 1, Command::put("x", "1")));
    assert_eq!(
        log.submit(Request::tagged(session, 1, Command::delete("x"))),
        first
    );
    assert_eq!(log.store.keys(), 1);
}

#[test]
fn an_older_sequence_is_stale_and_does_nothing() {
    let mut log = Log::default();
    let session = log.open_session();
    log.submit(Request::tagged(session, 1, Command::put("x", "1")));
    log.submit(Request::tagged(session, 5, Command::put("x", "5")));
    for sequence in [0, 1, 4] {
        let late = Request::tagged(session, sequence, Command::put("x", "late"));
        assert_eq!(log.submit(late), CommandResult::StaleSequence { last: 5 });
    }
    assert_eq!(log.store.get(b"x").unwrap().value[..], *b"5");
}

#[test]
fn sequence_zero_is_never_executed() {
    let mut log = Log::default();
    let session = log.open_session();
    let zero = Request::tagged(session, 0, Command::put("x", "1"));
    assert_eq!(log.submit(zero), CommandResult::StaleSequence { last: 0 });
    assert_eq!(log.store.keys(), 0);
}

#[test]
fn an_unknown_session_does_nothing() {
    let mut log = Log::default();
    let session = log.open_session();
    let unknown = Request::tagged(session + 7, 1, Command::put("x", "1"));
    assert_eq!(log.submit(unknown), CommandResult::UnknownSession);
    assert_eq!(
        log.submit(Command::CloseSession { session: 9 }),
        CommandResult::UnknownSession
    );
    assert_eq!(
        log.submit(Command::CloseSession { session }),
        CommandResult::SessionClosed
    );
    assert_eq!(
        log.submit(Command::CloseSession { session }),
        CommandResult::UnknownSession
    );
    let closed = Request::tagged(session, 1, Command::put("x", "1"));
    assert_eq!(log.submit(closed), CommandResult::UnknownSession);
    assert_eq!(log.store.keys(), 0);
}

#[test]
fn a_session_may_close_itself_and_open_another() {
    let mut log = Log::default();
    let session = log.open_session();
    let open = Request::tagged(session, 1, Command::OpenSession);
    assert_eq!(
        log.submit(open.clone()),
        CommandResult::SessionOpened { session: 2 }
    );
    assert_eq!(
        log.submit(open),
        CommandResult::SessionOpened { session: 2 }
    );
    assert_eq!(log.store.sessions().count(), 2);
    let close = Request::tagged(session, 2, Command::CloseSession { session });
    assert_eq!(log.submit(close.clone()), CommandResult::SessionClosed);
    // The cached result is gone with the session.
    assert_eq!(log.submit(close), CommandResult::UnknownSession);
}

#[test]
fn the_sessions_report_their_last_use() {
    let mut log = Log::default();
    let a = log.open_session();
    let b = log.open_session();
    log.submit(Request::tagged(a, 3, Command::delete("x")));
    log.submit(Request::tagged(a, 3, Command::delete("x")));
    // The retry is entry 4, and counts as a use. `b` was last used when entry 2 opened it.
    let all: Vec<SessionInfo> = log.store.sessions().collect();
    let info = |id, last_sequence, last_used| SessionInfo {
        id,
        last_sequence,
        last_used,
    };
    assert_eq!(all, [info(a, 3, 4), info(b, 0, 2)]);
}

#[test]
fn cached_result_survives_snapshot() {
    let mut log = Log::default();
    let session = log.open_session();
    let request = Request::tagged(session, 1, Command::put("x", "1"));
    let first = log.submit(request.clone());
    log.store = Store::decode(&log.store.encode()).unwrap();
    assert_eq!(log.submit(request), first);
    assert_eq!(log.store.revision(), 2);
}

#[test]
fn least_recently_used_session_is_evicted() {
    let mut log = Log::default();
    let all: Vec<u64> = (0..MAX_SESSIONS).map(|_| log.open_session()).collect();
    assert_eq!(log.store.sessions().count(), MAX_SESSIONS);
    // The first session is used again, so the second and third are now the oldest.
    log.submit(Request::tagged(all[0], 1, Command::put("x", "1")));
    let fresh = log.open_session();
    let other = log.open_session();
    assert_eq!(log.store.sessions().count(), MAX_SESSIONS);
    let ids: Vec<u64> = log.store.sessions().map(|session| session.id).collect();
    assert!(ids.contains(&all[0]) && ids.contains(&fresh) && ids.contains(&other));
    assert!(!ids.contains(&all[1]) && !ids.contains(&all[2]) && ids.contains(&all[3]));
    let request = Request::tagged(all[1], 1, Command::put("x", "2"));
    assert_eq!(log.submit(request), CommandResult::UnknownSession);
    let full = log.store.encode();
    assert_eq!(Store::decode(&full).unwrap(), log.store);
}

/// Opens `count` sessions, each of which overwrites a 1 MiB value of `x`. The result that the
/// session caches has the previous value, unless `detail` omits it. Returns the sessions.
fn replace_large_values(log: &mut Log, count: u64, detail: Detail) -> Vec<u64> {
    let large = "v".repeat(MAX_VALUE_BYTES);
    log.put("x", &large);
    let replace = |_| {
        let session = log.open_session();
        let request = Request::tagged(session, 1, Command::put("x", &large));
        log.submit_with(&request, detail);
        session
    };
    (0..count).map(replace).collect()
}

/// Repeats sequence number 1 of a session, which returns the cached result whatever the command is.
fn retry(log: &mut Log, session: u64) -> CommandResult {
    log.submit(Request::tagged(session, 1, Command::delete("x")))
}

/// Each session caches the 1 MiB value that its put replaced. There are two sessions more than the
/// cache can hold, so the two oldest results are evicted, and their retries are stale.
#[test]
fn total_cached_values_are_bounded() {
    let fit = MAX_SESSION_CACHE_BYTES / MAX_VALUE_BYTES as u64;
    let mut log = Log::default();
    let sessions = replace_large_values(&mut log, fit + 2, Detail::Value);
    // The snapshot holds the cached results, the current value and the recent changes.
    assert!((log.store.encode().len() as u64) < 3 * MAX_SESSION_CACHE_BYTES);
    for (at, session) in (0..).zip(&sessions) {
        let result = retry(&mut log, *session);
        if at < 2 {
            assert_eq!(result, CommandResult::StaleSequence { last: 1 });
        } else {
            assert_matches!(
                result,
                CommandResult::Put {
                    previous: Some(_),
                    ..
                }
            );
        }
    }
    // A store that was loaded from a snapshot must count the same cached bytes, and so evict the
    // same results on the next request.
    let mut copy = Store::decode(&log.store.encode()).expect("its own bytes");
    assert_eq!(copy, log.store);
    let next = Request::tagged(sessions[0], 2, Command::delete("x")).encode_with(Detail::Value);
    let index = copy.applied() + 1;
    let result = copy.apply(index, 10 * index, &next);
    assert_eq!(result, log.append(next));
    assert_eq!(copy.encode(), log.store.encode());
}

#[test]
fn result_without_value_is_never_evicted() {
    let mut log = Log::default();
    let sessions_without_value = replace_large_values(&mut log, 20, Detail::Revisions);
    // These sessions cache 20 MiB of values, which overflows the cache.
    replace_large_values(&mut log, 20, Detail::Value);
    for session in sessions_without_value {
        let CommandResult::Put { previous, .. } = retry(&mut log, session) else {
            panic!("session {session} lost its cached result");
        };
        let previous = previous.expect("there was a value");
        assert_eq!((&*previous.key, &*previous.value), (&b"x"[..], &b""[..]));
    }
}

/// Requests with `Detail::Unbounded` are encoded in format 2. Older nodes execute them without
/// evicting any result, so newer nodes must do the same.
#[test]
fn older_formats_evict_nothing() {
    let mut log = Log::default();
    for session in replace_large_values(&mut log, 20, Detail::Unbounded) {
        let result = retry(&mut log, session);
        assert_matches!(
            result,
            CommandResult::Put {
                previous: Some(_),
                ..
            }
        );
    }
}
