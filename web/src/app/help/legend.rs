//! The legend. Nodes, messages and entries are drawn by the code that draws them on the stage.

use crate::base::text::t;
use crate::model::entry::Status;
use crate::stage::glyph::{Glyph, Shape};
use crate::stage::links::{BLOCKED, CROSS};
use crate::stage::node::{self, NodeModel};
use crate::widgets::cell;
use raftwerk_core::trace::Role;
use raftwerk_wire::view::{CommandView, EntryView, NodeCondition};
use yew::prelude::*;

/// Every symbol with its meaning, for a definition list.
pub fn all() -> Html {
    let node = |role: Role, edit: fn(&mut NodeModel)| {
        let mut model = NodeModel {
            id: 1,
            term: 2,
            role: Some(role),
            ..NodeModel::default()
        };
        edit(&mut model);
        drawing(
            html! { <g class={node::class(&model)} transform="scale(.6)">{ node::shape(&model, 26.0) }</g> },
        )
    };
    let symbols = [
        (node(Role::Leader, |_| {}), t!("sign.leader")),
        (
            node(Role::Follower, |node| node.has_timer = true),
            t!("sign.follower"),
        ),
        (
            // The candidate has one of three votes.
            node(Role::Candidate, |node| node.votes = Some((1, 3))),
            t!("sign.candidate"),
        ),
        (
            node(Role::Follower, |node| {
                node.role = None;
                node.condition = NodeCondition::Crashed;
            }),
            t!("sign.crashed_node"),
        ),
        (
            node(Role::Follower, |node| node.is_learner = true),
            t!("sign.learner"),
        ),
        (
            node(Role::Follower, |node| node.is_non_member = true),
            t!("node.not_member"),
        ),
        (
            node(Role::Follower, |node| node.has_pending_config = true),
            t!("sign.configured"),
        ),
        (message(Shape::Entry, "x=1"), t!("sign.append")),
        (message(Shape::Dot, ""), t!("sign.heartbeat")),
        (
            message(Shape::Response(Some(true)), ""),
            t!("sign.response"),
        ),
        (
            message(Shape::Response(Some(true)), ""),
            t!("sign.received"),
        ),
        (link("slow", ""), t!("sign.slow_link")),
        (link("lossy", ""), t!("sign.lossy_link")),
        (link("cut", BLOCKED), t!("sign.direction_cut")),
        (link("cut both", CROSS), t!("stage.cut_both_ways")),
        (link("clogged", ""), t!("sign.direction_clogged")),
        (cell(Status::Committed), t!("sign.committed")),
        (cell(Status::Pending), t!("sign.not_known_be_committed")),
        (cell(Status::Conflicting), t!("sign.conflict")),
    ];
    let row = |(symbol, meaning): (Html, &str)| {
        html! { <><dt><span class="sign" role="img" aria-label={t!("help.symbol")}>{ symbol }</span></dt><dd>{ meaning }</dd></> }
    };
    symbols.into_iter().map(row).collect()
}

fn drawing(shapes: Html) -> Html {
    html! { <svg viewBox="-26 -16 52 32">{ shapes }</svg> }
}

fn message(shape: Shape, label: &str) -> Html {
    let glyph = Glyph {
        shape,
        label: label.to_string(),
        term: 2,
    };
    drawing(glyph.static_html())
}

fn link(class: &'static str, mark: &'static str) -> Html {
    drawing(html! {
        <g class={classes!("link", "used", class)}>
            <path class="line" d="M-24 0H24" />
            if !mark.is_empty() { <path class="break" d={mark} /> }
            if class == "clogged" { <rect class="plug" x="-2.5" y="-10" width="5" height="20" rx="1.5" /> }
        </g>
    })
}

fn cell(status: Status) -> Html {
    let entry = EntryView {
        term: 2,
        kind: "command".to_string(),
        command: Some(CommandView::Write("x=1".to_string())),
        ..EntryView::default()
    };
    html! { <span class={cell::class(&entry, status)}>{ cell::contents(&entry, false) }</span> }
}
