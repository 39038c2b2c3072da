//! Scripts about log repair and commitment. The comment on each names the mistake that it exposes.

use super::driver::{Driver, ScriptResult, any_accepted, skip_unless};
use crate::protocol::{Body, Node};

/// Figure 7 with five nodes: a new leader's followers have missing entries, extra entries, or both,
/// from several terms. Exposes wrong truncation and backtracking.
pub fn figure_7(driver: &mut Driver) -> ScriptResult {
    // The followers are named after the figure's rows.
    let [leader, row_b, row_d, row_e, row_f] = driver.nodes();
    driver.start_with_leader(row_e)?;
    // (e) leads first. It shares some uncommitted entries with (f), and keeps two more to itself.
    let shared = driver.random(1..=3);
    driver.append_uncommitted(row_e, shared)?;
    driver.replicate(row_e, &[row_f])?;
    driver.append_uncommitted(row_e, 2)?;

    // (f) leads next, and appends entries that reach no other node.
    driver.elect(row_f, &[row_b, row_d])?;
    let conflicting = driver.random(2..=7);
    driver.append_uncommitted(row_f, conflicting)?;

    driver.elect(leader, &[row_b, row_d])?;
    driver.commit_write(leader, &[row_b, row_d])?;
    driver.append_uncommitted(leader, 3)?;
    driver.replicate(leader, &[row_d])?;

    // (d) now has all of `leader`'s log, and (b) lacks the last three entries. (d) leads briefly,
    // and appends extra entries that reach no other node.
    driver.elect(row_d, &[row_b, row_e])?;
    driver.append_uncommitted(row_d, 2)?;

    // The final leader must repair all four logs.
    let followers = [row_b, row_d, row_e, row_f];
    driver.elect(leader, &[row_b, row_f])?;
    driver.exchange(leader, &followers)?;
    driver.commit_write(leader, &followers)?;
    driver.replicate(leader, &followers)
}

/// Figure 8: an entry from an earlier term reaches a majority and can still be overwritten. Exposes
/// committing it by counting replicas.
pub fn figure_8(driver: &mut Driver) -> ScriptResult {
    let [s1, s2, s3, s4, s5] = driver.nodes();
    // The letters are the panels of Figure 8 in the Raft paper.
    // (a) S1 replicates entries to S2 only. Some seeds use many entries, so that in (c) a leader
    // with a batch limit sends old entries without its new no-op.
    driver.start_with_leader(s1)?;
    driver.append_uncommitted(s1, driver.pick_by_seed([1, 1, 4, 12]))?;
    driver.replicate(s1, &[s2])?;
    // (b) S5 is elected, and appends another entry at the same index.
    driver.elect(s5, &[s3, s4])?;
    driver.append_uncommitted(s5, 1)?;
    // (c) S1 is re-elected, and replicates its old entries to a majority.
    driver.elect(s1, &[s2, s3])?;
    driver.heartbeat(s1)?;
    driver.replicate(s1, &[s2, s3])?;
    driver.exchange(s1, &[s2, s3])?;
    // (e) For one seed, an entry of the current term commits the old ones, so S5 can no longer win.
    if driver.pick_by_seed([false, true, false, false]) {
        driver.commit_write(s1, &[s2, s3])?;
    }
    // (d) Otherwise S5 can win and overwrite the old entries, so S1 must not have committed them.
    if driver.try_elect(s5, &[s2, s3, s4])? {
        driver.commit_write(s5, &[s1, s2, s3, s4])?;
    }
    Ok(())
}

/// Two logs differ in about twenty entries. Exposes backtracking that overshoots or stalls.
pub fn long_divergence(driver: &mut Driver) -> ScriptResult {
    let [first, second, third] = driver.nodes();
    driver.start_with_leader(first)?;
    driver.append_uncommitted(first, driver.pick_by_seed([20, 24, 10, 20]))?;
    driver.elect(second, &[third])?;
    driver.commit_write(second, &[third])?;
    driver.append_uncommitted(second, driver.pick_by_seed([20, 8, 24, 19]))?;
    driver.replicate(second, &[third])?;
    // A new leader starts probing at the end of its log, far from the last common entry.
    driver.elect(third, &[first])?;
    driver.commit_write(third, &[first])
}

/// A follower misses twenty entries, gets a read, and then has to complete the majority. Exposes
/// catch-up that skips entries, and stale reads on followers.
pub fn lagging_follower(driver: &mut Driver) -> ScriptResult {
    let [mut leader, up_to_date, lagging] = driver.nodes();
    driver.start_with_leader(leader)?;
    driver.append_uncommitted(leader, 20)?;
    driver.commit_write(leader, &[up_to_date])?;
    driver.delay_all();
    driver.read(lagging)?;
    if driver.pick_by_seed([false, true, false, true]) {
        leader = up_to_date;
        driver.elect(leader, &[lagging])?;
    }
    driver.commit_write(leader, &[lagging])
}

/// A follower's requests, and then its responses, arrive again in reverse order. Exposes truncating
/// on a late request, appending twice and lowering matchIndex.
pub fn reordered_appends(driver: &mut Driver) -> ScriptResult {
    let [leader, follower, other] = driver.nodes();
    driver.start_with_leader(leader)?;
    // For half of the seeds, the follower first gets each request in order. For the others, it gets
    // them only in reverse.
    let first_in_order = driver.pick_by_seed([true, false, true, false]);
    let mut requests = Vec::new();
    for _ in 0..4 {
        driver.append_uncommitted(leader, 1)?;
        driver.heartbeat_round(leader, &[other])?;
        let batch = driver.intercept(leader, follower);
        if first_in_order {
            driver.deliver(&batch)?;
            driver.deliver_in_flight(follower, leader)?;
        }
        requests.extend(batch);
    }
    skip_unless(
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
pub fn stale_suffix_ack(driver: &mut Driver) -> ScriptResult {
    let [leader, stale, voter] = driver.nodes();
    driver.start_with_leader(leader)?;
    driver.elect(stale, &[voter])?;
    // `stale` leads briefly, and appends entries that no other node has.
    let suffix_len = driver.pick_by_seed([1, 3, 1, 3]);
    driver.append_uncommitted(stale, suffix_len)?;
    driver.elect(leader, &[voter])?;
    acknowledge_before_suffix(driver, [leader, stale, voter], suffix_len)
}

/// A follower with stale entries rejects a request from the leader's earlier term. The leader takes
/// that for a mismatch, and resends entries that precede the stale ones, or its snapshot of them.
/// Exposes acknowledging the whole log in response to those.
pub fn stale_suffix_resend(driver: &mut Driver) -> ScriptResult {
    let [leader, stale, voter] = driver.nodes();
    driver.start_with_leader(leader)?;
    driver.heartbeat(leader)?;
    let old_requests = driver.intercept(leader, stale);
    (0..2).try_for_each(|_| driver.commit_write(leader, &[voter]))?;
    driver.replicate(leader, &[stale])?;
    // For half of the seeds, the followers know that all these entries are committed.
    if driver.pick_by_seed([false, true, true, false]) {
        driver.heartbeat_round(leader, &[stale, voter])?;
    }
    // With snapshots, either the leader or the follower compacts the entries that will be resent.
    driver.compact(driver.pick_by_seed([leader, stale, leader, leader]))?;
    driver.elect(stale, &[voter])?;
    let suffix_len = driver.pick_by_seed([1, 3, 1, 3]);
    driver.append_uncommitted(stale, suffix_len)?;
    driver.elect(leader, &[voter])?;

    // `stale` learns the new term, but gets no entries. Its responses are lost, because a matchIndex
    // would keep the leader from lowering nextIndex.
    let mut requests = driver.intercept(leader, stale);
    requests.retain(
        |sent| !matches!(sent.message.body, Body::AppendEntries(request) if request.entry_count > 0),
    );
    driver.deliver(&requests)?;
    driver.intercept(stale, leader);
    driver.deliver(&old_requests)?;
    let rejections = driver.intercept(stale, leader);
    (0..driver.pick_by_seed([1, 2, 1, 3])).try_for_each(|_| driver.deliver(&rejections))?;
    acknowledge_before_suffix(driver, [leader, stale, voter], suffix_len)
}

/// A leader backs up past the start of a follower's stale entries. If it limits its batches, its
/// next request ends before them. Exposes acknowledging or committing the whole log in that case.
pub fn stale_suffix_partial(driver: &mut Driver) -> ScriptResult {
    let [stale, voter, leader] = driver.nodes();
    driver.start_with_leader(stale)?;
    (0..4).try_for_each(|_| driver.commit_write(stale, &[voter, leader]))?;
    driver.replicate(stale, &[voter, leader])?;
    // The stale entries have the same term as the shared ones, so fast backtracking skips both.
    let suffix_len = 6;
    driver.append_uncommitted(stale, suffix_len)?;
    driver.elect(voter, &[leader])?;
    driver.commit_write(voter, &[leader])?;
    driver.heartbeat_round(voter, &[leader])?;
    driver.elect(leader, &[voter])?;
    driver.heartbeat(leader)?;
    // A leader that decrements nextIndex goes too far if the rejection is duplicated.
    let mut rejections = driver.deliver_and_hold_responses(leader, stale)?;
    rejections.retain(|sent| {
        matches!(
            sent.message.body,
            Body::AppendEntriesRes { success: false, .. }
        )
    });
    rejections.truncate(1);
    (0..driver.pick_by_seed([3, 6, 2, 4])).try_for_each(|_| driver.deliver(&rejections))?;
    acknowledge_before_suffix(driver, [leader, stale, voter], suffix_len)
}

/// Delivers the leader's requests to a follower with `suffix_len` stale entries, and lets the leader
/// count the responses toward new entries at the same indexes.
fn acknowledge_before_suffix(
    driver: &mut Driver,
    [leader, stale, voter]: [Node; 3],
    suffix_len: usize,
) -> ScriptResult {
    driver.heartbeat(leader)?;
    // Deliver first the requests that end earliest, because later entries overwrite the suffix.
    let mut requests = driver.intercept(leader, stale);
    requests.sort_by_key(|sent| match sent.message.body {
        Body::AppendEntries(request) => (
            request.prev_log_index + request.entry_count as i64,
            request.entry_count,
        ),
        _ => (i64::MIN, 0),
    });
    // Hold back the voter's responses. They acknowledge none of the writes below. Delivered at the
    // end, they make the leader recompute its commit index.
    let harmless_responses = driver.deliver_and_hold_responses(leader, voter)?;
    // The leader's log grows past the end of `stale`'s, before or after `stale` responds. If
    // `stale` acknowledges its whole log, the leader then counts new writes that `stale` does not
    // have.
    let writes_first = driver.pick_by_seed([true, true, false, false]);
    if writes_first {
        driver.append_uncommitted(leader, suffix_len + 1)?;
    }
    driver.deliver(&requests)?;
    let responses = driver.intercept(stale, leader);
    skip_unless(
        !responses.is_empty(),
        format!("{stale} did not respond to the leader"),
    )?;
    driver.deliver(&responses)?;
    if !writes_first {
        driver.append_uncommitted(leader, suffix_len + 1)?;
    }
    // Some leaders advance their commit index on a response and others on a heartbeat, so trigger
    // both.
    driver.deliver(&harmless_responses)?;
    driver.heartbeat(leader)
}

/// A follower with stale entries learns a commit index that lies beyond the matching prefix. Exposes
/// committing up to the end of the log instead of the last new entry.
pub fn stale_suffix_commit(driver: &mut Driver) -> ScriptResult {
    let [stale, leader, follower] = driver.nodes();
    driver.start_with_leader(stale)?;
    // `stale` gets entries that no other node has. The next leader commits others in their place.
    driver.append_uncommitted(stale, driver.pick_by_seed([8, 2, 12, 5]))?;
    driver.elect(leader, &[follower])?;
    driver.commit_write(leader, &[follower])?;
    driver.append_uncommitted(leader, 6)?;
    driver.commit_write(leader, &[follower])?;
    // Withhold the requests that `stale` has missed. The next one that it gets has the latest
    // commit index, but a leader that limits its batches sends only a few of the committed entries.
    driver.delay_all();
    driver.heartbeat(leader)?;
    driver.replicate(leader, &[stale])
}

/// A leader's acknowledged entries are overwritten, and it is re-elected and reuses their indexes.
/// Exposes counting an acknowledgment from the earlier term, whether late or kept in matchIndex.
pub fn old_term_ack(driver: &mut Driver) -> ScriptResult {
    let [leader, old_follower, rival, new_follower, voter] = driver.nodes();
    driver.start_with_leader(leader)?;
    // Collect acknowledgments from the leader's first term, in one of two ways:
    // - One acknowledgment of five entries is withheld.
    // - Five acknowledgments of one entry each arrive in time, and are duplicated later. Some
    //   leaders count an acknowledgment only if its request started at the current nextIndex.
    //   Each of the five requests starts at another index, so one of them will be counted.
    let withheld = driver.pick_by_seed([true, true, false, false]);
    let batch_sizes: &[usize] = if withheld { &[5] } else { &[1; 5] };
    let mut old_acks = Vec::new();
    for &count in batch_sizes {
        driver.append_uncommitted(leader, count)?;
        driver.replicate(leader, &[old_follower])?;
        let acks = driver.intercept(old_follower, leader);
        if !withheld {
            driver.deliver(&acks)?;
        }
        old_acks.extend(acks);
    }
    skip_unless(
        any_accepted(&old_acks),
        format!("{old_follower} did not acknowledge the entries"),
    )?;

    // A rival overwrites the acknowledged entries in the first leader's log.
    driver.elect(rival, &[new_follower, voter])?;
    driver.append_uncommitted(rival, 1)?;
    driver.replicate(rival, &[leader])?;

    driver.elect(leader, &[new_follower, voter])?;
    // The first leader is back. Depending on the seed, the acknowledgments from its earlier term
    // arrive before its log grows again, afterwards, or only at the very end.
    if driver.pick_by_seed([false, true, false, false]) {
        driver.deliver(&old_acks)?;
    }
    // A leader may ignore an acknowledgment beyond the end of its log, so grow the log past it.
    driver.append_uncommitted(leader, 5)?;
    if driver.pick_by_seed([true, true, false, true]) {
        driver.deliver(&old_acks)?;
    }
    driver.replicate(leader, &[new_follower])?;
    driver.heartbeat_round(leader, &[new_follower])?;
    driver.deliver(&old_acks)
}

/// An acknowledgment arrives, twice, after the leader has sent more entries. Exposes deriving
/// matchIndex from the leader's log, from nextIndex or from the latest request.
pub fn delayed_ack(driver: &mut Driver) -> ScriptResult {
    let [leader, follower, _] = driver.nodes();
    driver.start_with_leader(leader)?;
    if driver.pick_by_seed([true, false, true, false]) {
        driver.append_uncommitted(leader, 1)?;
        driver.replicate(leader, &[follower])?;
    } else {
        driver.heartbeat(leader)?;
    }
    let acks = driver.deliver_and_hold_responses(leader, follower)?;
    skip_unless(!acks.is_empty(), format!("{follower} did not respond"))?;
    driver.append_uncommitted(leader, driver.pick_by_seed([1, 1, 3, 3]))?;
    driver.heartbeat(leader)?;
    driver.deliver(&acks)?;
    driver.heartbeat(leader)?;
    driver.deliver(&acks)
}

/// Half of the cluster has an entry, and its acknowledgment is repeated. Exposes counting responses
/// instead of nodes, and taking half for a majority.
pub fn minority_ack(driver: &mut Driver) -> ScriptResult {
    let [leader, follower, _, _] = driver.nodes();
    driver.start_with_leader(leader)?;
    driver.append_uncommitted(leader, 1)?;
    driver.replicate(leader, &[follower])?;
    let acks = driver.intercept(follower, leader);
    skip_unless(
        any_accepted(&acks),
        format!("{follower} did not acknowledge the entry"),
    )?;
    (0..3).try_for_each(|_| driver.deliver(&acks))?;
    driver.heartbeat_round(leader, &[follower])
}

/// One rejection arrives many times, before or after the log is repaired. Exposes lowering nextIndex
/// past the start of the log.
pub fn repeated_rejection(driver: &mut Driver) -> ScriptResult {
    let [old, leader, lagging] = driver.nodes();
    driver.start_with_leader(old)?;
    driver.commit_write(old, &[leader])?;
    driver.elect(leader, &[lagging])?;
    driver.heartbeat(leader)?;
    let mut rejections = driver.deliver_and_hold_responses(leader, lagging)?;
    rejections.retain(|sent| sent.message.body.accepted() == Some(false));
    skip_unless(
        !rejections.is_empty(),
        format!("{leader} sent no request that {lagging} had to reject"),
    )?;
    let repairs_log_first = driver.pick_by_seed([false, true, false, true]);
    if repairs_log_first {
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
pub fn overwritten_write(driver: &mut Driver) -> ScriptResult {
    let [old, new, follower] = driver.nodes();
    driver.start_with_leader(old)?;
    driver.append_uncommitted(old, 4)?;
    driver.elect(new, &[follower])?;
    driver.append_uncommitted(new, driver.pick_by_seed([4, 4, 1, 1]))?;
    driver.replicate(new, &[old])?;
    // Depending on the seed, the new leader stays or the old one is re-elected.
    let (leader, other) = driver.pick_by_seed([(new, old), (old, new), (new, old), (old, new)]);
    if leader == old {
        driver.elect(old, &[follower])?;
    }
    // Commit far enough to cover the indexes of all four pending requests.
    for _ in 0..4 {
        driver.commit_write(leader, &[follower, other])?;
    }
    driver.heartbeat_round(leader, &[follower, other])
}
