//! Who is a member: several changes are chosen first and then asked for at once.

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
    /// Every node with its part.
    pub parts: Vec<(u64, Part)>,
    /// The cluster, to find the leader in.
    pub view: Rc<ClusterView>,
    /// What to do.
    pub act: Callback<Action>,
}

impl PartialEq for MemberKnobsProps {
    fn eq(&self, other: &MemberKnobsProps) -> bool {
        let leads = |props: &MemberKnobsProps| membership::leader(&props.view);
        self.parts == other.parts && leads(self) == leads(other)
    }
}

/// A list with the part of every node.
#[function_component]
pub fn MemberKnobs(props: &MemberKnobsProps) -> Html {
    let wishes = use_state(BTreeMap::<u64, Part>::default);
    let wanted = |(id, now): &(u64, Part)| wishes.get(id).copied().unwrap_or(*now);
    let place = |part: Part| PARTS.iter().position(|(one, _)| *one == part).unwrap_or(0);
    let options: Vec<(u64, String)> = (0..)
        .zip(PARTS)
        .map(|(at, (_, name))| (at, text::get(name).to_string()))
        .collect();
    let seat = |node: &(u64, Part)| {
        let (id, now) = (node.0, place(wanted(node)));
        let to = {
            let wishes = wishes.clone();
            Callback::from(move |at: u64| {
                let part = PARTS
                    .get(at as usize)
                    .map_or(Part::Outside, |(part, _)| *part);
                let mut all = (*wishes).clone();
                all.insert(id, part);
                wishes.set(all);
            })
        };
        html! {
            <Choice key={id} id={format!("part-{id}")} label={format!("S{id}")} options={options.clone()}
                now={(now as u64, text::get(PARTS[now].1).to_string())} {to} />
        }
    };
    let all = |part: Part| -> Vec<u64> {
        let nodes = props.parts.iter().filter(|node| wanted(node) == part);
        nodes.map(|(id, _)| *id).collect()
    };
    let votes = |part: Part| part == Part::Voter;
    let nodes = || props.parts.iter();
    let moved = nodes()
        .filter(|node| votes(wanted(node)) != votes(node.1))
        .count();
    let same = nodes().all(|node| wanted(node) == node.1);
    let say = match (same, moved) {
        (true, _) => t!("members.choose").to_string(),
        (false, 0 | 1) => t!("members.single").to_string(),
        (false, many) => t!("members.joint", many),
    };
    let change = {
        let (act, wishes) = (props.act.clone(), wishes.clone());
        let asked = membership::request(&props.view, all(Part::Voter), all(Part::Learner));
        Callback::from(move |_: MouseEvent| {
            // If nobody can be asked, the wishes wait.
            if matches!(asked, Action::Do(_)) {
                wishes.set(BTreeMap::default());
            }
            act.emit(asked.clone());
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
        <div class="seats">{ for props.parts.iter().map(seat) }</div>
        <p class="soft hint" role="status">{ say }</p>
        <div class="row">
            <button id="members-change" class="small" disabled={same} onclick={change}>
                { t!("members.apply") }</button>
            <button id="members-add" class="small" onclick={add}>{ t!("members.add-node") }</button>
        </div>
    </> }
}
