//! Which node holds which range, and how much is in it. It says in words all that the ring shows.

use super::ring::shortened;
use super::{Board, Owner, Part, Portion, name_of, with_names};
use crate::action::Action;
use crate::stage::node::CROWN;
use crate::units::{counted, size};
use yew::prelude::*;

impl Board {
    pub(super) fn table(&self) -> Html {
        let (scene, words) = (&self.scene, self.words);
        let head = |(node, _): &(u64, _)| {
            let class = (!scene.answers(*node)).then_some("down");
            html! { <th scope="col" {class}>{ format!("S{node}") }</th> }
        };
        let owners = scene.view.map.groups().map(Some).chain([None]);
        let sign = |part: Part| {
            html! { <span>{ replica(part, None) }{ words.pick(part.word()) }</span> }
        };
        html! {
            <div class="placement">
                <table>
                    <thead><tr>
                        <th scope="col">{ words.pick(["Range", "Bereich"]) }</th>
                        { for scene.nodes.iter().map(head) }
                    </tr></thead>
                    <tbody>{ for owners.map(|owner| self.row(owner)) }</tbody>
                </table>
                { for self.hand_over() }
                <p class="signs-of-parts soft" aria-hidden="true">
                    { for [Part::Leads, Part::Follows, Part::Learns, Part::Leaves].map(sign) }</p>
            </div>
        }
    }

    fn row(&self, owner: Owner) -> Html {
        let (scene, words, name) = (&self.scene, self.words, name_of(owner));
        let cell = |(node, _): &(u64, _)| {
            let part = scene.part(owner, *node);
            let class = (!scene.answers(*node)).then_some("down");
            html! {
                <td {class} data-on={node.to_string()}>
                    if let Some(part) = part { { replica(part, Some(words.pick(part.word()))) } }
                </td>
            }
        };
        let title = words.pick(["Show its Raft", "Zeige sein Raft"]);
        html! {
            <tr key={owner.map_or(0, |range| range.group)} data-row={name.to_string()}
                class={self.is_written(owner).then_some("written")}>
                <th scope="row">
                    <button data-range={name.to_string()} {title}
                        onclick={self.click(Action::Group(name.to_string()))}>{ name }</button>
                    { for owner.and_then(|range| self.changes_of(range)) }
                    <span class="soft">{ self.about(owner) }</span>
                </th>
                { for scene.nodes.iter().map(cell) }
            </tr>
        }
    }

    /// Its bounds and what is in it.
    fn about(&self, owner: Owner) -> String {
        let (scene, words) = (&self.scene, self.words);
        let mut facts = vec![match owner {
            Some(range) => {
                let (from, to) = (shortened(&range.from, 24), shortened(&range.to, 24));
                let key = words.pick(["key", "Schlüssel"]);
                match (from.is_empty(), to.is_empty()) {
                    (true, true) => words.pick(["all keys", "alle Schlüssel"]).to_string(),
                    (true, false) => format!("{key} < {to}"),
                    (false, true) => format!("{from} \u{2264} {key}"),
                    (false, false) => format!("{from} \u{2264} {key} < {to}"),
                }
            }
            None => words
                .pick(["all other keys", "alle anderen Schlüssel"])
                .to_string(),
        }];
        if scene.leader(owner).is_none() {
            facts.push(words.pick(["no leader", "kein Leader"]).to_string());
        }
        let report = owner.and_then(|range| scene.view.report(range.group));
        if let Some(measured) = scene.figures.iter().find(|it| it.name == name_of(owner)) {
            facts.extend([counted(measured.keys, "key"), size(measured.bytes)]);
            facts.push(counted(measured.writes, "write") + "/s");
            if !measured.trouble.is_empty() {
                facts.push(with_names(&measured.trouble) + " " + &measured.remedy);
            }
        } else if let Some(report) = report.filter(|_| self.portion == Portion::All) {
            facts.push(words.say(&counted(report.keys, "key")));
        }
        facts.join(" \u{b7} ")
    }
}

fn replica(part: Part, label: Option<&'static str>) -> Html {
    html! {
        <svg class={format!("replica is-{}", part.word()[0])} viewBox="-12 -12 24 24" role="img" aria-label={label}>
            <circle r={if part == Part::Leads { "11" } else { "7" }} />
            if part == Part::Leads { <path d={CROWN} transform="translate(0 1) scale(0.52)" /> }
        </svg>
    }
}
