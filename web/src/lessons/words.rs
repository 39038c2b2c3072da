//! Every word around lessons and in the top bar, in each language. The texts of a lesson are in
//! its file, in the same languages.
//!
//! A new language is a constant here, a file of [`phrases`], an entry of [`LANGUAGES`], and its texts
//! in each scenario.

mod english;
mod german;
mod markup;
mod phrases;

pub use markup::translate;
pub(crate) use markup::translated;

use crate::media::storage;
use raftwerk_sim::Intervention;
use std::cell::Cell;

/// Where the browser remembers the language.
const KEY: &str = "raftwerk-language";

/// All of them; the first one is for a reader who has not chosen and whose browser asks for none of them.
pub const LANGUAGES: &[&Words] = &[&english::WORDS, &german::WORDS];

thread_local! {
    static CHOSEN: Cell<&'static Words> = Cell::new(preferred());
    static IS_LIVE: Cell<bool> = const { Cell::new(false) };
}

/// The words of a language.
pub struct Words {
    /// Its code, as in the scenarios.
    pub code: &'static str,
    /// What it calls itself.
    pub name: &'static str,
    /// The list of lessons.
    pub list: &'static str,
    /// What a lesson is.
    pub about: &'static str,
    /// The topics, in order.
    pub topics: [&'static str; 8],
    /// The last topic: partitioned stores.
    pub ranges: &'static str,
    /// This lesson was played to its end.
    pub done: &'static str,
    /// What it illustrates, from the English name of the places.
    pub sections: fn(String) -> String,
    /// Which text of how many is shown.
    pub place: fn((usize, usize)) -> String,
    /// Ends the lesson.
    pub leave: &'static str,
    /// Goes on.
    pub on: &'static str,
    /// Plays faster.
    pub skip: &'static str,
    /// What that does.
    pub skip_title: &'static str,
    /// Begins again.
    pub again: &'static str,
    /// The reader is on another branch.
    pub aside: &'static str,
    /// Goes back to the lesson.
    pub back: &'static str,
    /// Begins the next lesson, with its title.
    pub next: fn(&str) -> String,
    /// The lesson cannot go on, and why.
    pub stuck: fn(&str) -> String,
    /// An answer is chosen, and the run has not shown the right one yet.
    pub pending: &'static str,
    /// This answer is right.
    pub right: &'static str,
    /// This answer is wrong.
    pub wrong: &'static str,
    /// Leads to the run without the rule that a lesson has taught.
    pub break_rule: &'static str,
    /// Takes a rule out of the code, in the story.
    pub delete_line: &'static str,
    /// Puts it back.
    pub restore_line: &'static str,
    /// How else to do a deed, on the workbench.
    pub how: fn(&Intervention) -> &'static str,
    /// Closes something.
    pub close: &'static str,
    /// The top bar, and what stands around a figure.
    pub bar: Bar,
    /// What is said about the real nodes.
    pub nodes: Nodes,
    /// The controls of time.
    pub time: Time,
    /// The phrases of the picture and the panels; see [`Words::say`]. English needs none.
    pub phrases: Option<fn() -> &'static [phrases::Phrase]>,
}

impl PartialEq for Words {
    fn eq(&self, other: &Words) -> bool {
        self.code == other.code
    }
}

impl Words {
    /// Its text among those of all languages.
    #[must_use]
    pub fn pick(&self, texts: [&'static str; LANGUAGES.len()]) -> &'static str {
        let at = LANGUAGES.iter().position(|words| words.code == self.code);
        texts[at.unwrap_or(0)]
    }
}

/// The words of the top bar, and around a figure.
pub struct Bar {
    /// The row of pages.
    pub pages: &'static str,
    /// Leads back to the story.
    pub story: &'static str,
    /// The page of the rules that can be broken.
    pub rules: &'static str,
    /// The playground.
    pub playground: &'static str,
    /// Takes the run of a figure to all panels.
    pub workbench: &'static str,
    /// Copies the link to a figure.
    pub link: &'static str,
    /// Begins a presentation.
    pub present: &'static str,
    /// Ends it.
    pub end: &'static str,
    /// Leads from an article to the whole page.
    pub yourself: &'static str,
    /// Names the choice of colours: the system's, light, dark.
    pub colours: [&'static str; 3],
}

/// What is said about the real nodes.
pub struct Nodes {
    /// The line that says it.
    pub name: &'static str,
    /// Shows them.
    pub show: &'static str,
    /// A plain web server has none.
    pub none: &'static str,
    /// They have started.
    pub running: &'static str,
    /// They are being built.
    pub building: &'static str,
    /// That failed.
    pub failed: &'static str,
    /// They do not run on this system.
    pub unsupported: &'static str,
    /// The command ended before they ran.
    pub ended: &'static str,
}

/// The words at the controls of time.
pub struct Time {
    /// All of them.
    pub name: &'static str,
    /// To the start of the run.
    pub start: &'static str,
    /// To the previous interesting event.
    pub previous: &'static str,
    /// Back one event.
    pub back: &'static str,
    /// Lets time run.
    pub play: &'static str,
    /// Stops it.
    pub pause: &'static str,
    /// Forward one event.
    pub forward: &'static str,
    /// To the next interesting event.
    pub next: &'static str,
    /// To the end of what has happened.
    pub end: &'static str,
    /// How fast time runs.
    pub speed: &'static str,
    /// Slows it down.
    pub slower: &'static str,
    /// Speeds it up; stands behind the word before.
    pub faster: &'static str,
    /// Skips quiet time.
    pub skip: &'static str,
    /// What that does.
    pub skip_title: &'static str,
    /// Quiet time is being skipped.
    pub quiet: &'static str,
    /// The moment shown.
    pub clock: &'static str,
}

/// The words for what is not translated.
#[must_use]
pub fn english() -> &'static Words {
    &english::WORDS
}

/// The words of the page that is shown: those of the chosen language, but English in Live.
#[must_use]
pub fn words() -> &'static Words {
    if IS_LIVE.get() {
        english()
    } else {
        CHOSEN.get()
    }
}

/// Says whether Live is shown. It quotes the server, which speaks only English.
pub fn set_live(is_live: bool) {
    IS_LIVE.set(is_live);
}

/// Chooses a language, and remembers it.
pub fn choose(code: &str) {
    if let Some(words) = find(code) {
        CHOSEN.set(words);
        if let Some(storage) = storage() {
            let _ = storage.set_item(KEY, words.code);
        }
    }
}

fn find(code: &str) -> Option<&'static Words> {
    LANGUAGES
        .iter()
        .copied()
        .find(|words| code.starts_with(words.code))
}

/// The language chosen last time, else that of the browser.
fn preferred() -> &'static Words {
    // Unit tests have no browser to ask.
    if cfg!(test) {
        return english();
    }
    let stored = storage().and_then(|storage| storage.get_item(KEY).ok().flatten());
    let browser = || web_sys::window()?.navigator().language();
    let code = stored.or_else(browser).unwrap_or_default();
    find(&code).unwrap_or(&english::WORDS)
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_sim::scenario::File;

    #[test]
    fn every_lesson_has_all_languages() {
        for text in crate::lessons::SCENARIOS {
            let file = File::trusted(text).unwrap();
            let id = &file.id;
            for words in LANGUAGES {
                assert!(
                    file.words.contains_key(words.code),
                    "{id} in {}",
                    words.name
                );
            }
        }
    }
}
