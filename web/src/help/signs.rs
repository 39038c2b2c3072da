//! The key to the picture: each sign, drawn with the classes of the real one, and what it means.

use crate::stage::node::CROWN;
use crate::stage::shapes;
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
    (Node("t2", r#"<text class="term" y="4">2</text>"#), "a follower in term 2; each term has its colour"),
    (Node("tone-value", r#"<text class="value" y="3" font-size="9">x=1</text>"#), "a node and its value; violet is a value"),
    (Node("t1 leader", ""), "the leader"),
    (Node("t3 candidate", ""), "a candidate; with a dotted edge, a pre-candidate"),
    (Shapes(r#"<g class="votes"><circle class="dot yes" cx="-12" r="4"/><circle class="dot" r="4"/><path class="bar" d="M-2.4 0H2.4"/><circle class="dot" cx="12" r="4"/></g>"#), "its votes: yes, no, no answer yet"),
    (Node("t2", r#"<circle class="track" r="14"/><path class="ring" d="M0-14A14 14 0 1 1-10 10"/>"#), "the time until its election timeout, or until a leader's heartbeat"),
    (Node("tone-dead crashed", r#"<path class="x" d="M-4-4 4 4M4-4-4 4"/>"#), "a crashed node"),
    (Shapes(r#"<g class="node t2"><rect class="body" x="-11" y="-11" width="22" height="22" rx="4"/></g>"#), "a learner: it has the log, but no vote"),
    (Node("outside", ""), "not a member"),
    (Shapes(r#"<g class="confirms"><circle r="9"/><path d="M-4 .4-1.2 3.4 4.2-3"/></g>"#), "this node has the new members on disk"),
    (Shapes(r#"<g class="hull quorum"><path d="M-9-10H9a10 10 0 0 1 0 20H-9a10 10 0 0 1 0-20Z"/></g>"#), "nodes that hear each other, or voters that must agree to new members; dashed without a majority"),
    (Message("Vote", 0, false), "a request for a vote; with a second edge, for a pre-vote"),
    (Message("Append", 2, false), "two entries on their way; a dot is a heartbeat"),
    (Message("Put", 0, false), "a request of a client"),
    (Message("AppendReply", 0, true), "a reply: a tick for yes, a bar for no"),
    (Link("", ""), "a link in use; idle ones are pale"),
    (Link("slow", ""), "a slow link"),
    (Link("lossy", ""), "a link that loses messages"),
    (Link("cut", r#"<path class="scissors" d="M-3.5-6 1.5 6M-1.5-6 3.5 6"/>"#), "this direction is cut"),
    (Link("clogged", r#"<rect class="plug" x="-2.5" y="-9" width="5" height="18"/>"#), "this direction is clogged"),
    (Cell("cell t2", "2"), "an entry of term 2 that the node knows to be committed"),
    (Cell("cell t2 open", "2"), "not known to be committed"),
    (Cell("cell t2 faint", "2"), "housekeeping: a no-op, a session, the first members"),
    (Cell("cell t2 members", "2"), "a change of members"),
    (Cell("snapshot t2", ""), "a snapshot in place of the first entries"),
];

/// Every sign with its meaning, for a list of definitions.
pub fn all() -> Html {
    let one = |(sign, meaning): &(Sign, &str)| {
        // The markup is ours alone.
        let drawn = Html::from_html_unchecked(markup(sign).into());
        html! { <><dt><span class="sign" role="img" aria-label="sign">{ drawn }</span></dt><dd>{ *meaning }</dd></> }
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
