//! Callbacks that are created once. Creating them on each render would change every component's
//! props and re-render all of them.

use super::{App, Msg};
use crate::app::files::OpenResult;
use crate::app::frame_loop::Shared;
use crate::model::action::Action;
use raftwerk_wire::view::EventView;
use std::cell::RefCell;
use std::rc::Rc;
use yew::prelude::*;

/// The callbacks that the app passes to its components.
pub struct Callbacks {
    /// Dispatches a user action.
    pub dispatch: Callback<Action>,
    /// Turns reduced motion on or off.
    pub reduced_motion: Callback<bool>,
    /// Opens or closes the settings.
    pub settings: Callback<bool>,
    /// Dismisses the local cluster's build notice.
    pub dismiss_host_notice: Callback<()>,
    /// Receives the result of opening a file.
    pub file: Callback<OpenResult>,
    /// Looks up an event by ID.
    pub lookup: Callback<u64, Option<EventView>>,
}

impl Callbacks {
    pub fn new(ctx: &Context<App>, shared: &Rc<RefCell<Shared>>) -> Callbacks {
        let link = ctx.link();
        let shared = shared.clone();
        Callbacks {
            dispatch: link.callback(Msg::Act),
            reduced_motion: link.callback(Msg::ReducedMotion),
            settings: link.callback(Msg::Settings),
            dismiss_host_notice: link.callback(|()| Msg::DismissHostNotice),
            file: link.callback(Msg::File),
            lookup: Callback::from(move |id| {
                let event = shared.borrow().cluster().find_event(id);
                event.map(|event| shared.borrow().replicas().event(event))
            }),
        }
    }
}
