//! The stage's headline: the worst thing that is known of a real cluster, and its remedy.

use super::text::Takeover;
use super::{Condition, State, Status};
use crate::base::text::t;
use crate::base::units::{format_duration, grouped};
use crate::model::narration::node_list;
use raftwerk_wire::client::health::Severity;

pub struct Headline {
    pub title: String,
    pub detail: String,
    /// What to do about a fault. Empty if there is none.
    pub remedy: String,
}

/// What the page knows besides a [`State`].
#[derive(Default)]
pub struct Circumstances {
    pub takeover: Option<Takeover>,
    pub has_supervisor: bool,
    /// Without them, the headline promises nothing about writes.
    pub metrics: Option<Metrics>,
}

/// What the server's current metrics add to the nodes' reports.
pub struct Metrics {
    /// The worst problem that the state does not show.
    pub problem: Option<Problem>,
    /// The name of the Raft group on the stage, if the cluster has several.
    pub group: Option<String>,
    pub writes_per_second: u64,
}

pub struct Problem {
    pub severity: Severity,
    pub sentence: String,
    /// The nodes that the sentence calls unreachable.
    pub unreachable: Vec<u64>,
    pub remedy: String,
}

impl State {
    #[must_use]
    pub fn headline(&self, circumstances: &Circumstances) -> Headline {
        let sentences =
            |faults: Vec<String>| Vec::from_iter(faults.into_iter().map(|fault| fault + "."));
        let mut details = sentences(self.faults());
        let mut remedy = self.remedy(circumstances.has_supervisor);
        let metrics = circumstances.metrics.as_ref();
        let problem = metrics.and_then(|metrics| metrics.problem.as_ref());
        let unreported = node_list(&self.nodes(Condition::NoContact));
        let no_contact = t!("state.no_contact_with", nodes = unreported);
        let status = self.status();
        let title = match status {
            Status::NoContact if self.members.is_empty() => t!("health.connecting").to_string(),
            Status::NoContact => {
                details.clear();
                remedy = t!("remedy.no_contact").to_string();
                t!("state.no_contact").to_string()
            }
            Status::NoLeader => {
                details.push(t!("state.awaits_election").to_string());
                t!("health.no_leader").to_string()
            }
            Status::NoMajority => {
                let count = -self.margin(|id| self.may_run(id));
                details = vec![if self.cuts.is_empty() {
                    t!("state.needs_voters", count)
                } else {
                    t!("state.writes_fail").to_string()
                }];
                t!("state.no_majority", faults = self.faults().join(", "))
            }
            Status::NoMajorityHere => {
                let ids = self.members.iter().map(|member| member.id);
                let missing = Vec::from_iter(ids.filter(|id| !self.may_run(*id)));
                let witnesses = self.nodes(Condition::Up);
                details.clear();
                remedy = t!("remedy.no_majority_here", count = missing.len());
                t!(
                    "state.no_majority_here",
                    witnesses = node_list(&witnesses),
                    count = witnesses.len(),
                    nodes = node_list(&missing)
                )
            }
            _ if let Some(problem) =
                problem.filter(|problem| problem.severity == Severity::Critical) =>
            {
                remedy.clone_from(&problem.remedy);
                details = sentences(self.other_faults(&problem.unreachable));
                problem.sentence.trim_end_matches('.').to_string()
            }
            Status::Unknown => no_contact.clone(),
            Status::Led { leader, term } if !self.is_up(leader) => {
                details.push(t!("state.last_leader", leader, term));
                no_contact.clone()
            }
            Status::Led { leader, term } => {
                let title = match (&self.faults()[..], circumstances.takeover) {
                    ([cause], Some(takeover)) if !self.may_run(takeover.old_leader) => {
                        details.clear();
                        let time = format_duration(takeover.micros);
                        t!("account.took_over_in", cause, leader, time)
                    }
                    ([cause], _) => {
                        details.clear();
                        t!("account.leads", cause, leader, term)
                    }
                    _ => t!("bar.leader", id = leader, term),
                };
                details.extend(
                    metrics
                        .into_iter()
                        .flat_map(|metrics| self.write_details(leader, metrics)),
                );
                if let Some(problem) = problem.filter(|_| remedy.is_empty()) {
                    details.push(problem.sentence.clone());
                    remedy.clone_from(&problem.remedy);
                }
                title
            }
        };
        if !unreported.is_empty() && status != Status::NoContact && title != no_contact {
            details.push(format!("{no_contact}."));
        }
        Headline {
            title,
            detail: details.join(" "),
            remedy,
        }
    }

    /// The write rate, and how many failures the writes survive if that is known.
    fn write_details(&self, leader: u64, metrics: &Metrics) -> Vec<String> {
        let writes = match &metrics.group {
            Some(group) => t!("state.writes_to", group),
            None => t!("state.writes").to_string(),
        };
        // A node that is up may be unable to take over, for example with a full or slow disk.
        let has_problem = metrics.problem.is_some();
        let promise = match self.margin(|id| self.is_up(id) && self.is_linked(leader, id)) {
            _ if has_problem || !self.nodes(Condition::NoContact).is_empty() => None,
            ..=0 => Some(t!("state.no_spare", writes)),
            count => Some(t!("state.spare", writes, count)),
        };
        let count = metrics.writes_per_second;
        let rate = (count > 0).then(|| t!("state.write_rate", rate = grouped(count), count));
        rate.into_iter().chain(promise).collect()
    }

    fn remedy(&self, has_supervisor: bool) -> String {
        let down = self.nodes(Condition::Down);
        let unreachable = self.nodes(Condition::Unreachable);
        if !self.cuts.is_empty() && self.margin(|id| self.may_run(id)) >= 0 {
            t!("remedy.heal").to_string()
        } else if !self.nodes(Condition::Frozen).is_empty() {
            t!("remedy.thaw").to_string()
        } else if !unreachable.is_empty() {
            let mut nodes = [down, unreachable].concat();
            nodes.sort_unstable();
            t!(
                "remedy.unreachable",
                nodes = node_list(&nodes),
                count = nodes.len()
            )
        } else if down.is_empty() {
            String::new()
        } else if has_supervisor {
            t!("remedy.restart").to_string()
        } else {
            t!("remedy.start", nodes = node_list(&down), count = down.len())
        }
    }
}
