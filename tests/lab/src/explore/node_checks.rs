//! Single-node checks, in addition to the core's own invariants and the durability checks.

use super::host::{Finding, Host};
use super::world::{FIRST_READ, FIRST_TRANSFER};
use raftwerk_core::trace::Role;
use raftwerk_core::{Body, EntryBody, Members, Ticket, View};

/// Compares a drained node with its state before the step.
pub(crate) fn check(before: &Host, host: &Host) -> Result<(), Finding> {
    check_monotonic(before, host)?;
    check_open_requests(host)?;
    check_candidate_is_eligible(host)
}

/// Within an incarnation, currentTerm and commitIndex never decrease, and votedFor never changes
/// within a term.
fn check_monotonic(before: &Host, host: &Host) -> Result<(), Finding> {
    if before.incarnation != host.incarnation {
        return Ok(());
    }
    let old = before.raft.view();
    let new = host.raft.view();
    let is_monotonic = if old.term() == new.term() {
        old.vote().is_none() || old.vote() == new.vote()
    } else {
        old.term() < new.term()
    };
    if is_monotonic && old.commit() <= new.commit() {
        return Ok(());
    }
    let describe = |view: View<'_>| {
        let vote = view
            .vote()
            .map_or("nobody".to_string(), |vote| vote.to_string());
        format!(
            "term {}, vote for {vote}, commit {}",
            view.term(),
            view.commit()
        )
    };
    let detail = format!(
        "{} goes from {} to {}",
        new.id(),
        describe(old),
        describe(new)
    );
    Err(Finding::new("NothingFalls", detail))
}

/// The core must still track every unresolved read, or its client would wait forever. Only a leader
/// may have unresolved proposals.
fn check_open_requests(host: &Host) -> Result<(), Finding> {
    let view = host.raft.view();
    // A ticket is a request ID. Proposals and membership changes have the lowest IDs, followed by
    // leadership transfers, and then reads.
    let is_read = |ticket: &&Ticket| ticket.0 >= u64::from(FIRST_READ);
    let pending_reads = host.pending_requests.iter().filter(is_read).count();
    let reads_in_core: usize = view.reads().iter().map(|batch| batch.count).sum();
    let is_leader = view.role() == Role::Leader;
    // A leader's core also holds the reads that followers have forwarded.
    let reads_are_tracked = if is_leader {
        pending_reads <= reads_in_core
    } else {
        pending_reads == reads_in_core
    };
    let is_proposal_or_change = |ticket: &Ticket| ticket.0 < u64::from(FIRST_TRANSFER);
    if reads_are_tracked && (is_leader || !host.pending_requests.iter().any(is_proposal_or_change))
    {
        return Ok(());
    }
    let id = view.id();
    let open = &host.pending_requests;
    let detail = format!("{id} has {open:?} open; reads that wait in its core: {reads_in_core}");
    Err(Finding::new("NobodyIsForgotten", detail))
}

/// Notes a vote request that entitles this node, a learner, to campaign.
///
/// If the candidate's last entry is newer than the learner's membership entry, the candidate may hold
/// a promotion that the learner lacks, and may need the learner's vote. If the learner's log is newer
/// still, the learner must reject it. Then possibly no voter can win, so the learner campaigns itself.
pub(crate) fn record_blocked_candidate(host: &mut Host, body: &Body) {
    let view = host.raft.view();
    if let Body::Vote { last, .. } | Body::PreVote { last, .. } = *body
        && let Some(membership) = view.membership()
        && membership.members.learners.contains(&view.id())
        && membership.id < last
        && last < view.last()
    {
        host.may_campaign_as_learner_under = Some(membership.id);
    }
}

/// Checks that a candidate is one of the following:
///
/// - a voter in its newest membership
/// - a voter in its previous membership, while the newest is not known to be committed
/// - a learner that has blocked a candidate since its newest membership took effect
fn check_candidate_is_eligible(host: &Host) -> Result<(), Finding> {
    let view = host.raft.view();
    if !matches!(view.role(), Role::Candidate | Role::PreCandidate) {
        return Ok(());
    }
    let id = view.id();
    let log = host.log();
    let mut memberships = log.iter().rev().filter_map(|entry| match &entry.body {
        EntryBody::Membership(members) => Some((entry.id.index, members)),
        _ => None,
    });
    let newest = memberships.next();
    let previous_if_uncommitted = memberships
        .next()
        .filter(|_| newest.is_some_and(|(index, _)| index > view.commit()));
    let is_voter = |members: &Members| members.is_voter(id);
    let has_blocked_candidate = view
        .membership()
        .is_some_and(|newest| host.may_campaign_as_learner_under == Some(newest.id));
    if newest.is_some_and(|(_, members)| is_voter(members))
        || has_blocked_candidate
        || previous_if_uncommitted.is_some_and(|(_, members)| is_voter(members))
    {
        return Ok(());
    }
    Err(Finding::new(
        "OnlyVotersCampaign",
        format!("{id} campaigns and is not a voter"),
    ))
}
