//! One node's row in the log grid: its label, its entries and commitIndex, and its state machine's
//! value.

use super::ghosts::Ghost;
use super::grid::{Grid, compacted_through};
use crate::base::palette::term_class;
use crate::base::text::t;
use crate::base::units::format_coarse;
use crate::model::action::{Action, DecisionCommand, Selection};
use crate::model::decisions::Choice;
use crate::model::display::Mention;
use crate::model::entry::{self, CommittedLog, Status};
use crate::panels::panel::{PanelProps, report_age};
use crate::source::live::STALE_AFTER;
use crate::stage::node::{CROWN, condition_attribute};
use crate::widgets::cell;
use raftwerk_core::trace::Role;
use raftwerk_kv::labels;
use raftwerk_sim::scenario::LogMark;
use raftwerk_wire::view::{CommandView, EntryView, NodeCard, NodeCondition, NodeView, StoreView};
use yew::prelude::*;

/// Renders the rows of the log grid from the state that they share.
pub struct Rows<'a> {
    pub props: &'a PanelProps,
    pub grid: Grid,
    /// The scroll offset in CSS pixels.
    pub offset: f64,
    pub committed: CommittedLog,
    /// The leader whose nextIndex and matchIndex are marked.
    pub leader: Option<&'a NodeView>,
    pub ghosts: Vec<Ghost>,
}

impl Rows<'_> {
    /// The row of index numbers above the logs.
    pub fn ruler(&self) -> Html {
        let tick = |index: u64| {
            let display = &self.props.display;
            let is_highlighted = display.highlights(&Mention::Index(index))
                || display
                    .choices
                    .iter()
                    .any(|choice| choice.cell == Some(index));
            // Label every other index if the numbers would overlap.
            // A digit is about 7 pixels wide, and the gap between labels is as wide as one digit.
            let digits = index.ilog10() + 1;
            let label_width = f64::from(digits + 1) * 7.0;
            let is_labelled = label_width < self.grid.pitch || index.is_multiple_of(2);
            html! {
                <span key={index} class={classes!("tick", is_highlighted.then_some("named"))} style={self.grid.column_style(index)}>
                    if is_labelled { { index } }</span>
            }
        };
        html! { <div class="log-ruler">{ for self.grid.window(self.offset).map(tick) }</div> }
    }

    /// The row's label: the node's name, with a crown if it is the leader.
    pub fn name(&self, card: &NodeCard) -> Html {
        let props = self.props;
        let id = card.id;
        let leader = card
            .view
            .as_ref()
            .filter(|node| card.condition == NodeCondition::Up && node.role == Role::Leader);
        let is_highlighted = props.display.highlights(&Mention::Node(id))
            || leader.is_some() && props.display.highlights(&Mention::Leader);
        // The node's name in a figure of the Raft paper, if the lesson follows one. Node IDs start
        // at 1.
        let alias = props
            .names
            .get((id as usize).wrapping_sub(1))
            .filter(|name| !name.is_empty());
        html! {
            <button key={id} class={classes!("log-name", self.row_class(card), is_highlighted.then_some("named"))} tabindex="-1"
                title={props.caps.is_live().then(|| report_age(card))} onclick={props.on_click(Action::Select(Selection::Node(id)))}>
                <b>{ format!("S{id}") }</b>
                if let Some(alias) = alias { <small>{ format!("({alias})") }</small> }
                if let Some(node) = leader {
                    <svg class={term_class(node.term)} viewBox="-13 -10 26 17" role="img" aria-label={t!("role.leader")}>
                        <path d={CROWN} /></svg>
                }
            </button>
        }
    }

    /// The newest value in a node's state machine, and the number of other keys.
    pub fn state(&self, card: &NodeCard) -> Html {
        let text = match card.condition {
            NodeCondition::Crashed => t!("logs.down").to_string(),
            NodeCondition::Unknown => "?".to_string(),
            _ => self
                .props
                .display
                .value(card)
                .unwrap_or("\u{2013}".to_string()),
        };
        // A lesson that follows one key shows no others.
        let is_known = matches!(card.condition, NodeCondition::Up | NodeCondition::Frozen);
        let store = card.view.as_ref().map(|node| &node.store);
        let store =
            store.filter(|store| is_known && store.keys > 1 && self.props.display.key.is_none());
        let title = store.map_or(text.clone(), list_keys);
        html! {
            <span key={card.id} class={classes!("log-state", self.row_class(card))} data-state={card.id.to_string()} {title}>
                <span translate="no">{ cell::text(&text) }</span>
                if let Some(store) = store {
                    <small>{ format!("+{}", store.keys - 1) }<span>{ " " }{ t!("logs.more_keys") }</span></small>
                }
            </span>
        }
    }

    fn row_class(&self, card: &NodeCard) -> Classes {
        let is_selected = self.props.selection == Selection::Node(card.id);
        classes!(
            condition_attribute(card.condition),
            is_selected.then_some("selected")
        )
    }

    /// One node's log: its visible entries, snapshot, index markers and just-removed entries.
    pub fn entries(&self, card: &NodeCard) -> Html {
        let grid = self.grid;
        let display = &self.props.display;
        let window = grid.window(self.offset);
        let slot = |index: u64| {
            let is_highlighted = display.highlights(&Mention::Index(index));
            html! { <i key={index} class={classes!("slot", is_highlighted.then_some("named"))} style={grid.column_style(index)} /> }
        };
        let entries = self
            .committed
            .statuses(card, display)
            .filter(|(entry, _)| window.contains(&entry.index));
        // A ghost is an entry that was just removed. It stays visible for a short animation.
        let ghost = |ghost: &Ghost| {
            let removed = &ghost.entry;
            html! {
                <span key={format!("{}-{}", removed.index, removed.term)} aria-hidden="true"
                    class={classes!(cell::class(removed, Status::Conflicting), "ghost")} style={grid.column_style(removed.index)}>
                    { cell::contents(removed, display.terms) }</span>
            }
        };
        // New entries slide in from the row of the node's leader. `row_offset` is the distance in rows.
        let position = |id: u64| self.props.view.nodes.iter().position(|card| card.id == id);
        let leader = card.view.as_ref().and_then(|node| position(node.leader?));
        let row_offset = leader
            .zip(position(card.id))
            .map_or(0, |(leader, follower)| leader as i64 - follower as i64);
        // In a slow-motion replay, a node without a `view` is missing from the recording. Its row
        // says so, because an empty row would look like an empty log.
        html! {
            <div key={card.id} class={classes!("log-row", self.row_class(card))} data-row={card.id.to_string()}
                style={format!("--from:{row_offset}")}>
                <span>{ for window.clone().map(slot) }</span>
                if let Some(node) = &card.view {
                    { self.snapshot(node) }
                    <span>{ for entries.map(|(entry, status)| self.cell(node, entry, status)) }</span>
                    { self.markers(card, node) }
                    { self.choices() }
                    { self.scrolled_away_note(card, node) }
                } else if self.props.caps.slow_motion {
                    <span class="earlier" style={grid.column_style(grid.index_at(self.offset))}>{ t!("logs.not_recorded") }</span>
                }
                <span>{ for self.ghosts.iter().filter(|ghost| ghost.node == card.id).map(ghost) }</span>
            </div>
        }
    }

    /// One entry's cell, with classes for its status and a tooltip.
    fn cell(&self, node: &NodeView, entry: &EntryView, status: Status) -> Html {
        let props = self.props;
        let entry = entry::labeled_copy(entry, &props.view.nodes);
        let index = entry.index;
        let term = entry.term;
        let is_unsynced =
            index > node.disk.durable && props.display.marks.contains(&LogMark::Unsynced);
        // Flag an entry that replaced a committed one, which only a broken rule can cause.
        let lost = props.view.lost.as_ref().filter(|lost| lost.committed);
        let replaces_lost =
            lost.is_some_and(|lost| lost.entry.index == index && lost.entry.term != term);
        let is_highlighted = props.display.highlights_value(entry::label(entry))
            || props.display.highlights(&Mention::Cell {
                node: node.id,
                index,
            })
            || props.display.key.is_none() && props.display.highlights(&Mention::Term(term));
        let class = classes!(
            cell::class(entry, status),
            is_unsynced.then_some("unsynced"),
            replaces_lost.then_some("replaces-lost"),
            is_highlighted.then_some("named"),
            (props.selection
                == Selection::Entry {
                    node: node.id,
                    index
                })
            .then_some("selected"),
        );
        let state = if is_unsynced {
            t!("logs.not_disk_yet")
        } else {
            status.description()
        };
        let text = match entry.command {
            Some(CommandView::Session) => entry::label(entry),
            _ if entry.text == labels::CHANGE_SETTINGS => t!("entry.settings_hint"),
            _ => &entry.text,
        };
        // Lessons refer to these entries by the paper's terms.
        let live_label =
            entry::live_label(entry, &node.log.entries).filter(|_| props.caps.is_live());
        let place = t!("logs.index_term", index, term);
        let (label, title) = if entry.kind == "noop" && !props.display.no_ops {
            ("", format!("{place}: {state}"))
        } else {
            let label = live_label.as_deref().unwrap_or(entry::label(entry));
            (label, format!("{place}: {text}, {state}"))
        };
        html! {
            <span key={format!("{index}-{term}")} {class} {title} style={self.grid.column_style(index)} data-entry={index.to_string()}
                data-log={node.id.to_string()} data-term={term.to_string()}>
                { cell::labeled_contents(entry, label, props.display.terms) }
            </span>
        }
    }

    /// A button over each entry that answers the open question.
    fn choices(&self) -> Html {
        let button = |(number, choice): (usize, &Choice)| {
            let index = choice.cell?;
            let onclick = self
                .props
                .on_click(Action::Decision(DecisionCommand::Answer(number)));
            Some(html! {
                <button class="entry-choice" style={self.grid.column_style(index)} data-answer={number.to_string()}
                    title={choice.label.clone()} aria-label={choice.label.clone()} aria-keyshortcuts={index.to_string()} {onclick} />
            })
        };
        let choices = self.props.display.choices.iter();
        choices.enumerate().filter_map(button).collect()
    }

    /// A capsule in place of the entries that a snapshot has replaced.
    fn snapshot(&self, node: &NodeView) -> Option<Html> {
        let last = compacted_through(node).filter(|last| *last >= self.grid.first)?;
        let snapshot = node.snapshot?;
        let title = t!(
            "logs.snapshot_range",
            last,
            node = node.id,
            index = snapshot.last,
            term = snapshot.last_term
        );
        Some(html! {
            <span class={classes!("snapshot", term_class(snapshot.last_term))} {title}
                style={format!("--span:{}", last + 1 - self.grid.first)}>{ t!("inspector.snapshot") }</span>
        })
    }

    /// Marks commitIndex and, on request, lastApplied and the leader's nextIndex and matchIndex.
    fn markers(&self, card: &NodeCard, node: &NodeView) -> Html {
        let grid = self.grid;
        let display = &self.props.display;
        let id = card.id;
        let is_running = card.condition != NodeCondition::Crashed;
        let peer = self
            .leader
            .and_then(|leader| leader.peers.iter().find(|peer| peer.id == id));
        let marker = |class: &'static str, index: u64, title: String| {
            html! { if index >= grid.first { <i class={classes!("marker", class)} style={grid.column_style(index)} {title} /> } }
        };
        // The commitIndex marker is drawn at the left edge of the first uncommitted column.
        html! { <>
            if is_running && display.commits && node.commit + 1 >= grid.first {
                <i class="commit-index" style={grid.column_style(node.commit + 1)} data-commit={node.commit.to_string()}
                    title={t!("logs.commit_index", node = id, index = node.commit)} />
            }
            if is_running && display.marks.contains(&LogMark::Applied) {
                { marker("applied", node.applied, t!("logs.last_applied", node = id, index = node.applied)) }
            }
            if let Some(peer) = peer.filter(|_| display.marks.contains(&LogMark::Progress)) {
                { marker("match", peer.matched, t!("logs.match_index", node = id, index = peer.matched)) }
                { marker("next", peer.next, t!("logs.next_index", node = id, index = peer.next)) }
            }
        </> }
    }

    /// The last index of a live node that is in contact with its leader. Nodes report at different
    /// moments, which under load are hundreds of entries apart.
    fn replicated_index(&self, card: &NodeCard, node: &NodeView) -> Option<u64> {
        let is_reporting = self.props.caps.is_live()
            && card.condition == NodeCondition::Up
            && card.age <= 2 * STALE_AFTER;
        let leader = self.leader.filter(|_| is_reporting)?;
        if leader.id == node.id {
            return Some(node.log.last);
        }
        let peer = leader.peers.iter().find(|peer| peer.id == node.id)?;
        let silence = leader.clock.saturating_sub(peer.last_contact?);
        (silence <= STALE_AFTER).then_some(peer.matched.max(node.log.last))
    }

    /// A note for a log that ends left of the visible columns, where an empty row would look like data loss.
    fn scrolled_away_note(&self, card: &NodeCard, node: &NodeView) -> Option<Html> {
        let left = self.grid.index_at(self.offset);
        let last = node.log.last;
        (1..left).contains(&last).then(|| {
            if let Some(last) = self.replicated_index(card, node) {
                let class = classes!("earlier", "replicating", term_class(node.term));
                return html! { <span {class} style={self.grid.column_style(left)}>{ t!("logs.replicating", last) }</span> };
            }
            let text = match self.props.caps.is_live() {
                true => t!("logs.last_report", last, age = format_coarse(card.age)),
                false => t!("logs.ends_at", last),
            };
            html! { <span class="earlier" style={self.grid.column_style(left)}>{ text }</span> }
        })
    }
}

/// One line for each key that a view lists, and an ellipsis for any others.
fn list_keys(store: &StoreView) -> String {
    let items = store.items.iter();
    let mut lines = Vec::from_iter(items.map(|item| format!("{}={}", item.key, item.value)));
    if store.keys > lines.len() {
        lines.push("\u{2026}".to_string());
    }
    lines.join("\n")
}
