//! The key to the picture: each sign, drawn with the classes of the real one, and what it means.

use crate::stage::node::CROWN;
use crate::stage::shapes;
use crate::text::t;
use raftwerk_wire::view::MessageView;
use yew::prelude::*;

/// How a sign is drawn.
enum Sign {
    /// A node with these classes, and shapes on it.
    Node(&'static str, &'static str),
    /// A message of a kind, with so many entries; `true`: a reply.
    Message(&'static str, usize, bool),
    /// A link with these classes, and shapes on it.
    Link(&'static str, &'static str),
    /// Other shapes of the stage.
    Shapes(&'static str),
    /// Something in the logs, with its classes and its text.
    Cell(&'static str, &'static str),
}

use Sign::{Cell, Link, Message, Node, Shapes};

#[rustfmt::skip]
const SIGNS: &[(Sign, &str)] = &[
    (Node("t2", r#"<text class="term" y="4">2</text>"#), "sign.follower"),
    (Node("tone-value", r#"<text class="value" y="3" font-size="9">x=1</text>"#), "sign.value"),
    (Node("t1 leader", ""), "sign.leader"),
    (Node("t3 candidate", ""), "sign.candidate"),
    (Shapes(r#"<g class="votes"><circle class="dot yes" cx="-12" r="4"/><circle class="dot" r="4"/><path class="bar" d="M-2.4 0H2.4"/><circle class="dot" cx="12" r="4"/></g>"#), "sign.votes"),
    (Node("t2", r#"<circle class="track" r="14"/><path class="ring" d="M0-14A14 14 0 1 1-10 10"/>"#), "sign.timer"),
    (Node("tone-dead crashed", r#"<path class="x" d="M-4-4 4 4M4-4-4 4"/>"#), "sign.crashed_node"),
    (Shapes(r#"<g class="node t2"><rect class="body" x="-11" y="-11" width="22" height="22" rx="4"/></g>"#), "sign.learner"),
    (Node("outside", ""), "node.not_member"),
    (Shapes(r#"<g class="confirms"><circle r="9"/><path d="M-4 .4-1.2 3.4 4.2-3"/></g>"#), "sign.configured"),
    (Shapes(r#"<g class="hull quorum"><path d="M-9-10H9a10 10 0 0 1 0 20H-9a10 10 0 0 1 0-20Z"/></g>"#), "sign.group"),
    (Message("Vote", 0, false), "sign.vote"),
    (Message("Append", 2, false), "sign.append"),
    (Message("Put", 0, false), "sign.client_request"),
    (Message("AppendReply", 0, true), "sign.response"),
    (Link("", ""), "sign.link"),
    (Link("slow", ""), "sign.slow_link"),
    (Link("lossy", ""), "sign.lossy_link"),
    (Link("cut", r#"<path class="scissors" d="M-3.5-6 1.5 6M-1.5-6 3.5 6"/>"#), "sign.direction_cut"),
    (Link("clogged", r#"<rect class="plug" x="-2.5" y="-9" width="5" height="18"/>"#), "sign.direction_clogged"),
    (Cell("cell t2", "2"), "sign.committed"),
    (Cell("cell t2 open", "2"), "sign.not_known_be_committed"),
    (Cell("cell t2 faint", "2"), "sign.housekeeping"),
    (Cell("cell t2 members", "2"), "sign.membership_change"),
    (Cell("snapshot t2", ""), "sign.snapshot"),
];

/// Every sign with its meaning, for a list of definitions.
pub fn all() -> Html {
    let one = |(sign, meaning): &(Sign, &'static str)| {
        // The markup is ours alone.
        let drawn = Html::from_html_unchecked(markup(sign).into());
        html! { <><dt><span class="sign" role="img" aria-label={t!("help.symbol")}>{ drawn }</span></dt><dd>{ t!(meaning) }</dd></> }
    };
    SIGNS.iter().map(one).collect()
}

fn markup(sign: &Sign) -> String {
    let shapes = match *sign {
        Node(class, _) if class.ends_with("leader") => format!(
            r#"<g class="node {class}" transform="translate(0 3) scale(.7)"><circle class="double" r="15"/><circle class="body" r="12"/><path class="crown" d="{CROWN}" transform="translate(0 -18)"/></g>"#
        ),
        Node(class, more) => {
            format!(r#"<g class="node {class}"><circle class="body" r="11"/>{more}</g>"#)
        }
        Message(kind, entries, reply) => {
            let content = MessageView {
                kind: kind.to_string(),
                term: 0,
                reply,
                accepted: Some(true),
                entries,
                fields: Vec::new(),
            };
            let shapes = shapes::markup(&content, false, false, 2.0);
            format!(r#"<g class="flight t2">{shapes}</g>"#)
        }
        Link(class, more) => {
            format!(r#"<g class="link {class}"><path class="line" d="M-20 0H20"/>{more}</g>"#)
        }
        Shapes(shapes) => shapes.to_string(),
        Cell(class, text) => {
            return format!(r#"<span class="log-grid"><span class="{class}">{text}</span></span>"#);
        }
    };
    format!(r#"<svg viewBox="-22 -14 44 28">{shapes}</svg>"#)
}
