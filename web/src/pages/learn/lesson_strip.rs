//! The active lesson's panel: caption, question, task and navigation buttons.

use crate::base::text::t;
use crate::model::action::{Action, LessonCommand};
use crate::model::display::DisplayOptions;
use crate::model::{broken_rules, challenges, lessons};
use crate::pages::learn::challenge_strip::ChallengeStrip;
use crate::pages::learn::course::{entry_after, link_terms};
use crate::pages::learn::progress::mark_completed;
use crate::pages::learn::rules;
use crate::widgets::sentence::emphasize_names;
use crate::widgets::view_prop::ViewProp;
use raftwerk_sim::Action as SimAction;
use raftwerk_sim::scenario::{LessonStatus, LessonView, Question, Verdict};
use raftwerk_wire::explain::section;
use std::rc::Rc;
use wasm_bindgen::JsCast;
use web_sys::{Element, HtmlElement};
use yew::prelude::*;

/// Props of [`LessonStrip`].
#[derive(Properties, PartialEq)]
pub struct StripProps {
    /// The lesson's current state.
    pub lesson: Rc<LessonView>,
    /// The stage's display options.
    pub display: DisplayOptions,
    /// The displayed cluster.
    pub view: ViewProp,
    pub playing: bool,
    /// Whether the run is the reader's own, with an answer to every question, right or not. Only then
    /// does the lesson count as completed.
    pub earns_credit: bool,
    /// Whether the answers or the solution came with someone else's link or file.
    #[prop_or_default]
    pub is_borrowed: bool,
    /// Whether the lesson is a chapter of the story, which supplies its own title and navigation.
    #[prop_or_default]
    pub is_in_story: bool,
    /// Whether terms link to the glossary, which would lead out of a presentation or an embed.
    #[prop_or_default]
    pub links_terms: bool,
    /// Receives the reader's actions.
    pub dispatch: Callback<Action>,
}

impl StripProps {
    /// Omits element IDs in the story, where many lessons share one page.
    fn id(&self, id: &'static str) -> Option<&'static str> {
        (!self.is_in_story).then_some(id)
    }

    fn caption(&self, text: &str) -> Html {
        if self.links_terms {
            link_terms(&self.dispatch, text)
        } else {
            emphasize_names(text)
        }
    }

    fn on_click(&self, command: LessonCommand) -> Callback<MouseEvent> {
        self.dispatch
            .reform(move |_: MouseEvent| Action::Lesson(command.clone()))
    }

    /// For a button that its own command removes. The keyboard's focus moves to the row's first one.
    fn on_last_click(&self, command: LessonCommand) -> Callback<MouseEvent> {
        self.dispatch.reform(move |event: MouseEvent| {
            let is_keyboard = event.detail() == 0;
            let row = event.target_unchecked_into::<Element>().closest(".row");
            if is_keyboard
                && let Ok(Some(row)) = row
                && let Some(Ok(first)) = row.first_element_child().map(JsCast::dyn_into)
            {
                let _ = HtmlElement::focus(&first);
            }
            Action::Lesson(command.clone())
        })
    }
}

/// The active lesson's caption and buttons.
#[function_component]
pub fn LessonStrip(props: &StripProps) -> Html {
    let lesson = &props.lesson;
    let is_finished = match lesson.challenge {
        Some(progress) => progress.verdict == Some(Verdict::Solved),
        None => lesson.status == LessonStatus::Finished,
    };
    let is_completed = is_finished && props.earns_credit;
    use_effect_with((lesson.id.clone(), is_completed), |(id, is_completed)| {
        if *is_completed {
            mark_completed(id);
        }
    });
    if let Some(progress) = lesson.challenge {
        return html! {
            <ChallengeStrip key={lesson.id.clone()} lesson={lesson.clone()} {progress} is_borrowed={props.is_borrowed}
                head={head(props)} dispatch={props.dispatch.clone()} />
        };
    }
    // `is_on_branch` is false once the reader's own actions have left the lesson's script. A
    // caption describes one moment, so fade it while the run is playing or has moved past that
    // moment.
    let faded = lesson.is_on_branch && (props.playing || !lesson.is_current);
    let text = if lesson.is_on_branch {
        &lesson.text
    } else {
        t!("lesson.aside")
    };
    let (captions_read, caption_count) = lesson.caption_number;
    html! {
        <section id={props.id("lesson")} class="lesson" lang={props.display.lang}
            aria-label={lesson.title.clone()} data-standing={status(lesson)}>
            if !props.is_in_story { { head(props) } }
            <div class="steps" aria-hidden="true">
                { for (0..caption_count).map(|index| html! { <i class={(index < captions_read).then_some("read")} /> }) }
            </div>
            <div class="telling">
                <p class={classes!("said", faded.then_some("faded"))} role="status">
                    { props.caption(text) }</p>
                { rules::opening_diff(lesson) }{ rules::final_verdict(lesson, &props.view) }
                if lesson.is_on_branch {
                    if let Some(question) = &lesson.question {
                        { question_view(props, question) }
                    }
                    if is_finished && !is_completed {
                        <p class="soft unanswered">{ if props.is_borrowed { t!("lesson.borrowed") } else { t!("lesson.unanswered") } }</p>
                    }
                    if let LessonStatus::Failed(reason) = &lesson.status {
                        <p class="soft">{ t!("lesson.stuck", why = reason) }</p>
                    }
                }
            </div>
            <div class="row">{ primary_button(props) }{ secondary_buttons(props) }</div>
        </section>
    }
}

/// The lesson's title, progress, cited paper sections and close button.
fn head(props: &StripProps) -> Html {
    let lesson = &props.lesson;
    let (step, steps) = lesson.caption_number;
    let progress = match lesson.challenge {
        Some(_) => t!("challenge.label").to_string(),
        None => t!("lesson.place", step, steps),
    };
    let sections = section(&lesson.sections.join(", "));
    html! {
        <div class="head">
            <h2 tabindex="-1">{ &lesson.title }</h2>
            <span class="soft">{ progress }if !lesson.sections.is_empty() { <span>{ format!(" \u{b7} {sections}") }</span> }</span>
            <button id="lesson-leave" class="quiet" aria-label={t!("lesson.leave")} title={t!("lesson.leave")}
                onclick={props.on_click(LessonCommand::Leave)}>{ "\u{00d7}" }</button>
        </div>
    }
}

/// The value of the `data-standing` attribute, which style sheets and browser tests read.
fn status(lesson: &LessonView) -> &'static str {
    match &lesson.status {
        _ if !lesson.is_on_branch => "aside",
        LessonStatus::Running => "going",
        LessonStatus::Finished => "over",
        LessonStatus::Failed(_) => "stuck",
    }
}

fn is_open(question: &Question) -> bool {
    question.chosen.is_none() && question.correct.is_none()
}

/// A question with its choices. The correct one is marked once the run has revealed it.
fn question_view(props: &StripProps, question: &Question) -> Html {
    let choice = |index: usize| {
        let text = &question.choices[index];
        let is_correct = question.correct.map(|correct| correct == index);
        let chosen = question.chosen == Some(index);
        let verdict = match is_correct {
            Some(true) => format!(" \u{2713}\u{a0}{}", t!("lesson.right")),
            Some(false) if chosen => format!(" \u{2717}\u{a0}{}", t!("lesson.wrong")),
            _ => String::new(),
        };
        html! {
            <button aria-pressed={chosen.to_string()} disabled={is_correct.is_some()}
                data-right={is_correct.map(|is_correct| is_correct.to_string())}
                onclick={props.on_click(LessonCommand::ChooseAnswer(index))}>
                { text }{ verdict }</button>
        }
    };
    html! {
        <div class={classes!("ask", is_open(question).then_some("open"))} role="group" aria-label={question.text.clone()}>
            <b>{ emphasize_names(&question.text) }</b>
            { for lessons::choice_order(&props.lesson.id, question.choices.len()).into_iter().map(choice) }
            if question.chosen.is_some() && question.correct.is_none() {
                <span class="soft">{ t!("lesson.pending") }</span>
            }
            if let Some(explanation) = &question.explanation {
                <p class="why">{ props.caption(explanation) }</p>
            }
        </div>
    }
}

/// The button for the next step. It stays the same DOM element throughout, so that it keeps the
/// focus. If the reader has a task, this button's label is the only place that states it.
fn primary_button(props: &StripProps) -> Html {
    let lesson = &props.lesson;
    let is_running = lesson.status == LessonStatus::Running;
    // The story has its own order, so it never offers the next lesson or the next "Break a rule"
    // scenario. It only offers to replay such a scenario with the Raft rule enabled again.
    let next_lesson = || entry_after(&lesson.id).filter(|_| !props.is_in_story);
    let rule_button = rules::next_button(&lesson.id)
        .filter(|_| !props.is_in_story || broken_rules::disables_rule(&lesson.id));
    // The highlighted button must not lead past a question, so this one is plain until it is answered.
    let question = lesson.question.as_ref();
    let skips_question = question.is_some_and(is_open);
    // The first case that applies gives the button's element ID, class, label and command.
    // `is_on_branch` is false once the reader has left the lesson's script.
    let (id, class, label, command) = if !lesson.is_on_branch {
        (
            "lesson-back",
            "primary",
            t!("lesson.back").into(),
            LessonCommand::Return,
        )
    } else if let Some(task) = &lesson.task {
        let label = task.text.trim_end_matches('.');
        (
            "lesson-do",
            if skips_question {
                "onward deed"
            } else {
                "primary deed"
            },
            label.into(),
            LessonCommand::Continue,
        )
    } else if is_running && props.playing {
        (
            "lesson-skip",
            "skip-ahead",
            t!("lesson.skip").into(),
            LessonCommand::Skip,
        )
    } else if is_running && skips_question {
        (
            "lesson-on",
            "onward",
            t!("lesson.skip_question").into(),
            LessonCommand::Continue,
        )
    } else if is_running {
        (
            "lesson-on",
            "primary",
            t!("lesson.on").into(),
            LessonCommand::Continue,
        )
    } else if let Some(button) = rule_button {
        (button.element_id, "primary", button.label, button.command)
    } else if let Some(id) = challenges::solved_by(&lesson.id) {
        // This lesson showed a challenge's solution, so let the reader try the challenge.
        (
            "lesson-try",
            "primary",
            t!("story.free_play").into(),
            LessonCommand::Start(id.to_string()),
        )
    } else if let Some(next) = next_lesson() {
        let action = next.action();
        let onclick = props.dispatch.reform(move |_| action.clone());
        let label = t!("lesson.next", title = next.full_title());
        return html! { <button id="lesson-next" class="primary" {onclick}>{ label }</button> };
    } else {
        let again = LessonCommand::Start(lesson.id.clone());
        ("lesson-replay", "", t!("lesson.again").into(), again)
    };
    let title = (command == LessonCommand::Skip).then_some(t!("lesson.skip_title"));
    html! { <button id={props.id(id)} {class} {title} onclick={props.on_click(command)}>{ label }</button> }
}

/// The remaining buttons: alternative endings (forks), free play, previous caption and restart.
fn secondary_buttons(props: &StripProps) -> Html {
    let lesson = &props.lesson;
    let fork_button = |(name, label): &(String, String)| {
        html! { <button class="way" onclick={props.on_last_click(LessonCommand::TakeFork(name.clone()))}>{ label }</button> }
    };
    let (current_caption, _) = lesson.caption_number;
    let is_finished = lesson.is_on_branch && lesson.status == LessonStatus::Finished;
    // The "Break a rule" scenario that disables the Raft rule which this lesson teaches, if any.
    let rule = rules::of_lesson(&lesson.id).filter(|_| is_finished && !props.is_in_story);
    // After a run with a disabled Raft rule, the primary button replays it with the rule enabled.
    // The free play button is then not highlighted.
    let offers_replay = broken_rules::disables_rule(&lesson.id);
    // The primary button already offers a restart after the last lesson.
    let primary_restarts = is_finished
        && entry_after(&lesson.id).is_none()
        && broken_rules::scenario_for(&lesson.id).is_none();
    html! { <>
        if lesson.is_on_branch { { for lesson.forks.iter().map(fork_button) } }
        if props.is_in_story && is_finished {
            <button class={classes!("free-play", (!offers_replay).then_some("primary"))}
                onclick={props.on_click(LessonCommand::Leave)}>{ t!("story.free_play") }</button>
        }
        if props.is_in_story && current_caption > 1 {
            <button class="quiet previous" aria-label={t!("lesson.previous")} title={t!("lesson.previous")}
                onclick={props.on_click(LessonCommand::Previous)}>{ "\u{2190}" }</button>
        }
        if let Some(rule) = rule {
            <button id="lesson-break" class="way" onclick={props.on_last_click(LessonCommand::Start(rule.to_string()))}>
                { t!("lesson.break_rule") }</button>
        }
        if let Some(task) = &lesson.task {
            <span class="soft how">{ task_hint(&task.action) }</span>
        } else if !props.is_in_story && !primary_restarts && current_caption > 1 {
            <button id="lesson-again" class="quiet" onclick={props.on_last_click(LessonCommand::Start(lesson.id.clone()))}>
                { t!("lesson.again") }</button>
        }
    </> }
}

/// A hint on how to perform the lesson's task directly on the stage.
fn task_hint(action: &SimAction) -> &'static str {
    match action {
        SimAction::Crash(_) | SimAction::Restart(_) => t!("lesson.how_crash"),
        SimAction::Isolate(_) => t!("lesson.how_isolate"),
        SimAction::Partition(_) => t!("lesson.how_partition"),
        SimAction::Reconnect(_) | SimAction::Heal => t!("lesson.how_heal"),
        SimAction::TimeOut(_) => t!("lesson.how_time_out"),
        SimAction::Transfer { to: Some(_), .. } => t!("lesson.how_transfer"),
        _ => "",
    }
}
