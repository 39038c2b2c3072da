//! Callbacks that are made once: a new one on every draw would make every component draw again.

use super::{App, Msg};
use crate::action::Action;
use crate::files::Read;
use crate::frame::Shared;
use raftwerk_wire::view::EventView;
use std::cell::RefCell;
use std::rc::Rc;
use yew::prelude::*;

/// The callbacks that components get.
pub struct Wires {
    /// A person asks for something.
    pub act: Callback<Action>,
    /// Reduced motion is asked for.
    pub calm: Callback<bool>,
    /// The settings are to open or close.
    pub settings: Callback<bool>,
    /// Closes the line about the real nodes.
    pub news_read: Callback<()>,
    /// A file was read.
    pub file: Callback<Read>,
    /// An event by its number.
    pub lookup: Callback<u64, Option<EventView>>,
}

impl Wires {
    /// Makes them.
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
