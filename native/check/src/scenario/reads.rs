//! Scripts about reads that bypass the log (section 8). A program that sends reads through the log
//! gets into the same situations, and passes by not responding or by responding late.

use super::driver::{Driver, ScriptResult, skip_unless};

/// A deposed leader, which still reaches one follower, gets a read. Exposes reading locally, and
/// confirming leadership with a minority or with duplicate responses.
pub fn deposed_leader_read(driver: &mut Driver) -> ScriptResult {
    let [old, loyal, new, majority @ ..] = driver.nodes::<5>();
    driver.start_with_leader(old)?;
    // A completed read may leave confirmations behind that the next read must not reuse.
    if driver.pick_by_seed([false, true, false, true]) {
        driver.read(old)?;
        driver.heartbeat_round(old, &[loyal, new, majority[0], majority[1]])?;
    }
    driver.elect(new, &majority)?;
    driver.commit_write(new, &majority)?;
    skip_unless(
        driver.state(old).is_leader(),
        format!("{old} stepped down before the read"),
    )?;
    // Neither `old` nor `loyal` has the new write, so a response from either would be stale.
    // `loyal` then confirms `old` as leader several times, which is still only two nodes of five.
    driver.read(old)?;
    driver.read(loyal)?;
    driver.heartbeat(old)?;
    let responses = driver.deliver_and_hold_responses(old, loyal)?;
    (0..3).try_for_each(|_| driver.deliver(&responses))?;
    driver.heartbeat_round(old, &[loyal])
}

/// Heartbeat responses from before a leader was deposed arrive after it has received a read. Exposes
/// a ReadIndex that counts responses to requests that were sent before the read.
pub fn delayed_heartbeat_read(driver: &mut Driver) -> ScriptResult {
    let [old, new, follower] = driver.nodes();
    driver.start_with_leader(old)?;
    // For half of the seeds, an earlier read is pending, so the responses that are held back below
    // belong to that read's round of leadership confirmation.
    if driver.pick_by_seed([false, false, true, true]) {
        driver.read(old)?;
    }
    driver.heartbeat(old)?;
    let from_new = driver.deliver_and_hold_responses(old, new)?;
    let from_follower = driver.deliver_and_hold_responses(old, follower)?;
    skip_unless(
        !from_follower.is_empty(),
        format!("{follower} did not respond to a heartbeat"),
    )?;
    // For one seed, that earlier read completes before the leader is deposed.
    if driver.pick_by_seed([false, false, false, true]) {
        driver.deliver(&from_new)?;
    }

    driver.elect(new, &[follower])?;
    driver.commit_write(new, &[follower])?;
    skip_unless(
        driver.state(old).is_leader(),
        format!("{old} stepped down before the read"),
    )?;
    driver.read(old)?;
    // Some leaders start to confirm a read only with their next heartbeat.
    if driver.pick_by_seed([false, true, false, true]) {
        driver.heartbeat(old)?;
    }
    driver.deliver(&from_follower)?;
    driver.deliver(&from_new)?;
    driver.heartbeat(old)
}

/// A leader is re-elected and deposed again. It gets a read, and then responses from its first term.
/// Exposes a ReadIndex that restarts its round numbers in each term but ignores a response's term.
pub fn old_term_read(driver: &mut Driver) -> ScriptResult {
    let [old, new, follower] = driver.nodes();
    driver.start_with_leader(old)?;
    // Run several read rounds in the first term, and keep the responses to the last one.
    let mut old_responses = Vec::new();
    for _ in 0..driver.pick_by_seed([12, 6, 3, 1]) {
        driver.read(old)?;
        driver.heartbeat(old)?;
        let responses = driver.deliver_and_hold_responses(old, follower)?;
        // The follower's responses arrive one round late, so the last ones stay undelivered. The
        // script cannot use duplicates instead, because the checker delivers a message only once
        // if the program has defined its type. `new` responds in time, which completes the read.
        driver.deliver(&old_responses)?;
        old_responses = responses;
        driver.exchange(old, &[new])?;
    }
    skip_unless(
        !old_responses.is_empty(),
        format!("{follower} did not respond to a heartbeat"),
    )?;
    driver.replicate(old, &[new, follower])?;

    // `old` loses and regains leadership, and is then deposed without noticing.
    for leader in [new, old] {
        driver.elect(leader, &[follower])?;
    }
    driver.commit_write(old, &[new, follower])?;
    driver.replicate(old, &[new, follower])?;
    driver.elect(new, &[follower])?;
    driver.commit_write(new, &[follower])?;
    skip_unless(
        driver.state(old).is_leader(),
        format!("{old} stepped down before the read"),
    )?;
    driver.read(old)?;
    driver.deliver(&old_responses)?;
    driver.heartbeat(old)?;
    driver.deliver(&old_responses)
}

/// A new leader gets a read before it knows that the last acknowledged write is committed. Exposes a
/// ReadIndex that does not wait for an entry of the current term.
pub fn new_leader_read(driver: &mut Driver) -> ScriptResult {
    let [old, new, follower] = driver.nodes();
    driver.start_with_leader(old)?;
    let write = driver.append_uncommitted(old, 1)?;
    // For half of the seeds, `follower` gets the write, but its acknowledgment is lost. For the
    // others, `follower` lacks the write, and will reject the new leader's first request. That
    // rejection confirms leadership for a read, but does not commit the leader's no-op.
    if driver.pick_by_seed([true, false, true, false]) {
        driver.replicate(old, &[follower])?;
        driver.intercept(follower, old);
    }
    // The write commits with the help of `new`, which does not learn that it is committed.
    driver.await_response(old, &[new], write)?;
    driver.elect(new, &[follower])?;
    // Losing the first requests lets a heartbeat overtake the no-op.
    if driver.pick_by_seed([false, false, true, true]) {
        driver.delay_all();
    }
    driver.read(new)?;
    driver.exchange(new, &[follower])?;
    driver.heartbeat_round(new, &[follower])
}
