//! The challenges in `static/challenges`: the task, goals, hints and near misses that are shown with the stage.
//!
//! A challenge runs as a lesson. The simulator decides whether it is solved.

use crate::base::text::t;
use crate::model::action::{Action, LessonCommand};
use crate::model::challenges::all;
use crate::model::lessons::text;
use crate::pages::learn::progress;
use raftwerk_sim::scenario::{ChallengeView, LessonView, SOLUTION_SUFFIX, Verdict};
use std::rc::Rc;
use web_sys::Element;
use yew::prelude::*;

/// Props of [`ChallengeStrip`].
#[derive(Properties, PartialEq)]
pub struct ChallengeProps {
    /// The challenge's title and task.
    pub lesson: Rc<LessonView>,
    /// The reader's progress.
    pub progress: ChallengeView,
    /// Whether the run came with someone else's link or file.
    pub is_borrowed: bool,
    /// The heading, as in a lesson.
    pub head: Html,
    /// Receives the reader's actions.
    pub dispatch: Callback<Action>,
}

/// The task, its goals, and the opened hints or the verdict.
#[function_component]
pub fn ChallengeStrip(props: &ChallengeProps) -> Html {
    let lesson = &props.lesson;
    let hints_shown = use_state(|| progress::hints_shown(&lesson.id));
    let buttons = use_node_ref();
    let has_new_hint = use_mut_ref(|| false);
    use_effect({
        let buttons = buttons.clone();
        let has_new_hint = has_new_hint.clone();
        // In a small window, a hint pushes the end of the card out of view.
        move || {
            if let Some(buttons) = buttons.cast::<Element>().filter(|_| has_new_hint.take()) {
                let align_to_top = false;
                buttons.scroll_into_view_with_bool(align_to_top);
            }
        }
    });
    let ChallengeView {
        reached: goals_reached,
        near_miss,
        verdict,
        ..
    } = props.progress;
    // The first item is the current challenge, and the second is the challenge to offer next.
    let mut remaining = all().iter().skip_while(|file| file.id != lesson.id);
    let Some((file, challenge)) = remaining
        .next()
        .and_then(|file| Some((file, file.challenge.as_ref()?)))
    else {
        return html! {};
    };
    let next_challenge = remaining.next();
    let (status, message) = match verdict {
        None => ("going", lesson.text.as_str()),
        Some(Verdict::Solved) => ("solved", text(file, "solved")),
        Some(Verdict::Failed) => (
            "failed",
            challenge
                .fail
                .as_ref()
                .map_or("", |fail| text(file, &fail.text)),
        ),
        Some(Verdict::Invalid) => ("failed", t!("challenge.invalid")),
        Some(Verdict::TooLong) => ("failed", t!("challenge.too_long")),
    };
    let solved = verdict == Some(Verdict::Solved);
    let hints = challenge.hints.iter().take(*hints_shown);
    let hints = hints.filter(|_| verdict.is_none());
    let count = challenge.hints.len();
    let has_more_hints = *hints_shown < count;
    // A near miss is feedback on an attempt that almost solved the challenge.
    let near_miss = near_miss
        .and_then(|index| challenge.near_misses.get(index))
        .filter(|_| verdict.is_none());
    let show_hint = {
        let shown = hints_shown.clone();
        let id = lesson.id.clone();
        move |_| {
            progress::save_hints_shown(&id, *shown + 1);
            has_new_hint.replace(true);
            shown.set(*shown + 1);
        }
    };
    let start_lesson = |id: String| {
        props
            .dispatch
            .reform(move |_: MouseEvent| Action::Lesson(LessonCommand::Start(id.clone())))
    };
    let solution = format!("{}{SOLUTION_SUFFIX}", file.id);
    html! {
        <section id="lesson" class="lesson challenge" aria-label={lesson.title.clone()} data-standing={status}>
            { props.head.clone() }
            <div class="telling" role="status">
                <p class="said">if solved { <b>{ t!("challenge.solved") }{ " " }</b> }{ message }</p>
                <ol class="goals">{ for challenge.goals.iter().enumerate().map(|(index, goal)| html! {
                    <li data-reached={(index < goals_reached).to_string()}>
                        { text(file, &goal.text) }
                        if index < goals_reached { <span class="visually-hidden">{ ": " }{ t!("lesson.done") }</span> }
                    </li>
                }) }</ol>
                if solved && props.is_borrowed { <p class="soft borrowed">{ t!("challenge.borrowed") }</p> }
                if let Some(miss) = near_miss {
                    <p class="near-miss"><b>{ t!("challenge.near_miss") }</b>{ " " }{ text(file, &miss.text) }</p>
                }
                { for hints.map(|hint| html! { <p class="clue">{ text(file, hint) }</p> }) }
            </div>
            <div class="row" ref={buttons}>
                if solved {
                    if props.is_borrowed {
                        <button id="lesson-try" class="primary" onclick={start_lesson(file.id.clone())}>{ t!("story.free_play") }</button>
                    } else {
                        <button id="challenge-link" class="primary" onclick={props.dispatch.reform(|_| Action::CopyLink)}>
                            { t!("challenge.copy") }</button>
                    }
                    if let Some(next) = next_challenge {
                        <button id="challenge-next" onclick={start_lesson(next.id.clone())}>{ t!("challenge.next") }</button>
                    }
                } else {
                    // It keeps its place and the focus, so that a double click cannot open the solution.
                    <button id="challenge-hint" disabled={verdict.is_some()} aria-disabled={(!has_more_hints).then_some("true")}
                        onclick={has_more_hints.then(|| Callback::from(show_hint))}>
                        { t!("challenge.hint", number = count.min(*hints_shown + 1), count) }</button>
                    <button id="lesson-again" class={if verdict.is_some() { "primary" } else { "quiet" }}
                        onclick={start_lesson(file.id.clone())}>{ t!("lesson.again") }</button>
                    if !has_more_hints {
                        <button id="challenge-solution" onclick={start_lesson(solution)}>{ t!("challenge.solution") }</button>
                    }
                }
            </div>
        </section>
    }
}
