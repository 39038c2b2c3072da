//! Single-node checks, in addition to the core's own invariants and the durability checks.

use super::host::{Finding, Host};
use super::world::{FIRST_READ, FIRST_TRANSFER};
use raftwerk_core::trace::Role;
use raftwerk_core::{Body, EntryBody, Members, Ticket, View};

/// Compares a drained node with its state before the step.
pub(crate) fn check(before: &Host, host: &Host) -> Result<(), Finding> {
    check_monotonic(before, host)?;
    nobody_is_forgotten(host)?;
    only_voters_campaign(host)
}

/// Within an incarnation, currentTerm and commitIndex never decrease, and votedFor never changes
/// within a term (pitfall E2).
fn check_monotonic(before: &Host, host: &Host) -> Result<(), Finding> {
    if before.incarnation != host.incarnation {
        return Ok(());
    }
    let (old, new) = (before.raft.view(), host.raft.view());
    let kept = if old.term() == new.term() {
        old.vote().is_none() || old.vote() == new.vote()
    } else {
        old.term() < new.term()
    };
    if kept && old.commit() <= new.commit() {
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

/// Every open request is known to the core (pitfalls L2, L12), and only a leader keeps proposals
/// open.
fn nobody_is_forgotten(host: &Host) -> Result<(), Finding> {
    let view = host.raft.view();
    let is_read = |ticket: &&Ticket| ticket.0 >= u64::from(FIRST_READ);
    let reads = host.open.iter().filter(is_read).count();
    let waiting: usize = view.reads().iter().map(|waiting| waiting.count).sum();
    let leads = view.role() == Role::Leader;
    // A leader also counts reads forwarded by followers.
    let reads_fit = if leads {
        reads <= waiting
    } else {
        reads == waiting
    };
    let proposed = |ticket: &Ticket| ticket.0 < u64::from(FIRST_TRANSFER);
    if reads_fit && (leads || !host.open.iter().any(proposed)) {
        return Ok(());
    }
    let (id, open) = (view.id(), &host.open);
    let detail = format!("{id} has {open:?} open; reads that wait in its core: {waiting}");
    Err(Finding::new("NobodyIsForgotten", detail))
}

/// Records that a learner is asked to vote by a candidate with a newer membership and an older log.
pub(crate) fn note_vote_request(host: &mut Host, body: &Body) {
    let view = host.raft.view();
    if let Body::Vote { last, .. } | Body::PreVote { last, .. } = *body
        && let Some(membership) = view.membership()
        && membership.members.learners.contains(&view.id())
        && membership.id < last
        && last < view.last()
    {
        host.blocked_under = Some(membership.id);
    }
}

/// A node that campaigns is a voter in the newest membership of its log, or in the previous one
/// while the newest is not known to be committed (pitfall E16), or a learner that blocks an
/// election.
fn only_voters_campaign(host: &Host) -> Result<(), Finding> {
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
    let before = memberships
        .next()
        .filter(|_| newest.is_some_and(|(at, _)| at > view.commit()));
    let votes = |members: &Members| members.is_voter(id);
    if newest.is_some_and(|(_, members)| votes(members))
        || view
            .membership()
            .is_some_and(|newest| host.blocked_under == Some(newest.id))
        || before.is_some_and(|(_, members)| votes(members))
    {
        return Ok(());
    }
    Err(Finding::new(
        "OnlyVotersCampaign",
        format!("{id} campaigns and is not a voter"),
    ))
}
