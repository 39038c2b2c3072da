//! Finds what a caption highlights: notation such as `S3` or `x = 2`, and the catalog's glossary terms.

use crate::base::text::t;
use std::ops::Range;

/// An element of the stage that a caption can mention.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Mention {
    /// `S3`.
    Node(u64),
    /// `client 1`, or `C1` in earlier editions of a lesson.
    Client(u64),
    /// `x = 2`, stored as `x=2`.
    Value(String),
    /// `leader`, `S3 leads`.
    Leader,
    /// `term 3`, `terms 2 and 3`.
    Term(u64),
    /// `index 5`, `entry 5`.
    Index(u64),
    /// One node's entry. Only the feed points at these.
    Cell { node: u64, index: u64 },
    /// `majority`.
    Majority,
    /// `timer`, and the `ring` that shows it.
    Timer,
}

/// A text split into words, each stored as a byte range.
struct Words<'a> {
    text: &'a str,
    ranges: Vec<Range<usize>>,
}

impl<'a> Words<'a> {
    fn of(text: &'a str) -> Words<'a> {
        let mut ranges: Vec<Range<usize>> = Vec::new();
        for (at, ch) in text.char_indices().filter(|(_, c)| c.is_alphanumeric()) {
            let end = at + ch.len_utf8();
            match ranges.last_mut() {
                Some(word) if word.end == at => word.end = end,
                _ => ranges.push(at..end),
            }
        }
        Words { text, ranges }
    }

    /// The word at this index. Empty beyond the last word.
    fn word(&self, at: usize) -> &'a str {
        self.ranges
            .get(at)
            .map_or("", |range| &self.text[range.clone()])
    }

    /// The text between the word at this index and the previous word, without surrounding spaces.
    fn punctuation_before(&self, at: usize) -> &'a str {
        let Some(range) = self.ranges.get(at) else {
            return "";
        };
        let from = at
            .checked_sub(1)
            .map_or(0, |previous| self.ranges[previous].end);
        self.text[from..range.start].trim()
    }

    /// The word at this index as a number, if no punctuation precedes it.
    fn number(&self, at: usize) -> Option<u64> {
        let number = self.word(at).parse().ok()?;
        self.punctuation_before(at).is_empty().then_some(number)
    }

    /// The mention that starts at this word, and the index of its last word.
    fn mention(&self, at: usize) -> Option<(Mention, usize)> {
        let word = self.word(at);
        let id_after = |ch| word.strip_prefix(ch)?.parse().ok();
        let numbered = |mention: fn(u64) -> Mention| Some((mention(self.number(at + 1)?), at + 1));
        let single_word = |mention| Some((mention, at));
        // Each `look.*` message lists the words for one concept in the current language, separated
        // by spaces.
        let is_in = |terms: &str| terms.split(' ').any(|term| term.eq_ignore_ascii_case(word));
        match word {
            _ if is_in(t!("look.leader")) => single_word(Mention::Leader),
            _ if is_in(t!("look.majority")) => single_word(Mention::Majority),
            _ if is_in(t!("look.timer")) => single_word(Mention::Timer),
            _ if is_in(t!("look.term")) => numbered(Mention::Term),
            _ if is_in(t!("look.client")) => numbered(Mention::Client),
            _ if is_in(t!("look.index")) => numbered(Mention::Index),
            _ => match (id_after('S'), id_after('C')) {
                (Some(id), _) => single_word(Mention::Node(id)),
                (_, Some(id)) => single_word(Mention::Client(id)),
                _ => self.value(at),
            },
        }
    }

    /// Parses a mention such as `x = 2`.
    fn value(&self, at: usize) -> Option<(Mention, usize)> {
        let key = self.word(at);
        let value = self.word(at + 1);
        self.punctuation_before(at + 1)
            .starts_with('=')
            .then(|| (Mention::Value(format!("{key}={value}")), at + 1))
    }
}

/// Every mention in a text, in order, with its byte range.
#[must_use]
pub fn find(text: &str) -> Vec<(Range<usize>, Mention)> {
    let words = Words::of(text);
    let mut found: Vec<(Range<usize>, Mention)> = Vec::new();
    let mut at = 0;
    while at < words.ranges.len() {
        if let Some((mention, last)) = words.mention(at) {
            let end = words.ranges[last].end;
            // Include the closing quote of a value such as `x = 'old'`.
            let has_opening_quote = words.punctuation_before(last).ends_with('\'');
            let quoted = has_opening_quote && text[end..].starts_with('\'');
            found.push((words.ranges[at].start..end + usize::from(quoted), mention));
            at = last;
        }
        at += 1;
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mentions(text: &str) -> Vec<&str> {
        let found = find(text).into_iter();
        found.map(|(range, _)| &text[range]).collect()
    }

    #[test]
    fn names_are_found_in_english_and_german() {
        assert_eq!(
            mentions("S1 leads term 3, and client 2 has put x = left at index 5."),
            ["S1", "term 3", "client 2", "x = left", "index 5"]
        );
        raftwerk_wire::text::set_language("de");
        assert_eq!(
            mentions("Für S12 führt die Mehrheit den Leader über Eintrag 4; x = 'old'."),
            ["S12", "Mehrheit", "Leader", "Eintrag 4", "x = 'old'"]
        );

        assert_eq!(find("x = 2")[0].1, Mention::Value("x=2".to_string()));
    }

    #[test]
    fn other_words_name_nothing() {
        for text in [
            "",
            "Jeder Knoten führt ein Log.",
            "A new term. 3 nodes vote, and 2 is 1 more than 1.",
            "So x is gone, Sx is = ",
        ] {
            assert!(find(text).is_empty(), "{text}");
        }
    }
}
