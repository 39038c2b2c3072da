//! The Ranges view of the partitioned store: ranges, nodes and placement decisions.
//!
//! It renders a [`RangesView`] from a simulated cluster or from the server. Playback, links, lessons
//! and shortcuts are shared with the rest of the UI (`app/ranges.rs`).
//!
//! | module | purpose |
//! |---|---|
//! | `ring`, `write_animation` | the diagram and its animated writes |
//! | `table`, `lists` | the same information as text, and the controls |
//! | `key_migration` | controls and progress for splits and merges |

mod consequences;
pub mod key_migration;
mod lists;
mod ring;
mod table;
mod write_animation;

pub use consequences::consequences;

use crate::base::text::{self, t};
use crate::model::action::{Action, Selection};
use crate::source::ranges::Scene;
use crate::stage::node::NodeModel;
use raftwerk_core::trace::Role;
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::ranges::{KeyRange, MAIN};
use raftwerk_wire::view::NodeCondition;
use yew::prelude::*;

/// The catalog keys of each diagram symbol's name and meaning.
const LEGEND: &[(&str, &str)] = &[
    ("ranges.ring", "ranges.ring-means"),
    ("ranges.arc", "ranges.arc-means"),
    ("ranges.crown", "ranges.crown-means"),
    ("ranges.dashed", "ranges.dashed-means"),
    ("ranges.striped", "ranges.striped-means"),
    ("ranges.pill", "ranges.pill-means"),
    ("ranges.dots", "ranges.dots-means"),
    ("ranges.arrow", "ranges.arrow-means"),
    ("ranges.colors", "ranges.colors-means"),
];

/// The legend for the help dialog.
pub fn legend() -> Html {
    let entry = |(name, meaning): &(&'static str, &'static str)| html! { <><dt>{ text::get(name) }</dt><dd>{ text::get(meaning) }</dd></> };
    html! { <>{ for LEGEND.iter().map(entry) }</> }
}

/// Which part of the view to render. Lessons show the ring and table in place of the stage and logs.
#[derive(Clone, Copy, PartialEq)]
pub enum Section {
    /// The key space diagram.
    Ring,
    /// The replica placement table.
    Table,
    /// Both, with controls and decisions.
    All,
}

/// Props of [`Ranges`].
#[derive(Properties, PartialEq)]
pub struct RangesProps {
    /// The cluster state.
    pub scene: Scene,
    /// The part of the view to render.
    pub section: Section,
    /// Whether the cluster may be changed.
    pub is_editable: bool,
    /// Reduced motion.
    pub reduced_motion: bool,
    /// The user's current selection.
    pub selection: Selection,
    /// The current language, so that changing it redraws the text.
    pub lang: &'static str,
    /// Receives the user's actions.
    pub dispatch: Callback<Action>,
}

/// A replica's role in its Raft group.
#[derive(Clone, Copy, PartialEq)]
enum ReplicaRole {
    Leader,
    Follower,
    Learner,
    Leaving,
}

impl ReplicaRole {
    fn label(self) -> &'static str {
        match self {
            ReplicaRole::Leader => t!("ranges.role-leader"),
            ReplicaRole::Follower => t!("ranges.role-follower"),
            ReplicaRole::Learner => t!("ranges.role-learner"),
            ReplicaRole::Leaving => t!("ranges.leaving"),
        }
    }

    /// How the stage would draw a replica in this role.
    fn model(self, term: u64) -> NodeModel {
        NodeModel {
            term,
            role: Some(if self == ReplicaRole::Leader {
                Role::Leader
            } else {
                Role::Follower
            }),
            is_learner: self == ReplicaRole::Learner,
            is_non_member: self == ReplicaRole::Leaving,
            ..NodeModel::default()
        }
    }

    fn class(self) -> &'static str {
        match self {
            ReplicaRole::Leader => "is-leader",
            ReplicaRole::Follower => "is-follower",
            ReplicaRole::Learner => "is-learner",
            ReplicaRole::Leaving => "is-leaving",
        }
    }
}

/// The Raft group that owns a key: a range, or `None` for the main group, which holds all other keys.
type Owner<'a> = Option<&'a KeyRange>;

fn owner_name(owner: Owner<'_>) -> &str {
    owner.map_or(MAIN, |range| &range.name)
}

impl Scene {
    /// Names the groups that have no leader, or else counts the ranges.
    fn headline(&self) -> String {
        let ranges = &self.view.map.ranges;
        let owners = ranges.iter().map(Some).chain([None]);
        let leaderless = owners.filter(|owner| self.leader(*owner).is_none());
        let leaderless = Vec::from_iter(leaderless.map(owner_name));
        match ranges.len() {
            _ if !leaderless.is_empty() => {
                t!("ranges.headline-leaderless", names = leaderless.join(", "))
            }
            0 => t!("ranges.headline-main").to_string(),
            count => t!("ranges.headline", count),
        }
    }

    /// The node that leads a group. Ignores a stale report from a node that has crashed.
    fn leader(&self, owner: Owner) -> Option<NodeId> {
        // A range's report comes from its leader, so the report's `replica` is the leader's ID.
        let node = match owner {
            Some(range) => range.node_of(self.view.report(range.group)?.replica),
            None => self.view.leader,
        };
        node.filter(|node| !self.nodes.contains(&(*node, NodeCondition::Crashed)))
    }

    /// The CSS class for the color of a group's term. The main group does not report its term, so
    /// it gets the color of term 0.
    fn color(&self, owner: Owner) -> &'static str {
        crate::base::palette::term_class(self.term(owner).unwrap_or(0))
    }

    fn term(&self, owner: Owner) -> Option<u64> {
        Some(self.view.report(owner?.group)?.term)
    }

    /// The role of a node's replica in a group, if it has one.
    fn replica_role(&self, owner: Owner, node: NodeId) -> Option<ReplicaRole> {
        let (is_voter, is_leaving) = match owner {
            Some(range) => {
                let replica = range.replica_on(node)?;
                let report = self.view.report(range.group);
                // While a range moves between nodes, the new replica is `arriving` and the old one
                // is `leaving`. An arriving replica is a learner until its group reports it as a
                // voter.
                let is_reported_voter =
                    report.is_some_and(|report| report.voters.contains(&replica.id));
                (is_reported_voter || !replica.arriving, replica.leaving)
            }
            // The members of the main group are the nodes themselves, which never move.
            None => {
                let member = self.view.nodes.iter().find(|member| member.id == node)?;
                let is_leaving = false;
                (member.voter, is_leaving)
            }
        };
        Some(match (is_voter, is_leaving) {
            _ if self.leader(owner) == Some(node) => ReplicaRole::Leader,
            (_, true) => ReplicaRole::Leaving,
            (true, _) => ReplicaRole::Follower,
            (false, _) => ReplicaRole::Learner,
        })
    }

    /// Whether a node is running and reachable, even if it has not joined yet.
    fn is_reachable(&self, node: NodeId) -> bool {
        let is_running = |(id, condition): &(NodeId, NodeCondition)| match condition {
            // A live cluster reports only each node's health, not its condition.
            NodeCondition::Unknown => *id == node && self.view.health(node).is_alive(),
            condition => *id == node && *condition == NodeCondition::Up,
        };
        self.nodes.iter().any(is_running) && !self.cut_off.contains(&node)
    }
}

impl RangesProps {
    fn click(&self, action: Action) -> Callback<MouseEvent> {
        self.dispatch.reform(move |_| action.clone())
    }

    fn button(&self, id: &str, label: &str, action: Action) -> Html {
        html! { <button id={id.to_string()} onclick={self.click(action)}>{ label }</button> }
    }
}

/// The Ranges view.
#[function_component]
pub fn Ranges(props: &RangesProps) -> Html {
    // The button that opened this view may be gone, along with the playground. Focus the view.
    use_effect_with(props.section, |section| {
        if *section == Section::All {
            crate::base::browser::focus("#ranges");
        }
    });
    match props.section {
        Section::Ring => html! { <div id="ranges" class="ranges">{ props.ring() }</div> },
        Section::Table => html! { <div class="ranges placed">{ props.table() }</div> },
        Section::All => html! {
            <main id="ranges" class="ranges" tabindex="-1">
                <div class="ring-card">
                    <h2>{ props.scene.headline() }</h2>
                    <p class="soft">{ t!("ranges.headline-detail") }</p>
                    { props.ring() }
                </div>
                <section>
                    { props.actions() }{ props.table() }
                    { props.forms() }{ props.nodes() }
                </section>
                { props.decisions() }
            </main>
        },
    }
}
