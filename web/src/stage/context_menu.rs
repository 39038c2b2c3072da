//! Selects the actions that the open menu offers in this view.

use super::menu::{Item, Menu};
use super::menus::{self, Target};
use super::{Msg, Stage};
use crate::base::text::t;
use crate::model::action::{Action, Selection};
use crate::model::nodes;
use raftwerk_wire::view::NodeCondition;
use yew::prelude::*;

impl Stage {
    /// Renders the open menu, without the actions that the cluster or the challenge forbids.
    pub(super) fn menu(&self, ctx: &Context<Self>) -> Option<Html> {
        let props = ctx.props();
        let (target, (x, y)) = self.menu?;
        let mut content = menus::menu(
            &props.view,
            target,
            props.caps,
            props.past.then_some(t!("live.read_only")),
        )?;
        let is_allowed = |action: &Action| {
            props.faults.rejects(action).is_none() && props.display.allows(action)
        };
        content
            .items
            .retain(|item| item.actions.iter().all(is_allowed));
        let mut requests = Vec::new();
        if let Target::Node(id) = target {
            // While the inspector is closed (`details` is off), a node offers only its basic
            // actions: those with a keyboard shortcut.
            if !props.display.details {
                content.items.retain(|item| item.key.is_some());
                // Each item also deselects the node. Otherwise the action bar's Crash button would
                // keep targeting this node instead of the leader.
                content
                    .items
                    .iter_mut()
                    .for_each(|item| item.actions.push(Action::Select(Selection::Nothing)));
            }
            if props.has_action_bar()
                && !props.view.clients.is_empty()
                && nodes::condition(&props.view, id) != NodeCondition::Crashed
            {
                let request = |msg: fn(u64) -> Msg| {
                    let deselect = || Msg::Press(vec![Action::Select(Selection::Nothing)]);
                    ctx.link()
                        .batch_callback(move |()| vec![msg(id), deselect()])
                };
                requests = vec![
                    (t!("stage.write_here"), request(Msg::Write)),
                    (t!("stage.read_here"), request(Msg::Read)),
                ];
            }
        }
        // Offer to open the inspector if it is closed, except in presentation mode (`large`).
        if !props.large && !props.display.details && target != Target::Stage {
            content
                .items
                .push(Item::new(t!("panel.inspect"), None, vec![Action::Inspect]));
        }
        if content.items.is_empty() && content.rows.is_empty() && requests.is_empty() {
            return None;
        }
        let clearance = match target {
            Target::Node(_) => (self.geometry.radius + 10.0) * self.scale,
            _ => 14.0,
        };
        Some(html! {
            <Menu key={format!("{target:?}")} at={(x * self.scale, y * self.scale)} stage={self.size} {content} {requests}
                {clearance} focus={self.menu_takes_focus} dispatch={&props.dispatch} close={ctx.link().callback(|()| Msg::CloseMenu)} />
        })
    }
}
