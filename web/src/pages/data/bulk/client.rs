//! Runs a bulk operation's requests in the browser, and shows its progress.

use super::format_count;
use super::writer::Writer;
use crate::base::browser::{document, real_now};
use crate::base::text::t;
use crate::source::live::http::send_large;
use crate::source::live::requests::{self, describe_problem, problem};
use gloo_timers::callback::Interval;
use raftwerk_bulk::{Phase, Progress, Request, Response, Transport};
use raftwerk_wire::client::{JSON_WITH_BASE64, Problem};
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::HEADER_RANGE;
use std::cell::Cell;
use std::rc::{Rc, Weak};
use std::time::Duration;
use yew::platform::time::sleep;
use yew::prelude::*;

/// How long an operation computes before it lets the browser handle input.
const TIME_SLICE_MS: f64 = 30.0;
const RETRY_DELAY: Duration = Duration::from_millis(300);
/// How long a request is retried. This outlasts an election.
const RETRY_WINDOW_MS: f64 = 10_000.0;
const REDRAW_INTERVAL_MS: u32 = 200;

/// One of two handles to a running operation. The task holds one, and the future the other.
#[derive(Default)]
pub struct Client(Rc<State>);

#[derive(Default)]
struct State {
    writer: Writer,
    progress: Cell<Option<Progress>>,
    is_stopped: Cell<bool>,
    slice_start: Cell<f64>,
    /// When the current request first failed.
    failing_since: Cell<Option<f64>>,
}

impl Client {
    pub fn share(&self) -> Client {
        Client(self.0.clone())
    }

    /// Whether the other handle was dropped.
    pub fn is_abandoned(&self) -> bool {
        Rc::strong_count(&self.0) == 1
    }

    pub fn stop(&self) {
        self.0.is_stopped.set(true);
    }

    fn may_continue(&self) -> bool {
        !self.0.is_stopped.get() && !self.is_abandoned()
    }

    pub fn progress_bar(&self) -> Html {
        html! { <ProgressBar state={Rc::downgrade(&self.0)} /> }
    }
}

impl Transport for Client {
    const HAS_SESSION: bool = true;

    async fn send(&self, request: &Request) -> Result<Response, Problem> {
        let http = requests::Request {
            method: if request.body.is_some() {
                "POST"
            } else {
                "GET"
            },
            path: request.path.clone(),
            body: request.body.clone(),
        };
        let reply = if request.is_write {
            self.0.writer.send(&http).await
        } else {
            let range = request.range.as_deref().map(|range| (HEADER_RANGE, range));
            let headers = Vec::from_iter(range.into_iter().chain([("accept", JSON_WITH_BASE64)]));
            send_large(&http, &headers).await
        };
        self.0.slice_start.set(real_now());
        let reply = reply.map_err(|err| Problem::new(ErrorKind::OutcomeUnknown, err))?;
        if reply.status == 200 {
            self.0.failing_since.set(None);
            return Ok(Response {
                body: reply.body.into_bytes(),
                range: reply.range,
            });
        }
        let mut problem = problem(&reply);
        // A proxy's error page has no such fields.
        if problem.kind.is_empty() {
            problem.status = reply.status;
            problem.detail = describe_problem(&reply);
        }
        Err(problem)
    }

    async fn backoff(&self, _failures: u32) -> bool {
        let since = self.0.failing_since.get().unwrap_or_else(real_now);
        self.0.failing_since.set(Some(since));
        sleep(RETRY_DELAY).await;
        self.may_continue() && real_now() - since < RETRY_WINDOW_MS
    }

    async fn progress(&self, progress: Progress) -> bool {
        self.0.progress.set(Some(progress));
        // A hidden page gets no input, and its timers fire at most once per second.
        if real_now() - self.0.slice_start.get() > TIME_SLICE_MS
            && document().is_some_and(|document| !document.hidden())
        {
            sleep(Duration::ZERO).await;
            self.0.slice_start.set(real_now());
        }
        self.may_continue()
    }
}

#[derive(Properties)]
struct ProgressProps {
    state: Weak<State>,
}

impl PartialEq for ProgressProps {
    fn eq(&self, other: &Self) -> bool {
        self.state.ptr_eq(&other.state)
    }
}

/// Redraws itself on a timer, so that progress does not render the key list again.
#[function_component]
fn ProgressBar(props: &ProgressProps) -> Html {
    let redraw = use_force_update();
    use_effect_with((), |()| {
        let timer = Interval::new(REDRAW_INTERVAL_MS, move || redraw.force_update());
        || drop(timer)
    });
    let state = props.state.upgrade().unwrap_or_default();
    let start = Progress {
        phase: Phase::Reading,
        done: 0,
        total: None,
    };
    let Progress { phase, done, total } = state.progress.get().unwrap_or(start);
    let label = match phase {
        _ if state.is_stopped.get() => t!("bulk.stopping"),
        _ if state.failing_since.get().is_some() => t!("bulk.retrying"),
        Phase::Parsing | Phase::Reading => t!("data.reading"),
        Phase::Planning => t!("bulk.planning"),
        Phase::Writing => t!("bulk.writing"),
        Phase::Formatting => t!("bulk.formatting"),
    };
    let count = match total {
        Some(total) => t!(
            "data.part_of",
            part = format_count(done),
            all = format_count(total)
        ),
        None => t!("data.key_count", count = format_count(done)),
    };
    html! {
        <div id="bulk-progress" class="row between">
            <span role="status">{ label }</span>
            <span class="soft">{ count }</span>
            <progress aria-label={label} max={total.map(|total| total.to_string())} value={total.map(|_| done.to_string())} />
        </div>
    }
}
