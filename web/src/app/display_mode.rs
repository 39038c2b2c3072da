//! Display modes: normal, presentation (`?view=present`) and embed (`?view=embed`).

use crate::base::browser;
use crate::base::text::t;
use crate::model::action::Action;
use crate::model::page::DisplayMode;
use web_sys::{Location, Url, UrlSearchParams};
use yew::Callback;

/// The URL parameter that selects the mode.
pub const PARAMETER: &str = "view";

impl DisplayMode {
    /// The mode that the URL requests.
    #[must_use]
    pub(super) fn read() -> DisplayMode {
        let query = web_sys::window().and_then(|window| window.location().search().ok());
        let params = UrlSearchParams::new_with_str(query.as_deref().unwrap_or_default()).ok();
        let value = params.and_then(|params| params.get(PARAMETER));
        let mut modes = [DisplayMode::Presentation, DisplayMode::Embed].into_iter();
        let requested = modes.find(|mode| mode.parameter_value() == value.as_deref());
        requested.unwrap_or_default()
    }

    /// The value of the URL parameter, or `None` for the default.
    #[must_use]
    pub(super) fn parameter_value(self) -> Option<&'static str> {
        match self {
            DisplayMode::Normal => None,
            DisplayMode::Presentation => Some("present"),
            DisplayMode::Embed => Some("embed"),
        }
    }

    /// The mode's CSS classes. `show` selects the layout that presentations and embeds share, and
    /// the second class tells the two apart.
    #[must_use]
    pub(super) fn class(self) -> &'static str {
        match self {
            DisplayMode::Normal => "",
            DisplayMode::Presentation => "show wall",
            DisplayMode::Embed => "show article",
        }
    }
}

fn location() -> Option<Location> {
    Some(web_sys::window()?.location())
}

/// The current URL with its `view` parameter replaced or removed, and optionally with a lesson.
fn url_with(view: Option<&str>, lesson: Option<&str>) -> Option<String> {
    let url = Url::new(&location()?.href().ok()?).ok()?;
    let params = url.search_params();
    params.delete(PARAMETER);
    if let Some(lesson) = lesson {
        params.set("lesson", lesson);
    }
    if let Some(view) = view {
        params.set(PARAMETER, view);
    }
    Some(url.href())
}

/// The URL that opens an embedded run in the full UI.
#[must_use]
pub fn full_ui_url() -> String {
    url_with(None, None).unwrap_or_default()
}

/// Copies an `<iframe>` snippet for this run to the clipboard, and confirms that in a toast. Without
/// clipboard access, the toast shows the snippet itself.
pub fn copy_embed_code(lesson: Option<&str>, dispatch: Callback<Action>) {
    let src = url_with(Some("embed"), lesson).unwrap_or_default();
    let src = src.replace('&', "&amp;").replace('"', "%22");
    let snippet = format!(
        "<iframe src=\"{src}\" title=\"Raft, simulated by Raftwerk\" width=\"100%\" height=\"560\" \
         style=\"border:0\" loading=\"lazy\"></iframe>"
    );
    browser::copy(&snippet.clone(), move |is_copied| {
        dispatch.emit(Action::Toast(if is_copied {
            t!("export.copied").to_string()
        } else {
            snippet
        }));
    });
}
