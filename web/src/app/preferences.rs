//! Display preferences and the window size.

use super::{App, Msg};
use crate::action::Theme;
use crate::keys;
use crate::media::{self, Media};
use yew::Context;

/// How much room there is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Room {
    /// Panels on both sides.
    Wide,
    /// One panel with tabs.
    Medium,
    /// The same beside a low stage: the logs are among the tabs.
    Low,
    /// A sheet below the stage.
    Narrow,
}

/// The first matching query decides. If none matches, the window is wide.
const ROOMS: [(&str, Room); 3] = [
    (
        "(min-width: 640px) and (max-width: 1199px) and (max-height: 560px)",
        Room::Low,
    ),
    ("not all and (min-width: 768px)", Room::Narrow),
    ("not all and (min-width: 1200px)", Room::Medium),
];

pub struct Preferences {
    pub theme: Theme,
    /// Reduced motion.
    pub calm: bool,
    /// Whether single-character shortcuts are enabled.
    pub letters: bool,
    pub room: Room,
    rooms: [(Option<Media>, Room); 3],
    _motion: Option<Media>,
}

impl Preferences {
    /// Applies the stored preferences, and subscribes to the browser's.
    pub fn load(ctx: &Context<App>) -> Preferences {
        let resized = ctx.link().callback(|_: bool| Msg::Room);
        let motion = Media::watch(
            "(prefers-reduced-motion: reduce)",
            ctx.link().callback(Msg::Calm),
        );
        let mut prefs = Preferences {
            theme: media::stored_theme(),
            calm: motion.as_ref().is_some_and(Media::matches),
            letters: media::letters(),
            room: Room::Wide,
            rooms: ROOMS.map(|(query, room)| (Media::watch(query, resized.clone()), room)),
            _motion: motion,
        };
        media::set_theme(prefs.theme);
        keys::print_letters(prefs.letters);
        prefs.measure();
        prefs
    }

    pub fn measure(&mut self) {
        let found = self
            .rooms
            .iter()
            .find(|(query, _)| query.as_ref().is_some_and(Media::matches));
        self.room = found.map_or(Room::Wide, |(_, room)| *room);
    }

    pub fn set_theme(&mut self, theme: Theme) {
        self.theme = theme;
        media::set_theme(theme);
    }

    pub fn set_letters(&mut self, on: bool) {
        self.letters = on;
        keys::print_letters(on);
        media::set_letters(on);
    }
}
