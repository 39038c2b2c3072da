//! The props and formatting helpers that all panels share.
//!
//! Panels display what the core, the simulator or a live node reported, and compute no protocol
//! state. They emit [`Action`]s, which only the app performs.

use crate::base::handle::Handle;
use crate::base::text::t;
use crate::base::units::format_coarse;
use crate::model::action::{Action, FaultSupport, Selection};
use crate::model::cluster::Capabilities;
use crate::model::display::DisplayOptions;
use crate::panels::kv_panel::Draft;
use raftwerk_sim::TimelineMarker;
use raftwerk_wire::view::{ClusterView, EventView, NodeCard};
use std::rc::Rc;
use yew::prelude::*;

/// Props of every panel.
#[derive(Clone, Properties)]
pub struct PanelProps {
    /// The displayed cluster state.
    pub view: Rc<ClusterView>,
    /// Recent events, oldest first.
    #[prop_or_default]
    pub events: Rc<Vec<EventView>>,
    /// Recently injected or healed faults, oldest first.
    #[prop_or_default]
    pub faults: Rc<Vec<TimelineMarker>>,
    #[prop_or_default]
    pub selection: Selection,
    /// What the displayed cluster supports.
    pub caps: Capabilities,
    /// Whether changes to the live cluster are unlocked.
    #[prop_or_default]
    pub unlocked: bool,
    /// The faults that the cluster supports.
    pub supported: FaultSupport,
    /// Whether a live cluster is shown at an earlier time.
    #[prop_or_default]
    pub past: bool,
    /// Whether the user prefers reduced motion.
    #[prop_or_default]
    pub reduced_motion: bool,
    /// Whether the panel is enlarged for a presentation.
    #[prop_or_default]
    pub large: bool,
    /// Display options for the logs.
    #[prop_or_default]
    pub display: DisplayOptions,
    /// Looks up events that are too old for `events`.
    #[prop_or_default]
    pub lookup: Option<Callback<u64, Option<EventView>>>,
    /// The node names from a figure in the paper, indexed by node ID minus one.
    #[prop_or_default]
    pub names: Rc<Vec<String>>,
    /// The contents of the Clients form.
    #[prop_or_default]
    pub draft: Handle<Draft>,
    /// The expanded run controls. They stay expanded across changes of the selection.
    #[prop_or_default]
    pub open_sections: Handle<Vec<&'static str>>,
    /// Receives the user's actions.
    pub dispatch: Callback<Action>,
}

/// Views are compared by identity, because each new view is a new allocation. Callbacks are not
/// compared, because all of an app's callbacks are equivalent.
impl PartialEq for PanelProps {
    fn eq(&self, other: &PanelProps) -> bool {
        Rc::ptr_eq(&self.view, &other.view)
            && Rc::ptr_eq(&self.events, &other.events)
            && self.selection == other.selection
            && self.caps == other.caps
            && self.supported == other.supported
            && (self.unlocked, self.past) == (other.unlocked, other.past)
            && self.reduced_motion == other.reduced_motion
            && self.large == other.large
            && self.display == other.display
    }
}

impl PanelProps {
    /// The options of a dropdown that selects a node. The first has an empty value and the label `none`.
    #[must_use]
    pub fn node_options(&self, none: &str) -> Vec<(String, String)> {
        let nodes = self.view.nodes.iter();
        let nodes = nodes.map(|card| (card.id.to_string(), format!("S{}", card.id)));
        let first = (String::new(), none.to_string());
        [first].into_iter().chain(nodes).collect()
    }

    /// Finds a node by ID.
    #[must_use]
    pub fn card(&self, id: u64) -> Option<&NodeCard> {
        self.view.nodes.iter().find(|card| card.id == id)
    }

    /// Why the live cluster cannot be changed right now, if it cannot.
    #[must_use]
    pub fn lock(&self) -> Option<&'static str> {
        self.caps.lock_reason(self.unlocked, self.past)
    }

    /// Finds an event by ID.
    #[must_use]
    pub fn event(&self, id: u64) -> Option<EventView> {
        let known = self.events.iter().find(|event| event.id == id).cloned();
        known.or_else(|| self.lookup.as_ref().and_then(|lookup| lookup.emit(id)))
    }

    /// A click handler that emits `action`.
    #[must_use]
    pub fn on_click(&self, action: Action) -> Callback<MouseEvent> {
        let dispatch = self.dispatch.clone();
        Callback::from(move |_| dispatch.emit(action.clone()))
    }
}

/// Describes the age of a live node's last report.
#[must_use]
pub fn report_age(card: &NodeCard) -> String {
    if card.view.is_some() {
        match card.age {
            0..=crate::source::live::STALE_AFTER => t!("live.reported_now").to_string(),
            age => t!("live.last_report", time = format_coarse(age)),
        }
    } else {
        t!("live.no_report_yet").to_string()
    }
}

/// A node's name, or a dash.
#[must_use]
pub fn node_or_dash(node: Option<u64>) -> String {
    node.map_or_else(|| "\u{2013}".to_string(), |node| format!("S{node}"))
}

/// A button that selects a node.
pub fn node_link(props: &PanelProps, node: u64) -> Html {
    let onclick = props.on_click(Action::Select(Selection::Node(node)));
    html! { <button class="link" {onclick}>{ format!("S{node}") }</button> }
}

/// A button that selects a client.
pub fn client_link(props: &PanelProps, client: u64) -> Html {
    let onclick = props.on_click(Action::Select(Selection::Client(client)));
    html! { <button class="link" {onclick}>{ format!("{} {client}", t!("client.name")) }</button> }
}
