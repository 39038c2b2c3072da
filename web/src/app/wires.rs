//! Callbacks that are created once. Creating them on each render would change every component's
//! props and re-render all of them.

use super::{App, Msg};
use crate::action::Action;
use crate::files::Read;
use crate::frame::Shared;
use raftwerk_wire::view::EventView;
use std::cell::RefCell;
use std::rc::Rc;
use yew::prelude::*;

/// The callbacks that the app passes to its components.
pub struct Wires {
    /// Dispatches a user action.
    pub act: Callback<Action>,
    /// Turns reduced motion on or off.
    pub calm: Callback<bool>,
    /// Opens or closes the settings.
    pub settings: Callback<bool>,
    /// Dismisses the local cluster's build notice.
    pub news_read: Callback<()>,
    /// Receives the result of opening a file.
    pub file: Callback<Read>,
    /// Looks up an event by ID.
    pub lookup: Callback<u64, Option<EventView>>,
}

impl Wires {
    pub fn new(ctx: &Context<App>, shared: &Rc<RefCell<Shared>>) -> Wires {
        let (link, shared) = (ctx.link(), shared.clone());
        Wires {
            act: link.callback(Msg::Act),
            calm: link.callback(Msg::Calm),
            settings: link.callback(Msg::Settings),
            news_read: link.callback(|()| Msg::NewsRead),
            file: link.callback(Msg::File),
            lookup: Callback::from(move |id| {
                let event = shared.borrow().cluster().find_event(id);
                event.map(|event| crate::replicas::shown().event(event))
            }),
        }
    }
}
