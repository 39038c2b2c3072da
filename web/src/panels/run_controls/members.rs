//! Membership controls. The user stages several changes and then submits them together.

use crate::base::text::{self, t};
use crate::model::action::Action;
use crate::model::cluster::Capabilities;
use crate::model::membership::{self, MemberKind};
use crate::widgets::dropdown;
use raftwerk_wire::view::ClusterView;
use std::collections::BTreeMap;
use std::rc::Rc;
use yew::prelude::*;

/// The dropdown's options, each with its catalog key.
const MEMBER_KINDS: [(MemberKind, &str); 3] = [
    (MemberKind::Voter, "members.voter"),
    (MemberKind::Learner, "members.learner"),
    (MemberKind::NonMember, "members.outside"),
];

/// Props of [`MemberControls`].
#[derive(Clone, Properties)]
pub struct MemberControlsProps {
    /// Each node's current membership.
    pub member_kinds: Vec<(u64, MemberKind)>,
    /// Used to find the leader.
    pub view: Rc<ClusterView>,
    pub caps: Capabilities,
    /// Receives the membership change.
    pub dispatch: Callback<Action>,
}

// The view changes with every snapshot. Compare only its leader, so that playback does not
// re-render the controls while the user has a dropdown open.
impl PartialEq for MemberControlsProps {
    fn eq(&self, other: &MemberControlsProps) -> bool {
        let leader = |props: &MemberControlsProps| membership::leader(&props.view);
        self.member_kinds == other.member_kinds
            && self.caps == other.caps
            && leader(self) == leader(other)
    }
}

/// A dropdown per node for its membership, and buttons to apply the changes or add a node.
#[function_component]
pub fn MemberControls(props: &MemberControlsProps) -> Html {
    let staged = use_state(BTreeMap::<u64, MemberKind>::default);
    // A node's membership after the staged changes.
    let staged_kind =
        |(id, current): &(u64, MemberKind)| staged.get(id).copied().unwrap_or(*current);
    let option_index = |kind: MemberKind| {
        MEMBER_KINDS
            .iter()
            .position(|(other, _)| *other == kind)
            .unwrap_or(0)
    };
    let options: Vec<(u64, String)> = (0..)
        .zip(MEMBER_KINDS)
        .map(|(index, (_, name))| (index, text::get(name).to_string()))
        .collect();
    let node_choice = |node: &(u64, MemberKind)| {
        let (id, _) = *node;
        let selected = option_index(staged_kind(node));
        let (_, selected_name) = MEMBER_KINDS[selected];
        let on_change = {
            let staged = staged.clone();
            Callback::from(move |index: u64| {
                let kind = MEMBER_KINDS
                    .get(index as usize)
                    .map_or(MemberKind::NonMember, |(kind, _)| *kind);
                let mut updated = (*staged).clone();
                updated.insert(id, kind);
                staged.set(updated);
            })
        };
        let current = (selected as u64, text::get(selected_name).to_string());
        let label = format!("S{id}");
        dropdown::numbers(
            &format!("part-{id}"),
            &label,
            options.clone(),
            current,
            &on_change,
        )
    };
    let nodes_with = |kind: MemberKind| -> Vec<u64> {
        let nodes = props
            .member_kinds
            .iter()
            .filter(|node| staged_kind(node) == kind);
        nodes.map(|(id, _)| *id).collect()
    };
    // Changing more than one voter needs joint consensus, which the hint explains.
    let is_voter = |kind: MemberKind| kind == MemberKind::Voter;
    let nodes = || props.member_kinds.iter();
    let current_kind = |(_, kind): &(u64, MemberKind)| *kind;
    let voter_changes = nodes()
        .filter(|node| is_voter(staged_kind(node)) != is_voter(current_kind(node)))
        .count();
    let is_unchanged = nodes().all(|node| staged_kind(node) == current_kind(node));
    let hint = match (is_unchanged, voter_changes) {
        (true, _) => t!("members.choose").to_string(),
        (false, 0 | 1) => t!("members.single").to_string(),
        (false, many) => t!("members.joint", many),
    };
    let change = {
        let dispatch = props.dispatch.clone();
        let staged = staged.clone();
        let request = membership::propose_configuration(
            &props.view,
            nodes_with(MemberKind::Voter),
            nodes_with(MemberKind::Learner),
        );
        Callback::from(move |_: MouseEvent| {
            // Clear the staged changes only if they are really proposed. Without a leader,
            // `request` is an error toast, and the user can apply the changes again later.
            if matches!(request, Action::Intervene(_)) {
                staged.set(BTreeMap::default());
            }
            dispatch.emit(request.clone());
        })
    };
    let add = {
        let caps = props.caps;
        let dispatch = props.dispatch.clone();
        let view = props.view.clone();
        Callback::from(move |_: MouseEvent| {
            for action in membership::add_node(&view, caps) {
                dispatch.emit(action);
            }
        })
    };
    html! { <>
        <div class="seats">{ for props.member_kinds.iter().map(node_choice) }</div>
        <p class="soft hint" role="status">{ hint }</p>
        <div class="row">
            <button id="members-change" class="small" disabled={is_unchanged} onclick={change}>
                { t!("members.apply") }</button>
            <button id="members-add" class="small" onclick={add}>{ t!("members.add-node") }</button>
        </div>
    </> }
}
