//! Invalid snapshot, corruption recovery and quiet period traces (paper 7; thesis 6.4.1).

use super::*;

pub fn snapshots() -> BTreeSet<&'static str> {
    let mut trace = TraceBuilder::led();
    let taken = |last| Kind::SnapshotTaken { last, bytes: 1 };
    trace.broken(1, 1, taken(at(1, 2)), "a snapshot holds what was applied");
    trace.accept(1, 1, applying(1, 2));
    trace.accept(1, 1, taken(at(1, 2)));
    let sent = |last| Kind::SnapshotSent {
        peer: NodeId(3),
        last,
        first: Index(3),
    };
    trace.broken(1, 1, sent(at(0, 1)), "a leader sends a snapshot of its own");
    trace.accept(1, 1, sent(at(1, 2)));
    trace.accept(3, 1, higher(Role::Follower, 1, 0, 1));
    let ignored = |last, why| Kind::SnapshotIgnored { last, why };
    let in_log = ignored(at(1, 2), SnapshotUseless::InLog);
    trace.broken(3, 1, in_log, "a snapshot is ignored only if");
    trace.broken(
        3,
        1,
        installing(at(1, 3), at(0, 1)),
        "only what is committed gets into",
    );
    trace.broken(
        2,
        1,
        installing(at(1, 2), at(1, 2)),
        "a snapshot takes the place of a log",
    );
    trace.accept(3, 1, installing(at(1, 2), at(0, 1)));
    let installed = Kind::SnapshotInstalled { last: at(1, 2) };
    trace.broken(
        3,
        1,
        installed.clone(),
        "the state machine gets a snapshot that is on disk",
    );
    trace.accept(3, 1, persisted(2));
    trace.accept(3, 1, installed);
    // S1 restarts. It must start with its snapshot, or with nothing committed.
    trace.accept(1, 1, booted(1, Some(1), at(1, 2)));
    trace.broken(1, 1, applying(2, 2), "a node starts with nothing committed");
    trace.broken
}

/// S2 loses the no-op entry, which is committed because it is on the disks of S1 and S2.
pub fn rot() -> BTreeSet<&'static str> {
    let mut trace = TraceBuilder::led();
    let suspicion = |to: u64| Suspicion {
        from: Index(2),
        to: Some(Index(to)),
        since: Term(1),
    };
    let found = |to| Kind::FoundRot {
        suspicion: suspicion(to),
        alone: false,
    };
    let lost = |peer| Kind::PeerSuspect {
        peer: NodeId(peer),
        promised: Index(2),
    };
    trace.broken(9, 1, found(2), "corruption is found by a node with a disk");
    trace.accept(2, 1, found(2));
    trace.accept(2, 1, booted(1, Some(1), at(0, 1)));
    trace.broken(1, 1, lost(3), "a leader restarts replication");
    trace.accept(1, 1, lost(2));
    let trusted = |reason, durable| Kind::Trusted {
        reason,
        durable: Index(durable),
    };
    let covered = |to, durable| trusted(TrustReason::Covered { to: Index(to) }, durable);
    let is_trusted = "a suspect node is trusted when";
    trace.broken(2, 1, covered(1, 1), is_trusted);
    trace.accept(2, 1, accepted(1, at(0, 1), 2, 1));
    trace.broken(2, 1, covered(2, 2), is_trusted);
    trace.accept(2, 1, persisted(2));
    trace.broken(
        2,
        1,
        trusted(TrustReason::NewerTerm { since: Term(0) }, 2),
        is_trusted,
    );
    trace.broken(
        2,
        1,
        trusted(TrustReason::NewerTerm { since: Term(1) }, 2),
        is_trusted,
    );
    let silent = "a node that lost part of its log";
    trace.broken(2, 2, started(at(1, 2)), silent);
    trace.accept(2, 1, covered(2, 2));
    trace.accept(2, 2, started(at(1, 2)));
    trace.broken
}

/// Leases are enabled, with a quiet period of 100 microseconds.
pub fn quiet_period() -> BTreeSet<&'static str> {
    let promises = "a node that heard its leader, voted or started is silent";
    let (last, proposed) = (at(0, 1), Term(1));
    let machine = Machine::new(&voters(&[1, 2, 3])).with_quiet_period(Some(Span(100)));
    let mut trace = TraceBuilder::of(machine);
    let ask = |proposed| Kind::StartedPreVote { proposed, last };
    // The nodes have just started, so they are in their quiet period.
    trace.now = Time(50);
    trace.broken(1, 0, ask(proposed), promises);
    trace.broken(1, 1, started(last), promises);
    let silent = |left: u64| {
        let (why, left) = (Silence::Started, Span(left));
        refused_vote(3, 1, VoteRefusal::Silent { why, left })
    };
    let so_long = "a node is silent only after a promise";
    for left in [0, 49, 101] {
        trace.broken(2, 0, silent(left), so_long);
    }
    trace.accept(2, 0, silent(50));
    trace.now = Time(100);
    trace.broken(2, 0, silent(0), so_long);
    trace.campaign(1, 1, 2, last, last);
    // S2 has voted for S1; S3, which has not, campaigns.
    trace.now = Time(150);
    trace.accept(3, 1, started(last));
    trace.accept(3, 2, started(last));
    trace.accept(3, 2, released(Held::OwnVote));
    let mut later = trace.clone();
    for trace in [&mut trace, &mut later] {
        trace.accept(2, 1, granted(1, 1, last, last));
        trace.broken(2, 1, ask(Term(2)), promises);
        trace.accept(2, 2, higher(Role::Follower, 3, 1, 2));
        trace.broken(2, 2, granted(3, 2, last, last), promises);
    }
    later.now = Time(250);
    later.accept(2, 2, granted(3, 2, last, last));
    // S1 leads, then transfers leadership to S2. Both followers are in their quiet period, but S2 may
    // campaign and S3 may vote for it.
    let mut trace = TraceBuilder {
        broken: trace.broken,
        ..TraceBuilder::of(Machine::new(&voters(&[1, 2, 3])).with_quiet_period(Some(Span(100))))
    };
    trace.now = Time(100);
    trace.campaign(1, 1, 2, last, last);
    trace.accept(1, 1, leads(&[1, 2]));
    trace.accept(1, 1, Kind::AppendedNoop { id: at(1, 2) });
    trace.accept(1, 1, persisted(2));
    trace.now = Time(180);
    trace.accept(2, 1, accepted(1, last, 2, 1));
    trace.accept(2, 1, persisted(2));
    trace.accept(3, 1, higher(Role::Follower, 1, 0, 1));
    let leader = NodeId(1);
    trace.accept(3, 1, Kind::FoundLeader { leader });
    trace.now = Time(250);
    trace.broken(2, 2, started(at(1, 2)), promises);
    trace.broken(3, 1, ask(Term(2)), promises);
    trace.accept(1, 1, matched(2, 2));
    trace.accept(1, 1, by_counting(0, 2, &[(1, 2), (2, 2), (3, 0)]));
    trace.accept(1, 1, transfer_started(2));
    trace.accept(1, 1, sent_timeout_now(2, at(1, 2)));
    trace.accept(2, 2, started_for(ElectionReason::TimeoutNow, at(1, 2)));
    trace.accept(2, 2, released(Held::OwnVote));
    trace.accept(3, 2, higher(Role::Follower, 2, 1, 2));
    trace.accept(3, 2, granted(2, 2, at(1, 2), last));
    trace.broken
}
