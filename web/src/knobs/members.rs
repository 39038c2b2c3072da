//! Membership controls. The user stages several changes and then submits them together.

use super::choice::Choice;
use crate::action::Action;
use crate::membership::{self, Part};
use crate::text::{self, t};
use raftwerk_wire::view::ClusterView;
use std::collections::BTreeMap;
use std::rc::Rc;
use yew::prelude::*;

const PARTS: [(Part, &str); 3] = [
    (Part::Voter, "members.voter"),
    (Part::Learner, "members.learner"),
    (Part::Outside, "members.outside"),
];

/// Props of [`MemberKnobs`].
#[derive(Clone, Properties)]
pub struct MemberKnobsProps {
    /// Each node's current membership.
    pub parts: Vec<(u64, Part)>,
    /// Used to find the leader.
    pub view: Rc<ClusterView>,
    /// Receives the membership change.
    pub act: Callback<Action>,
}

impl PartialEq for MemberKnobsProps {
    fn eq(&self, other: &MemberKnobsProps) -> bool {
        let leader = |props: &MemberKnobsProps| membership::leader(&props.view);
        self.parts == other.parts && leader(self) == leader(other)
    }
}

/// A dropdown per node for its membership, and buttons to apply the changes or add a node.
#[function_component]
pub fn MemberKnobs(props: &MemberKnobsProps) -> Html {
    let staged = use_state(BTreeMap::<u64, Part>::default);
    let wanted = |(id, now): &(u64, Part)| staged.get(id).copied().unwrap_or(*now);
    let option_index = |part: Part| {
        PARTS
            .iter()
            .position(|(other, _)| *other == part)
            .unwrap_or(0)
    };
    let options: Vec<(u64, String)> = (0..)
        .zip(PARTS)
        .map(|(at, (_, name))| (at, text::get(name).to_string()))
        .collect();
    let node_choice = |node: &(u64, Part)| {
        let (id, now) = (node.0, option_index(wanted(node)));
        let to = {
            let staged = staged.clone();
            Callback::from(move |at: u64| {
                let part = PARTS
                    .get(at as usize)
                    .map_or(Part::Outside, |(part, _)| *part);
                let mut updated = (*staged).clone();
                updated.insert(id, part);
                staged.set(updated);
            })
        };
        html! {
            <Choice key={id} id={format!("part-{id}")} label={format!("S{id}")} options={options.clone()}
                now={(now as u64, text::get(PARTS[now].1).to_string())} {to} />
        }
    };
    let nodes_with = |part: Part| -> Vec<u64> {
        let nodes = props.parts.iter().filter(|node| wanted(node) == part);
        nodes.map(|(id, _)| *id).collect()
    };
    let is_voter = |part: Part| part == Part::Voter;
    let nodes = || props.parts.iter();
    let voter_changes = nodes()
        .filter(|node| is_voter(wanted(node)) != is_voter(node.1))
        .count();
    let is_unchanged = nodes().all(|node| wanted(node) == node.1);
    let hint = match (is_unchanged, voter_changes) {
        (true, _) => t!("members.choose").to_string(),
        (false, 0 | 1) => t!("members.single").to_string(),
        (false, many) => t!("members.joint", many),
    };
    let change = {
        let (act, staged) = (props.act.clone(), staged.clone());
        let request = membership::request(
            &props.view,
            nodes_with(Part::Voter),
            nodes_with(Part::Learner),
        );
        Callback::from(move |_: MouseEvent| {
            // Keep the staged changes if there is no leader to send them to.
            if matches!(request, Action::Do(_)) {
                staged.set(BTreeMap::default());
            }
            act.emit(request.clone());
        })
    };
    let add = {
        let (act, view) = (props.act.clone(), props.view.clone());
        Callback::from(move |_: MouseEvent| {
            for action in membership::add_node(&view) {
                act.emit(action);
            }
        })
    };
    html! { <>
        <div class="seats">{ for props.parts.iter().map(node_choice) }</div>
        <p class="soft hint" role="status">{ hint }</p>
        <div class="row">
            <button id="members-change" class="small" disabled={is_unchanged} onclick={change}>
                { t!("members.apply") }</button>
            <button id="members-add" class="small" onclick={add}>{ t!("members.add-node") }</button>
        </div>
    </> }
}
