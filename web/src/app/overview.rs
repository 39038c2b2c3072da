//! The playground's default view: the cluster and its logs, without panels.

use super::refresh::LOGS;
use super::{App, Room};
use crate::action::{Mode, Selection};
use crate::lessons::words::translated;
use crate::logs::Logs;
use crate::media::storage;
use crate::panel::PanelProps;
use yew::prelude::*;

const STORED: &str = "raftwerk-details";

/// Whether the panels were open on the last visit.
pub fn stored_details() -> bool {
    let stored = storage().and_then(|storage| storage.get_item(STORED).ok()?);
    stored.as_deref() == Some("true")
}

impl App {
    /// Whether the panels are open. `None` in views that always have them.
    pub(super) fn details(&self) -> Option<bool> {
        let optional = self.mode == Mode::Playground && !self.ranges && !self.teaches();
        optional.then_some(self.details)
    }

    pub(super) fn is_overview(&self) -> bool {
        self.details() == Some(false) && !self.is_large()
    }

    pub(super) fn set_details(&mut self, open: bool) {
        self.details = open;
        if !open {
            (self.selection, self.move_tool) = (Selection::Nothing, false);
        }
        if let Some(storage) = storage() {
            let _ = storage.set_item(STORED, &open.to_string());
        }
    }

    /// Opens the panels because the user asked for something in them.
    pub(super) fn need_details(&mut self) {
        if self.is_overview() {
            self.set_details(true);
        }
    }

    pub(super) fn overview(&self, ctx: &Context<Self>) -> Html {
        let logs = PanelProps {
            large: true,
            ..self.props(&self.panes[LOGS])
        };
        translated! {
            <div class={classes!("app", "overview", (self.room == Room::Narrow).then_some("narrow"))}>
                <div class="page" inert={self.has_dialog()}>
                    { self.top() }
                    { self.sharing() }
                    <>{ self.banners() }{ self.notice() }</>
                    <main style={format!("--rows:{}", self.view.nodes.len())}>
                        { self.stage() }
                        <section class="beside"><h2>{ "Logs" }</h2><Logs ..logs /></section>
                    </main>
                    <footer>{ self.time() }</footer>
                </div>
                { self.above(ctx) }
            </div>
        }
    }
}
