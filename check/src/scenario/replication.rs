//! Scripts about log repair and commitment. The comment on each names the mistake that it exposes.

use super::driver::{Driver, Scripted, any_accepted, ensure};
use crate::protocol::Body;

/// Figure 7 with five nodes: a new leader's followers have missing entries, extra entries, or both,
/// from several terms. Exposes wrong truncation and backtracking.
pub fn figure_7(driver: &mut Driver) -> Scripted {
    // The followers are named after the figure's rows.
    let [leader, row_b, row_d, row_e, row_f] = driver.nodes();
    driver.bootstrap(row_e)?;
    // Successive leaders each leave unreplicated entries behind.
    let shared = driver.random(1..=3);
    driver.append(row_e, shared)?;
    driver.replicate(row_e, &[row_f])?;
    driver.append(row_e, 2)?;

    driver.elect(row_f, &[row_b, row_d])?;
    let conflicting = driver.random(2..=7);
    driver.append(row_f, conflicting)?;

    driver.elect(leader, &[row_b, row_d])?;
    driver.commit_write(leader, &[row_b, row_d])?;
    driver.append(leader, 3)?;
    driver.replicate(leader, &[row_d])?;

    driver.elect(row_d, &[row_b, row_e])?;
    driver.append(row_d, 2)?;

    // The final leader must repair all four logs.
    let followers = [row_b, row_d, row_e, row_f];
    driver.elect(leader, &[row_b, row_f])?;
    driver.exchange(leader, &followers)?;
    driver.commit_write(leader, &followers)?;
    driver.replicate(leader, &followers)
}

/// Figure 8: an entry from an earlier term reaches a majority and can still be overwritten. Exposes
/// committing it by counting replicas.
pub fn figure_8(driver: &mut Driver) -> Scripted {
    let [s1, s2, s3, s4, s5] = driver.nodes();
    // The letters are the panels of the figure. `variant` picks one of four values by seed.
    // (a) With many entries, a leader that limits its batches sends some without its new no-op.
    driver.bootstrap(s1)?;
    driver.append(s1, driver.variant([1, 1, 4, 12]))?;
    driver.replicate(s1, &[s2])?;
    // (b) S5 is elected, and appends another entry at the same index.
    driver.elect(s5, &[s3, s4])?;
    driver.append(s5, 1)?;
    // (c) S1 is re-elected, and replicates its old entries to a majority.
    driver.elect(s1, &[s2, s3])?;
    driver.heartbeat(s1)?;
    driver.replicate(s1, &[s2, s3])?;
    driver.exchange(s1, &[s2, s3])?;
    // (e) An entry of the current term commits the old ones, and S5 can no longer win.
    if driver.variant([false, true, false, false]) {
        driver.commit_write(s1, &[s2, s3])?;
    }
    // (d) If S5 can win, it overwrites them.
    if driver.try_elect(s5, &[s2, s3, s4])? {
        driver.commit_write(s5, &[s1, s2, s3, s4])?;
    }
    Ok(())
}

/// Two logs differ in about twenty entries. Exposes backtracking that overshoots or stalls.
pub fn long_divergence(driver: &mut Driver) -> Scripted {
    let [first, second, third] = driver.nodes();
    driver.bootstrap(first)?;
    driver.append(first, driver.variant([20, 24, 10, 20]))?;
    driver.elect(second, &[third])?;
    driver.commit_write(second, &[third])?;
    driver.append(second, driver.variant([20, 8, 24, 19]))?;
    driver.replicate(second, &[third])?;
    // A new leader starts probing at the end of its log, far from the last common entry.
    driver.elect(third, &[first])?;
    driver.commit_write(third, &[first])
}

/// A follower misses twenty entries, gets a read, and then has to complete the majority. Exposes
/// catch-up that skips entries, and stale reads on followers.
pub fn lagging_follower(driver: &mut Driver) -> Scripted {
    let [mut leader, current, lagging] = driver.nodes();
    driver.bootstrap(leader)?;
    driver.append(leader, 20)?;
    driver.commit_write(leader, &[current])?;
    driver.delay_all();
    driver.read(lagging)?;
    if driver.variant([false, true, false, true]) {
        leader = current;
        driver.elect(leader, &[lagging])?;
    }
    driver.commit_write(leader, &[lagging])
}

/// A follower's requests, and then its responses, arrive again in reverse order. Exposes truncating
/// on a late request, appending twice and lowering matchIndex.
pub fn reordered_appends(driver: &mut Driver) -> Scripted {
    let [leader, follower, other] = driver.nodes();
    driver.bootstrap(leader)?;
    // `variant` picks one of four values by seed.
    let first_in_order = driver.variant([true, false, true, false]);
    let mut requests = Vec::new();
    for _ in 0..4 {
        driver.append(leader, 1)?;
        driver.heartbeat_round(leader, &[other])?;
        let batch = driver.intercept(leader, follower);
        if first_in_order {
            driver.deliver(&batch)?;
            driver.flush(follower, leader)?;
        }
        requests.extend(batch);
    }
    ensure(
        requests.len() > 1,
        format!("{leader} sent only one request to {follower}"),
    )?;
    requests.reverse();
    driver.deliver(&requests)?;
    let mut responses = driver.intercept(follower, leader);
    driver.deliver(&responses)?;
    responses.reverse();
    driver.deliver(&responses)?;
    driver.deliver(&requests)
}

/// A re-elected leader's delayed heartbeat reaches a follower whose log continues with stale entries.
/// Exposes acknowledging the whole log, which commits a write that only the leader has.
pub fn stale_suffix_ack(driver: &mut Driver) -> Scripted {
    let [leader, stale, voter] = driver.nodes();
    driver.bootstrap(leader)?;
    driver.elect(stale, &[voter])?;
    let suffix = driver.variant([1, 3, 1, 3]);
    driver.append(stale, suffix)?;
    driver.elect(leader, &[voter])?;
    driver.heartbeat(leader)?;

    // Entries would overwrite the suffix, so requests without them go first.
    let mut requests = driver.intercept(leader, stale);
    requests.sort_by_key(|sent| match sent.message.body {
        Body::AppendEntries(request) => request.entries,
        _ => 0,
    });
    // The voter's responses acknowledge none of the writes below. They are held back until the end.
    let harmless_responses = driver.responses(leader, voter)?;
    let writes_first = driver.variant([true, true, false, false]);
    if writes_first {
        driver.append(leader, suffix + 1)?;
    }
    driver.deliver(&requests)?;
    let responses = driver.intercept(stale, leader);
    ensure(
        !responses.is_empty(),
        format!("{stale} did not respond to a heartbeat"),
    )?;
    driver.deliver(&responses)?;
    if !writes_first {
        driver.append(leader, suffix + 1)?;
    }
    // Some leaders advance their commit index on a response and others on a heartbeat, so trigger
    // both.
    driver.deliver(&harmless_responses)?;
    driver.heartbeat(leader)
}

/// A follower with stale entries learns a commit index that lies beyond the matching prefix. Exposes
/// committing up to the end of the log instead of the last new entry.
pub fn stale_suffix_commit(driver: &mut Driver) -> Scripted {
    let [stale, leader, follower] = driver.nodes();
    driver.bootstrap(stale)?;
    driver.append(stale, driver.variant([8, 2, 12, 5]))?;
    driver.elect(leader, &[follower])?;
    driver.commit_write(leader, &[follower])?;
    driver.append(leader, 6)?;
    driver.commit_write(leader, &[follower])?;
    driver.delay_all();
    driver.heartbeat(leader)?;
    driver.replicate(leader, &[stale])
}

/// A leader's acknowledged entries are overwritten, and it is re-elected and reuses their indexes.
/// Exposes counting an acknowledgment from the earlier term, whether late or kept in matchIndex.
pub fn old_term_ack(driver: &mut Driver) -> Scripted {
    let [leader, old_follower, rival, new_follower, voter] = driver.nodes();
    driver.bootstrap(leader)?;
    // Depending on the seed, either a single acknowledgment of five entries is withheld, or five
    // acknowledgments of one entry each arrive in time and are duplicated later. One of those five
    // is accepted even by a leader that compares the echoed `prev_log_index` with nextIndex.
    let withheld = driver.variant([true, true, false, false]);
    let batches: &[usize] = if withheld { &[5] } else { &[1; 5] };
    let mut old_acks = Vec::new();
    for &count in batches {
        driver.append(leader, count)?;
        driver.replicate(leader, &[old_follower])?;
        let acks = driver.intercept(old_follower, leader);
        if !withheld {
            driver.deliver(&acks)?;
        }
        old_acks.extend(acks);
    }
    ensure(
        any_accepted(&old_acks),
        format!("{old_follower} did not acknowledge the entries"),
    )?;

    driver.elect(rival, &[new_follower, voter])?;
    driver.append(rival, 1)?;
    driver.replicate(rival, &[leader])?;

    driver.elect(leader, &[new_follower, voter])?;
    // The first leader is back. Depending on the seed (`variant`), the acknowledgments from its
    // earlier term arrive before its log grows again, afterwards, or both.
    if driver.variant([false, true, false, false]) {
        driver.deliver(&old_acks)?;
    }
    // A leader may ignore an acknowledgment beyond the end of its log, so grow the log past it.
    driver.append(leader, 5)?;
    if driver.variant([true, true, false, true]) {
        driver.deliver(&old_acks)?;
    }
    driver.replicate(leader, &[new_follower])?;
    driver.heartbeat_round(leader, &[new_follower])?;
    driver.deliver(&old_acks)
}

/// An acknowledgment arrives, twice, after the leader has sent more entries. Exposes deriving
/// matchIndex from the leader's log, from nextIndex or from the latest request.
pub fn delayed_ack(driver: &mut Driver) -> Scripted {
    let [leader, follower, _] = driver.nodes();
    driver.bootstrap(leader)?;
    if driver.variant([true, false, true, false]) {
        driver.append(leader, 1)?;
        driver.replicate(leader, &[follower])?;
    } else {
        driver.heartbeat(leader)?;
    }
    let acks = driver.responses(leader, follower)?;
    ensure(!acks.is_empty(), format!("{follower} did not respond"))?;
    driver.append(leader, driver.variant([1, 1, 3, 3]))?;
    driver.heartbeat(leader)?;
    driver.deliver(&acks)?;
    driver.heartbeat(leader)?;
    driver.deliver(&acks)
}

/// Half of the cluster has an entry, and its acknowledgment is repeated. Exposes counting responses
/// instead of nodes, and taking half for a majority.
pub fn minority_ack(driver: &mut Driver) -> Scripted {
    let [leader, follower, _, _] = driver.nodes();
    driver.bootstrap(leader)?;
    driver.append(leader, 1)?;
    driver.replicate(leader, &[follower])?;
    let acks = driver.intercept(follower, leader);
    ensure(
        any_accepted(&acks),
        format!("{follower} did not acknowledge the entry"),
    )?;
    (0..3).try_for_each(|_| driver.deliver(&acks))?;
    driver.heartbeat_round(leader, &[follower])
}

/// One rejection arrives many times, before or after the log is repaired. Exposes lowering nextIndex
/// past the start of the log.
pub fn repeated_rejection(driver: &mut Driver) -> Scripted {
    let [old, leader, lagging] = driver.nodes();
    driver.bootstrap(old)?;
    driver.commit_write(old, &[leader])?;
    driver.elect(leader, &[lagging])?;
    driver.heartbeat(leader)?;
    let mut rejections = driver.responses(leader, lagging)?;
    rejections.retain(|sent| sent.message.body.accepted() == Some(false));
    ensure(
        !rejections.is_empty(),
        format!("{leader} sent no request that {lagging} had to reject"),
    )?;
    if driver.variant([false, true, false, true]) {
        driver.deliver(&rejections)?;
        driver.commit_write(leader, &[lagging])?;
    }
    // Repeat the rejection often enough that decrementing nextIndex would pass the start of the
    // log.
    for _ in 0..driver.state(leader).log.len() + 2 {
        driver.deliver(&rejections[..1])?;
    }
    driver.heartbeat(leader)?;
    driver.commit_write(leader, &[lagging])
}

/// Other entries are committed at the indexes of a deposed leader's pending requests, while it is a
/// follower or after its re-election. Exposes responding to clients by index alone.
pub fn overwritten_write(driver: &mut Driver) -> Scripted {
    let [old, new, follower] = driver.nodes();
    driver.bootstrap(old)?;
    driver.append(old, 4)?;
    driver.elect(new, &[follower])?;
    driver.append(new, driver.variant([4, 4, 1, 1]))?;
    driver.replicate(new, &[old])?;
    // Depending on the seed, the new leader stays or the old one is re-elected.
    let (leader, other) = driver.variant([(new, old), (old, new), (new, old), (old, new)]);
    if leader == old {
        driver.elect(old, &[follower])?;
    }
    for _ in 0..4 {
        driver.commit_write(leader, &[follower, other])?;
    }
    driver.heartbeat_round(leader, &[follower, other])
}
