//! Scripts about votes and terms. The comment on each names the mistake that it exposes.

use super::driver::{Driver, Scripted, any_accepted, ensure};
use crate::protocol::Node;

/// Two candidates each get half of the votes. Exposes voting twice, and taking half for a majority.
pub fn split_vote(driver: &mut Driver) -> Scripted {
    let [first, second, left, right] = driver.nodes();
    compete(driver, &[first, second], &[left, right])?;
    driver.exchange(first, &[left])?;
    driver.exchange(second, &[right])?;
    driver.exchange(first, &[right, second])?;
    driver.exchange(second, &[left])
}

/// One vote arrives three times. Exposes counting responses instead of voters.
pub fn duplicate_vote(driver: &mut Driver) -> Scripted {
    let [candidate, voter, others @ ..] = driver.nodes::<5>();
    driver.campaign(candidate, &others)?;
    let vote = driver.responses(candidate, voter)?;
    ensure(
        any_accepted(&vote),
        format!("{voter} did not grant its vote"),
    )?;
    (0..3).try_for_each(|_| driver.deliver(&vote))
}

/// A vote from one election would complete a majority in the next. Exposes counting late votes, and
/// keeping the tally across elections.
pub fn old_term_vote(driver: &mut Driver) -> Scripted {
    let [candidate, old_voter, new_voter, others @ ..] = driver.nodes::<5>();
    driver.campaign(candidate, &others)?;
    let old_vote = driver.responses(candidate, old_voter)?;
    ensure(
        any_accepted(&old_vote),
        format!("{old_voter} did not grant its vote"),
    )?;
    // `variant` picks one of the four values by seed.
    let arrives_late = driver.variant([true, false, true, false]);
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
pub fn late_candidate(driver: &mut Driver) -> Scripted {
    let [winner, loser, latecomer, left, right] = driver.nodes();
    compete(driver, &[winner, loser, latecomer], &[left, right])?;
    driver.exchange(winner, &[left, right])?;
    ensure(
        driver.state(winner).is_leader(),
        format!("{winner} did not win an election"),
    )?;
    driver.exchange(winner, &[loser])?;
    driver.exchange(latecomer, &[loser, left, right, winner])
}

/// A deposed leader's requests reach a candidate, a leader and a follower of a later term. Exposes
/// yielding to them, storing their entries and resetting the timer.
pub fn old_leader(driver: &mut Driver) -> Scripted {
    let [old, new, follower] = driver.nodes();
    driver.bootstrap(old)?;
    driver.append(old, 1)?;
    driver.heartbeat(old)?;
    let to_new = driver.intercept(old, new);
    let to_follower = driver.intercept(old, follower);
    ensure(!to_new.is_empty(), format!("{old} sent nothing to {new}"))?;
    driver.campaign(new, &[follower])?;
    driver.deliver(&to_new)?;
    driver.elect(new, &[follower])?;
    driver.deliver(&to_new)?;
    driver.deliver(&to_follower)
}

/// A long log with old terms competes with a short log with newer ones, and then two logs differ only
/// in length. Exposes a wrong "up-to-date" comparison (section 5.4.1).
pub fn election_restriction(driver: &mut Driver) -> Scripted {
    let [long, short, voter] = driver.nodes();
    driver.bootstrap(long)?;
    driver.append(long, 6)?;
    driver.elect(short, &[voter])?;
    driver.commit_write(short, &[voter])?;
    // The voter has the newer term, so it must reject the longer log.
    driver.try_elect(long, &[voter])?;
    driver.elect(voter, &[long])?;
    driver.commit_write(voter, &[short])?;
    driver.commit_write(voter, &[long])?;
    // Now the last terms are equal, and the shorter log must lose.
    driver.try_elect(short, &[long])?;
    Ok(())
}

/// Makes all `candidates` campaign in the same term, with their vote requests still in flight.
pub fn compete(driver: &mut Driver, candidates: &[Node], voters: &[Node]) -> Scripted {
    for &candidate in candidates {
        driver.campaign(candidate, voters)?;
    }
    let term = driver.state(candidates[0]).term;
    let same_term = candidates
        .iter()
        .all(|candidate| driver.state(*candidate).term == term);
    ensure(same_term, "the candidates chose different terms")
}
