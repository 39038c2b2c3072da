//! A follower's handling of AppendEntries (paper 5.3).

use super::{Decision, Peers, Rule, Script, YOU};

pub const RULES: &[Rule] = &[
    [deposed_leader, unknown_leader],
    [previous_entry_differs, previous_entry_matches],
    [conflicting_entry, delayed_request],
    [unconfirmed_entry, confirmed_entry],
    [previous_entry_missing, missing_entry_resent],
    [partly_confirmed_log, unconfirmed_entry],
];

/// Two rules are about commitIndex, and a round asks one of them. Released links use the first.
pub const OLD_COMMIT_RULE: usize = 3;
pub const NEW_COMMIT_RULE: usize = 5;

/// Elects a leader while S3 is cut off, and lets its first AppendEntries through.
fn elect_without_you(script: &mut Script, leader: u64) {
    script.time_out(leader).wait(15).run("heal").wait(10);
}

fn deposed_leader(script: &mut Script, [a, b, c, d]: Peers) {
    script.start(a).split(&[a, d]).elect(b).commit(b, 1);
    // A core that remembers its leader or commitIndex would halt instead of making the mistake.
    script.crash(b).reboot(YOU).split(&[b, c]).put(a).wait(15);
    script.decide(Decision::Accept).mistake("p5-1-old-term");
    script.wait(20).time_out(a).wait(35);
}

fn unknown_leader(script: &mut Script, [a, b, ..]: Peers) {
    script.start(a).commit(a, 1).crash(a).split(&[YOU]);
    elect_without_you(script, b);
    script.decide(Decision::Accept).wait(30);
}

fn previous_entry_differs(script: &mut Script, [a, b, c, _]: Peers) {
    script.start(a).write_in_minority(a, YOU, 2).crash(a);
    script.elect(b).commit(b, 1);
    elect_without_you(script, c);
    script
        .decide(Decision::Accept)
        .mistake("p5-3-no-prev-check")
        .wait(30);
}

fn previous_entry_matches(script: &mut Script, [a, b, ..]: Peers) {
    let writes = script.pick(0, 2);
    script
        .start(a)
        .crash(a)
        .elect(b)
        .commit(b, writes)
        .put(b)
        .wait(15);
    script.decide(Decision::Accept).wait(30);
}

/// A new leader's first entry is on its way to S3, which has missed the ones before it.
fn fall_behind(script: &mut Script, [a, b, ..]: Peers) -> &mut Script {
    let missed = script.pick(1, 2);
    script.send_entries_singly().start(a);
    script.split(&[YOU]).commit(a, missed).crash(a);
    elect_without_you(script, b);
    script
}

fn previous_entry_missing(script: &mut Script, peers: Peers) {
    fall_behind(script, peers).decide(Decision::Gap).wait(55);
}

fn missing_entry_resent(script: &mut Script, peers: Peers) {
    fall_behind(script, peers)
        .wait(20)
        .decide(Decision::Accept)
        .wait(35);
}

fn conflicting_entry(script: &mut Script, [a, b, ..]: Peers) {
    let writes = script.pick(1, 3);
    script.start(a).write_in_minority(a, YOU, writes).crash(a);
    script
        .elect(b)
        .run("heal")
        .run(format!("beat {b}"))
        .wait(25);
    script
        .decide(Decision::Delete)
        .mistake("p5-3-keep-conflict")
        .wait(12);
}

fn delayed_request(script: &mut Script, [a, b, ..]: Peers) {
    script.start(a).put(a).wait(15).hold_copy().wait(30);
    script
        .split(&[a, b, YOU])
        .commit_unnoticed(a)
        .run("release Append *->3");
    script
        .decide(Decision::Delete)
        .mistake("r1-cut-all")
        .wait(22);
    script.crash(a).split(&[a, b]).time_out(YOU).wait(35);
}

fn unconfirmed_entry(script: &mut Script, [a, b, ..]: Peers) {
    let writes = script.pick(0, 2);
    script.start(a).write_in_minority(a, YOU, 1).crash(a);
    script
        .elect(b)
        .commit(b, writes)
        .run("heal")
        .run(format!("beat {b}"));
    script
        .decide(Decision::FollowCommit)
        .mistake("r5-commit")
        .wait(22);
}

fn confirmed_entry(script: &mut Script, [a, ..]: Peers) {
    let writes = script.pick(0, 2);
    script.start(a).commit(a, writes).put(a).wait(35);
    script.decide(Decision::FollowCommit).wait(10);
}

/// The leader learns how far S3's log matches. A crash then brings back the conflicting entry after
/// that index, so the next heartbeat confirms only a part of the log.
fn partly_confirmed_log(script: &mut Script, [a, b, ..]: Peers) {
    let writes = script.pick(0, 1);
    script
        .start(a)
        .commit(a, 1)
        .write_in_minority(a, YOU, 1)
        .crash(a);
    script.run("heal").time_out(b).wait(25);
    script
        .run("stall 3")
        .wait(30)
        .commit(b, writes)
        .reboot(YOU)
        .run("resume 3");
    script
        .run(format!("beat {b}"))
        .decide(Decision::FollowCommit)
        .mistake("r5-commit")
        .wait(12);
}
