//! The message catalog: user-facing text by key, in English and German.
//!
//! Each crate keeps its messages in its `text` directory, and can use those of the crates below it:
//!
//! ```text
//! [node.votes]
//! en = {count} {count|vote|votes}
//! de = {count} {count|Stimme|Stimmen}
//! ```
//!
//! Only the web UI selects a language, so servers and tools always produce English. Messages are for
//! display: never compare, parse or hash them. The exception is `placement.txt`, whose English is stored.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::LazyLock;

/// Each language's code and native name. The first is the default.
pub const LANGUAGES: [(&str, &str); 2] = [("en", "English"), ("de", "Deutsch")];

/// This crate's catalog files.
pub const FILES: &[&str] = &[
    include_str!("../text/events.txt"),
    include_str!("../text/placement.txt"),
    include_str!("../text/rules.txt"),
    include_str!("../text/views.txt"),
];

/// The index of English in [`LANGUAGES`].
const ENGLISH: usize = 0;

thread_local! {
    /// This thread's language, as an index into [`LANGUAGES`].
    static LANGUAGE: Cell<usize> = const { Cell::new(ENGLISH) };
}

/// Looks up a message. `t!("key")` is a `&'static str`; `t!("key", node, count = 2)` is a `String`.
#[macro_export]
#[allow(
    clippy::crate_in_macro_def,
    reason = "it reads the calling crate's messages"
)]
macro_rules! t {
    (@value $name:ident) => { $name };
    (@value $name:ident $value:expr) => { $value };
    ($key:expr $(,)?) => { crate::text::get($key) };
    ($key:expr, $($name:ident $(= $value:expr)?),+ $(,)?) => {
        $crate::text::fill(
            crate::text::get($key),
            &[$((stringify!($name), &$crate::text::t!(@value $name $($value)?))),+],
        )
    };
}
pub use t;

/// Messages by key, in the order of [`LANGUAGES`].
pub struct Catalog(pub BTreeMap<&'static str, [&'static str; LANGUAGES.len()]>);

impl Catalog {
    /// Reads catalog files. Each message is a line `[key]`, followed by one line per language, such
    /// as `en = text`. Other lines are skipped.
    #[must_use]
    pub fn parse(files: &[&'static str]) -> Catalog {
        let mut catalog = Catalog(BTreeMap::new());
        let mut key = "";
        for line in files.iter().flat_map(|file| file.lines()) {
            if let Some(header) = line.strip_prefix('[') {
                key = header.trim_end_matches(']');
            } else if let Some((code, message)) = line.split_once(" = ")
                && let Some(language) = language_index(code)
            {
                catalog.0.entry(key).or_default()[language] = message;
            }
        }
        catalog
    }

    /// The message in the current language.
    #[must_use]
    pub fn find(&self, key: &str) -> Option<&'static str> {
        self.0.get(key).map(|message| message[LANGUAGE.get()])
    }
}

/// The message in the current language, or the key if there is none.
#[must_use]
pub fn get(key: &'static str) -> &'static str {
    find(key).unwrap_or(key)
}

pub(crate) fn find(key: &str) -> Option<&'static str> {
    static CATALOG: LazyLock<Catalog> = LazyLock::new(|| Catalog::parse(FILES));
    CATALOG.find(key)
}

/// Replaces `{name}` with its value. `{name|vote|votes}` becomes "vote" if the value is 1, and
/// "votes" otherwise. `{name}` stays as it is if `values` lacks that name.
#[must_use]
pub fn fill(mut template: &str, values: &[(&str, &dyn Display)]) -> String {
    let mut text = String::with_capacity(template.len());
    while let Some((before, rest)) = template.split_once('{')
        && let Some((placeholder, after)) = rest.split_once('}')
    {
        let (name, forms) = placeholder.split_once('|').unwrap_or((placeholder, ""));
        let value = values.iter().find(|(known, _)| *known == name);
        let value = value.map_or_else(|| format!("{{{name}}}"), |(_, value)| value.to_string());
        text += before;
        text += match forms.split_once('|') {
            Some((one, _)) if value == "1" => one,
            Some((_, many)) => many,
            None => &value,
        };
        template = after;
    }
    text + template
}

fn language_index(code: &str) -> Option<usize> {
    LANGUAGES.iter().position(|(known, _)| *known == code)
}

/// The code of this thread's language.
#[must_use]
pub fn language() -> &'static str {
    let (code, _name) = LANGUAGES[LANGUAGE.get()];
    code
}

/// Selects this thread's language. An unknown code selects English.
pub fn set_language(code: &str) {
    LANGUAGE.set(language_index(code).unwrap_or(ENGLISH));
}

/// Runs `work` in English, for output that must not depend on the reader.
pub fn in_english<T>(work: impl FnOnce() -> T) -> T {
    let before = LANGUAGE.replace(ENGLISH);
    let result = work();
    LANGUAGE.set(before);
    result
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_select_plural_forms_and_are_never_expanded() {
        let template = "{key}: {count} {count|vote|votes}";
        assert_eq!(
            fill(template, &[("key", &"{count}"), ("count", &1)]),
            "{count}: 1 vote"
        );
        assert_eq!(fill(template, &[("count", &0)]), "{key}: 0 votes");
    }

    #[test]
    fn in_english_restores_the_language() {
        set_language("de");
        assert_eq!(in_english(|| t!("role.candidate")), "candidate");
        assert_eq!(t!("role.candidate"), "Kandidat");
    }
}
