//! The search for a run in which a missing rule does harm, in a worker, so that the page stays smooth.
//!
//! The worker runs the program of the page, compiled once: `main` finds no window there and comes to
//! [`work`]. Its name says what to do, and it reports in texts.

use super::Request;
use crate::action::{Action, Course};
use js_sys::{Array, Date, Math};
use raftwerk_sim::{EXPERIMENTS, Recording, Tried, before_harm, shorten};
use wasm_bindgen::JsCast;
use wasm_bindgen::prelude::Closure;
use web_sys::{DedicatedWorkerGlobalScope, HtmlLinkElement, MessageEvent, Worker, WorkerOptions};
use yew::prelude::*;

/// The search ends after this long (milliseconds).
const LONGEST: f64 = 10_000.0;
/// What was found is shortened for at least this long.
const SHORTENING: f64 = 1_500.0;
/// Reports come this often.
const PAUSE: f64 = 100.0;

/// The lesson about each rule, in their order; empty: there is none.
const LESSONS: [&str; EXPERIMENTS.len()] = [
    "long-log-high-term",
    "figure-8",
    "vote-once",
    "crash-forgets",
    "old-letter",
    "overtaken-write",
    "partition",
    "read-index",
    "read-index",
    "silent-start",
    "",
    "slow-follower",
    "joint",
    "change-too-early",
];

/// What the worker reports.
pub enum News {
    /// How far it is.
    Going(String),
    /// Why it has ended without a run.
    Over(String),
    /// The run, at the moment before the harm.
    Found(Box<Recording>),
}

impl News {
    /// The first letter says what it is.
    fn read(text: &str) -> News {
        match text.split_at_checked(1) {
            Some(("=", word)) => match Recording::from_word(word) {
                Ok(recording) => News::Found(Box::new(recording)),
                Err(why) => News::Over(why),
            },
            Some(("!", why)) => News::Over(why.to_string()),
            _ => News::Going(text.to_string()),
        }
    }
}

/// Receives the messages of the worker.
type Listener = Closure<dyn Fn(MessageEvent)>;

/// A search, until it is dropped.
pub struct Search {
    rule: usize,
    text: String,
    over: bool,
    worker: Option<(Worker, Listener)>,
}

impl Search {
    /// Begins with another seed each time. The rule is given by its place in the list.
    #[must_use]
    pub fn begin(rule: usize, news: Callback<News>) -> Search {
        let worker = start(rule, news);
        let over = worker.is_none();
        let text = if over {
            "This browser starts no worker here."
        } else {
            "Looking for harm\u{2026}"
        };
        Search {
            rule,
            text: text.to_string(),
            over,
            worker,
        }
    }

    /// Takes a report; returns the run that was found.
    pub fn hear(&mut self, news: News) -> Option<Box<Recording>> {
        (self.text, self.over) = match news {
            News::Going(text) => (text, false),
            News::Over(text) => (text, true),
            News::Found(recording) => return Some(recording),
        };
        None
    }

    /// Above the stage: how far it is, and what to do if it found nothing.
    pub fn view(&self, act: &Callback<Action>) -> Html {
        let button = |id: &'static str, label: &'static str, action: Action| {
            let onclick = act.reform(move |_: MouseEvent| action.clone());
            html! { <button {id} {onclick}>{ label }</button> }
        };
        let lesson = LESSONS[self.rule];
        html! {
            <section id="rule-search" class="lesson" aria-label="Break a rule">
                <p class="said">{ EXPERIMENTS[self.rule].what }</p>
                <p class="soft" role={self.over.then_some("status")}>{ &self.text }</p>
                <div class="row">
                    if self.over {
                        { button("rule-on", "Search on", Action::Rules(Request::Break(self.rule))) }
                        if !lesson.is_empty() {
                            { button("rule-lesson", "Open the lesson",
                                Action::Lesson(Course::Begin(lesson.to_string()))) }
                        }
                    }
                    { button("rule-stop", if self.over { "Close" } else { "Stop" },
                        Action::Rules(Request::Stop)) }
                </div>
            </section>
        }
    }
}

impl Drop for Search {
    fn drop(&mut self) {
        if let Some((worker, _)) = &self.worker {
            worker.set_onmessage(None);
            worker.terminate();
        }
    }
}

/// Starts the worker. `None`: the browser refuses.
fn start(rule: usize, news: Callback<News>) -> Option<(Worker, Listener)> {
    let document = web_sys::window()?.document()?;
    let program = document.query_selector("link[rel=modulepreload]").ok()??;
    let program = program.dyn_into::<HtmlLinkElement>().ok()?.href();
    let seed = (Math::random() * f64::from(u32::MAX)) as u32;
    let options = WorkerOptions::new();
    options.set_name(&format!("{rule} {seed}"));
    let worker = Worker::new_with_options("./worker.js", &options).ok()?;
    let hears = Closure::<dyn Fn(MessageEvent)>::new(move |event: MessageEvent| {
        news.emit(News::read(&event.data().as_string().unwrap_or_default()));
    });
    worker.set_onmessage(Some(hears.as_ref().unchecked_ref()));
    let program = Array::of2(&program.into(), &wasm_bindgen::module());
    worker.post_message(&program).ok()?;
    Some((worker, hears))
}

/// What the program does in a worker.
pub fn work() {
    let Ok(scope) = js_sys::global().dyn_into::<DedicatedWorkerGlobalScope>() else {
        return;
    };
    let say = |text: String| {
        // Without a page to hear it, the worker ends soon.
        let _ = scope.post_message(&text.into());
    };
    let name = scope.name();
    let (rule, seed) = name.split_once(' ').unwrap_or_default();
    let rule = rule
        .parse()
        .ok()
        .and_then(|rule: usize| EXPERIMENTS.get(rule));
    let (Some(rule), Ok(seed)) = (rule, seed.parse()) else {
        return;
    };
    let begun = Date::now();
    let (mut tried, mut said) = (String::new(), begun);
    let found = rule.search(seed, &mut |Tried { runs, events }| {
        let now = Date::now();
        tried = format!("storm {runs}, {} thousand events", events.div_ceil(1_000));
        if now - said >= PAUSE {
            said = now;
            say(format!("Looking for harm: {tried}."));
        }
        now - begun < LONGEST
    });
    let Some(run) = found else {
        return say(format!(
            "!No harm up to {tried}. That does not prove that the rule is useless: it may take more \
             bad luck."
        ));
    };
    say(format!(
        "Found in {tried}. Leaving out what the harm does not need\u{2026}"
    ));
    let end = (begun + LONGEST).max(Date::now() + SHORTENING);
    let run = shorten(&run, &|| Date::now() < end);
    say(format!("={}", before_harm(&run).to_word()));
}
