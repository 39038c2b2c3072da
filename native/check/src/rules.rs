//! Checks each step against the rules.
//!
//! Rules about a single step come first because they name the cause. The properties of Figure 3 only
//! show the damage. With `--allow`, any earlier check may have failed, so none relies on another.

/// Returns a violation unless the condition holds or the rule is allowed.
macro_rules! require {
    ($checker:expr, $rule:expr, $holds:expr, $($detail:tt)+) => {
        let holds: bool = $holds;
        if !holds {
            $checker.fail_unless_allowed($rule, format!($($detail)+))?;
        }
    };
}

mod arguments;
mod clients;
mod election;
mod follower;
mod leader;
mod safety;
mod snapshots;
mod state;
mod state_machine;
mod writes;

use crate::advisory::{Advisories, Advisory};
use crate::cluster::{Step, Trigger};
use crate::protocol::{Body, Entry, MAX_NODES, Node, State};
use crate::{Failure, Options, Rule, Violation};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

pub use snapshots::explain_stall;

pub const COMMAND_FORMAT: &str =
    "Its `command` must contain the request's `type`, `key` and `value`.";

type Verdict = Result<(), Failure>;

/// The history of a run, as far as the rules need it.
#[derive(Default)]
pub struct Checker {
    /// The number of nodes.
    node_count: usize,
    /// The rules that `--allow` skips.
    skipped_rules: Vec<Rule>,
    /// Whether `--strict` turns advisories into violations.
    strict: bool,
    /// The warnings and safe deviations from Figure 2 so far.
    advisories: Advisories,
    nodes: [NodeHistory; MAX_NODES],
    /// The leader of each term.
    leaders: BTreeMap<i64, Node>,
    /// The longest log prefix that any node has reported as committed.
    committed_log: Vec<Entry>,
    /// For each entry of `committed_log`, the term of the node that first reported it as committed.
    commit_terms: Vec<i64>,
    /// The highest `leader_commit` that has been sent, as a position.
    announced_commit: usize,
    /// Whether the program's `match_index` points one past the last matching entry. `None` until a
    /// response has shown its convention.
    match_index_is_exclusive: Option<bool>,
    /// Whether a leader has sent `first_index` - 1 as `prev_log_index`, which is the usual way to
    /// say that there is no previous entry.
    has_sent_index_before_first: bool,
    /// Whether a follower has correctly handled a `prev_log_index` below `first_index` - 1.
    has_handled_too_low_prev_index: bool,
    /// The number of requests that sent a whole log to a peer that was known to have part of it.
    whole_log_resends: usize,
    /// Whether any request has carried entries that do not start at the beginning of the log.
    sent_log_suffix: bool,
    clients: clients::History,
}

#[derive(Default)]
struct NodeHistory {
    /// Whether the node has been or heard a leader since its last election timeout.
    knows_leader: bool,
    /// The states that a restart may restore: the one at the last sent message, and all later ones.
    restorable: Vec<Rc<State>>,
    /// Whether the term, vote or log has changed since the last `save`.
    unsaved: bool,
    last_save: Option<state::Save>,
    writes: writes::WriteHistory,
    restores: state_machine::Restores,
    this_term: TermHistory,
}

/// What has happened to a node in its current term.
#[derive(Default)]
struct TermHistory {
    /// The nodes whose votes it has received, and the node itself.
    votes: BTreeSet<Node>,
    /// For each peer, how many of this leader's entries the peer is known to hold.
    replicated: [usize; MAX_NODES],
    /// For each peer, how many heartbeat timeouts in a row have sent it nothing.
    missed_heartbeats: [u32; MAX_NODES],
    /// How often the node has rejected each `prev_log_index` since it last accepted an
    /// AppendEntries.
    rejections: BTreeMap<i64, usize>,
}

impl Checker {
    pub fn new(node_count: usize, options: &Options) -> Checker {
        Checker {
            node_count,
            skipped_rules: options.allowed.clone(),
            strict: options.strict,
            ..Checker::default()
        }
    }

    /// Checks one step against all rules. `states` holds every node's state after the step.
    pub fn check(&mut self, step: &Step, states: &[Rc<State>]) -> Verdict {
        let (node, before, after) = step.parts();
        if before.term != after.term {
            self.nodes[node.0].this_term = TermHistory::default();
        }
        match step.action.trigger {
            Trigger::Start => self.check_start(step)?,
            Trigger::Restart => self.check_restart(step)?,
            _ => self.check_transition(step)?,
        }
        for sent in &step.sent {
            self.check_arguments(step, sent)?;
        }
        self.track_restorable(step);
        self.nodes[node.0].restores.record(step);
        self.nodes[node.0].writes.record(step);
        self.check_safety(step, states)?;
        self.check_responses(step)?;
        self.check_save_order(step)
    }

    /// Checks any step other than `init`.
    fn check_transition(&mut self, step: &Step) -> Verdict {
        if let Some(sent) = step.received() {
            self.check_higher_term(step, sent)?;
            match sent.message.body {
                Body::RequestVote {
                    term,
                    last_log_index,
                    last_log_term,
                } => {
                    self.check_vote(
                        step,
                        sent.message.src,
                        term,
                        (last_log_term, last_log_index),
                    )?;
                }
                Body::AppendEntries(request) => self.check_append(step, sent, request)?,
                Body::InstallSnapshot {
                    term,
                    last_included_index,
                    ..
                } => {
                    self.check_install_snapshot(step, sent, term, last_included_index)?;
                }
                _ => {}
            }
        }
        self.check_timeout(step)?;
        self.check_candidacy(step)?;
        self.check_vote_count(step)?;
        self.check_vote_cleared(step)?;
        self.check_heartbeats(step)?;
        self.check_leader_log(step)?;
        self.check_compaction(step)?;
        self.check_state(step)
            .map_err(|failure| failure.with_advice(state_machine::explain_late_snapshot(step)))
    }

    /// The highest `leader_commit` that has been sent, as a position.
    pub fn announced_commit(&self) -> usize {
        self.announced_commit
    }

    /// Returns a liveness violation of `rule`, unless `--allow` skips that rule or `Progress`,
    /// which stands for all liveness checks.
    pub fn fail_as_stalled(&self, rule: Rule, detail: String) -> Verdict {
        if self.skipped_rules.contains(&Rule::Progress) {
            return Ok(());
        }
        self.fail_unless_allowed(rule, detail)
            .map_err(mark_as_liveness)
    }

    /// Returns a violation of `rule`, unless `--allow` skips it.
    fn fail_unless_allowed(&self, rule: Rule, detail: String) -> Verdict {
        if self.skipped_rules.contains(&rule) {
            return Ok(());
        }
        Err(Failure::Rule(Violation {
            rule,
            detail,
            liveness: false,
            cause: None,
            lesson: None,
        }))
    }

    /// Records behavior that is a violation only under `--strict`. The first example is kept.
    fn record_advisory(&mut self, advisory: Advisory, example: String) -> Verdict {
        if self.strict {
            let detail = format!(
                "{example}\n{}\nThis fails only with --strict.",
                advisory.explanation()
            );
            return self.fail_unless_allowed(advisory.rule(), detail);
        }
        if !self.skipped_rules.contains(&advisory.rule()) {
            self.advisories.entry(advisory).or_insert(example);
        }
        Ok(())
    }

    pub fn into_advisories(self) -> Advisories {
        self.advisories
    }

    fn majority(&self) -> usize {
        self.node_count / 2 + 1
    }
}

/// Marks a violation as the result of a whole run, so that it is not shrunk to a single step.
fn mark_as_liveness(mut failure: Failure) -> Failure {
    if let Failure::Rule(violation) = &mut failure {
        violation.liveness = true;
    }
    failure
}
