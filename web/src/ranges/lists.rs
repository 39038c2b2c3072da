//! Ranges, nodes and decisions in words, with their controls. They say all that the picture shows.

use super::{Board, FIELDS, Msg};
use crate::action::Action;
use crate::palette::term_class;
use raftwerk_sim::ranges::Event;
use raftwerk_wire::ranges::{Health, KeyRange, MAIN, RangeChange, Replica};
use raftwerk_wire::view::NodeCondition;
use yew::prelude::*;

fn leader(node: Option<u64>) -> String {
    node.map_or("no leader".to_string(), |node| format!("node {node} leads"))
}

impl Board<'_> {
    /// What a replica does: a word for people and for the style sheet.
    pub(super) fn role(&self, range: &KeyRange, replica: &Replica) -> &'static str {
        match self.view.report(range.group) {
            _ if replica.leaving => "leaves",
            Some(report) if report.replica == replica.id => "leads",
            Some(report) if report.learners.contains(&replica.id) => "learns",
            _ if replica.arriving => "arrives",
            _ => "",
        }
    }

    pub(super) fn ranges(&self) -> Html {
        let view = self.view;
        let mut rows = vec![self.group(
            0,
            MAIN,
            format!("the map and all other keys; {}", leader(view.leader)),
        )];
        for range in &view.map.ranges {
            let report = view.report(range.group);
            let leader = leader(report.and_then(|report| range.node_of(report.replica)));
            let mut about = format!("{}..{}; {leader}", range.from, range.to);
            if let Some(report) = report {
                about += &format!(", term {}, revision {}", report.term, report.revision);
            }
            rows.push(self.group(range.group, &range.name, about));
        }
        let field = |(id, label): (&'static str, &'static str)| {
            html! { <label>{ label }<input {id} autocomplete="off" autocapitalize="none" /></label> }
        };
        let onsubmit = self.send.reform(|event: SubmitEvent| {
            event.prevent_default();
            Msg::Add
        });
        html! { <>
            <h2>{ "Ranges: choose one to see its Raft" }</h2>
            <ul>{ for rows }</ul>
            if self.is_open {
                <form {onsubmit}>
                    { for FIELDS.map(field) }
                    <button id="range-add">{ "Add range" }</button>
                </form>
            }
        </> }
    }

    fn group(&self, group: u32, name: &str, about: String) -> Html {
        html! {
            <li class="owned" key={group}>
                <button class={format!("tag {}", term_class(group.into()))} data-range={name.to_string()}
                    onclick={self.click(Msg::Act(Action::Group(name.to_string())))}>{ name }</button>
                <span>{ about }</span>
            </li>
        }
    }

    pub(super) fn nodes(&self) -> Html {
        html! { <>
            <h2>{ "Nodes" }</h2>
            <ul>{ for self.nodes.iter().map(|(id, condition)| self.node(*id, *condition)) }</ul>
        </> }
    }

    fn node(&self, node: u64, condition: NodeCondition) -> Html {
        let replica = |range: &KeyRange| {
            let replica = range.on(node)?;
            let role = self.role(range, replica);
            Some(html! {
                <span class={format!("tag {} {role}", term_class(range.group.into()))}>
                    { format!("{} S{} {role}", range.name, replica.id) }</span>
            })
        };
        html! {
            <li class="machine" key={node} data-machine={node.to_string()}>
                <div class="row" role="group" aria-label={format!("Node {node}")}>
                    <b>{ format!("Node {node}") }</b>
                    <span class="soft grow">{ self.state(node, condition) }</span>
                    if self.is_open { { for self.controls(node, condition) } }
                </div>
                <div class="row tags">{ for self.view.map.ranges.iter().filter_map(replica) }</div>
            </li>
        }
    }

    fn state(&self, node: u64, condition: NodeCondition) -> String {
        let (label, member) = (
            self.view.map.label(node),
            self.view.nodes.iter().find(|state| state.id == node),
        );
        let health = member.map(|state| state.health);
        let zone = format!("zone {}", label.zone);
        let mut facts = Vec::new();
        for (holds, fact) in [
            (member.is_some_and(|state| state.voter), "voter"),
            (member.is_some_and(|state| !state.voter), "learner"),
            (
                member.is_none() && condition == NodeCondition::Up,
                "joining",
            ),
            (!label.zone.is_empty(), &zone),
            (condition == NodeCondition::Crashed, "down"),
            (health == Some(Health::Silent), "silent"),
            (health == Some(Health::Dead), "counts as dead"),
            (label.full, "disk full"),
            (
                label.draining,
                self.view
                    .map
                    .held_by(node)
                    .next()
                    .map_or("drained", |_| "draining"),
            ),
            (label.leaving, "leaving"),
        ] {
            if holds {
                facts.push(fact);
            }
        }
        facts.join(", ")
    }

    fn controls(&self, node: u64, condition: NodeCondition) -> Vec<Html> {
        let button = |label: &str, event| {
            self.button(
                &format!("{}-{node}", label.to_ascii_lowercase()),
                label,
                Msg::Do(event),
            )
        };
        let drain = if self.view.map.label(node).draining {
            button("Undrain", Event::Change(RangeChange::Undrain { node }))
        } else {
            button("Drain", Event::Change(RangeChange::Drain { node }))
        };
        let power = match condition {
            NodeCondition::Unknown => return vec![drain],
            NodeCondition::Up => button("Crash", Event::Crash(node)),
            _ => button("Start", Event::Start(node)),
        };
        vec![drain, button("Stop", Event::Stop(node)), power]
    }

    /// Each has the number of the generation that it made.
    pub(super) fn decisions(&self) -> Html {
        let map = &self.view.map;
        let newest_first = (0..=map.generation).rev().zip(map.decisions.iter().rev());
        let row = |(number, reason): (u64, &String)| {
            html! { <li key={number} value={number.to_string()}>{ reason }</li> }
        };
        html! { <>
            <h2>{ if map.is_unused() { "No decisions yet" } else { "Decisions" } }</h2>
            <ol id="decisions" aria-live="polite">{ for newest_first.map(row) }</ol>
        </> }
    }
}
