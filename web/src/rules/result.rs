//! What the run of a rule shows besides its texts: the changed lines at its beginning, and at its end
//! what the checks have found. Every other lesson gets nothing from here.

use super::source::source;
use super::{ALL, about, text};
use crate::action::Course;
use crate::text::t;
use raftwerk_sim::scenario::{KEPT, LessonStatus, LessonView};
use raftwerk_wire::view::ClusterView;
use yew::prelude::*;

/// The changed lines, at the first text of a run without a rule.
pub fn opening(lesson: &LessonView) -> Html {
    let file = about(&lesson.id).filter(|file| file.id == lesson.id);
    let file = file.filter(|_| lesson.here && lesson.place.0 == 1);
    file.map(|file| source(&file)).unwrap_or_default()
}

/// What the checks of this very run have found, at its end.
pub fn ending(lesson: &LessonView, view: &ClusterView) -> Html {
    let over = lesson.here && lesson.status == LessonStatus::Over;
    if !over || about(&lesson.id).is_none() {
        return html! {};
    }
    verdict(view)
}

/// The guarantee that was violated, if any.
pub fn verdict(view: &ClusterView) -> Html {
    let Some(violation) = &view.violation else {
        let holds = t!("rules.checks_hold");
        return html! { <p id="verdict" data-holds="true"><b>{ holds }</b></p> };
    };
    // Beginners get a simpler statement than the list of checks has.
    let promise = match violation.check.as_str() {
        "Leader completeness" => t!("rules.leader_completeness"),
        "Read freshness" => t!("rules.read_freshness"),
        other => raftwerk_sim::describe_check(other).map_or(other, |(_, statement)| statement),
    };
    html! {
        <p id="verdict" data-holds="false" data-check={violation.check.clone()}>
            <b>{ t!("rules.violated") }</b>{ " " }
            <q>{ promise }</q>
        </p>
    }
}

/// What follows the end of a run of a rule: id of the button, its label, and what it does.
#[must_use]
pub fn next(id: &str) -> Option<(&'static str, String, Course)> {
    let file = about(id)?;
    if file.id == id {
        let label = t!("rules.keep");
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
    let label = t!("rules.next", title = text(&next, "title"));
    Some(("rule-next", label, Course::Begin(next.id.clone())))
}
