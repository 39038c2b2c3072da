//! One node. Its color is its term, and its shape is its role.
//!
//! The timer ring is static here. [`Layer`](super::layer::Layer) shortens it on every frame.

use super::geometry::{LabelSize, SIDE_LABEL_GAP, Side, Slot};
use crate::base::palette::term_class;
use crate::base::text::t;
use crate::model::display::{DisplayOptions, Mention, truncate};
use crate::model::live::text::NodeLabel;
use crate::source::live::STALE_AFTER;
use raftwerk_core::trace::Role;
use raftwerk_wire::explain::role_name;
use raftwerk_wire::view::{NodeCard, NodeCondition, NodeView};
use yew::prelude::*;

/// The leader's crown, centered on the origin.
pub const CROWN: &str = "M-10 6l-2-12 7 5 5-8 5 8 7-5-2 12z";
const RESTART: &str = "M4.6-2.6A5.3 5.3 0 1 0 5.3 1M5.2-6.4V-2.2H1";
/// The mark of a crashed node that has no Restart button.
pub const CROSS: &str = "M-4-4 4 4M4-4-4 4";
const MAX_VALUE_CHARS: usize = 9;
const MAX_ADDRESS_CHARS: usize = 23;
/// Dots and colons are narrow, so a short label holds more of an address than of other text.
const SHORT_ADDRESS_CHARS: usize = 15;
/// From this radius on, the Restart button has room for its text.
const RESTART_TEXT_RADIUS: f64 = 36.0;
/// From this radius on, a term that is not in the label is printed inside the node.
const INNER_TERM_RADIUS: f64 = 23.0;

/// The displayed state of a node. It omits everything else to avoid needless renders.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct NodeModel {
    pub id: u64,
    /// Its member name, if that differs from its ID.
    pub name: Option<String>,
    pub live: NodeLabel,
    pub condition: NodeCondition,
    /// `None` if it has crashed or has never reported.
    pub role: Option<Role>,
    pub term: u64,
    pub leader: Option<u64>,
    pub commit: u64,
    pub last_index: u64,
    pub is_learner: bool,
    /// The node is not in the current configuration.
    pub is_non_member: bool,
    /// Another node leads a later term.
    pub is_superseded: bool,
    /// It has persisted a membership change that is not committed yet.
    pub has_pending_config: bool,
    /// Votes received and votes needed.
    pub votes: Option<(usize, usize)>,
    /// A follower's vote, until it knows the winner.
    pub open_vote: Option<u64>,
    /// The value to print inside it, such as `x=1`.
    pub value: Option<String>,
    /// Replaces the term in the label, such as "holds lease".
    pub note: Option<String>,
    /// The age of its last report, if that is too old to trust.
    pub age: Option<String>,
    pub shows_term: bool,
    pub has_timer: bool,
    pub can_restart: bool,
    /// The lesson's caption mentions this node.
    pub is_highlighted: bool,
    /// The student plays this node.
    pub is_own: bool,
    /// The student plays another node, and cannot see the state of this one.
    pub is_hidden: bool,
}

impl NodeModel {
    /// Builds the model of one of `all` nodes. `is_live` is true for a real node, and false for a
    /// simulated one.
    #[must_use]
    pub fn of(
        card: &NodeCard,
        all: &[NodeCard],
        is_live: bool,
        display: &DisplayOptions,
    ) -> NodeModel {
        let is_own = display.own_node == Some(card.id);
        let mut model = NodeModel {
            is_own,
            is_hidden: display.is_local && !is_own,
            id: card.id,
            name: display.members.get(card.id).map(str::to_string),
            condition: card.condition,
            shows_term: display.terms,
            is_highlighted: display.highlights(&Mention::Node(card.id)),
            ..NodeModel::default()
        };
        let Some(view) = &card.view else {
            return model;
        };
        model.term = view.term;
        model.commit = view.commit;
        model.last_index = view.log.last;
        let vote = view.disk.vote.filter(|_| display.votes);
        model.note = vote.map(|node| t!("node.voted", node));
        if card.condition == NodeCondition::Crashed {
            return model;
        }
        let leads = view.role == Role::Leader;
        // A lesson that has not introduced terms yet asks the reader how many votes are needed.
        // Show the number of voters there, so as not to give the answer away.
        let needed = if display.terms {
            view.votes_needed
        } else {
            view.voters.len()
        };
        let awaits_winner = view.role == Role::Follower
            && view.leader.is_none()
            && card.condition == NodeCondition::Up;
        let still_campaigns = |id: &u64| {
            let running = all
                .iter()
                .filter(|other| other.id == *id && other.condition == NodeCondition::Up);
            running
                .flat_map(|other| &other.view)
                .any(|other| (other.role, other.term) == (Role::Candidate, view.term))
        };
        let open_vote = view
            .vote
            .filter(still_campaigns)
            .filter(|_| awaits_winner && display.terms && !display.is_lesson && !is_live);
        let granted = view.votes.iter().filter(|vote| vote.granted == Some(true));
        NodeModel {
            role: Some(view.role),
            open_vote,
            leader: view.leader,
            is_learner: view.learners.contains(&card.id),
            votes: matches!(view.role, Role::Candidate | Role::PreCandidate)
                .then(|| (granted.count(), needed)),
            value: display.value(card).filter(|_| display.values),
            note: model
                .note
                .clone()
                .or_else(|| note(view, display.details && !is_live))
                .or_else(|| open_vote.map(|node| t!("node.voted", node))),
            age: (is_live && card.age > STALE_AFTER).then(|| age_text(card.age)),
            has_timer: display.timers
                && !leads
                && view.election.is_some()
                && card.condition != NodeCondition::Unknown,
            is_highlighted: model.is_highlighted
                || leads && display.highlights(&Mention::Leader)
                || display.highlights(&Mention::Term(view.term)),
            ..model
        }
    }

    /// Whether to draw it as a leader. A leader that no longer reports may have lost its role long
    /// ago.
    fn leads(&self) -> bool {
        self.role == Some(Role::Leader) && self.condition != NodeCondition::Unknown
    }

    /// Its role or its condition, in a word or two.
    fn status(&self) -> &'static str {
        match (self.condition, self.role) {
            _ if self.is_hidden => t!("be.hidden"),
            _ if let Some((status, _)) = self.live.status => status,
            // A machine that is not a member may never have been started.
            (NodeCondition::Crashed, _) if self.is_non_member => t!("node.off"),
            (NodeCondition::Crashed, _) => t!("node.crashed"),
            (NodeCondition::Unknown, _) => t!("node.no_contact"),
            (NodeCondition::Frozen, _) => t!("node.frozen"),
            (_, None) => t!("node.no_report"),
            _ if self.is_non_member && !self.leads() => t!("node.not_member"),
            (_, Some(Role::Follower)) if self.is_learner => t!("node.learner"),
            (_, Some(Role::Leader)) if self.is_superseded => t!("node.old_leader"),
            (_, Some(role)) => role_name(role),
        }
    }

    fn vote_count(&self) -> Option<String> {
        // `needed` is 0 for the third-party implementations that `raftwerk check` tests, which do
        // not report their votes.
        let (count, needed) = self.votes.filter(|(_, needed)| *needed > 0)?;
        Some(t!("node.tally", count, needed))
    }

    fn term_text(&self) -> Option<String> {
        // currentTerm is on disk, so it survives a crash.
        let is_known = self.role.is_some() || self.term > 0 && !self.is_non_member;
        (self.shows_term && is_known).then(|| t!("node.term", term = self.term))
    }

    /// The most informative label that fits.
    fn label(&self, size: LabelSize) -> Label {
        let status = self.status();
        // The vote count fits beside "candidate" in a full label. Elsewhere it would replace the
        // role, so only the dots inside the node show it, except in a lesson that hides terms.
        let fits_beside_role = size.is_wide() && self.role == Some(Role::Candidate);
        // A candidate without even its own vote is waiting for its disk, which the note says.
        let awaits_disk = matches!(self.votes, Some((0, _))) && self.note.is_some();
        let vote_count = self
            .vote_count()
            .filter(|_| fits_beside_role && !awaits_disk || !self.shows_term);
        let detail = self.age.clone().or(vote_count).or(self.note.clone());
        let with_status = |text: &String| format!("{status}, {text}");
        let status_and_detail = detail.as_ref().map(with_status);
        let status_and_term = self.term_text().as_ref().map(with_status);
        let max_chars = match size {
            _ if self.is_hidden => return Label::without_term(String::new()),
            LabelSize::Full | LabelSize::WithAddress => 24,
            LabelSize::Short => 13,
            LabelSize::Hidden => return Label::without_term(String::new()),
        };
        let fits = |text: &String| text.chars().count() <= max_chars;
        if let Some((_, long)) = &self.live.status {
            let named = self.name.as_ref().map(|name| format!("{name}, {long}"));
            let text = named.into_iter().chain([long.clone()]).find(fits);
            return Label::without_term(text.unwrap_or_else(|| truncate(status, max_chars)));
        }
        if self.is_own {
            let you = t!("be.you");
            let prefixed = |text: &str| Some(format!("{you}: {text}")).filter(fits);
            return match status_and_term.as_deref().and_then(prefixed) {
                Some(text) => Label {
                    text,
                    has_term: true,
                },
                None => Label::without_term(prefixed(status).unwrap_or_else(|| you.to_string())),
            };
        }
        // The node itself shows its role and term, so the name may displace those, but not a detail.
        if let Some(name) = &self.name {
            let full = format!("{name}, {}", detail.as_deref().unwrap_or(status));
            let text = Some(full).filter(fits).or(detail.filter(fits));
            return Label::without_term(text.unwrap_or_else(|| truncate(name, max_chars)));
        }
        if let Some(text) = status_and_detail.filter(fits).or(detail.filter(fits)) {
            return Label::without_term(text);
        }
        // Without a line of its own, the address displaces the role and term, as a name does.
        if let Some(address) = &self.live.address
            && size != LabelSize::WithAddress
        {
            return Label::without_term(fit_address(address, max_chars.max(SHORT_ADDRESS_CHARS)));
        }
        match status_and_term.filter(fits) {
            Some(text) => Label {
                text,
                has_term: true,
            },
            None => Label::without_term(truncate(status, max_chars)),
        }
    }

    /// The tooltip and accessible name.
    fn description(&self) -> String {
        let leader = match self.leader {
            _ if self.role.is_none() || self.leads() => None,
            Some(leader) => Some(t!("node.leader", leader)),
            None => Some(t!("node.knows_no_leader").to_string()),
        };
        let progress = t!(
            "node.committed",
            commit = self.commit,
            last = self.last_index
        );
        let parts = [
            Some(format!("S{}", self.id)),
            self.name.clone(),
            self.live.address.clone(),
            Some(self.status().to_string()),
            self.vote_count(),
            self.term_text(),
            self.role.filter(|_| self.shows_term).map(|_| progress),
            leader,
            self.note.clone(),
            self.age.clone(),
            self.value.clone(),
        ];
        Vec::from_iter(parts.into_iter().flatten()).join(", ")
    }
}

/// The text beside a node.
struct Label {
    text: String,
    has_term: bool,
}

impl Label {
    fn without_term(text: String) -> Label {
        Label {
            text,
            has_term: false,
        }
    }
}

/// A note on the node's most important state. Short-lived states, such as a disk write, make the
/// label flicker, so they are only included with `includes_transient`.
fn note(view: &NodeView, includes_transient: bool) -> Option<String> {
    let reads: usize = view.reads.iter().map(|read| read.count).sum();
    let note = if view.fenced.is_some() {
        // The node has stopped itself after detecting a safety violation.
        t!("node.fenced")
    } else if view.exclusion.is_some() {
        // The node has not been admitted to the cluster.
        t!("node.out")
    } else if view.suspect.is_some() {
        // The node has lost log entries that it may have acknowledged.
        t!("inspector.corrupt")
    } else if !includes_transient {
        return None;
    } else if reads > 0 {
        return Some(t!("node.reads", count = reads));
    } else if view.disk.writing > 0 {
        t!("inspector.writing")
    } else if view.lease.is_some_and(|end| end > view.clock) {
        t!("node.lease")
    } else {
        return None;
    };
    Some(note.to_string())
}

/// Formats an age in microseconds as seconds, with tenths below ten seconds.
fn age_text(age: u64) -> String {
    match age / 1_000 {
        ms @ ..10_000 => t!(
            "node.age_precise",
            seconds = ms / 1_000,
            tenths = ms % 1_000 / 100
        ),
        ms => t!("node.age", seconds = ms / 1_000),
    }
}

#[derive(Properties, PartialEq)]
pub struct NodeProps {
    pub model: NodeModel,
    pub slot: Slot,
    pub radius: f64,
    pub labels: LabelSize,
    pub selected: bool,
    /// Whether it is chosen for one side of a partition.
    pub picked: bool,
    /// The current language, so that changing it redraws the text.
    pub lang: &'static str,
}

/// A node on the stage, with its label.
#[function_component]
pub fn Node(props: &NodeProps) -> Html {
    let model = &props.model;
    let Slot { at, label_side, .. } = props.slot;
    let radius = props.radius;
    let Label {
        text: label,
        has_term,
    } = model.label(props.labels);
    // If the label omits the term, print the term inside the node or on a badge.
    let term = model
        .term_text()
        .filter(|_| !has_term && model.role.is_some());
    let term_fits_inside =
        radius >= INNER_TERM_RADIUS && model.value.is_none() && model.votes.is_none();
    let inner_vote = model
        .open_vote
        .filter(|_| label.is_empty() && term_fits_inside);
    let has_address = props.labels == LabelSize::WithAddress;
    let height = if has_address {
        LabelSize::Full
    } else {
        props.labels
    }
    .height();
    // The address is on the far side of the label.
    let address = model
        .live
        .address
        .as_deref()
        .filter(|_| has_address)
        .map(|address| fit_address(address, MAX_ADDRESS_CHARS));
    let line_height = props.labels.height() - height;
    let address_offset = if label_side == Side::Above {
        -line_height
    } else {
        line_height
    };
    let (label_x, baseline, alignment) = match label_side {
        Side::Above => (0.0, 16.0 - radius - height, None),
        Side::Below => (0.0, radius + height - 6.0, None),
        Side::Left => (-radius - SIDE_LABEL_GAP, 5.0, Some("at-left")),
        Side::Right => (radius + SIDE_LABEL_GAP, 5.0, Some("at-right")),
    };
    let class = classes!(
        class(model),
        props.selected.then_some("selected"),
        props.picked.then_some("caught"),
    );
    html! {
        <g {class} tabindex="0" role="button" aria-pressed={(props.selected || props.picked).to_string()}
            transform={format!("translate({:.1} {:.1})", at.x, at.y)}
            data-node={model.id.to_string()} data-role={role_attribute(model.role)}
            data-commit={model.commit.to_string()} data-term={model.term.to_string()}
            data-condition={condition_attribute(model.condition)}>
            <title>{ model.description() }</title>
            <g aria-hidden="true">
                <circle class="halo" r={px(radius + 4.0)} />
                { outline(model, radius) }
                if let Some(node) = inner_vote {
                    { name_and_term(model, &t!("node.vote_short", node), radius) }
                    { term_badge(model.term, radius) }
                } else if let Some(term) = term.as_ref().filter(|_| term_fits_inside) {
                    { name_and_term(model, term, radius) }
                } else {
                    { contents(model, radius) }
                    if term.is_some() { { term_badge(model.term, radius) } }
                }
                if !label.is_empty() {
                    <text class={classes!("label", alignment, (props.labels == LabelSize::Short).then_some("short"))}
                        data-label={model.id.to_string()} x={px(label_x)} y={px(baseline)}>
                        { label }
                        if let Some(address) = address { <tspan class="address" x={px(label_x)} dy={px(address_offset)}>{ address }</tspan> }
                    </text>
                }
            </g>
        </g>
    }
}

/// Keeps what tells nodes apart: the port, and the start of a host name or the end of an IP address.
fn fit_address(address: &str, max_chars: usize) -> String {
    let excess = address.chars().count().saturating_sub(max_chars);
    match address.rsplit_once(':') {
        _ if excess == 0 => address.to_string(),
        Some((host, port)) if host.starts_with(char::is_alphabetic) => {
            let host = truncate(host, max_chars.saturating_sub(port.len() + 1).max(1));
            format!("{host}:{port}")
        }
        Some(_) => format!(
            "\u{2026}{}",
            String::from_iter(address.chars().skip(excess + 1))
        ),
        None => truncate(address, max_chars),
    }
}

/// The classes that give a node's [`shape`] its style.
#[must_use]
pub fn class(model: &NodeModel) -> Classes {
    classes!(
        "node",
        term_class(model.term),
        condition_attribute(model.condition),
        role_attribute(model.role),
        model.is_highlighted.then_some("named"),
        model.age.is_some().then_some("old"),
        (model.is_non_member && !model.leads()).then_some("outside"),
    )
}

/// A node without its label, centered on the origin.
pub fn shape(model: &NodeModel, radius: f64) -> Html {
    html! { <>{ outline(model, radius) }{ contents(model, radius) }</> }
}

/// A node that is too small for its name.
pub fn symbol(model: &NodeModel, radius: f64) -> Html {
    html! { <>{ outline(model, radius) }if model.leads() { { crown(0.05, 2.2, radius) } }</> }
}

/// The body, the timer ring and the flags.
fn outline(model: &NodeModel, radius: f64) -> Html {
    // The timer's stroke width, and the radius of the body inside it.
    let ring = (0.075 * radius).clamp(2.0, 3.5);
    let body = if model.has_timer {
        radius - 2.3 * ring
    } else {
        radius - 1.0
    };
    // A flag sits on the upper right (x = 1) or upper left (x = -1) of the circle.
    let corner = |x: f64| format!("translate({:.1} {:.1})", x * 0.72 * radius, -0.72 * radius);
    html! { <>
        if model.has_timer {
            <circle class="track" r={px(radius - ring / 2.0)} stroke-width={px(ring)} />
            <circle class="ring" r={px(radius - ring / 2.0)} stroke-width={px(ring)} data-ring={model.id.to_string()}
                pathLength="1" stroke-dasharray="1 1" stroke-dashoffset="0.25" transform="rotate(-90)" />
        }
        if model.is_learner {
            <rect class="body" x={px(-0.84 * body)} y={px(-0.84 * body)} width={px(1.68 * body)}
                height={px(1.68 * body)} rx={px(0.36 * body)} />
        } else {
            <circle class="body" r={px(body)} />
        }
        if model.leads() { <circle class="pulse" r={px(body)} /> }
        if model.condition == NodeCondition::Frozen {
            <g class="flag" transform={corner(1.0)}><circle r="9" /><path d="M-2.6-4V4M2.6-4V4" /></g>
        }
        if model.has_pending_config {
            <g class="flag confirms" data-confirms={model.id.to_string()} transform={corner(-1.0)}>
                <title>{ t!("stage.has_configuration", id = model.id) }</title>
                <circle r="9" /><path d="M-4 .4-1.2 3.4 4.2-3" />
            </g>
        }
    </> }
}

/// The name, and the crown above it or the value, votes or Restart button below it.
fn contents(model: &NodeModel, radius: f64) -> Html {
    // `middle` is a vertical offset from the center, as a fraction of the radius. `size` is a font
    // size in pixels, or a relative size for the crown.
    let text = |class, middle: f64, size, label| text(class, middle * radius, size, label);
    let name = |middle: f64, size: f64| text("name", middle, size, format!("S{}", model.id));
    let value = |middle: f64, value: &str| {
        let value = crate::model::display::shorten_label(value, MAX_VALUE_CHARS);
        let size = (0.46 * radius).min(2.4 * radius / value.chars().count() as f64);
        text("value", middle, size, value)
    };
    let crown = |middle, size| crown(middle, size, radius);
    let large_font = (0.46 * radius).max(14.0).min(0.75 * radius);
    let small_font = (0.3 * radius).max(10.0);
    match (&model.value, model.votes) {
        _ if model.condition == NodeCondition::Crashed => html! { <>
            { name(-0.3, large_font) }
            if model.can_restart {
                { restart_button(model.id, radius) }
            } else {
                <path class="cross" d={CROSS} transform={format!("translate(0 {:.1})", 0.42 * radius)} />
            }
        </> },
        (Some(key_value), _) if model.leads() => {
            html! { <>{ crown(-0.55, 0.8) }{ name(-0.12, small_font) }{ value(0.36, key_value) }</> }
        }
        _ if model.leads() => html! { <>{ crown(-0.33, 1.1) }{ name(0.24, large_font) }</> },
        (_, Some((count, needed @ 1..))) => {
            html! { <>{ name(-0.12, large_font) }{ votes(count, needed, radius) }</> }
        }
        (Some(key_value), _) => {
            html! { <>{ name(-0.36, small_font) }{ value(0.16, key_value) }</> }
        }
        _ => name(0.0, large_font),
    }
}

fn name_and_term(model: &NodeModel, term: &str, radius: f64) -> Html {
    let middle = if model.leads() { 0.02 } else { -0.16 };
    html! { <>
        if model.leads() { { crown(-0.52, 0.95, radius) } }
        { text("name", middle * radius, (0.46 * radius).max(13.0), format!("S{}", model.id)) }
        { text("term", (middle + 0.44) * radius, (0.28 * radius).max(9.0), term.to_string()) }
    </> }
}

/// A line of text whose middle is at `y`.
fn text(class: &'static str, y: f64, size: f64, label: String) -> Html {
    html! { <text {class} y={px(y + 0.36 * size)} style={format!("font-size:{size:.1}px")}>{ label }</text> }
}

/// The leader's crown. `middle` is its vertical offset as a fraction of the radius.
fn crown(middle: f64, size: f64, radius: f64) -> Html {
    let transform = format!(
        "translate(0 {:.1}) scale({:.2})",
        middle * radius,
        size * radius / 44.0
    );
    html! { <path class="crown" d={CROWN} {transform} /> }
}

fn restart_button(id: u64, radius: f64) -> Html {
    let has_text = radius >= RESTART_TEXT_RADIUS;
    let (width, height) = if has_text {
        ((1.6 * radius).min(72.0), 22.0)
    } else {
        (1.1 * radius, 0.62 * radius)
    };
    html! {
        <g class="restart" data-restart={id.to_string()} transform={format!("translate(0 {:.1})", 0.36 * radius)}>
            <title>{ t!("stage.restart") }</title>
            <rect x={px(-width / 2.0)} y={px(-height / 2.0)} width={px(width)} height={px(height)} rx="7" />
            if has_text {
                <text y="4.5">{ t!("node.restart") }</text>
            } else {
                <path d={RESTART} transform={format!("scale({:.2})", height / 18.0)} />
            }
        </g>
    }
}

/// One dot per vote that a candidate needs, filled once it has the vote.
fn votes(count: usize, needed: usize, radius: f64) -> Html {
    let pitch = (1.05 * radius / needed as f64).min(0.3 * radius);
    let dot = |at: usize| {
        let x = (at as f64 - (needed - 1) as f64 / 2.0) * pitch;
        html! {
            <circle class={classes!("dot", (at < count).then_some("yes"))} cx={px(x)} cy={px(0.38 * radius)} r={px(0.34 * pitch)} />
        }
    };
    html! { <g class="votes">{ for (0..needed).map(dot) }</g> }
}

/// The term, for a node whose label does not include it.
fn term_badge(term: u64, radius: f64) -> Html {
    let text = t!("common.term_short", term);
    // Estimate the width from 6 pixels per character. The badge sits at the node's lower right.
    let width = 6.0 * text.len() as f64 + 7.0;
    let scale = (radius / INNER_TERM_RADIUS).clamp(0.75, 1.0);
    let x = 0.62 * radius + 7.0 * scale;
    let y = 0.62 * radius + 3.0;
    let transform = format!("translate({x:.1} {y:.1}) scale({scale:.2})");
    html! {
        <g class="term-badge" {transform}>
            <rect x={px(-width / 2.0)} y="-7.5" width={px(width)} height="15" rx="7.5" />
            <text y="3.6">{ text }</text>
        </g>
    }
}

fn px(value: f64) -> String {
    format!("{value:.1}")
}

fn role_attribute(role: Option<Role>) -> &'static str {
    match role {
        Some(Role::PreCandidate) => "pre_candidate",
        Some(Role::Candidate) => "candidate",
        Some(Role::Follower) => "follower",
        Some(Role::Leader) => "leader",
        None => "none",
    }
}

#[must_use]
pub fn condition_attribute(condition: NodeCondition) -> &'static str {
    match condition {
        NodeCondition::Up => "up",
        NodeCondition::Crashed => "crashed",
        NodeCondition::Frozen => "frozen",
        NodeCondition::Unknown => "unknown",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_candidate_says_why_it_has_no_vote_yet() {
        let labels = [0, 1].map(|count| {
            let candidate = NodeModel {
                condition: NodeCondition::Up,
                role: Some(Role::Candidate),
                votes: Some((count, 2)),
                note: Some("writing".to_string()),
                shows_term: true,
                ..NodeModel::default()
            };
            candidate.label(LabelSize::Full).text
        });
        assert_eq!(labels, ["candidate, writing", "candidate, 1 of 2 votes"]);
    }
}
