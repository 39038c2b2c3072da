//! The short phrases of the picture in another language.
//!
//! Stage, logs and their cards put their labels together in English, from many small parts. A
//! language lists these parts, with `#` for each number, instead of putting them together again.

use super::Words;

/// What joins two phrases, the loosest first.
const JOINTS: [&str; 6] = [". ", "; ", " \u{b7} ", " \u{2013} ", ": ", ", "];

impl Words {
    /// One of our own English labels in this language. A part that it does not list stays as it is.
    #[must_use]
    pub fn say(&self, english: &str) -> String {
        if self.phrases.is_empty() {
            return english.to_string();
        }
        let (pattern, numbers) = without_numbers(english);
        if let Some((_, phrase)) = self.phrases.iter().find(|(key, _)| *key == pattern) {
            let mut numbers = numbers.into_iter();
            let parts = phrase.split('#');
            return parts
                .flat_map(|part| [part, numbers.next().unwrap_or_default()])
                .collect();
        }
        for joint in JOINTS {
            if let Some((head, tail)) = english.split_once(joint) {
                return [&self.say(head), joint, &self.say(tail)].concat();
            }
        }
        match english.strip_suffix('.') {
            Some(sentence) => self.say(sentence) + ".",
            None => english.to_string(),
        }
    }
}

/// A text with `#` for each number, and the numbers. `1.5` is one, and so is the list `1 S2 S3`.
fn without_numbers(mut text: &str) -> (String, Vec<&str>) {
    let is_digit = |letter: char| letter.is_ascii_digit();
    let (mut pattern, mut numbers) = (String::new(), Vec::new());
    while let Some(start) = text.find(is_digit) {
        let mut rest = text[start..].trim_start_matches(is_digit);
        while let Some(more) = (rest.strip_prefix('.').or(rest.strip_prefix(" S")))
            .filter(|more| more.starts_with(is_digit))
        {
            rest = more.trim_start_matches(is_digit);
        }
        pattern.push_str(&text[..start]);
        pattern.push('#');
        numbers.push(&text[start..text.len() - rest.len()]);
        text = rest;
    }
    (pattern + text, numbers)
}

#[cfg(test)]
mod tests {
    use super::super::{LANGUAGES, english, german};

    #[test]
    fn a_label_is_translated_part_by_part_and_keeps_its_numbers() {
        let label = "S12, follower, term 3, knows no leader. 2 of 5 \u{2013} no majority.";
        assert_eq!(english().say(label), label);
        assert_eq!(
            german::WORDS.say(label),
            "S12, Follower, Term 3, kennt keinen Leader. 2 von 5 \u{2013} keine Mehrheit."
        );
        assert_eq!(german::WORDS.say("voters S1 S2"), "Wähler S1 S2");
        assert_eq!(german::WORDS.say("put x=1"), "put x=1");
    }

    #[test]
    fn a_phrase_has_as_many_numbers_as_its_english() {
        for (key, phrase) in LANGUAGES.iter().flat_map(|words| words.phrases) {
            assert_eq!(
                key.matches('#').count(),
                phrase.matches('#').count(),
                "{key}"
            );
        }
    }
}
