//! The drawing: islands, links, nodes and clients.

use super::clients::{ClientModel, Clients};
use super::geometry::{Rect, Slot};
use super::islands::Islands;
use super::links::{self, Links};
use super::node::{Node, NodeModel};
use super::quorums::Quorums;
use super::{Msg, Stage, StageProps, gesture};
use crate::base::text::t;
use crate::model::action::{Action, FaultSupport, Selection};
use crate::model::{membership, nodes};
use raftwerk_core::trace::Role;
use raftwerk_sim::Action as SimAction;
use raftwerk_wire::view::NodeCondition;
use yew::prelude::*;

impl Stage {
    /// Three stacked drawings, so that a moving message repaints neither the links nor the nodes.
    pub(super) fn board(&self, ctx: &Context<Self>) -> Html {
        let props = ctx.props();
        let link = ctx.link();
        let view = &props.view;
        let geometry = &self.geometry;
        let lang = props.display.lang;
        let board = self.board.clone();
        let scale = self.scale;
        let oncontextmenu = link.callback(move |event: MouseEvent| {
            event.prevent_default();
            let at =
                gesture::to_stage_coordinates(&board, scale, event.client_x(), event.client_y());
            Msg::OpenMenu(gesture::target_of(event.target()), at)
        });
        let selected = match props.selection {
            Selection::Link(from, to) => Some((from, to)),
            _ => None,
        };
        let pending_requests = view
            .clients
            .iter()
            .filter_map(|client| Some((client.id, client.current.as_ref()?.node)));
        let non_members = membership::non_members(view);
        // The voter sets of a pending membership change are outlined, except during a partition.
        let mut voter_sets = membership::pending_voter_sets(view);
        let confirmed = membership::confirmed(&voter_sets);
        if !self.islands.is_empty() {
            voter_sets.clear();
        }
        let preview = self.drag_preview(props);
        let nodes = preview
            .slots
            .iter()
            .filter_map(|slot| self.node(props, *slot, &non_members, &confirmed));
        let size = format!("0 0 {:.1} {:.1}", geometry.width, geometry.height);
        html! {
            <div class={classes!("board", self.gesture.lifted_node().map(|_| "dragging"))} ref={&self.board} role="group" aria-label={t!("stage.cluster")}
                onpointerdown={link.callback(Msg::Down)} onpointermove={link.callback(Msg::Move)}
                onpointerup={link.callback(Msg::Up)} onpointercancel={link.callback(|_| Msg::Cancel)}
                ondblclick={link.callback(Msg::DoubleClick)} onkeydown={link.callback(Msg::KeyDown)} {oncontextmenu}>
                <svg viewBox={size.clone()}>
                    <Islands geometry={self.final_geometry.clone()} islands={preview.islands.clone()} joining={preview.joining} {lang} />
                    <g class="drop-preview">{ preview.below.clone() }</g>
                    <Quorums geometry={geometry.clone()} {voter_sets} {lang} />
                    <Links geometry={geometry.clone()} cuts={view.cuts.clone()} clogs={view.clogs.clone()}
                        settings={view.settings.clone()} islands={self.contents.islands.clone()}
                        used={links::used(view, &non_members)} down={links::down(view)} requests={Vec::from_iter(pending_requests)} {selected} {lang} />
                </svg>
                <svg class="flights" viewBox={size.clone()} ref={&self.flights}
                    onpointerover={link.callback(|event| Msg::Hover(event, true))}
                    onpointerout={link.callback(|event| Msg::Hover(event, false))} />
                <svg class="above" viewBox={size}>
                    <g class="nodes">{ for nodes }</g>
                    <path class="lasso" ref={&self.trail} />
                    <g class="drop-preview">{ preview.above.clone() }</g>
                </svg>
            </div>
        }
    }

    /// Renders one node. `confirmed` lists the nodes that have persisted a pending membership
    /// change.
    fn node(
        &self,
        props: &StageProps,
        slot: Slot,
        non_members: &[u64],
        confirmed: &[u64],
    ) -> Option<Html> {
        let id = slot.id;
        let card = props.view.nodes.iter().find(|card| card.id == id)?;
        let mut model = NodeModel::of(
            card,
            &props.view.nodes,
            props.caps.is_live(),
            &props.display,
        );
        model.is_non_member = non_members.contains(&id);
        // A new learner has not received the configuration that adds it yet, so take its role from
        // the cluster's configuration instead of its own.
        let sees_itself_as_non_voter = card
            .view
            .as_ref()
            .is_some_and(|node| !node.voters.contains(&id));
        if sees_itself_as_non_voter
            && membership::authoritative_view(&props.view)
                .is_some_and(|config| config.learners.contains(&id))
        {
            model.is_learner = true;
            model.has_timer = false;
        }
        let newest_leader = nodes::newest_leader(&props.view);
        model.is_superseded = newest_leader.is_some_and(|leader| leader.term > model.term);
        model.has_pending_config = confirmed.contains(&id);
        // A crashed node has a Restart button if the user can crash nodes, with the action bar
        // (`actions`) or with a tap, and the view is not a past state of a live cluster.
        model.can_restart = (props.actions || props.tap_crashes)
            && props.faults == FaultSupport::All
            && !props.past
            && props
                .display
                .allows(&Action::Intervene(SimAction::Restart(id)));
        if let Some(label) = props.display.labels.get(&id) {
            model.live = label.clone();
            // An outdated report must not show a second crown, or an election that cannot be won.
            if card.condition == NodeCondition::Up && label.status.is_some() && !label.leads {
                model.role = Some(Role::Follower);
            }
            model.votes.take_if(|_| label.status.is_some());
        }
        // Historical states are sampled seconds apart, so their age does not indicate a problem.
        if props.past {
            model.age = None;
        }
        Some(html! {
            <Node key={id} {model} {slot} radius={self.geometry.radius} labels={self.geometry.labels}
                selected={props.selection == Selection::Node(id)} lang={props.display.lang}
                picked={props.picked.as_ref().is_some_and(|picked| picked.contains(&id))} />
        })
    }

    pub(super) fn clients(&self, props: &StageProps) -> Html {
        let model = |(id, rect): &(u64, Rect)| {
            let client = props.view.clients.iter().find(|client| client.id == *id)?;
            Some(ClientModel::of(client, *rect, &props.display))
        };
        let clients = Vec::from_iter(self.geometry.clients.iter().filter_map(model));
        html! {
            if !clients.is_empty() && !props.view.nodes.is_empty() {
                <Clients {clients} is_lesson={props.display.is_lesson} is_replay={props.caps.slow_motion} scale={self.scale}
                    selection={props.selection} lang={props.display.lang} dispatch={&props.dispatch} />
            }
        }
    }
}
