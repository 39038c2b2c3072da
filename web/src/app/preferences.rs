//! Display preferences and the window size.

use super::{App, Msg};
use crate::action::Theme;
use crate::keys;
use crate::media::{self, Media};
use yew::Context;

pub struct Preferences {
    pub theme: Theme,
    /// Reduced motion.
    pub calm: bool,
    /// Whether single-character shortcuts are enabled.
    pub letters: bool,
    /// Whether the window is as narrow as a phone.
    pub narrow: bool,
    _queries: [Option<Media>; 2],
}

impl Preferences {
    /// Applies the stored preferences, and subscribes to the browser's.
    pub fn load(ctx: &Context<App>) -> Preferences {
        let narrow = Media::watch("(max-width: 767px)", ctx.link().callback(Msg::Narrow));
        let motion = Media::watch(
            "(prefers-reduced-motion: reduce)",
            ctx.link().callback(Msg::Calm),
        );
        let prefs = Preferences {
            theme: media::stored_theme(),
            calm: motion.as_ref().is_some_and(Media::matches),
            letters: media::letters(),
            narrow: narrow.as_ref().is_some_and(Media::matches),
            _queries: [narrow, motion],
        };
        media::set_theme(prefs.theme);
        keys::print_letters(prefs.letters);
        prefs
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
