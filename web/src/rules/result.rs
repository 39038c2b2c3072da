//! What the run of a rule shows besides its texts: the changed lines at its beginning, and at its end
//! what the checks have found. Every other lesson gets nothing from here.

use super::source::source;
use super::{ALL, about, say, text};
use crate::action::Course;
use raftwerk_sim::scenario::{KEPT, LessonView, Standing};
use raftwerk_wire::view::ClusterView;
use yew::prelude::*;

/// What each check of harm promises, in English and in German.
const PROMISES: [(&str, &str, &str); 5] = [
    (
        "Election safety",
        "A term has at most one leader.",
        "Ein Term hat höchstens einen Leader.",
    ),
    (
        "Leader completeness",
        "A new leader has every committed entry.",
        "Ein neuer Leader hat jeden festgeschriebenen Eintrag.",
    ),
    (
        "State machine safety",
        "Nodes with the same log have the same data.",
        "Knoten mit demselben Log haben dieselben Daten.",
    ),
    (
        "Session answers identical",
        "A repeated request gets the same answer.",
        "Eine wiederholte Anfrage bekommt dieselbe Antwort.",
    ),
    (
        "Read freshness",
        "A read sees every write that was confirmed before it.",
        "Wer liest, sieht jede zuvor bestätigte Änderung.",
    ),
];

/// The changed lines, at the first text of a run without a rule.
pub fn opening(lesson: &LessonView) -> Html {
    let file = about(&lesson.id).filter(|file| file.id == lesson.id);
    let file = file.filter(|_| lesson.here && lesson.place.0 == 1);
    file.map(|file| source(&file)).unwrap_or_default()
}

/// What the checks of this very run have found, at its end.
pub fn ending(lesson: &LessonView, view: &ClusterView) -> Html {
    let over = lesson.here && lesson.standing == Standing::Over;
    if !over || about(&lesson.id).is_none() {
        return html! {};
    }
    let Some(violation) = &view.violation else {
        let holds = say("All checks hold.", "Alle Prüfungen sind bestanden.");
        return html! { <p id="verdict" data-holds="true"><b>{ holds }</b></p> };
    };
    let known = PROMISES.iter().find(|known| known.0 == violation.check);
    let promise = known.map_or(&*violation.check, |known| say(known.1, known.2));
    html! {
        <p id="verdict" data-holds="false" data-check={violation.check.clone()}>
            <b>{ say("This promise is broken: ", "Dieses Versprechen ist gebrochen: ") }</b>
            <q>{ promise }</q>
        </p>
    }
}

/// What follows the end of a run of a rule: id of the button, its label, and what it does.
#[must_use]
pub fn next(id: &str) -> Option<(&'static str, String, Course)> {
    let file = about(id)?;
    if file.id == id {
        let label = say("The same with the rule", "Dasselbe mit der Regel");
        return Some((
            "rule-keep",
            label.into(),
            Course::Begin(format!("{id}{KEPT}")),
        ));
    }
    let next = ALL.with(|all| {
        let at = all.iter().position(|other| other.id == file.id)?;
        all.get((at + 1) % all.len()).cloned()
    })?;
    let label = [say("Next: ", "Weiter: "), text(&next, "title")].concat();
    Some(("rule-next", label, Course::Begin(next.id.clone())))
}
