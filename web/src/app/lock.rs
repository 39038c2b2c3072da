//! The lock that guards changes to a real cluster, and the dialog that confirms them.

use super::App;
use crate::base::browser::{store, stored};
use crate::base::handle::Handle;
use crate::base::text::t;
use crate::model::action::Action;
use crate::pages::console::failover_test;
use crate::pages::console::failover_test::load::LoadRun;
use crate::pages::data::Bulk;
use crate::pages::ranges::consequences;
use crate::source::live::endpoint::{self, LoginState};
use crate::source::live::requests::executor_description;
use raftwerk_sim::ranges::Event;
use yew::prelude::*;

/// The local storage key that tells the next page why it was loaded.
const REPLACED_KEY: &str = "raftwerk-cluster-replaced";

/// Guards a real cluster against accidental changes.
#[derive(Default)]
pub struct Lock {
    pub unlocked: bool,
    /// One gesture's changes, waiting for confirmation.
    pub pending: Vec<Action>,
    /// The failover test, which writes only while changes are unlocked.
    pub load: Handle<LoadRun>,
    /// The Data tab's bulk operation, to which the same applies.
    pub bulk: Bulk,
    /// Whether the page has tried to load a new console, because its cluster or its user was replaced.
    is_leaving: bool,
}

impl Lock {
    /// Locks changes again, discards the unconfirmed ones and stops background writes.
    pub fn relock(&mut self) {
        self.unlocked = false;
        self.pending.clear();
        failover_test::stop_load(&self.load);
        self.bulk.borrow().stop();
    }
}

/// Loads the console anew: that of a cluster that has replaced this one, or else from the node in use.
pub fn load_console() {
    let Some(location) = web_sys::window().map(|window| window.location()) else {
        return;
    };
    let base = endpoint::base();
    let _ = match endpoint::replaced_at() {
        // The URL's range, key and time belong to the old cluster, or to the previous user.
        Some(base) => location.replace(&format!("{base}?mode=live")),
        None if !endpoint::is_same_origin(&base) => location.assign(&format!("{base}?mode=live")),
        None if endpoint::login_state().is_final() => location.replace("./?mode=live"),
        None => location.reload(),
    };
}

impl App {
    /// Starts again if another cluster has replaced this one. Loading a new page ensures that no
    /// unlock, draft, undo or request in progress carries over.
    pub(super) fn leave_replaced_cluster(&mut self) {
        let Some(base) = endpoint::replaced_at() else {
            return;
        };
        self.lock.relock();
        if !std::mem::replace(&mut self.lock.is_leaving, true) {
            // A page of another origin could not read the note.
            store(REPLACED_KEY, base.is_empty().then_some("true"));
            load_console();
        }
    }

    /// Starts again if the page holds data that its new login may not see.
    pub(super) fn leave_replaced_login(&mut self) {
        if endpoint::login_state() == LoginState::Replaced
            && !std::mem::replace(&mut self.lock.is_leaving, true)
        {
            load_console();
        }
    }

    /// Tells the user if this page was loaded because the cluster was replaced.
    pub(super) fn announce_replaced_cluster(&mut self, ctx: &Context<Self>) {
        if stored(REPLACED_KEY).is_some() {
            store(REPLACED_KEY, None);
            self.show_toast(ctx, t!("connection.replaced").to_string(), None);
        }
    }

    /// Performs an action, or holds it back until the user has unlocked or confirmed it.
    pub fn perform(&mut self, ctx: &Context<Self>, action: Action) {
        // A change applies to the present, so close any slow-motion replay first.
        if matches!(
            action,
            Action::Intervene(_) | Action::PickPartitionSide(Some(_)) | Action::StartLoad
        ) {
            self.close_replay();
        }
        if !self.caps().requires_unlock || !action.changes_cluster() {
            self.execute(ctx, action);
        } else if self.is_past() {
            self.show_toast(ctx, t!("live.read_only").to_string(), None);
        } else if let Some(reason) = self.faults().rejects(&action) {
            self.show_toast(ctx, reason.to_string(), None);
        } else if self.lock.unlocked && !matches!(action, Action::ChangeRanges(_)) {
            // Once unlocked, only changes to ranges still need a confirmation each time.
            self.execute(ctx, action);
        } else {
            self.lock.pending.push(action);
        }
    }

    /// Unlocks changes and performs those that were waiting for confirmation.
    pub(super) fn confirm(&mut self, ctx: &Context<Self>) {
        self.lock.unlocked = true;
        for action in std::mem::take(&mut self.lock.pending) {
            self.execute(ctx, action);
        }
    }

    /// The confirmation dialog, if any change is waiting.
    pub(super) fn confirmation(&self) -> Html {
        html! {
            if !self.lock.pending.is_empty() {
                <Confirmation actions={self.lock.pending.clone()} unlocked={self.lock.unlocked} dispatch={&self.callbacks.dispatch} />
            }
        }
    }
}

#[derive(Properties, PartialEq)]
struct ConfirmationProps {
    actions: Vec<Action>,
    unlocked: bool,
    dispatch: Callback<Action>,
}

#[function_component]
fn Confirmation(props: &ConfirmationProps) -> Html {
    // Focus Cancel, so that an accidental press of Enter does not confirm the change.
    use_effect_with((), |()| crate::base::browser::focus("#confirm-cancel"));
    let mut title = t!("lock.title").to_string();
    let mut effects = Vec::new();
    for action in &props.actions {
        match action {
            Action::ChangeRanges(Event::Change(change)) => (title, effects) = consequences(change),
            Action::Intervene(intervention) => effects.push(executor_description(intervention)),
            Action::StartLoad => effects.push(t!("lock.load").to_string()),
            _ => {}
        }
    }
    html! {
        <div class="dialog confirmation" role="alertdialog" aria-modal="true" aria-label={title.clone()}
            aria-describedby="effects">
            <h2>{ title }</h2>
            <ul id="effects">{ for effects.iter().map(|effect| html! { <li>{ effect }</li> }) }</ul>
            if !props.unlocked {
                <p class="soft">{ t!("lock.warning") }</p>
            }
            <div class="row end">
                <button id="confirm-cancel" onclick={props.dispatch.reform(|_| Action::Escape)}>{ t!("common.cancel") }</button>
                <button id="confirm" class="primary" onclick={props.dispatch.reform(|_| Action::Confirm)}>
                    { if props.unlocked { t!("lock.confirm") } else { t!("lock.continue") } }</button>
            </div>
        </div>
    }
}
