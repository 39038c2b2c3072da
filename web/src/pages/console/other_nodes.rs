//! Continues on another node's console when the node that serves this one dies.
//!
//! Each node is its own origin with its own login, so the page cannot read another node's data. It can
//! only navigate there, which discards the last known state. It therefore does so by itself only if no
//! login is needed and the other node responds to this browser. Links are always offered.

use super::console_url;
use crate::base::text::t;
use crate::source::live::health_log::NODE_UNREACHABLE;
use crate::source::live::http::responds;
use crate::source::live::stats::{CachedStats, MemberAddress};
use raftwerk_wire::client::health::HealthProblem;
use raftwerk_wire::ids::NodeId;
use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;
use yew::platform::time::sleep;
use yew::prelude::*;

/// How long the user has to cancel the switch, and the lost node to come back.
const COUNTDOWN_SECONDS: u32 = 5;
/// The pause between two searches for a node that responds.
const SEARCH_INTERVAL: Duration = Duration::from_secs(3);

/// Another node and the URL of its console.
#[derive(Clone, PartialEq)]
struct OtherNode {
    id: u64,
    url: String,
}

impl OtherNode {
    fn all_except(lost_node: u64, cached: &CachedStats) -> Vec<OtherNode> {
        let nodes = cached.info.members.iter();
        let other = |node: &MemberAddress| {
            let url = console_url(&node.url)?.trim_end_matches('/').to_string();
            Some(OtherNode { id: node.id, url })
        };
        nodes
            .filter(|node| node.id != lost_node)
            .filter_map(other)
            .collect()
    }

    /// Whether this browser reaches the node. The page's content security policy allows only this route.
    async fn responds(&self) -> bool {
        responds(&format!("{}/livez", self.url)).await
    }

    /// Opens the current tab of the console on this node.
    fn open(&self) -> Option<()> {
        let location = web_sys::window()?.location();
        let query = location.search().ok()?;
        location.assign(&format!("{}/{query}", self.url)).ok()
    }
}

/// Links to the consoles of the nodes that `lost_node` last reached.
pub fn other_consoles(cached: &CachedStats, lost_node: u64) -> Option<Html> {
    let problems = cached
        .stats
        .as_ref()
        .map_or(&[][..], |metrics| &metrics.problems);
    let nodes = without_unresponsive(OtherNode::all_except(lost_node, cached), problems);
    let link = |node: &OtherNode| {
        html! { <a href={node.url.clone()}>{ t!("console.open_other_node", node = cached.health_log.names.label(node.id)) }</a> }
    };
    (!nodes.is_empty())
        .then(|| html! { <span id="other-consoles">{ for nodes.iter().map(link) }</span> })
}

/// Drops the nodes that were reported as unresponsive. If that is all of them, they are kept, because
/// the reporting node may have been the one that was cut off.
fn without_unresponsive(mut nodes: Vec<OtherNode>, problems: &[HealthProblem]) -> Vec<OtherNode> {
    let responded = |node: &OtherNode| {
        let mut problems = problems.iter();
        !problems.any(|problem| {
            problem.kind == NODE_UNREACHABLE && problem.node == Some(NodeId(node.id))
        })
    };
    if nodes.iter().any(responded) {
        nodes.retain(responded);
    }
    nodes
}

/// Switches to a node other than `lost_node` after a countdown, unless the cluster requires a login.
pub fn automatic_switch(cached: &CachedStats, lost_node: u64) -> Option<Html> {
    let requires_login = cached.stats.as_ref()?.users_enabled;
    (!requires_login)
        .then(|| html! { <AutomaticSwitch nodes={OtherNode::all_except(lost_node, cached)} /> })
}

#[derive(Properties, PartialEq)]
struct AutomaticSwitchProps {
    nodes: Vec<OtherNode>,
}

/// The countdown and its cancel button. It is removed, and so stops, when the lost node comes back.
#[function_component]
fn AutomaticSwitch(props: &AutomaticSwitchProps) -> Html {
    let target = use_state_eq(|| None::<u64>);
    let is_cancelled = use_state_eq(|| false);
    let on_target = target.setter();
    use_effect_with(
        (props.nodes.clone(), *is_cancelled),
        |(nodes, is_cancelled)| {
            let is_stopped = Rc::new(Cell::new(*is_cancelled));
            wasm_bindgen_futures::spawn_local(switch(nodes.clone(), is_stopped.clone(), on_target));
            move || is_stopped.set(true)
        },
    );
    let Some(node) = target.filter(|_| !*is_cancelled) else {
        return html! {};
    };
    html! {
        <span id="automatic-switch">
            { t!("console.switching", node, seconds = COUNTDOWN_SECONDS) }
            <button id="stay" onclick={move |_| is_cancelled.set(true)}>{ t!("console.stay") }</button>
        </span>
    }
}

/// Opens the first node that responds both before and after the countdown.
async fn switch(
    nodes: Vec<OtherNode>,
    is_stopped: Rc<Cell<bool>>,
    on_target: UseStateSetter<Option<u64>>,
) {
    while !is_stopped.get() {
        for node in &nodes {
            if is_stopped.get() || !node.responds().await {
                continue;
            }
            on_target.set(Some(node.id));
            sleep(Duration::from_secs(COUNTDOWN_SECONDS.into())).await;
            if node.responds().await && !is_stopped.get() {
                node.open();
                return;
            }
            on_target.set(None);
        }
        sleep(SEARCH_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_wire::client::health::Severity::Degraded;

    #[test]
    fn unresponsive_nodes_are_offered_only_if_no_other_is_left() {
        let offered = |unresponsive: &[u64]| {
            let nodes = [2, 3].map(|id| OtherNode {
                id,
                url: String::new(),
            });
            let problem = |id: &u64| Degraded.problem(NODE_UNREACHABLE, "", "").on(NodeId(*id));
            let problems = Vec::from_iter(unresponsive.iter().map(problem));
            let nodes = without_unresponsive(nodes.to_vec(), &problems);
            Vec::from_iter(nodes.iter().map(|node| node.id))
        };
        assert_eq!(offered(&[]), [2, 3]);
        assert_eq!(offered(&[3]), [2]);
        assert_eq!(offered(&[2, 3]), [2, 3]);
    }
}
