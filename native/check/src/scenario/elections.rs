//! Scripts about votes and terms. The comment on each names the mistake that it exposes.

use super::driver::{Driver, ScriptResult, any_accepted, skip_unless};
use crate::protocol::Node;

/// Two candidates each get half of the votes. Exposes voting twice, and taking half for a majority.
pub fn split_vote(driver: &mut Driver) -> ScriptResult {
    let [first, second, left, right] = driver.nodes();
    campaign_in_same_term(driver, &[first, second], &[left, right])?;
    driver.exchange(first, &[left])?;
    driver.exchange(second, &[right])?;
    driver.exchange(first, &[right, second])?;
    driver.exchange(second, &[left])
}

/// One vote arrives three times. Exposes counting responses instead of voters.
pub fn duplicate_vote(driver: &mut Driver) -> ScriptResult {
    let [candidate, voter, others @ ..] = driver.nodes::<5>();
    driver.campaign(candidate, &others)?;
    let vote = driver.deliver_and_hold_responses(candidate, voter)?;
    skip_unless(
        any_accepted(&vote),
        format!("{voter} did not grant its vote"),
    )?;
    (0..3).try_for_each(|_| driver.deliver(&vote))
}

/// A vote from one election would complete a majority in the next. Exposes counting late votes, and
/// keeping the tally across elections.
pub fn old_term_vote(driver: &mut Driver) -> ScriptResult {
    let [candidate, old_voter, new_voter, others @ ..] = driver.nodes::<5>();
    driver.campaign(candidate, &others)?;
    let old_vote = driver.deliver_and_hold_responses(candidate, old_voter)?;
    skip_unless(
        any_accepted(&old_vote),
        format!("{old_voter} did not grant its vote"),
    )?;
    let arrives_late = driver.pick_by_seed([true, false, true, false]);
    if !arrives_late {
        driver.deliver(&old_vote)?;
    }
    driver.delay_all();
    driver.campaign(candidate, &others)?;
    if arrives_late {
        driver.deliver(&old_vote)?;
    }
    driver.exchange(candidate, &[new_voter])
}

/// A vote request arrives after the term's leader has been heard. Exposes clearing the vote when
/// following a leader or stepping down.
pub fn late_candidate(driver: &mut Driver) -> ScriptResult {
    let [winner, loser, latecomer, left, right] = driver.nodes();
    campaign_in_same_term(driver, &[winner, loser, latecomer], &[left, right])?;
    driver.exchange(winner, &[left, right])?;
    skip_unless(
        driver.state(winner).is_leader(),
        format!("{winner} did not win an election"),
    )?;
    // `loser` steps down. It has voted for itself, and `left` and `right` for `winner`, so none of
    // them may vote for `latecomer`.
    driver.exchange(winner, &[loser])?;
    driver.exchange(latecomer, &[loser, left, right, winner])
}

/// A deposed leader's requests reach a candidate, a leader and a follower of a later term. Exposes
/// yielding to them, storing their entries and resetting the timer.
pub fn old_leader(driver: &mut Driver) -> ScriptResult {
    let [old, new, follower] = driver.nodes();
    driver.start_with_leader(old)?;
    driver.append_uncommitted(old, 1)?;
    driver.heartbeat(old)?;
    let to_new = driver.intercept(old, new);
    let to_follower = driver.intercept(old, follower);
    skip_unless(!to_new.is_empty(), format!("{old} sent nothing to {new}"))?;
    driver.campaign(new, &[follower])?;
    driver.deliver(&to_new)?;
    driver.elect(new, &[follower])?;
    driver.deliver(&to_new)?;
    driver.deliver(&to_follower)
}

/// A long log with old terms competes with a short log with newer ones, and then two logs differ only
/// in length. Exposes a wrong "up-to-date" comparison (section 5.4.1).
pub fn election_restriction(driver: &mut Driver) -> ScriptResult {
    let [long, short, voter] = driver.nodes();
    driver.start_with_leader(long)?;
    driver.append_uncommitted(long, 6)?;
    driver.elect(short, &[voter])?;
    driver.commit_write(short, &[voter])?;
    // The voter's log ends in a newer term than `long`'s, so it must refuse the longer log.
    driver.try_elect(long, &[voter])?;
    // `long` must in turn vote for the voter's shorter log. The voter then commits one write with
    // `short`, and a second one with `long` only, so that `short` ends up one entry behind.
    driver.elect(voter, &[long])?;
    driver.commit_write(voter, &[short])?;
    driver.commit_write(voter, &[long])?;
    // Now the last terms are equal, and the shorter log must lose.
    driver.try_elect(short, &[long])?;
    Ok(())
}

/// Makes all `candidates` campaign in the same term, with their vote requests still in flight.
pub fn campaign_in_same_term(
    driver: &mut Driver,
    candidates: &[Node],
    voters: &[Node],
) -> ScriptResult {
    for &candidate in candidates {
        driver.campaign(candidate, voters)?;
    }
    let term = driver.state(candidates[0]).term;
    let same_term = candidates
        .iter()
        .all(|candidate| driver.state(*candidate).term == term);
    skip_unless(same_term, "the candidates chose different terms")
}
