//! Display preferences and the window size.

use super::{App, Msg};
use crate::app::media::{self, Media};
use crate::model::action::Theme;
use crate::widgets::shortcuts;
use yew::Context;

pub struct Preferences {
    pub theme: Theme,
    /// Reduced motion.
    pub reduced_motion: bool,
    /// Whether single-character shortcuts are enabled.
    pub character_keys: bool,
    /// Whether the window is as narrow as a phone.
    pub narrow: bool,
    _queries: [Option<Media>; 3],
}

impl Preferences {
    /// Applies the stored preferences, and subscribes to the browser's.
    pub fn load(ctx: &Context<App>) -> Preferences {
        let narrow = Media::watch("(width < 768px)", ctx.link().callback(Msg::Narrow));
        let motion = Media::watch(
            "(prefers-reduced-motion: reduce)",
            ctx.link().callback(Msg::ReducedMotion),
        );
        // A canvas does not follow the style sheet by itself.
        let dark = Media::watch(
            "(prefers-color-scheme: dark)",
            ctx.link().callback(|_| Msg::DiagramChanged),
        );
        let prefs = Preferences {
            theme: media::stored_theme(),
            reduced_motion: motion.as_ref().is_some_and(Media::matches),
            character_keys: media::character_keys(),
            narrow: narrow.as_ref().is_some_and(Media::matches),
            _queries: [narrow, motion, dark],
        };
        media::set_theme(prefs.theme);
        shortcuts::show_character_keys(prefs.character_keys);
        prefs
    }

    pub fn set_theme(&mut self, theme: Theme) {
        self.theme = theme;
        media::set_theme(theme);
    }

    pub fn set_character_keys(&mut self, on: bool) {
        self.character_keys = on;
        shortcuts::show_character_keys(on);
        media::set_character_keys(on);
    }
}
