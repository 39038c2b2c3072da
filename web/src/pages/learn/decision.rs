//! The text and the buttons of "Be a node".

pub mod summary;

use crate::base::browser::document;
use crate::base::text::t;
use crate::model::action::{Action, DecisionCommand};
use crate::model::decisions::{Choice, Outcome, Prompt, Quiz, Row, RuleText, Verdict};
use crate::model::page::Page;
use crate::panels::figure2::with_code;
use gloo_events::{EventListener, EventListenerOptions};
use wasm_bindgen::JsCast;
use yew::prelude::*;

/// The key of each choice: its index for a log entry, and a letter for a button.
pub fn keys(choices: &[Choice]) -> Vec<String> {
    let mut letters = 'A'..='Z';
    let key = |choice: &Choice| match choice.cell {
        Some(index) => index.to_string(),
        None => String::from_iter(letters.next()),
    };
    choices.iter().map(key).collect()
}

/// A verdict's value of `data-verdict`, and its name.
fn verdict_names(verdict: Verdict) -> (&'static str, &'static str) {
    match verdict {
        Verdict::Correct => ("correct", t!("be.correct")),
        Verdict::Costly => ("costly", t!("be.costly")),
        Verdict::Unsafe => ("unsafe", t!("be.unsafe")),
    }
}

/// One mark per question, which shows the verdict on the first answer.
fn marks(quiz: &Quiz) -> Html {
    let verdicts = quiz.verdicts();
    let mark = |index: usize| {
        let (id, name) = verdicts.get(index).copied().map(verdict_names).unzip();
        html! { <i class={(index + 1 == quiz.number()).then_some("current")} data-verdict={id} title={name} /> }
    };
    html! { <span class="score" aria-hidden="true">{ for (0..quiz.total()).map(mark) }</span> }
}

/// The position in the round. `exit` leaves a presentation or an embed.
pub fn progress(quiz: &Quiz, exit: Html) -> Html {
    let text = t!(
        "be.progress",
        round = quiz.round().title(),
        number = quiz.number(),
        total = quiz.total()
    );
    html! {
        <div id="decision-progress"><p><span>{ t!("be.title") }{ " \u{b7} " }</span>{ text }</p>{ marks(quiz) }{ exit }</div>
    }
}

fn heading(verdict: Option<Verdict>, title: &str, detail: Html) -> Html {
    html! {
        <div id="decision-heading" aria-live="polite">
            <h2 tabindex="-1" data-autofocus={verdict.is_none().then_some("")}>
                if let Some((id, name)) = verdict.map(verdict_names) { <i role="img" aria-label={name} title={name} data-verdict={id} /> }
                { title }
            </h2>
            <p>{ detail }</p>
        </div>
    }
}

pub fn question_heading(prompt: &Prompt) -> Html {
    heading(None, &prompt.title, prompt.hint.as_str().into())
}

/// The heading until the consequence has played out.
pub fn choice_heading(verdict: Verdict, choice: &Choice, dispatch: &Callback<Action>) -> Html {
    let (_, name) = verdict_names(verdict);
    let detail = html! { <>
        { if verdict == Verdict::Costly { t!("be.revealed_costly") } else { t!("be.revealed") } }{ " " }
        <button id="decision-skip" onclick={dispatch.reform(|_| Action::End)}>{ t!("be.skip") }</button>
    </> };
    heading(
        Some(verdict),
        &t!("be.chosen", verdict = name, choice = choice.label),
        detail,
    )
}

pub fn result_heading(outcome: &Outcome) -> Html {
    heading(
        Some(outcome.verdict),
        &outcome.title,
        outcome.detail.as_str().into(),
    )
}

/// Stops the second half of a double click from pressing a button that the first half has put under
/// the pointer. The click count alone does not tell: a browser also counts quick taps on nearby
/// buttons, and taps with a mouse click between them.
pub fn guard_double_clicks() {
    let mut previous = (0.0, 0.0);
    let listener = move |event: &Event| {
        let Some(click) = event.dyn_ref::<MouseEvent>() else {
            return;
        };
        let position = (f64::from(click.client_x()), f64::from(click.client_y()));
        let (x, y) = std::mem::replace(&mut previous, position);
        if click.detail() > 1
            && let Some(target) = event.target_dyn_into::<web_sys::Element>()
            && let Ok(Some(button)) = target.closest(".decision-buttons button")
        {
            let rect = button.get_bounding_client_rect();
            if (rect.left()..=rect.right()).contains(&x)
                && (rect.top()..=rect.bottom()).contains(&y)
            {
                event.stop_propagation();
            }
        }
    };
    if let Some(document) = document() {
        let options = EventListenerOptions::run_in_capture_phase();
        EventListener::new_with_options(&document, "click", options, listener).forget();
    }
}

/// The choices that are not log entries.
pub fn answer_buttons(prompt: &Prompt, dispatch: &Callback<Action>) -> Html {
    let choices = &prompt.choices;
    let button = |(index, (choice, key)): (usize, (&Choice, String))| {
        let onclick =
            dispatch.reform(move |_: MouseEvent| Action::Decision(DecisionCommand::Answer(index)));
        choice.cell.is_none().then(|| {
            html! {
                <button data-answer={index.to_string()} aria-keyshortcuts={key.clone()} {onclick}>
                    <kbd aria-hidden="true">{ key }</kbd>{ &choice.label }</button>
            }
        })
    };
    html! {
        <div class="decision-buttons">
            if choices.iter().any(|choice| choice.cell.is_some()) { <p>{ t!("be.pick_entry") }</p> }
            { for choices.iter().zip(keys(choices)).enumerate().filter_map(button) }
        </div>
    }
}

/// The buttons after an answer. The first one has the focus.
pub fn next_buttons(verdict: Verdict, dispatch: &Callback<Action>) -> Html {
    let mut buttons = [
        ("decision-again", t!("be.again"), DecisionCommand::Again),
        (
            "decision-similar",
            t!("be.similar"),
            DecisionCommand::Similar,
        ),
        ("decision-next", t!("be.next"), DecisionCommand::Next),
    ];
    if verdict == Verdict::Correct {
        buttons.rotate_right(1);
    }
    let button = |(index, (id, label, command)): (usize, (&'static str, &str, DecisionCommand))| {
        html! {
            <button {id} class={(index == 0).then_some("primary")} data-autofocus={(index == 0).then_some("")}
                onclick={dispatch.reform(move |_| Action::Decision(command.clone()))}>{ label }</button>
        }
    };
    html! {
        <div class="decision-buttons">
            { for buttons.into_iter().enumerate().map(button) }
            <button id="decision-playground" onclick={dispatch.reform(|_| Action::OpenPage(Page::Workspace))}>{ t!("bar.workbench") }</button>
        </div>
    }
}

/// The message beside the node's own state, and the rule on request.
pub fn facts(quiz: &Quiz, prompt: &Prompt) -> Html {
    let row = |row: &Row| {
        html! {
            <tr><th scope="row">{ &row.name }</th>{ for row.values.iter().map(|value| html! { <td>{ value }</td> }) }</tr>
        }
    };
    // On a phone, the rule opens below the fold.
    let ontoggle = |event: Event| {
        let align_to_top = false;
        event
            .target_unchecked_into::<web_sys::Element>()
            .scroll_into_view_with_bool(align_to_top);
    };
    html! { <>
        <h2>{ &prompt.heading }</h2>
        <table id="decision-facts">
            <thead><tr><td />{ for prompt.columns.iter().map(|name| html! { <th scope="col">{ name }</th> }) }</tr></thead>
            <tbody>{ for prompt.rows.iter().map(row) }</tbody>
        </table>
        <details id="decision-rule" {ontoggle}><summary>{ t!("be.show_rule") }</summary>{ rule(&prompt.rule) }</details>
        <details open={quiz.number() == 1}><summary>{ t!("be.about_round") }</summary><p class="rule-text">{ with_code(quiz.round().intro()) }</p></details>
    </> }
}

pub fn rule(rule: &RuleText) -> Html {
    html! { <p class="rule-text"><b>{ &rule.name }{ "." }</b>{ " " }{ with_code(&rule.text) }</p> }
}
