//! Finds text in keys and values, ignoring case.
//!
//! Lowercasing every character would cost many times as much as the search. Only letters that the
//! text contains can be part of a match, so beyond ASCII, only those are lowercased. The bytes are
//! never decoded, so binary values cost the same as text.

use crate::encoding::bytes;
use memchr::memmem::Finder;
use std::sync::LazyLock;

/// Looking for this many letters costs about as much as the rest of a search.
const LETTERS_PER_SEARCH: usize = 32;

/// The letters beyond ASCII that [`folded`] changes, each with its replacement.
static FOLDS: LazyLock<Vec<(String, String)>> = LazyLock::new(|| {
    // Unicode has cased letters only in its first two planes.
    let letters = ('\u{80}'..='\u{1ffff}').filter(|ch| *ch == 'ς' || !ch.to_lowercase().eq([*ch]));
    let folds = letters.map(|ch| (ch.to_string(), folded(ch.to_string().as_bytes())));
    folds.collect()
});

/// A search string in lower case, as nodes forward it. Invalid UTF-8 is escaped as in a key's text.
pub fn folded(bytes: &[u8]) -> String {
    // Lowercase sigma has a word-final form, which would not match the same letter mid-word.
    bytes::key_text(bytes).to_lowercase().replace('ς', "σ")
}

/// Restores the invalid UTF-8 that [`folded`] has escaped.
fn unescaped(folded: &str) -> Vec<u8> {
    // Escapes are valid only in upper case.
    let upper = folded.to_ascii_uppercase();
    bytes::key_of(upper.as_bytes()).to_ascii_lowercase()
}

/// A search string, prepared for searching.
pub struct Pattern {
    text: Finder<'static>,
    /// The letters to replace before a search, each with its replacement.
    folds: Vec<(Finder<'static>, &'static str)>,
}

impl Pattern {
    pub fn new(folded_text: &str) -> Pattern {
        let is_relevant = |lower: &str| lower.chars().any(|ch| folded_text.contains(ch));
        let folds = FOLDS.iter().filter(|(_, lower)| is_relevant(lower));
        Pattern {
            text: Finder::new(&unescaped(folded_text)).into_owned(),
            folds: Vec::from_iter(folds.map(|(letter, lower)| (Finder::new(letter), &**lower))),
        }
    }

    /// The work of searching this many bytes, in bytes of a search for a short text.
    pub fn cost(&self, bytes: usize) -> usize {
        bytes * (1 + self.folds.len() / LETTERS_PER_SEARCH)
    }

    pub fn is_in(&self, bytes: &[u8]) -> bool {
        let mut lowered = bytes.to_ascii_lowercase();
        for (letter, lower) in &self.folds {
            replace(&mut lowered, letter, lower.as_bytes());
        }
        self.text.find(&lowered).is_some()
    }
}

fn replace(bytes: &mut Vec<u8>, old: &Finder, new: &[u8]) {
    let mut replaced = Vec::new();
    let mut copied = 0;
    for start in old.find_iter(bytes) {
        replaced.extend_from_slice(&bytes[copied..start]);
        replaced.extend_from_slice(new);
        copied = start + old.needle().len();
    }
    if copied > 0 {
        replaced.extend_from_slice(&bytes[copied..]);
        *bytes = replaced;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn finds(text: &[u8], bytes: &[u8]) -> bool {
        Pattern::new(&folded(text)).is_in(bytes)
    }

    /// Some of these letters change their length or become ASCII in lower case.
    const LETTERS: &str = "[aAkK\u{212a}iIİ\u{307}ßẞжЖσςΣȺⱥ𐐀𐐨中]";

    proptest! {
        #[test]
        fn matches_like_a_search_in_lower_case(
            text in prop::string::string_regex(&format!("{LETTERS}{{1,2}}")).unwrap(),
            value in prop::string::string_regex(&format!("{LETTERS}{{0,30}}")).unwrap(),
        ) {
            let expected = folded(value.as_bytes()).contains(&folded(text.as_bytes()));
            prop_assert_eq!(finds(text.as_bytes(), value.as_bytes()), expected);
            let binary = [b"\xd0", value.as_bytes(), b"\xff"].concat();
            prop_assert_eq!(finds(text.as_bytes(), &binary), expected);
        }
    }

    #[test]
    fn invalid_utf8_matches_only_itself() {
        assert!(finds(b"A\xffb", b"\x80a\xffB"));
        assert!(finds(b"\xd0\x96\xfe", b"\xd0\xb6\xfe"));
        assert!(!finds(b"\xff", b"\xfe"));
        // These are the digits with which a key's text shows the byte.
        assert!(!finds(b"ff", b"\xff"));
        let like_an_escape = "\u{fffd}80".as_bytes();
        assert!(finds(like_an_escape, like_an_escape) && !finds(like_an_escape, b"\x80"));
    }

    #[test]
    fn text_with_very_many_letters_costs_more() {
        let cost = |text: &str| Pattern::new(text).cost(100);
        assert_eq!([cost("ready"), cost("состояние: готово")], [100, 100]);
        assert!(cost(&String::from_iter('\u{100}'..'\u{500}')) >= 1_000);
    }
}
