//! For whom the page is drawn: someone who works with it, a room that looks at a wall, or the readers
//! of an article. The address may ask for it: `?view=present`, `?view=embed`.

use crate::text::t;
use web_sys::{Location, Url, UrlSearchParams};

/// The parameter of the address.
pub const PARAMETER: &str = "view";

/// For whom the page is drawn.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Screen {
    /// Someone who works with it: all panels.
    #[default]
    Desk,
    /// A room: stage, logs and one sentence, as large as they can be.
    Wall,
    /// Readers of an article: the same, with the controls of time and without a live cluster.
    Article,
}

impl Screen {
    /// What the address asks for.
    #[must_use]
    pub fn read() -> Screen {
        let query = web_sys::window().and_then(|window| window.location().search().ok());
        let params = UrlSearchParams::new_with_str(query.as_deref().unwrap_or_default()).ok();
        let word = params.and_then(|params| params.get(PARAMETER));
        let asked = [Screen::Wall, Screen::Article];
        let asked = asked.into_iter().find(|one| one.word() == word.as_deref());
        asked.unwrap_or_default()
    }

    /// The word by which the address asks for it.
    #[must_use]
    pub fn word(self) -> Option<&'static str> {
        match self {
            Screen::Desk => None,
            Screen::Wall => Some("present"),
            Screen::Article => Some("embed"),
        }
    }

    /// The classes that style sheets know its figure by.
    #[must_use]
    pub fn class(self) -> &'static str {
        match self {
            Screen::Desk => "",
            Screen::Wall => "show wall",
            Screen::Article => "show article",
        }
    }
}

fn location() -> Option<Location> {
    Some(web_sys::window()?.location())
}

/// The address of this page with another value for its view; `None`: with none.
fn address(view: Option<&str>, lesson: Option<&str>) -> Option<String> {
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

/// The same run with all panels, for those who saw it in an article.
#[must_use]
pub fn whole_page() -> String {
    address(None, None).unwrap_or_default()
}

/// Puts a line of HTML on the clipboard that shows this run in an article; returns what to say.
#[must_use]
pub fn copy_frame(lesson: Option<&str>) -> String {
    let address = address(Some("embed"), lesson).unwrap_or_default();
    let address = address.replace('&', "&amp;").replace('"', "%22");
    let line = format!(
        "<iframe src=\"{address}\" title=\"Raft, simulated by Raftwerk\" width=\"100%\" height=\"560\" \
         style=\"border:0\" loading=\"lazy\"></iframe>"
    );
    match web_sys::window().filter(web_sys::Window::is_secure_context) {
        Some(window) => {
            let _ = window.navigator().clipboard().write_text(&line);
            t!("export.copied").to_string()
        }
        None => line,
    }
}
