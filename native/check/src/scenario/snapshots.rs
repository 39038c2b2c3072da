//! Scripts about log compaction and InstallSnapshot. The comment on each names the mistake that it
//! exposes.
//!
//! A snapshot's data is opaque, so each script ends by letting the affected node lead and serve
//! reads. A follower that is stuck fails the progress check, during which no log is compacted.

use super::driver::{Driver, Messages, ScriptResult, skip_unless};
use crate::protocol::Node;

/// Lets `lagging` miss three writes, which the leader commits with `others` and then compacts.
/// Returns the leader's undelivered snapshot.
fn fall_behind(
    driver: &mut Driver,
    leader: Node,
    others: &[Node],
    lagging: Node,
) -> ScriptResult<Messages> {
    (0..3).try_for_each(|_| driver.commit_write(leader, others))?;
    driver.compact(leader)?;
    driver.intercept(leader, lagging);
    driver.await_snapshot(leader, others, lagging)
}

/// A snapshot arrives after the follower has applied later entries. Exposes rolling back the state
/// machine, the log or the saved snapshot.
pub fn late_snapshot(driver: &mut Driver) -> ScriptResult {
    let [leader, other, follower] = driver.nodes();
    driver.start_with_leader(leader)?;
    driver.commit_write(leader, &[other])?;
    let entries = driver.intercept(leader, follower);
    driver.compact(leader)?;
    let snapshot = driver.await_snapshot(leader, &[other], follower)?;
    // The follower catches up through the delayed entries, through the snapshot itself, which then
    // arrives again, or through a newer snapshot.
    match driver.pick_by_seed([Some(&entries), Some(&snapshot), None, Some(&entries)]) {
        Some(requests) => driver.deliver(requests)?,
        None => {
            let newer = fall_behind(driver, leader, &[other], follower)?;
            driver.deliver(&newer)?;
            // No AppendEntries has raised the commit index yet.
            driver.deliver(&snapshot)?;
        }
    }
    driver.exchange(leader, &[follower])?;
    for _ in 0..driver.pick_by_seed([2, 1, 1, 1]) {
        driver.commit_write(leader, &[follower])?;
    }
    // For one seed, the follower does not learn that the last write is committed.
    if driver.pick_by_seed([true, true, true, false]) {
        driver.heartbeat_round(leader, &[follower])?;
    }
    driver.deliver(&snapshot)?;
    driver.deliver_in_flight(follower, leader)?;
    driver.lead_and_read(follower, &[other])?;
    driver.restart(follower)?;
    driver.lead_and_read(follower, &[other])
}

/// The response to a snapshot is lost, or arrives after the leader has compacted again. Exposes
/// crediting it with the newer snapshot, and not responding to a snapshot that is already installed.
pub fn late_snapshot_response(driver: &mut Driver) -> ScriptResult {
    let [leader, other, follower] = driver.nodes();
    driver.start_with_leader(leader)?;
    let snapshot = fall_behind(driver, leader, &[other], follower)?;
    driver.deliver(&snapshot)?;
    let mut responses = driver.intercept(follower, leader);
    // A snapshot in chunks takes more round trips. Hold back only the last response.
    if driver.state(follower).snapshot_len == 0 {
        driver.deliver(&responses)?;
        driver.replicate(leader, &[follower])?;
        responses = driver.intercept(follower, leader);
    }
    let is_lost = driver.pick_by_seed([false, false, true, false]);
    if !is_lost {
        (0..2).try_for_each(|_| driver.commit_write(leader, &[other]))?;
        driver.compact(leader)?;
        // For some seeds, the leader has also sent the newer snapshot, which is lost.
        if driver.pick_by_seed([false, true, false, true]) {
            driver.heartbeat_round(leader, &[other])?;
        }
        driver.intercept(leader, follower);
        (0..driver.pick_by_seed([1, 1, 0, 2])).try_for_each(|_| driver.deliver(&responses))?;
    }
    driver.commit_write(leader, &[follower])?;
    driver.lead_and_read(follower, &[other])
}

/// A snapshot from a re-elected leader's earlier term reaches a follower that still needs it. The
/// response has the current term. Exposes acknowledging a snapshot that was rejected.
pub fn old_term_snapshot(driver: &mut Driver) -> ScriptResult {
    let [follower, leader, other] = driver.nodes();
    driver.start_with_leader(follower)?;
    // The follower's stale entries end before, at or after the snapshot.
    driver.append_uncommitted(follower, driver.pick_by_seed([1, 4, 3, 8]))?;
    driver.elect(leader, &[other])?;
    let snapshot = fall_behind(driver, leader, &[other], follower)?;
    driver.elect(other, &[leader])?;
    // Without the no-op that `other` may have appended, `leader` could not win again.
    driver.replicate(other, &[leader])?;
    driver.elect(leader, &[other])?;
    // The follower learns the new term, and its rejection is lost.
    driver.deliver_and_hold_responses(leader, follower)?;
    driver.deliver(&snapshot)?;
    driver.deliver_in_flight(follower, leader)?;
    driver.commit_write(leader, &[follower])?;
    driver.lead_and_read(follower, &[other])
}

/// A follower compacts entries that the leader then sends again. Exposes rejecting them forever,
/// and storing the rest of the request at the wrong indexes.
pub fn compacted_previous_entry(driver: &mut Driver) -> ScriptResult {
    let [leader, other, follower] = driver.nodes();
    driver.start_with_leader(leader)?;
    // The leader resends the entries because their acknowledgments are lost, or else the network
    // duplicates its requests.
    let loses_acks = driver.pick_by_seed([true, false, true, false]);
    let mut duplicates = Vec::new();
    for _ in 0..driver.pick_by_seed([1, 1, 3, 3]) {
        driver.commit_write(leader, &[other])?;
        driver.heartbeat_round(leader, &[other])?;
        let requests = driver.intercept(leader, follower);
        driver.deliver(&requests)?;
        if loses_acks {
            driver.intercept(follower, leader);
        } else {
            driver.heartbeat_round(leader, &[follower])?;
            duplicates.extend(requests);
        }
    }
    driver.compact(follower)?;
    skip_unless(
        driver.state(follower).snapshot_len > 0,
        format!("{follower} had nothing to compact"),
    )?;
    driver.deliver(&duplicates)?;
    driver.commit_write(leader, &[follower])?;
    driver.lead_and_read(follower, &[other])
}

/// A snapshot reaches a follower that has its last entry, and later ones, but does not know that
/// they are committed. Exposes discarding the later entries, and skipping the snapshot's data.
pub fn snapshot_of_prefix(driver: &mut Driver) -> ScriptResult {
    let [leader, other, follower] = driver.nodes();
    driver.start_with_leader(leader)?;
    if driver.pick_by_seed([false, true, false, true]) {
        driver.append_uncommitted(leader, 1)?;
    }
    // The later writes use the other key, so a read shows whether the follower has skipped this one.
    driver.write_to_commit(leader)?;
    driver.heartbeat(leader)?;
    driver.replicate(leader, &[other])?;
    let acks = driver.intercept(other, leader);
    driver.append_uncommitted(leader, driver.pick_by_seed([1, 1, 3, 3]))?;
    driver.heartbeat(leader)?;
    let entries = driver.intercept(leader, follower);
    driver.deliver(&acks)?;
    driver.compact(leader)?;
    driver.intercept(leader, follower);
    let snapshot = driver.await_snapshot(leader, &[other], follower)?;
    driver.deliver(&entries)?;
    driver.deliver(&snapshot)?;
    driver.replicate(leader, &[follower])?;
    driver.lead_and_read(follower, &[other])
}

/// A snapshot reaches a deposed leader, whose uncommitted entries end before or after it. Exposes
/// keeping those entries, and responding to the clients that wait for them.
pub fn conflicting_snapshot(driver: &mut Driver) -> ScriptResult {
    let [old, new, other] = driver.nodes();
    driver.start_with_leader(old)?;
    driver.append_uncommitted(old, driver.pick_by_seed([8, 1, 3, 8]))?;
    driver.elect(new, &[other])?;
    let snapshot = fall_behind(driver, new, &[other], old)?;
    driver.deliver(&snapshot)?;
    for _ in 0..driver.pick_by_seed([1, 1, 0, 6]) {
        driver.commit_write(new, &[old])?;
    }
    driver.replicate(new, &[old])?;
    driver.lead_and_read(old, &[other])
}

/// Nodes restart after installing a snapshot and after taking one. Exposes not saving the snapshot,
/// not loading it, resuming at the wrong entry, and omitting it from a save after a restart.
pub fn restart_after_install(driver: &mut Driver) -> ScriptResult {
    let [leader, other, follower] = driver.nodes();
    driver.start_with_leader(leader)?;
    // For one seed, the follower's `log` is empty before and after, so only the snapshot changes.
    if driver.pick_by_seed([true, false, false, false]) {
        driver.compact(follower)?;
    }
    let snapshot = fall_behind(driver, leader, &[other], follower)?;
    driver.deliver(&snapshot)?;
    driver.replicate(leader, &[follower])?;
    for _ in 0..driver.pick_by_seed([0, 1, 1, 0]) {
        driver.commit_write(leader, &[follower])?;
    }
    // For one seed, the follower takes a snapshot of its own on top of the installed one.
    if driver.pick_by_seed([false, false, true, false]) {
        driver.heartbeat_round(leader, &[follower])?;
        driver.compact(follower)?;
    }
    driver.restart(follower)?;
    // For another, the snapshot arrives again, while the commit index may have restarted at 0.
    if driver.pick_by_seed([false, true, false, false]) {
        driver.deliver(&snapshot)?;
    }
    if driver.pick_by_seed([false, false, false, true]) {
        driver.commit_write(leader, &[follower])?;
    }
    let restart_leader_and_read = |driver: &mut Driver| {
        driver.restart(leader)?;
        driver.lead_and_read(follower, &[leader])?;
        driver.lead_and_read(leader, &[follower])
    };
    restart_leader_and_read(driver)?;
    // The elections made both nodes save again, so they now restart from those saves.
    driver.restart(follower)?;
    restart_leader_and_read(driver)
}

/// A node installs a snapshot, becomes leader and passes it on. Exposes loading a snapshot into the
/// state machine without keeping it, and changing it afterward.
pub fn relayed_snapshot(driver: &mut Driver) -> ScriptResult {
    let [leader, first, second, others @ ..] = driver.nodes::<5>();
    driver.start_with_leader(leader)?;
    let snapshot = fall_behind(driver, leader, &others, first)?;
    driver.deliver(&snapshot)?;
    for _ in 0..driver.pick_by_seed([0, 1, 0, 2]) {
        driver.commit_write(leader, &[first, others[0]])?;
    }
    driver.replicate(leader, &[first])?;
    if driver.pick_by_seed([false, false, true, true]) {
        driver.restart(first)?;
    }
    driver.lead_and_read(first, &others)?;
    driver.replicate(first, &[second])?;
    driver.lead_and_read(second, &others)
}
