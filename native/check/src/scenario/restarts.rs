//! Scripts that restart a node right after it has made a promise. They need `save`.

use super::driver::{Driver, ScriptResult, any_accepted, skip_unless};
use super::elections::campaign_in_same_term;

/// A voter and a candidate restart in the middle of an election. Exposes not saving the vote, or
/// saving it only together with a new term.
pub fn vote_after_restart(driver: &mut Driver) -> ScriptResult {
    let [first, second, voter, lagging, old_leader] = driver.nodes();
    if driver.pick_by_seed([false, true, false, true]) {
        // For half of the seeds, `lagging` misses a write and campaigns first. The voter refuses
        // it, but adopts its term. The vote for `first` below then changes only votedFor, which
        // a program that saves only on a new term will lose.
        driver.start_with_leader(old_leader)?;
        driver.commit_write(old_leader, &[first, second])?;
        driver.replicate(old_leader, &[first, second, voter])?;
        driver.delay_all();
        if driver.try_campaign(lagging, &[voter])? {
            driver.deliver_in_flight(lagging, voter)?;
        }
    }
    campaign_in_same_term(driver, &[first, second], &[voter, lagging])?;
    let vote = driver.deliver_and_hold_responses(first, voter)?;
    skip_unless(
        any_accepted(&vote),
        format!("{voter} did not grant its vote"),
    )?;
    driver.restart(voter)?;
    driver.restart(first)?;
    driver.exchange(second, &[voter, first])
}

/// Nodes restart after appending, after acknowledging and after overwriting entries. Exposes saving
/// the log only in some handlers, or only when its length changes.
pub fn log_after_restart(driver: &mut Driver) -> ScriptResult {
    let [old, new, follower] = driver.nodes();
    driver.start_with_leader(old)?;
    driver.append_uncommitted(old, driver.pick_by_seed([1, 2, 3, 2]))?;
    driver.heartbeat(old)?;
    driver.restart(old)?;
    // The old leader takes part in the election, so it learns the new term now. When its log is
    // overwritten later, no change of term can trigger the save.
    driver.elect(new, &[old, follower])?;
    driver.append_uncommitted(new, driver.pick_by_seed([1, 1, 1, 3]))?;
    driver.replicate(new, &[follower])?;
    driver.restart(follower)?;
    driver.heartbeat(new)?;
    // Deliver the newest request first, so that one step replaces the whole conflicting suffix.
    let mut requests = driver.intercept(new, old);
    requests.reverse();
    driver.deliver(&requests)?;
    driver.replicate(new, &[old])?;
    driver.restart(old)
}

/// All nodes restart after a write is acknowledged, and the next leader gets a read. Exposes losing
/// the write, and not rebuilding the state machine from the log.
pub fn full_restart(driver: &mut Driver) -> ScriptResult {
    let nodes @ [old, up_to_date, lagging] = driver.nodes();
    driver.start_with_leader(old)?;
    driver.commit_write(old, &[up_to_date])?;
    nodes
        .into_iter()
        .try_for_each(|node| driver.restart(node))?;
    let leader = driver.pick_by_seed([old, up_to_date, old, up_to_date]);
    driver.elect(leader, &[lagging])?;
    driver.read(leader)?;
    driver.replicate(leader, &[lagging])?;
    driver.heartbeat_round(leader, &[lagging])?;
    driver.read(leader)?;
    driver.heartbeat_round(leader, &[lagging])
}
