//! Scripts that restart a node right after it has made a promise. They need `save`.

use super::driver::{Driver, Scripted, any_accepted, ensure};
use super::elections::compete;

/// A voter and a candidate restart in the middle of an election. Exposes not saving the vote, or
/// saving it only together with a new term.
pub fn vote_after_restart(driver: &mut Driver) -> Scripted {
    let [first, second, voter, lagging, old_leader] = driver.nodes();
    if driver.variant([false, true, false, true]) {
        // By refusing a lagging candidate, the voter enters the term without voting.
        driver.bootstrap(old_leader)?;
        driver.commit_write(old_leader, &[first, second])?;
        driver.replicate(old_leader, &[first, second, voter])?;
        driver.delay_all();
        if driver.try_campaign(lagging, &[voter])? {
            driver.flush(lagging, voter)?;
        }
    }
    compete(driver, &[first, second], &[voter, lagging])?;
    let vote = driver.responses(first, voter)?;
    ensure(
        any_accepted(&vote),
        format!("{voter} did not grant its vote"),
    )?;
    driver.restart(voter)?;
    driver.restart(first)?;
    driver.exchange(second, &[voter, first])
}

/// Nodes restart after appending, after acknowledging and after overwriting entries. Exposes saving
/// the log only in some handlers, or only when its length changes.
pub fn log_after_restart(driver: &mut Driver) -> Scripted {
    let [old, new, follower] = driver.nodes();
    driver.bootstrap(old)?;
    driver.append(old, driver.variant([1, 2, 3, 2]))?;
    driver.heartbeat(old)?;
    driver.restart(old)?;
    // The old leader learns the term now, so that overwriting its log is the only change of that step.
    driver.elect(new, &[old, follower])?;
    driver.append(new, driver.variant([1, 1, 1, 3]))?;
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
pub fn full_restart(driver: &mut Driver) -> Scripted {
    let nodes @ [old, current, lagging] = driver.nodes();
    driver.bootstrap(old)?;
    driver.commit_write(old, &[current])?;
    nodes
        .into_iter()
        .try_for_each(|node| driver.restart(node))?;
    let leader = driver.variant([old, current, old, current]);
    driver.elect(leader, &[lagging])?;
    driver.read(leader)?;
    driver.replicate(leader, &[lagging])?;
    driver.heartbeat_round(leader, &[lagging])?;
    driver.read(leader)?;
    driver.heartbeat_round(leader, &[lagging])
}
