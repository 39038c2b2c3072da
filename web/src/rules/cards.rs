//! The page of *Break a rule*: a card for each rule.

use super::source::source;
use super::{ALL, say, text};
use crate::action::{Action, Course};
use raftwerk_sim::scenario::File;
use yew::prelude::*;

/// Every rule that can be broken.
pub fn cards(act: &Callback<Action>) -> Html {
    let cards: Html = ALL.with(|all| all.iter().map(|file| card(act, file)).collect());
    html! {
        <div id="rules">
            <h1>{ say(
                "Delete one line of Raft, and watch it lose your data.",
                "Lösch eine Zeile von Raft, und sieh zu, wie es deine Daten verliert.",
            ) }</h1>
            <p class="lead">{ say(
                "Each card takes one rule out of the real source code. The changed code then \
                 runs here in your browser, with just the bad luck that the rule is there for.",
                "Jede Karte nimmt eine Regel aus dem echten Quelltext. Der geänderte Code läuft \
                 dann hier in deinem Browser, mit genau dem Pech, für das die Regel da ist.",
            ) }</p>
            <ol>{ cards }</ol>
        </div>
    }
}

fn card(act: &Callback<Action>, file: &File) -> Html {
    let (act, id) = (act.clone(), file.id.clone());
    let onclick = Callback::from(move |event: MouseEvent| {
        // With these keys a link opens elsewhere.
        if !(event.ctrl_key() || event.meta_key() || event.shift_key()) {
            event.prevent_default();
            act.emit(Action::Lesson(Course::Begin(id.clone())));
        }
    });
    html! {
        <li>
            <h2>{ text(file, "title") }</h2>
            <p class="harm">{ text(file, "harm") }</p>
            { source(file) }
            <a href={format!("?break={}", file.id)} data-rule={file.id.clone()} {onclick}>
                { say("Break it", "Regel brechen") }
                <span class="visually-hidden">{ ": " }{ text(file, "title") }</span>
            </a>
        </li>
    }
}
