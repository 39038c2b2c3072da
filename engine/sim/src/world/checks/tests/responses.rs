//! Tests that responses which contradict the log are detected.

use super::super::{Check, Checks, ReadResponse, WriteResponse, global_log};
use super::{CLIENT, a_follower, check_name, followers, run, send_request, stable_cluster};
use crate::base::action::{Action, Op};
use crate::hardware::network::{Content, Endpoint, Reply, ReplyBody};
use crate::world::World;
use raftwerk_core::LogId;
use raftwerk_kv::{Command, CommandResult, KeyValue, Request, SessionTag};
use raftwerk_wire::client::ReadMode;

/// The node that applies entries and serves reads in the tests that have no cluster.
const NODE: u64 = 1;

/// The log index at which x is set to 1, and at which it is set to 2.
const FIRST_WRITE_INDEX: u64 = 2;
const SECOND_WRITE_INDEX: u64 = 3;

/// Index 1 opens a session; indexes 2 and 3 set x to 1 and to 2 in it; all in term 1.
fn checks_after_two_writes() -> Checks {
    let mut checks = Checks::default();
    // Each request with its response. An empty store is at revision 1, so the puts create revisions
    // 2 and 3.
    let entries = [
        (Request::from(Command::OpenSession), session_opened(1)),
        (nth_put(1), put_response(2, None)),
        (nth_put(2), put_response(3, Some(x_set_to(1)))),
    ];
    for (position, (request, response)) in entries.into_iter().enumerate() {
        let term = 1;
        let hash = 0;
        let leader_term = 1;
        let index = position as u64 + 1;
        checks.global_log.commit(global_log::CommitRecord {
            term,
            hash,
            leader_term,
            quorum: Default::default(),
        });
        let digest = index;
        checks.on_apply(NODE, index, digest, &request.encode(), &response);
    }
    assert_eq!(checks.violation(), None);
    checks
}

/// The request with this sequence number in session 1, which sets x to that number.
fn nth_put(sequence: u64) -> Request {
    Request::tagged(1, sequence, Command::put("x", sequence.to_string()))
}

/// The response to opening a session.
fn session_opened(session: u64) -> CommandResult {
    CommandResult::SessionOpened { session }
}

/// The response to a put that created this revision and replaced `previous`.
fn put_response(revision: u64, previous: Option<KeyValue>) -> CommandResult {
    CommandResult::Put { revision, previous }
}

/// The record for x after the request with this sequence number.
fn x_set_to(sequence: u64) -> KeyValue {
    KeyValue {
        key: b"x".as_slice().into(),
        value: sequence.to_string().as_bytes().into(),
        create_revision: 2,
        mod_revision: sequence + 1,
        version: sequence,
        lease: 0,
    }
}

fn session_tag(sequence: u64) -> SessionTag {
    let session = 1;
    SessionTag { session, sequence }
}

fn failed_check(checks: &Checks) -> Option<&'static str> {
    checks.violation().map(|violation| violation.check)
}

/// Acknowledges `put x=2` as request `sequence`, committed as entry `id`, and returns the check
/// that fails. `completed_at_start` is the highest completed index when the request began.
fn acknowledge(
    id: LogId,
    response: &CommandResult,
    sequence: u64,
    completed_at_start: u64,
) -> Option<&'static str> {
    let mut checks = checks_after_two_writes();
    checks.on_acknowledged(WriteResponse {
        id,
        result: response,
        tag: Some(session_tag(sequence)),
        command: &Command::put("x", "2"),
        completed_at_start,
    });
    failed_check(&checks)
}

#[test]
fn detects_false_write_acknowledgement() {
    // The true acknowledgement: the session's second request was committed in term 1, created
    // revision 3 and replaced x=1. The request began after the first write had completed.
    let id = LogId::new(1, SECOND_WRITE_INDEX);
    let response = put_response(3, Some(x_set_to(1)));
    let sequence = 2;
    let completed_at_start = FIRST_WRITE_INDEX;
    assert_eq!(
        acknowledge(id, &response, sequence, completed_at_start),
        None
    );

    // The acknowledgement names an entry that is not committed.
    let violation_name = Some(check_name(Check::Acknowledged));
    let wrong_term = LogId::new(2, SECOND_WRITE_INDEX);
    assert_eq!(
        acknowledge(wrong_term, &response, sequence, completed_at_start),
        violation_name
    );
    let uncommitted_index = LogId::new(1, SECOND_WRITE_INDEX + 1);
    assert_eq!(
        acknowledge(uncommitted_index, &response, sequence, completed_at_start),
        violation_name
    );

    // The entry is committed, but the checker finds no execution of the request while its client
    // waited. The checker remembers only a session's latest request, which is number 2.
    let violation_name = Some(check_name(Check::Linearizable));
    assert_eq!(
        acknowledge(id, &response, sequence + 1, completed_at_start),
        violation_name,
        "the write never happened"
    );
    let nothing_completed = 0;
    assert_eq!(
        acknowledge(id, &put_response(3, None), sequence - 1, nothing_completed),
        violation_name,
        "not the session's latest request"
    );
    assert_eq!(
        acknowledge(id, &response, sequence, SECOND_WRITE_INDEX),
        violation_name,
        "executed before the request began"
    );
    let earlier_entry = LogId::new(1, FIRST_WRITE_INDEX);
    assert_eq!(
        acknowledge(earlier_entry, &response, sequence, FIRST_WRITE_INDEX - 1),
        violation_name,
        "executed after the acknowledged entry"
    );
    // The response claims that the session is unknown, although it is still open.
    let unknown_session = CommandResult::UnknownSession;
    assert_eq!(
        acknowledge(id, &unknown_session, sequence + 2, completed_at_start),
        violation_name
    );

    // The request was executed, but the response omits the value that it replaced.
    let violation_name = Some(check_name(Check::SessionResponses));
    assert_eq!(
        acknowledge(id, &put_response(3, None), sequence, completed_at_start),
        violation_name
    );
}

/// The client sent `put x=blue`, but its session executed `put x=2` under that sequence number.
#[test]
fn detects_substituted_command() {
    let mut checks = checks_after_two_writes();
    checks.on_acknowledged(WriteResponse {
        id: LogId::new(1, SECOND_WRITE_INDEX),
        result: &put_response(3, Some(x_set_to(1))),
        tag: Some(session_tag(2)),
        command: &Command::put("x", "blue"),
        completed_at_start: FIRST_WRITE_INDEX,
    });
    assert_eq!(failed_check(&checks), Some(check_name(Check::Linearizable)));
}

#[test]
fn detects_wrong_session_id() {
    // Session 1 was opened at index 1.
    let acknowledge = |response: &CommandResult, completed_at_start| {
        let mut checks = checks_after_two_writes();
        let id = LogId::new(1, 1);
        let tag = None;
        let command = &Command::OpenSession;
        checks.on_acknowledged(WriteResponse {
            id,
            result: response,
            tag,
            command,
            completed_at_start,
        });
        failed_check(&checks)
    };
    let violation_name = Some(check_name(Check::Linearizable));
    // The second argument is the highest index that had completed when the request began.
    let nothing_completed = 0;
    assert_eq!(acknowledge(&session_opened(1), nothing_completed), None);
    assert_eq!(
        acknowledge(&session_opened(2), nothing_completed),
        violation_name
    );
    assert_eq!(
        acknowledge(&CommandResult::SessionClosed, nothing_completed),
        violation_name
    );
    let opening_index = 1;
    assert_eq!(
        acknowledge(&session_opened(1), opening_index),
        violation_name,
        "opened before the request began"
    );
}

#[test]
fn detects_wrong_state_machine_response() {
    // The session's nth put sets x to n. Puts 1 and 2 have been executed, and the store is at
    // revision 3. This applies one more entry with the given response, and returns the check that
    // fails.
    let apply = |request: Request, response: &CommandResult| {
        let mut checks = checks_after_two_writes();
        let index = SECOND_WRITE_INDEX + 1;
        let digest = index;
        checks.on_apply(NODE, index, digest, &request.encode(), response);
        failed_check(&checks)
    };
    // The third request must create revision 4 and return the second request's value.
    assert_eq!(apply(nth_put(3), &put_response(4, Some(x_set_to(2)))), None);
    // A wrong previous value or a wrong revision is a violation.
    let violation_name = Some(check_name(Check::Linearizable));
    assert_eq!(
        apply(nth_put(3), &put_response(4, Some(x_set_to(1)))),
        violation_name
    );
    assert_eq!(
        apply(nth_put(3), &put_response(5, Some(x_set_to(2)))),
        violation_name
    );
    // A retry is executed once and gets the same response.
    assert_eq!(apply(nth_put(2), &put_response(3, Some(x_set_to(1)))), None);
    let violation_name = Some(check_name(Check::SessionResponses));
    assert_eq!(
        apply(nth_put(2), &put_response(4, Some(x_set_to(2)))),
        violation_name,
        "executed twice"
    );
    // A request older than the session's latest must be rejected as stale, and in no other way.
    let stale = CommandResult::StaleSequence { last: 2 };
    assert_eq!(apply(nth_put(1), &stale), None);
    assert_eq!(
        apply(nth_put(1), &CommandResult::UnknownSession),
        violation_name
    );
}

/// Pitfall X2: a failed operation must never take effect. An unknown outcome allows either.
#[test]
fn detects_execution_of_failed_request() {
    // Requests 1 and 2 of the session have been executed, and request 3 has not.
    let mut checks = checks_after_two_writes();
    checks.on_failed(session_tag(1));
    assert_eq!(
        failed_check(&checks),
        None,
        "only a session's latest request is tracked"
    );
    // Request 2 is reported as failed after it was executed.
    checks.on_failed(session_tag(2));
    assert_eq!(failed_check(&checks), Some(check_name(Check::Linearizable)));
    // Request 3 is executed after it was reported as failed.
    let mut checks = checks_after_two_writes();
    checks.on_failed(session_tag(3));
    assert_eq!(failed_check(&checks), None);
    let response = put_response(4, Some(x_set_to(2)));
    let index = SECOND_WRITE_INDEX + 1;
    let digest = index;
    checks.on_apply(NODE, index, digest, &nth_put(3).encode(), &response);
    assert_eq!(failed_check(&checks), Some(check_name(Check::Linearizable)));
}

#[test]
fn detects_non_linearizable_reads() {
    // Arguments: the value read, the applied index that served it, and the highest index that had
    // completed when the read began (`None` for a stale read).
    let check_read = |item: Option<&KeyValue>, applied, completed_at_start| {
        let mut checks = checks_after_two_writes();
        checks.on_read(ReadResponse {
            node: NODE,
            key: "x",
            item,
            read_index: applied,
            applied,
            completed_at_start,
        });
        failed_check(&checks)
    };
    // x is unset at index `before_writes`, is `first` at `first_index`, and `second` at
    // `second_index`.
    let before_writes = 1;
    let first = x_set_to(1);
    let first_index = FIRST_WRITE_INDEX;
    let second = x_set_to(2);
    let second_index = SECOND_WRITE_INDEX;

    // Correct reads.
    assert_eq!(
        check_read(Some(&second), second_index, Some(second_index)),
        None
    );
    assert_eq!(
        check_read(Some(&first), first_index, Some(before_writes)),
        None,
        "the second write completed after the read began"
    );
    let nothing_completed = 0;
    assert_eq!(
        check_read(None, before_writes, Some(nothing_completed)),
        None
    );

    // Reads whose value differs from the value of x at their applied index.
    let violation_name = Some(check_name(Check::Linearizable));
    assert_eq!(
        check_read(Some(&first), second_index, Some(second_index)),
        violation_name,
        "stale"
    );
    assert_eq!(
        check_read(None, second_index, Some(second_index)),
        violation_name,
        "lost"
    );
    assert_eq!(
        check_read(Some(&second), first_index, Some(before_writes)),
        violation_name,
        "from the future"
    );
    assert_eq!(
        check_read(Some(&x_set_to(3)), second_index, Some(second_index)),
        violation_name,
        "the write never happened"
    );
    let mut forged = second.clone();
    forged.value = b"blue".as_slice().into();
    assert_eq!(
        check_read(Some(&forged), second_index, Some(second_index)),
        violation_name,
        "never written"
    );

    // The value matches its applied index, but misses a write that completed before the read began.
    assert_eq!(
        check_read(Some(&first), first_index, Some(second_index)),
        Some(check_name(Check::FreshReads))
    );
    let stale_read = None;
    assert_eq!(
        check_read(Some(&first), first_index, stale_read),
        None,
        "a stale read may be old"
    );
    assert_eq!(
        check_read(Some(&first), second_index, stale_read),
        violation_name,
        "it must match its applied index"
    );
}

/// Two consecutive reads must not go back in time.
#[test]
fn detects_non_monotonic_reads() {
    let mut checks = checks_after_two_writes();
    let first = x_set_to(1);
    let second = x_set_to(2);
    // Returns the highest completed index after the read, and the check that fails.
    let mut read = |item, applied, completed_at_start| {
        checks.on_read(ReadResponse {
            node: NODE,
            key: "x",
            item: Some(item),
            read_index: applied,
            applied,
            completed_at_start: Some(completed_at_start),
        });
        (checks.completed_index(), failed_check(&checks))
    };
    // The first read sees the second write. A read that overlaps it may still see the first write.
    let nothing_completed = 0;
    assert_eq!(
        read(&second, SECOND_WRITE_INDEX, nothing_completed),
        (SECOND_WRITE_INDEX, None)
    );
    assert_eq!(
        read(&first, FIRST_WRITE_INDEX, nothing_completed),
        (SECOND_WRITE_INDEX, None),
        "the reads were concurrent"
    );
    // A read that begins after the first read has completed may not.
    let (_, failure) = read(&first, FIRST_WRITE_INDEX, SECOND_WRITE_INDEX);
    assert_eq!(failure, Some(check_name(Check::FreshReads)));
}

/// A read index that is too low stays wrong, even if the node happened to have applied more.
#[test]
fn detects_stale_read_index() {
    let second = x_set_to(2);
    let read = |read_index, completed_at_start| {
        let mut checks = checks_after_two_writes();
        checks.on_read(ReadResponse {
            node: NODE,
            key: "x",
            item: Some(&second),
            read_index,
            applied: SECOND_WRITE_INDEX,
            completed_at_start,
        });
        failed_check(&checks)
    };
    // The second argument is the highest index that had completed when the read began.
    let read_index = FIRST_WRITE_INDEX;
    assert_eq!(read(read_index, Some(FIRST_WRITE_INDEX)), None);
    assert_eq!(
        read(read_index, Some(SECOND_WRITE_INDEX)),
        Some(check_name(Check::FreshReads))
    );
    assert_eq!(
        read(read_index, None),
        None,
        "a stale read promises nothing"
    );
}

#[test]
fn detects_read_released_before_its_entries() {
    let mut checks = Checks::default();
    // The Raft core must hand all entries up to the read index to the state machine first.
    let read_index = 5;
    let last_emitted_index = read_index;
    checks.on_read_released(NODE, last_emitted_index, read_index);
    assert_eq!(failed_check(&checks), None);
    checks.on_read_released(NODE, last_emitted_index - 1, read_index);
    assert_eq!(failed_check(&checks), Some(check_name(Check::FreshReads)));
}

fn send_read_of_x(world: &mut World, node: u64, mode: ReadMode) {
    let key = "x".into();
    send_request(world, node, Op::Get { key, mode });
}

/// End to end: the response is altered in flight.
#[test]
fn detects_response_altered_in_transit() {
    let (mut world, leader) = stable_cluster();
    send_read_of_x(&mut world, a_follower(leader), ReadMode::Follower);
    let mut changed = 0;
    while !world.main().is_idle(CLIENT) {
        world.network.forge(|content| {
            if let Content::Reply(reply) = content
                && let ReplyBody::Read { item, .. } = &mut reply.result
                && let Some(item) = item
            {
                item.value = b"9".as_slice().into();
                changed += 1;
            }
        });
        assert!(world.step());
    }
    assert!(changed > 0);
    assert_eq!(
        failed_check(&world.main().checks),
        Some(check_name(Check::Linearizable))
    );
}

/// End to end: a deposed leader serves a read without contacting a quorum.
#[test]
fn detects_read_from_deposed_leader() {
    for mode in [ReadMode::Stale, ReadMode::Leader, ReadMode::Follower] {
        let (mut world, leader) = stable_cluster();
        let followers: Vec<u64> = followers(leader).collect();
        let partition = Action::Partition(vec![vec![leader], followers.clone()]);
        world.main_mut().act(&partition).unwrap();
        run(&mut world, 2_000_000);
        // The majority elects a new leader and overwrites x, while the old leader still has x=2.
        let key = "x".into();
        let value = "3".into();
        send_request(&mut world, followers[0], Op::Put { key, value });
        while !world.main().is_idle(CLIENT) {
            assert!(world.step());
        }
        let old_leader = world.main().replica(leader).unwrap();
        let item = old_leader.store().unwrap().get(b"x");
        let applied = old_leader.applied();
        assert!(item.as_ref().is_some_and(|item| *item.value == *b"2"));
        // Send a read to a follower. Then forge a response to it from the old leader's store, as if
        // the old leader had served the read without contacting a quorum.
        send_read_of_x(&mut world, followers[1], mode);
        let reply = Reply {
            client: CLIENT,
            attempt: world.main().clients[CLIENT as usize - 1].attempt(),
            node: leader,
            result: ReplyBody::Read {
                item,
                read_index: applied,
                applied,
                age: None,
            },
        };
        let from = Endpoint::Node(leader);
        let to = Endpoint::Client(CLIENT);
        let content = Content::Reply(reply);
        // Give the forged response the shortest delay, so that it arrives before the real one.
        world.network.model.delay_max = world.network.model.delay_min;
        world.main_mut().transmit(from, to, content);
        while !world.main().is_idle(CLIENT) {
            assert!(world.step());
        }
        // Only a stale read may return the old value.
        let violation_name = (mode != ReadMode::Stale).then_some(check_name(Check::FreshReads));
        assert_eq!(
            failed_check(&world.main().checks),
            violation_name,
            "{mode:?}"
        );
    }
}

/// A stale read may be old, but not older than it claims.
#[test]
fn detects_understated_staleness() {
    let mut checks = Checks::default();
    for (now, index) in [(1_000_000, 3), (2_000_000, 7)] {
        checks.now = now;
        checks.mark_completed(index);
    }
    checks.now = 3_000_000;
    // Returns the check that fails if a node at this applied index claims that its state is at most
    // `age` microseconds old.
    let check_age = |applied, age, drift_ppm| {
        let mut checks = checks.clone();
        checks.on_stale_read(NODE, applied, age, drift_ppm);
        failed_check(&checks)
    };
    let violation_name = Some(check_name(Check::FreshReads));
    let no_drift = 0;
    // Index 3 completed two seconds ago and index 7 one second ago. A state that lacks either must
    // claim to be at least that old.
    assert_eq!(check_age(7, Some(0), no_drift), None);
    assert_eq!(
        check_age(6, Some(1_000_000), no_drift),
        None,
        "index 7 completed within the claimed age"
    );
    assert_eq!(check_age(6, Some(999_000), no_drift), violation_name);
    assert_eq!(check_age(2, Some(1_999_000), no_drift), violation_name);
    assert_eq!(check_age(2, Some(2_000_000), no_drift), None);
    assert_eq!(check_age(0, None, no_drift), None, "no age is claimed");
    // A clock that runs 10% slow measures one second as 900 ms.
    let ten_percent_drift = 100_000;
    assert_eq!(
        check_age(6, Some(950_000), ten_percent_drift),
        None,
        "drift explains the difference"
    );
    assert_eq!(
        check_age(6, Some(850_000), ten_percent_drift),
        violation_name,
        "drift cannot explain the difference"
    );
    // The checks keep only a sample of the older completion times. With this many, some are
    // dropped, which must not make a true age look too low.
    for index in 8..5_000 {
        checks.now += 1_000;
        checks.mark_completed(index);
    }
    // One index completed per millisecond, up to 4,999. Each of these reads reports its true age.
    for age_ms in 1..1_900 {
        let applied = 4_999 - age_ms;
        let mut checks = checks.clone();
        checks.on_stale_read(NODE, applied, Some(age_ms * 1_000), no_drift);
        assert_eq!(checks.violation(), None, "{age_ms}");
    }
    // The state at index 4,000 is about one second old, but claims 900 ms.
    checks.on_stale_read(NODE, 4_000, Some(900_000), no_drift);
    assert_eq!(failed_check(&checks), violation_name);
}

/// Overwriting an acknowledged write's entry is detected.
#[test]
fn detects_rollback_of_acknowledged_write() {
    let (mut world, leader) = stable_cluster();
    let last_acknowledged = world.main().committed();
    let conflicting_entry = |index| LogId::new(99, index);
    world
        .main_mut()
        .checks
        .on_commit_overwritten(leader, conflicting_entry(last_acknowledged + 1));
    assert_eq!(
        world.main().violation(),
        None,
        "no response depends on that index"
    );
    world
        .main_mut()
        .checks
        .on_commit_overwritten(leader, conflicting_entry(last_acknowledged));
    let failed = world.main().violation().map(|violation| violation.check);
    assert_eq!(failed, Some(check_name(Check::Acknowledged)));
}
