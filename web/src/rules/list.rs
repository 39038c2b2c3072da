//! The list of rules, beside the checks.

use super::Request;
use crate::action::Action;
use raftwerk_sim::{EXPERIMENTS, Edit, Experiment};
use raftwerk_wire::explain::section;
use yew::prelude::*;

/// Every rule that can be taken away.
pub fn list(act: &Callback<Action>) -> Html {
    html! {
        <details id="rules">
            <summary>{ "Break a rule" }</summary>
            <p class="soft">
                { "Choose what all nodes do wrong. The page plays storms until that does harm, and \
                   opens the run just before." }
            </p>
            <ol>{ for EXPERIMENTS.iter().enumerate().map(|(at, rule)| one(act, at, rule)) }</ol>
        </details>
    }
}

fn one(act: &Callback<Action>, at: usize, rule: &Experiment) -> Html {
    let onclick = act.reform(move |event: MouseEvent| {
        let button = event.target_unchecked_into::<web_sys::Element>();
        if let Some(source) = button.next_element_sibling() {
            let _ = source.set_attribute("open", "");
        }
        Action::Rules(Request::Break(at))
    });
    let about = format!("rule-{}", rule.name);
    html! {
        <li>
            <p id={about.clone()}>{ rule.what }{ " " }
                <span class="soft">{ section(rule.section) }</span></p>
            <button data-rule={rule.name} aria-describedby={about} {onclick}>{ "Break it" }</button>
            <details>
                <summary>{ "Source" }</summary>
                { for rule.edits.iter().map(edit) }
            </details>
        </li>
    }
}

/// Lines that go, and those that take their place.
fn edit(edit: &Edit) -> Html {
    let folder = if edit.file.contains('/') {
        ""
    } else {
        "core/src/"
    };
    let code = edit.lines.iter().map(|line| &line[1..]);
    let margin = code.map(|code| code.len() - code.trim_start().len()).min();
    let line = |line: &&'static str| {
        let code = format!("{}\n", &line[1 + margin.unwrap_or(0)..]);
        match line.as_bytes()[0] {
            b'-' => html! { <del>{ code }</del> },
            b'+' => html! { <ins>{ code }</ins> },
            _ => html! { <span>{ code }</span> },
        }
    };
    html! { <>
        <p class="soft">{ folder }{ edit.file }</p>
        <pre tabindex="0">{ for edit.lines.iter().map(line) }</pre>
    </> }
}
