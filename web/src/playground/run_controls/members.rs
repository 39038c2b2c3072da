//! Membership controls. The user stages several changes and then submits them together.

use super::choice::Dropdown;
use crate::app::action::Action;
use crate::stage::membership::{self, MemberKind};
use crate::text::{self, t};
use raftwerk_wire::view::ClusterView;
use std::collections::BTreeMap;
use std::rc::Rc;
use yew::prelude::*;

const PARTS: [(MemberKind, &str); 3] = [
    (MemberKind::Voter, "members.voter"),
    (MemberKind::Learner, "members.learner"),
    (MemberKind::NonMember, "members.outside"),
];

/// Props of [`MemberControls`].
#[derive(Clone, Properties)]
pub struct MemberControlsProps {
    /// Each node's current membership.
    pub parts: Vec<(u64, MemberKind)>,
    /// Used to find the leader.
    pub view: Rc<ClusterView>,
    /// Receives the membership change.
    pub dispatch: Callback<Action>,
}

impl PartialEq for MemberControlsProps {
    fn eq(&self, other: &MemberControlsProps) -> bool {
        let leader = |props: &MemberControlsProps| membership::leader(&props.view);
        self.parts == other.parts && leader(self) == leader(other)
    }
}

/// A dropdown per node for its membership, and buttons to apply the changes or add a node.
#[function_component]
pub fn MemberControls(props: &MemberControlsProps) -> Html {
    let staged = use_state(BTreeMap::<u64, MemberKind>::default);
    let wanted = |(id, now): &(u64, MemberKind)| staged.get(id).copied().unwrap_or(*now);
    let option_index = |part: MemberKind| {
        PARTS
            .iter()
            .position(|(other, _)| *other == part)
            .unwrap_or(0)
    };
    let options: Vec<(u64, String)> = (0..)
        .zip(PARTS)
        .map(|(at, (_, name))| (at, text::get(name).to_string()))
        .collect();
    let node_choice = |node: &(u64, MemberKind)| {
        let (id, now) = (node.0, option_index(wanted(node)));
        let on_change = {
            let staged = staged.clone();
            Callback::from(move |at: u64| {
                let part = PARTS
                    .get(at as usize)
                    .map_or(MemberKind::NonMember, |(part, _)| *part);
                let mut updated = (*staged).clone();
                updated.insert(id, part);
                staged.set(updated);
            })
        };
        html! {
            <Dropdown key={id} id={format!("part-{id}")} label={format!("S{id}")} options={options.clone()}
                current={(now as u64, text::get(PARTS[now].1).to_string())} {on_change} />
        }
    };
    let nodes_with = |part: MemberKind| -> Vec<u64> {
        let nodes = props.parts.iter().filter(|node| wanted(node) == part);
        nodes.map(|(id, _)| *id).collect()
    };
    let is_voter = |part: MemberKind| part == MemberKind::Voter;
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
        let (act, staged) = (props.dispatch.clone(), staged.clone());
        let request = membership::propose_configuration(
            &props.view,
            nodes_with(MemberKind::Voter),
            nodes_with(MemberKind::Learner),
        );
        Callback::from(move |_: MouseEvent| {
            // Keep the staged changes if there is no leader to send them to.
            if matches!(request, Action::Intervene(_)) {
                staged.set(BTreeMap::default());
            }
            act.emit(request.clone());
        })
    };
    let add = {
        let (act, view) = (props.dispatch.clone(), props.view.clone());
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
