//! Links to the other nodes' consoles, for a page that cannot reach them itself.
//!
//! They open in a new tab. If the user accepts a node's certificate there, this page continues too.

use super::console_url;
use crate::base::text::t;
use crate::source::live::health_log::NODE_UNREACHABLE;
use crate::source::live::stats::{CachedStats, MemberAddress};
use raftwerk_wire::client::health::HealthProblem;
use raftwerk_wire::ids::NodeId;
use yew::prelude::*;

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
}

/// Links to the consoles of the nodes that `lost_node` last reached.
pub fn other_consoles(cached: &CachedStats, lost_node: u64) -> Option<Html> {
    let problems = cached
        .stats
        .as_ref()
        .map_or(&[][..], |metrics| &metrics.problems);
    let nodes = without_unresponsive(OtherNode::all_except(lost_node, cached), problems);
    let link = |node: &OtherNode| {
        html! { <a href={node.url.clone()} target="_blank" rel="noopener">{ t!("console.open_other_node", node = cached.health_log.names.label(node.id)) }</a> }
    };
    (!nodes.is_empty()).then(|| {
        html! { <>
            if nodes.iter().any(|node| node.url.starts_with("https:")) { { " " }{ t!("connection.accept_certificate") } }
            <span id="other-consoles">{ for nodes.iter().map(link) }</span>
        </> }
    })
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
