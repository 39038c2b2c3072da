//! The partitioned store on one screen: ranges, nodes, and the decisions that place the one on the other.
//!
//! It is drawn from a [`RangesView`], which comes from a simulated cluster or from the server. Time,
//! links, lessons and keys are those of the rest of the page (`app/ranges.rs`).
//!
//! | file | is |
//! |---|---|
//! | `ring`, `trips` | the picture, and the writes that travel in it |
//! | `table`, `lists` | the same in words, and the controls |
//! | `hand_over` | splitting and merging: the controls, and the progress |
//! | `moment`, `run`, `track`, `link` | the simulated cluster at one tick, over time, at a glance, in an address |
//! | `remote`, `source` | the ranges of a live cluster, and what holds both |
//! | `script`, `words` | the lessons, and sentences in the reader's language |

mod consequences;
mod hand_over;
mod link;
mod lists;
mod moment;
mod remote;
mod ring;
mod run;
mod script;
mod source;
mod table;
mod track;
mod trips;
mod words;

pub use consequences::consequences;
pub use link::{IN_ADDRESS, Link};
pub use remote::{Remote, change};
pub use run::Run;
pub use script::{LESSONS, lesson_named};
pub use source::Source;
pub use words::{sentence, with_names};

use crate::action::{Action, Selection};
use crate::lessons::words::{Words, translate};
use moment::Write;
use raftwerk_wire::figures::RangeFigures;
use raftwerk_wire::ranges::{KeyRange, MAIN, RangesView};
use raftwerk_wire::view::NodeCondition;
use std::rc::Rc;
use yew::prelude::*;

/// What each sign in the picture means.
const SIGNS: &[(&str, &str)] = &[
    (
        "Ring",
        "all keys in order; each arc is a range, and the pale rest belongs to main",
    ),
    (
        "Arc on a node",
        "it holds a replica of the range in that direction",
    ),
    ("Gold arc, crown", "this replica leads its range"),
    (
        "Dashed",
        "a replica that has no vote yet, or that is leaving",
    ),
    ("Striped arc", "its keys are being handed to another range"),
    (
        "Violet pill",
        "a write on its way to its letter and to the leader, drawn slower than it is",
    ),
    (
        "Violet dots",
        "the copies of a write, on their way to the followers",
    ),
    ("Arrow", "a replica moves from one node to another"),
    (
        "Other colours",
        "the term of main, in the timeline; ranges have no colours",
    ),
];

/// The signs, for the help.
pub fn signs() -> Html {
    let sign = |(name, what): &(&str, &str)| html! { <><dt>{ *name }</dt><dd>{ *what }</dd></> };
    html! { <>{ for SIGNS.iter().map(sign) }</> }
}

/// What the screen shows of a cluster.
#[derive(Clone, Default, PartialEq)]
pub struct Scene {
    view: Rc<RangesView>,
    /// The nodes. Only the simulator knows whether one runs.
    nodes: Vec<(u64, NodeCondition)>,
    cut_off: Vec<u64>,
    writes: Vec<Write>,
    /// How long it is until the writes are somewhere else (milliseconds); 0 while time stands still.
    pace: u32,
    /// How the cluster is, or why it cannot be shown.
    status: String,
    is_live: bool,
    /// Size and rate of each range, where a server measures them.
    figures: Vec<RangeFigures>,
}

/// A figure draws ring and table in the places of stage and logs; the workbench has more.
#[derive(Clone, Copy, PartialEq)]
pub enum Portion {
    /// The picture.
    Ring,
    /// Which node holds what.
    Table,
    /// Both, with controls and decisions.
    All,
}

/// Props of [`Ranges`].
#[derive(Properties, PartialEq)]
pub struct Board {
    /// What to show.
    pub scene: Scene,
    /// How much of it.
    pub portion: Portion,
    /// Whether the cluster may be changed.
    pub is_open: bool,
    /// Reduced motion.
    pub calm: bool,
    /// What is selected.
    pub selection: Selection,
    /// The language.
    pub words: &'static Words,
    /// What to do.
    pub act: Callback<Action>,
}

/// What a replica does.
#[derive(Clone, Copy, PartialEq)]
enum Part {
    Leads,
    Follows,
    Learns,
    Leaves,
}

impl Part {
    /// The word in each language. The English one is also its class.
    fn word(self) -> [&'static str; 2] {
        match self {
            Part::Leads => ["leader", "Leader"],
            Part::Follows => ["follower", "Follower"],
            Part::Learns => ["learner", "Lernender"],
            Part::Leaves => ["leaving", "zieht aus"],
        }
    }
}

/// A range, or `main`.
type Owner<'a> = Option<&'a KeyRange>;

fn name_of(owner: Owner<'_>) -> &str {
    owner.map_or(MAIN, |range| &range.name)
}

impl Scene {
    /// The last decision.
    #[must_use]
    pub fn newest(&self) -> Option<String> {
        self.view.map.decisions.last().cloned()
    }

    /// The node that leads a group. A report outlives its leader by a moment.
    fn leader(&self, owner: Owner) -> Option<u64> {
        let node = match owner {
            Some(range) => range.node_of(self.view.report(range.group)?.replica),
            None => self.view.leader,
        };
        node.filter(|node| !self.nodes.contains(&(*node, NodeCondition::Crashed)))
    }

    /// What a node does in a group, if it is in it.
    fn part(&self, owner: Owner, node: u64) -> Option<Part> {
        let (votes, leaves) = match owner {
            Some(range) => {
                let replica = range.on(node)?;
                let report = self.view.report(range.group);
                let votes = report.is_some_and(|report| report.voters.contains(&replica.id));
                (votes || !replica.arriving, replica.leaving)
            }
            None => (
                self.view.nodes.iter().find(|it| it.id == node)?.voter,
                false,
            ),
        };
        Some(match (votes, leaves) {
            _ if self.leader(owner) == Some(node) => Part::Leads,
            (_, true) => Part::Leaves,
            (true, _) => Part::Follows,
            (false, _) => Part::Learns,
        })
    }

    /// Whether a node runs and is heard. One that is about to join counts.
    fn answers(&self, node: u64) -> bool {
        let runs = |(id, condition): &(u64, NodeCondition)| match condition {
            NodeCondition::Unknown => *id == node && self.view.health(node).is_alive(),
            condition => *id == node && *condition == NodeCondition::Up,
        };
        self.nodes.iter().any(runs) && !self.cut_off.contains(&node)
    }
}

impl Board {
    fn click(&self, action: Action) -> Callback<MouseEvent> {
        self.act.reform(move |_| action.clone())
    }

    fn button(&self, id: &str, label: &str, action: Action) -> Html {
        html! { <button id={id.to_string()} onclick={self.click(action)}>{ label }</button> }
    }
}

/// The screen.
#[function_component]
pub fn Ranges(board: &Board) -> Html {
    // The button that had the focus may be gone with the stage.
    use_effect_with(board.portion, |portion| {
        if *portion == Portion::All {
            crate::app::focus("#ranges");
        }
    });
    match board.portion {
        Portion::Ring => html! { <div id="ranges" class="ranges">{ board.ring() }</div> },
        Portion::Table => html! { <div class="ranges placed">{ board.table() }</div> },
        Portion::All => html! {
            <main id="ranges" class="ranges" tabindex="-1">
                { board.ring() }
                <section>
                    { translate(board.actions()) }{ board.table() }
                    { translate(board.forms()) }{ translate(board.nodes()) }
                </section>
                { translate(board.decisions()) }
            </main>
        },
    }
}
