//! The wording of states and episodes. Each [`Condition`] has one name.

use super::episodes::{Change, Episode, Outcome};
use super::{Condition, Journal, Member, State};
use crate::base::text::t;
use crate::base::units::{format_coarse, format_duration};
use crate::model::names::MemberNames;
use crate::model::narration::{join, node_list};
use raftwerk_wire::observe::Chaos;
use std::collections::BTreeMap;

/// The measured failover that began the current term.
#[derive(Clone, Copy)]
pub struct Takeover {
    pub old_leader: u64,
    pub micros: u64,
    /// The election's position on the timeline.
    pub position: u64,
}

/// What the stage shows of a real node, besides its own report.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeLabel {
    pub address: Option<String>,
    /// Replaces its role, in a short and a long form.
    pub status: Option<(&'static str, String)>,
    /// Only one node does, whatever the older reports of others claim.
    pub leads: bool,
}

impl State {
    /// Clauses such as "S1 and S3 are down".
    #[must_use]
    pub fn faults(&self) -> Vec<String> {
        self.other_faults(&[])
    }

    /// The [`faults`](Self::faults), for a reader who knows that these nodes are unreachable.
    pub(super) fn other_faults(&self, known_unreachable: &[u64]) -> Vec<String> {
        let mut unreachable = self.nodes(Condition::Unreachable);
        unreachable.retain(|node| !known_unreachable.contains(node));
        let clause = |nodes: Vec<u64>, text: fn(String, usize) -> String| {
            (!nodes.is_empty()).then(|| text(node_list(&nodes), nodes.len()))
        };
        let cut_off = clause(self.cut_off(), |nodes, count| {
            t!("state.cut_off", nodes, count)
        });
        let clauses = [
            clause(self.nodes(Condition::Down), |nodes, count| {
                t!("state.down", nodes, count)
            }),
            clause(unreachable, |nodes, count| {
                t!("state.unreachable", nodes, count)
            }),
            clause(self.nodes(Condition::Frozen), |nodes, count| {
                t!("state.frozen", nodes, count)
            }),
            cut_off.or_else(|| {
                self.cuts
                    .first()
                    .map(|(from, to)| t!("state.link_cut", from, to))
            }),
        ];
        clauses.into_iter().flatten().collect()
    }
}

impl Journal {
    /// The members' labels at `moment`, without their addresses.
    #[must_use]
    pub fn labels(&self, moment: u64) -> BTreeMap<u64, NodeLabel> {
        let (_, state) = self.at(moment);
        let leader = state.leader();
        let plain = |name: &'static str| Some((name, name.to_string()));
        let label = |member: &Member| {
            let id = member.id;
            let timed = |name| match self.downtime(id, moment) {
                Some(micros) => Some((name, t!("state.for", name, time = format_coarse(micros)))),
                None => plain(name),
            };
            let leads = leader == Some(id);
            let status = match member.condition {
                Condition::Down => timed(t!("console.down")),
                Condition::Unreachable => timed(t!("state.label_unreachable")),
                Condition::Frozen => timed(t!("node.frozen")),
                Condition::NoContact => plain(t!("node.no_contact")),
                _ if state.cut_off().contains(&id) => plain(t!("state.label_cut_off")),
                _ if !state.may_have_majority(id) => {
                    Some((t!("state.waiting"), t!("state.waiting_long").to_string()))
                }
                _ if member.leader == Some(id) && !leads => plain(t!("node.old_leader")),
                Condition::Up => None,
            };
            (
                id,
                NodeLabel {
                    address: None,
                    status,
                    leads,
                },
            )
        };
        state.members.iter().map(label).collect()
    }
}

impl Episode {
    /// Its label on the timeline.
    #[must_use]
    pub fn caption(&self) -> String {
        let name = match self.change {
            Change::Down => t!("console.down"),
            Change::Unreachable => t!("state.label_unreachable"),
            Change::Frozen => t!("node.frozen"),
            Change::Back => t!("account.back_short"),
            Change::Cut if self.nodes.is_empty() => t!("account.cut_short"),
            Change::Cut => t!("state.label_cut_off"),
            Change::Restored | Change::Healed => t!("timeline.heal"),
            Change::LostContact => t!("node.no_contact"),
            Change::RegainedContact => t!("account.contact_short"),
            Change::Elected => t!("timeline.election"),
        };
        let nodes = Vec::from_iter(self.nodes.iter().map(|id| format!("S{id}")));
        format!("{} {name}", nodes.join(", ")).trim().to_string()
    }

    /// Its row in the feed. `requested` are this page's faults, and `failover` is the measured time.
    #[must_use]
    pub fn sentence(
        &self,
        names: &MemberNames,
        requested: &[(u64, Chaos)],
        failover: Option<u64>,
    ) -> String {
        let nodes = join(self.nodes.iter().map(|id| names.label(*id)).collect());
        let count = self.nodes.len();
        let mut cause = match (self.change, self.is_own(requested)) {
            (Change::Down, true) => t!("account.you_crashed", nodes),
            (Change::Down, false) => t!("account.down", nodes, count),
            (Change::Unreachable, _) => t!("account.unreachable", nodes),
            (Change::Frozen, true) => t!("account.you_froze", nodes),
            (Change::Frozen, false) => t!("account.frozen", nodes, count),
            (Change::Back, true) => t!("account.you_brought_back", nodes),
            (Change::Back, false) => t!("account.back", nodes),
            (Change::Cut, true) if count == 0 => t!("account.you_cut").to_string(),
            (Change::Cut, false) if count == 0 => t!("account.cut").to_string(),
            (Change::Cut, true) => t!("account.you_cut_off", nodes),
            (Change::Cut, false) => t!("account.cut_off", nodes, count),
            (Change::Restored, true) => t!("account.you_restored").to_string(),
            (Change::Restored, false) => t!("account.restored").to_string(),
            (Change::Healed, true) => t!("account.you_healed").to_string(),
            (Change::Healed, false) => t!("account.healed").to_string(),
            (Change::LostContact, _) => t!("account.lost_contact").to_string(),
            (Change::RegainedContact, _) => t!("account.contact").to_string(),
            (Change::Elected, _) => t!("account.elected").to_string(),
        };
        if let Some(length) = self.length {
            cause = t!("account.after", cause, time = format_coarse(length));
        }
        let text = match (self.outcome, failover.map(format_duration)) {
            (Some(Outcome::TookOver { leader, .. }), Some(time)) => {
                t!("account.took_over_in", cause, leader, time)
            }
            (Some(Outcome::TookOver { leader, term }), None) => {
                t!("account.took_over", cause, leader, term)
            }
            (Some(Outcome::Leads { leader, term }), _) => t!("account.leads", cause, leader, term),
            (Some(Outcome::LostMajority), _) => t!("account.lost_majority", cause),
            (Some(Outcome::LostMajorityHere), _) => t!("account.lost_majority_here", cause),
            (None, _) => cause,
        };
        text + "."
    }
}
