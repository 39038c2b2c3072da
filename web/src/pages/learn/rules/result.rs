//! The extra content of a rule scenario: the source diff at its start, and the checks' verdict at
//! its end. For other lessons, these functions render nothing.

use super::source::source;
use crate::base::text::t;
use crate::model::action::LessonCommand;
use crate::model::broken_rules::{all, disables_rule, scenario_for};
use crate::model::lessons::text;
use raftwerk_sim::scenario::{LessonStatus, LessonView, WITHOUT_MUTANT_SUFFIX};
use raftwerk_wire::view::ClusterView;
use yew::prelude::*;

/// The source diff, shown at the first caption of a run with a disabled rule.
pub fn opening_diff(lesson: &LessonView) -> Html {
    let file = scenario_for(&lesson.id).filter(|file| file.id == lesson.id);
    let file = file.filter(|_| lesson.is_on_branch && lesson.caption_number.0 == 1);
    file.map_or_default(|file| source(&file))
}

/// The checks' verdict on this run, shown once it has finished.
pub fn final_verdict(lesson: &LessonView, view: &ClusterView) -> Html {
    let is_finished = lesson.is_on_branch && lesson.status == LessonStatus::Finished;
    if !is_finished || scenario_for(&lesson.id).is_none() {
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
    // The simulator has a formal statement for each check. Two of them get simpler wording here.
    let guarantee = match violation.check.as_str() {
        "Leader completeness" => t!("rules.leader_completeness"),
        "Read freshness" => t!("rules.read_freshness"),
        other => raftwerk_sim::describe_check(other).map_or(other, |(_, statement)| statement),
    };
    html! {
        <p id="verdict" data-holds="false" data-check={violation.check.clone()}>
            <b>{ t!("rules.violated") }</b>{ " " }
            <q>{ guarantee }</q>
        </p>
    }
}

/// The button at the end of a "Break a rule" scenario.
pub struct NextButton {
    pub element_id: &'static str,
    pub label: String,
    pub command: LessonCommand,
}

/// After a run with a disabled Raft rule, the button replays the run with the rule enabled. After
/// that replay, it starts the next rule's scenario. Other lessons have no such button.
#[must_use]
pub fn next_button(id: &str) -> Option<NextButton> {
    let file = scenario_for(id)?;
    if disables_rule(id) {
        return Some(NextButton {
            element_id: "rule-keep",
            label: t!("rules.keep").into(),
            command: LessonCommand::Start(format!("{id}{WITHOUT_MUTANT_SUFFIX}")),
        });
    }
    let all = all();
    let index = all.iter().position(|other| other.id == file.id)?;
    let next = &all[(index + 1) % all.len()];
    Some(NextButton {
        element_id: "rule-next",
        label: t!("rules.next", title = text(next, "title")),
        command: LessonCommand::Start(next.id.clone()),
    })
}
