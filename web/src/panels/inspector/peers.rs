//! A leader's replication progress per peer, and in Live mode, what leaders report about a node.

use crate::base::text::t;
use crate::base::units::{format_coarse, format_duration};
use crate::panels::panel::{PanelProps, node_link};
use raftwerk_core::trace::{Pace, Role};
use raftwerk_wire::view::{NodeCondition, NodeView, PeerView};
use yew::prelude::*;

/// The name of a peer's replication mode, which the core calls its pace.
fn pace_name(pace: Pace) -> &'static str {
    match pace {
        Pace::Probe => t!("inspector.probe"),
        Pace::Replicate => t!("inspector.replicate"),
        Pace::Snapshot => t!("inspector.snapshot"),
    }
}

/// A leader's table of nextIndex, matchIndex and last contact for each peer.
pub fn table(props: &PanelProps, view: &NodeView) -> Html {
    let row = |peer: &PeerView| {
        // For a live leader, measure up to the time of its report (`view.clock`), so that an old
        // report does not make its peers look silent.
        let last_contact = match peer.last_contact {
            None => t!("inspector.not_yet").to_string(),
            Some(at) if props.caps.is_live() => format_duration(view.clock.saturating_sub(at)),
            Some(at) => format_duration(props.view.now.saturating_sub(at)),
        };
        let count = peer.in_flight;
        let in_flight = if peer.full {
            t!("inspector.window_full", count)
        } else {
            count.to_string()
        };
        html! {
            <tr key={peer.id}>
                <th scope="row">{ node_link(props, peer.id) }</th>
                <td>{ peer.next }</td><td>{ peer.matched }</td>
                <td>{ pace_name(peer.pace) }</td><td>{ in_flight }</td><td>{ last_contact }</td>
            </tr>
        }
    };
    html! {
        <div class="peers">
            <h3>{ t!("inspector.replication", node = view.id) }</h3>
            <div class="scroll">
                <table>
                    <thead><tr>
                        <th scope="col">{ t!("inspector.peer") }</th>
                        <th scope="col" title={t!("inspector.next_index_send")}>{ "next" }<wbr />{ "Index" }</th>
                        <th scope="col" title={t!("inspector.match_index")}>{ "match" }<wbr />{ "Index" }</th>
                        <th scope="col">{ t!("inspector.mode") }</th>
                        <th scope="col" title={t!("inspector.appendentries_flight")}>{ t!("inspector.flight") }</th>
                        <th scope="col" title={t!("inspector.time_since_last_response")}>{ t!("inspector.seen") }</th>
                    </tr></thead>
                    <tbody>{ for view.peers.iter().map(row) }</tbody>
                </table>
            </div>
        </div>
    }
}

/// What leaders report about a node. It is shown separately from the node's own report.
pub fn leader_reports(props: &PanelProps, id: u64) -> Html {
    let reported = props.view.nodes.iter().filter_map(|card| {
        let view = card.view.as_ref()?;
        let peer = view.peers.iter().find(|peer| peer.id == id)?;
        let leads = view.role == Role::Leader && card.condition != NodeCondition::Crashed;
        leads.then_some((card, view.term, peer))
    });
    let line = |(card, term, peer): (&raftwerk_wire::view::NodeCard, u64, &PeerView)| {
        let last_contact = peer.last_contact.map_or_else(
            || t!("inspector.never_seen").to_string(),
            |at| {
                t!(
                    "inspector.last_contact_ago",
                    time = format_coarse(props.view.now.saturating_sub(at))
                )
            },
        );
        html! {
            <li key={card.id}>
                { t!("inspector.leader_report", node = card.id, term, matched = peer.matched, next = peer.next, heard = last_contact) }{ " " }
                <span class="source">{ t!("inspector.ago", time = format_coarse(card.age)) }</span>
            </li>
        }
    };
    let lines: Vec<Html> = reported.map(line).collect();
    if lines.is_empty() {
        return html! {};
    }
    html! {
        <div class="hearsay">
            <h3>{ t!("inspector.leader_reports_about", id) }</h3>
            <ul>{ lines }</ul>
        </div>
    }
}
