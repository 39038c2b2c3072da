//! Membership changes and leadership transfers that the thesis does not allow (3.10, 4).

use super::*;

pub fn members_and_transfer() -> BTreeSet<&'static str> {
    let mut trace = TraceBuilder::led();
    trace.broken(
        2,
        1,
        sent_timeout_now(3, at(1, 2)),
        "a node that is asked to campaign",
    );
    trace.broken(
        2,
        1,
        transfer_started(3),
        "only a leader changes the members",
    );
    trace.broken(
        1,
        1,
        transfer_started(1),
        "leadership transfers to one voter",
    );
    trace.broken(
        1,
        1,
        sent_timeout_now(2, at(1, 2)),
        "leadership transfers to one voter",
    );
    trace.accept(1, 1, transfer_started(2));
    trace.broken(
        1,
        1,
        command(at(1, 3)),
        "a leader in a transfer accepts no more",
    );
    trace.accept(1, 1, sent_timeout_now(2, at(1, 2)));
    let mut trace = TraceBuilder {
        broken: trace.broken,
        ..TraceBuilder::led()
    };
    let id = at(1, 3);
    trace.accept(1, 1, appended(id, Step::Direct));
    trace.broken(
        1,
        1,
        in_force(id, voters(&[4, 5])),
        "majorities before and after a change",
    );
    trace.broken(
        1,
        1,
        in_force(at(1, 4), voters(&[1, 2])),
        "the newest membership in the log",
    );
    trace.accept(1, 1, in_force(id, voters(&[1, 2])));
    trace.broken(
        1,
        1,
        appended(at(1, 4), Step::Direct),
        "a change begins when the one before",
    );
    trace.broken(
        1,
        1,
        Kind::MembershipCommitted { id },
        "a membership is committed with",
    );
    // S3 accepts the entry and learns that it is not a voter any more, then campaigns all the same.
    trace.accept(3, 1, higher(Role::Follower, 1, 0, 1));
    trace.accept(3, 1, accepted(1, at(0, 1), 3, 2));
    trace.accept(1, 1, persisted(3));
    trace.accept(2, 1, accepted(1, at(1, 2), 3, 1));
    trace.accept(2, 1, persisted(3));
    trace.accept(1, 1, matched(2, 3));
    trace.accept(1, 1, by_counting(2, 3, &[(1, 3), (2, 3)]));
    trace.accept(1, 1, Kind::MembershipCommitted { id });
    trace.accept(3, 1, by_leader_commit(0, 3, 1));
    trace.broken(3, 2, started(at(1, 3)), "only a voter campaigns");
    trace.broken
}
