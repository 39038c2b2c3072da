//! One node: role as shape, its term or its value inside, votes as dots, its own state below.
//!
//! Draws only what the node's card says. The deadline ring is an empty track here; the layer
//! of moving things fills it from the timer the core reports.

use super::geometry::Point;
use crate::live::OLD_NEWS;
use crate::look::{Look, Name, cut};
use crate::palette;
use crate::text::t;
use raftwerk_core::trace::Role;
use raftwerk_wire::explain::role_name;
use raftwerk_wire::view::{NodeCard, NodeCondition, NodeView, VoteView};
use yew::prelude::*;

/// The crown of a leader, around its middle.
pub const CROWN: &str = "M-11 5-12.5-6.5-5.5-1.5 0-9.5 5.5-1.5 12.5-6.5 11 5Z";
/// Most characters of a value in a node.
const VALUE: usize = 9;

/// What stands in the middle of a node.
#[derive(Clone, Debug, Default, PartialEq)]
pub enum Middle {
    /// Its term.
    #[default]
    Term,
    /// Its value, such as `x=1`.
    Value(String),
    /// Only its name: it has no value.
    Name,
}

/// Exactly what is drawn of a node, so that nothing else causes a redraw.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Face {
    /// Which node.
    pub id: u64,
    /// Process state.
    pub condition: NodeCondition,
    /// Role it says it has; `None` when nothing is known.
    pub role: Option<Role>,
    /// Its term.
    pub term: u64,
    /// The leader it knows.
    pub leader: Option<u64>,
    /// Commit index and last index.
    pub progress: (u64, u64),
    /// A learner is drawn as a rounded square.
    pub learner: bool,
    /// It is not a member: small, grey, outside of everything.
    pub outside: bool,
    /// Votes of a running election.
    pub votes: Vec<VoteView>,
    /// The class that colours it.
    pub tone: &'static str,
    /// What stands in its middle.
    pub middle: Middle,
    /// Whether its term is shown.
    pub terms: bool,
    /// Whether its commit index is shown.
    pub details: bool,
    /// Whether the sentence names it.
    pub named: bool,
    /// Whether the sentence names its term.
    pub term_named: bool,
    /// Whether a timer runs.
    pub timed: bool,
    /// Short words below.
    pub badges: Vec<String>,
    /// How old the knowledge is, in words; live mode only.
    pub age: Option<String>,
    /// Drawn dotted: the knowledge is old.
    pub old: bool,
}

impl Face {
    /// What to draw of a card.
    #[must_use]
    pub fn of(card: &NodeCard, live: bool, look: &Look) -> Face {
        let view = card.view.as_ref();
        let role = view
            .map(|view| view.role)
            .filter(|_| card.condition != NodeCondition::Crashed);
        let campaign = matches!(role, Some(Role::Candidate | Role::PreCandidate));
        let up = matches!(card.condition, NodeCondition::Up | NodeCondition::Frozen);
        let term = view.map_or(0, |view| view.term);
        let vote = view.and_then(|view| view.disk.vote).filter(|_| look.votes);
        let vote = vote.map(|node| t!("node.voted", node));
        let leads = up && role == Some(Role::Leader);
        Face {
            id: card.id,
            condition: card.condition,
            role,
            term,
            leader: view.and_then(|view| view.leader),
            progress: view.map_or((0, 0), |view| (view.commit, view.log.last)),
            learner: view.is_some_and(|view| view.learners.contains(&card.id)),
            outside: false,
            votes: view
                .filter(|_| campaign || leads && look.keeps_votes())
                .map(|view| view.votes.clone())
                .unwrap_or_default(),
            tone: look.tone(card),
            middle: match look.value(card) {
                Some(value) => Middle::Value(value),
                None if look.values => Middle::Name,
                None => Middle::Term,
            },
            terms: look.terms || !look.values,
            details: look.details,
            named: look.names(&Name::Node(card.id)) || leads && look.names(&Name::Leader),
            term_named: look.names(&Name::Term(term)),
            // A beginner is told of election timers only.
            timed: up
                && look.timers
                && (look.details || !leads)
                && view.is_some_and(|view| view.heartbeat.is_some() || view.election.is_some()),
            badges: view
                .filter(|_| up && look.details)
                .map(|view| badges(view, live))
                .unwrap_or_default()
                .into_iter()
                .chain(vote)
                .collect(),
            age: live
                .then(|| view.map_or(t!("node.no_report").to_string(), |_| age_text(card.age))),
            old: live && (view.is_none() || card.age > OLD_NEWS),
        }
    }

    /// Whether it wears the crown. A leader that is no longer heard may long have lost it.
    fn leads(&self) -> bool {
        self.role == Some(Role::Leader) && self.condition != NodeCondition::Unknown
    }

    /// What a node is that does not run: a machine that is not a member may never have been started.
    fn down(&self) -> &'static str {
        if self.outside {
            t!("node.off")
        } else {
            t!("node.crashed")
        }
    }

    /// The name a screen reader says.
    fn label(&self) -> String {
        let label = self.state();
        match &self.middle {
            Middle::Value(value) => format!("{label}, {value}"),
            _ => label,
        }
    }

    fn state(&self) -> String {
        let (id, (commit, last)) = (self.id, self.progress);
        let frozen = match self.condition {
            NodeCondition::Crashed => return format!("S{id}, {}", self.down()),
            NodeCondition::Unknown => return format!("S{id}, {}", t!("node.no_contact")),
            NodeCondition::Frozen => format!(", {}", t!("node.frozen")),
            NodeCondition::Up => String::new(),
        };
        let only = |shown: bool, text: String| if shown { text } else { String::new() };
        let term = only(
            self.terms,
            format!(", {}", t!("node.term", term = self.term)),
        );
        if self.outside && self.role != Some(Role::Leader) {
            return format!("S{id}, {}{frozen}{term}", t!("node.not_member"));
        }
        let role = match self.role {
            Some(Role::Follower) if self.learner => t!("node.learner"),
            role => role.map_or(t!("node.unknown_role"), role_name),
        };
        let leader = match self.leader {
            Some(leader) if leader == id => String::new(),
            Some(leader) => format!(", {}", t!("node.leader", leader)),
            None => format!(", {}", t!("node.knows_no_leader")),
        };
        let votes = only(!self.votes.is_empty(), format!(", {}", self.tally()));
        let log = only(
            self.details,
            format!(", {}", t!("node.committed", commit, last)),
        );
        format!("S{id}, {role}{frozen}{votes}{term}{log}{leader}")
    }

    /// Whether its term is shown, and something else has the middle.
    fn has_term_below(&self) -> bool {
        self.middle != Middle::Term && self.terms && self.role.is_some() && !self.outside
    }

    /// How many have voted for it.
    fn tally(&self) -> String {
        let yes = self.votes.iter().filter(|vote| vote.granted == Some(true));
        let count = yes.count();
        if self.role == Some(Role::PreCandidate) {
            t!("node.pre_votes", count)
        } else {
            t!("node.votes", count)
        }
    }
}

fn role_attribute(face: &Face) -> &'static str {
    match face.role {
        Some(Role::PreCandidate) => "pre_candidate",
        Some(Role::Candidate) => "candidate",
        Some(Role::Follower) => "follower",
        Some(Role::Leader) => "leader",
        None => "none",
    }
}

fn condition_name(condition: NodeCondition) -> &'static str {
    match condition {
        NodeCondition::Up => "up",
        NodeCondition::Crashed => "crashed",
        NodeCondition::Frozen => "frozen",
        NodeCondition::Unknown => "unknown",
    }
}

fn badges(view: &NodeView, live: bool) -> Vec<String> {
    let mut badges = Vec::new();
    if view.fenced.is_some() {
        badges.push(t!("node.fenced").to_string());
    }
    if view.outside.is_some() {
        badges.push(t!("node.out").to_string());
    }
    if view.suspect.is_some() {
        badges.push(t!("inspector.corrupt").to_string());
    }
    // On a real node the rest lasts a millisecond, and would only flicker.
    if live {
        return badges;
    }
    if view.lease.is_some_and(|end| end > view.clock) {
        badges.push(t!("node.lease").to_string());
    }
    if view.disk.writing > 0 {
        badges.push(t!("inspector.writing").to_string());
    }
    match view.reads.iter().map(|read| read.count).sum::<usize>() {
        0 => {}

        count => badges.push(t!("node.reads", count)),
    }
    badges
}

fn age_text(age: u64) -> String {
    match age / 1_000 {
        _ if age <= OLD_NEWS => t!("node.now").to_string(),
        ms if ms < 10_000 => t!(
            "node.age_precise",
            seconds = ms / 1_000,
            tenths = ms % 1_000 / 100
        ),
        ms => t!("node.age", seconds = ms / 1_000),
    }
}

/// Props of [`NodeGlyph`].
#[derive(Properties, PartialEq)]
pub struct NodeProps {
    /// What to draw.
    pub face: Face,
    /// Where.
    pub at: Point,
    /// Radius.
    pub radius: f64,
    /// Where its words go: below (0), left (-1) or right (1) of it.
    pub side: i8,
    /// Whether it is selected.
    pub selected: bool,
    /// Whether it is chosen for one side of a partition.
    pub caught: bool,
    /// The current language, so that changing it redraws the text.
    pub lang: &'static str,
}

/// A node on the stage.
#[function_component]
pub fn NodeGlyph(props: &NodeProps) -> Html {
    let NodeProps {
        face,
        at,
        radius,
        side,
        selected,
        caught,
        ..
    } = props;
    let leads = face.leads();
    let outside = face.outside && !leads;
    let r = match (leads, outside) {
        (true, _) => radius * 1.1,
        (_, true) => radius * 0.8,
        _ => *radius,
    };
    let class = classes!(
        "node",
        face.tone,
        face.named.then_some("named"),
        face.term_named.then_some("term-named"),
        condition_name(face.condition),
        role_attribute(face),
        selected.then_some("selected"),
        caught.then_some("caught"),
        face.old.then_some("old"),
        outside.then_some("outside"),
    );
    // Outside the second edge of a leader.
    let dial = if leads { r + 10.5 } else { r + 7.0 };
    let pulse = format!("{}{}", role_attribute(face), condition_name(face.condition));
    html! {
        <g {class} tabindex="0" role="button"
            aria-pressed={(*selected || *caught).to_string()}
            transform={format!("translate({:.1} {:.1})", at.x, at.y)}
            data-node={face.id.to_string()} data-role={role_attribute(face)}
            data-commit={face.progress.0.to_string()}
            data-term={face.term.to_string()} data-condition={condition_name(face.condition)}>
            // Its accessible name and its tooltip: everything that is drawn, in words.
            <title>{ face.label() }</title>
            <g aria-hidden="true">
                if face.named { <circle class="glow" r={px(r + 16.0)} /> }
                <circle class="halo" r={px(r + 15.0)} />
                if face.timed {
                    <circle class="track" r={px(dial)} />
                    <circle class={if leads { "ring beat" } else { "ring" }} r={px(dial)}
                        data-ring={face.id.to_string()} pathLength="1" stroke-dasharray="1 1"
                        stroke-dashoffset="1" transform="rotate(-90)" />
                }
                <circle key={pulse} class="pulse" r={px(r + 2.0)} />
                { body(face, r) }
                { inside(face, r, *radius) }
                { marks(face, r, *radius) }
                { caption(face, r, *side) }
            </g>
        </g>
    }
}

fn px(value: f64) -> String {
    format!("{value:.1}")
}

/// The filled shape with its outline.
fn body(face: &Face, r: f64) -> Html {
    let shape = |class: &'static str| {
        if face.learner {
            let side = px(2.0 * r);
            html! { <rect {class} x={px(-r)} y={px(-r)} width={side.clone()} height={side}
            rx={px(0.35 * r)} /> }
        } else {
            html! { <circle {class} r={px(r)} /> }
        }
    };
    let crashed = face.condition == NodeCondition::Crashed;
    let (d, top, bottom) = (0.28 * r, -0.06 * r, 0.5 * r);
    let cross = format!("M-{d:.1} {top:.1} {d:.1} {bottom:.1}M{d:.1} {top:.1}-{d:.1} {bottom:.1}");
    html! { <>
        if face.leads() {
            <circle class="double" r={px(r + 3.5)} />
        }
        { shape("body") }
        if crashed {
            <path class="x" d={cross} />
        } else if face.middle == Middle::Term && palette::is_hatched(face.term) {
            { shape("hatch") }
        }
    </> }
}

/// Its name, and its term or value.
fn inside(face: &Face, r: f64, radius: f64) -> Html {
    let text = |class: &'static str, y: f64, size: f64, text: String| {
        html! { <text {class} y={px(y)} style={format!("font-size:{size:.1}px")}>{ text }</text> }
    };
    let name = |y: f64, size: f64| text("name", y, size.max(10.0), format!("S{}", face.id));
    let above = name(-0.3 * r, 0.38 * radius);
    match &face.middle {
        _ if face.condition == NodeCondition::Crashed => above,
        _ if face.role.is_none() => {
            html! { <>{ above }{ text("term", 0.52 * r, 0.7 * radius, "?".to_string()) }</> }
        }
        Middle::Name => name(0.21 * radius, 0.6 * radius),
        Middle::Value(value) => {
            let value = cut(value, VALUE);
            let size = (0.56 * radius).min(2.9 * r / value.chars().count() as f64);
            html! { <>{ above }{ text("value", 0.16 * r + 0.36 * size, size, value) }</> }
        }
        // The word goes with the number wherever it can be read.
        Middle::Term if radius < 26.0 && face.term >= 100 => html! { <>
            { above }{ text("term", 0.46 * r, 0.66 * radius, face.term.to_string()) }
        </> },
        Middle::Term => {
            let digits = f64::from(face.term.max(1).ilog10());
            let size = radius * (0.58 - 0.1 * digits).max(0.25);
            let unit = (0.33 * radius).max(8.5);
            // Word and number meet here, so that together they stand in the middle.
            let joint = 1.2 * unit - 0.34 * size * (digits + 1.0);
            let (word, number) = (t!("common.term"), face.term);
            html! { <>
                { above }
                <g class="level" transform={format!("translate({joint:.1} 0)")}>
                    { text("unit", 0.36 * r, unit, format!("{word}\u{a0}")) }
                    { text("term", 0.36 * r, size, number.to_string()) }
                </g>
            </> }
        }
    }
}

/// A word on a sign, so far below the middle of the node.
fn tag(class: Classes, y: f64, round: &'static str, word: String) -> Html {
    let width = 6.6 * word.chars().count() as f64 + 12.0;
    html! {
        <g class={classes!("tag", class)} transform={format!("translate(0 {y:.1})")}>
            <rect x={px(-width / 2.0)} y="-8" width={px(width)} height="16" rx={round} />
            <text y="3.9">{ word }</text>
        </g>
    }
}

/// Marks of role and condition, on its edge.
fn marks(face: &Face, r: f64, radius: f64) -> Html {
    let below = r + 4.0;
    let has_role = face.leads() || !face.votes.is_empty();
    html! { <>
        if face.leads() {
            <path class="crown" d={CROWN} transform={format!("translate(0 {:.1}) scale({:.2})",
                -r - 7.0, (radius / 26.0).clamp(0.9, 1.35))} />
            { tag(classes!("tone-leader"), below, "8", role_name(Role::Leader).to_string()) }
        } else if !face.votes.is_empty() {
            { tag(classes!("tone-empty"), below, "8", face.tally()) }
        }
        if face.has_term_below() {
            { tag(classes!("of-term", palette::term_class(face.term)),
                below + if has_role { 18.0 } else { 0.0 }, "3", t!("node.term", term = face.term)) }
        }
        if face.condition == NodeCondition::Frozen {
            <g class="bars" transform={format!("translate({0:.1} {1:.1})", 0.74 * r, -0.74 * r)}>
                <circle r="10" /><path d="M-3-4.5V4.5M3-4.5V4.5" />
            </g>
        }
    </> }
}

/// Its condition, else its commit index; then votes or badges, and age.
fn caption(face: &Face, r: f64, side: i8) -> Html {
    let (class, x) = match side {
        0 => ("words", 0.0),
        left if left < 0 => ("words end", -r - 18.0),
        _ => ("words start", r + 18.0),
    };
    let line = |row: f64| if side == 0 { r + 29.0 } else { 4.0 } + 15.0 * row;
    let text = |class: &'static str, row: f64, text: &str| {
        html! { <text {class} x={px(x)} y={px(line(row))}>{ text }</text> }
    };
    let first = match face.condition {
        NodeCondition::Crashed => text("progress", 0.0, face.down()),
        NodeCondition::Unknown => text("progress", 0.0, t!("node.no_contact")),
        _ if face.outside && face.role != Some(Role::Leader) => {
            text("progress", 0.0, t!("node.not_member"))
        }
        _ if face.details && face.middle == Middle::Term => {
            text("progress", 0.0, &t!("node.commit", index = face.progress.0))
        }
        _ => html! {},
    };
    // What a node says never stands without its age, where it has one.
    let notes = face.badges.iter().chain(&face.age);
    let notes = notes.map(String::as_str).collect::<Vec<&str>>();
    let kind = if face.badges.is_empty() {
        "age"
    } else {
        "badge"
    };
    html! {
        <g {class}>
            { first }
            if !face.votes.is_empty() {
                { dots(face, r, side) }
            } else if !notes.is_empty() {
                { text(kind, 1.0, &notes.join(" \u{b7} ")) }
            }
        </g>
    }
}

/// One dot per voter: filled yes, barred no, hollow not heard. They are the last line of the
/// caption, and keep to its room.
fn dots(face: &Face, r: f64, side: i8) -> Html {
    let count = face.votes.len() as f64;
    let step = (super::captions::SIZE.0 / count).min(12.0);
    let half = count * step / 2.0;
    let left = f64::from(side) * (r + 16.0 + half) - half + step / 2.0;
    let above = if face.terms { 17.0 } else { 0.0 };
    let y = above + if side == 0 { r + 24.0 } else { 0.0 };
    let dot = |(i, vote): (usize, &VoteView)| {
        let x = px(left + i as f64 * step);
        let (class, word) = match vote.granted {
            Some(true) => ("dot yes", t!("common.yes")),
            Some(false) => ("dot no", t!("common.no")),
            None => ("dot", t!("node.no_answer")),
        };
        html! {
            <g key={vote.node} transform={format!("translate({x} {y:.1})")}>
                <title>{ format!("S{}: {word}", vote.node) }</title>
                <circle {class} r={px(0.36 * step)} />
                if vote.granted == Some(false) { <path class="bar" d="M-2.4 0H2.4" /> }
            </g>
        }
    };
    html! { <g class="votes">{ for face.votes.iter().enumerate().map(dot) }</g> }
}
