//! Scripts about retried appends (section 8). The comment on each names the mistake that it exposes.

use super::driver::{Driver, ScriptResult};

/// Clients retry acknowledged appends at the next leader, which may have restarted. Exposes a
/// session table that only the leader keeps, or that a restart does not rebuild.
pub fn retry_after_failover(driver: &mut Driver) -> ScriptResult {
    let [old, new, follower] = driver.nodes();
    driver.start_with_leader(old)?;
    for _ in 0..driver.pick_by_seed([1, 4, 1, 4]) {
        driver.commit_write(old, &[new])?;
    }
    if driver.pick_by_seed([false, false, true, true]) {
        driver.restart(new)?;
    }
    driver.lead_and_read(new, &[follower])?;
    driver.lead_and_read(follower, &[new])
}

/// An append is retried while its entry is uncommitted, and again after that entry has been
/// overwritten or committed by another leader. Exposes updating the session table when appending
/// instead of when applying.
pub fn uncommitted_retry(driver: &mut Driver) -> ScriptResult {
    let [old, new, follower] = driver.nodes();
    driver.start_with_leader(old)?;
    let append = driver.write_to_commit(old)?;
    driver.heartbeat(old)?;
    if driver.pick_by_seed([false, false, true, true]) {
        driver.replicate(old, &[new])?;
    }
    driver.request(old, append)?;
    driver.elect(new, &[follower])?;
    // The new leader gets the retry before it knows whether the first attempt is committed.
    if driver.pick_by_seed([false, false, true, false]) {
        driver.request(new, append)?;
    }
    driver.commit_write(new, &[follower])?;
    driver.replicate(new, &[old])?;
    let leader = driver.pick_by_seed([old, follower, old, follower]);
    driver.lead_and_read(leader, &[new])
}
