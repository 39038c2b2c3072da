//! The ranges of a live cluster: asks for them again and again, and for changes.

use crate::action::Action;
use crate::driver::real_now;
use crate::live::http::{RANGES, send};
use crate::live::requests::{Request, words};
use raftwerk_wire::ranges::{RangeChange, RangesView};
use std::cell::{Ref, RefCell};
use std::rc::Rc;
use wasm_bindgen_futures::spawn_local;
use yew::Callback;

/// Between an answer and the next request (milliseconds).
const PAUSE: f64 = 400.0;

/// What the server has answered last.
#[derive(Default)]
pub struct Answer {
    pub view: RangesView,
    /// Why the view is old or missing; empty if it is not.
    pub problem: String,
    is_new: bool,
    /// When to ask again.
    due: f64,
}

#[derive(Default)]
pub struct Remote(Rc<RefCell<Answer>>);

impl Remote {
    pub fn answer(&self) -> Ref<'_, Answer> {
        self.0.borrow()
    }

    /// Asks if it is time. Returns whether an answer has come since the last call.
    pub fn poll(&self) -> bool {
        let (mut answer, shared) = (self.0.borrow_mut(), self.0.clone());
        if answer.due <= real_now() {
            answer.due = f64::INFINITY;
            spawn_local(async move {
                let view = ask("GET", None).await.and_then(|body| {
                    serde_json::from_str(&body).map_err(|_| "reload the page".to_string())
                });
                let answer = &mut *shared.borrow_mut();
                (answer.is_new, answer.due) = (true, real_now() + PAUSE);
                match view {
                    Ok(view) => (answer.view, answer.problem) = (view, String::new()),
                    Err(why) => answer.problem = format!("The ranges cannot be read now: {why}"),
                }
            });
        }
        std::mem::take(&mut answer.is_new)
    }
}

/// Asks for a change; a refusal becomes a toast.
pub fn change(change: &RangeChange, act: Callback<Action>) {
    let body = serde_json::to_string(change).ok();
    spawn_local(async move {
        if let Err(why) = ask("POST", body).await {
            act.emit(Action::Toast(why));
        }
    });
}

async fn ask(method: &'static str, body: Option<String>) -> Result<String, String> {
    let path = RANGES.to_string();
    let reply = send(&Request { method, path, body }).await?;
    match reply.status {
        200..=299 => Ok(reply.body),
        404 if method == "GET" => Err("this server does not know ranges".to_string()),
        _ => Err(words(&reply)),
    }
}
