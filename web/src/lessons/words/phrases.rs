//! The labels and sentences of the playground in another language.
//!
//! The page, the simulator and `wire::explain` put their texts together in English, from many small
//! parts. A language lists these parts in a text file, instead of putting them together again:
//!
//! ```text
//! S# accepts * from S# => S# nimmt * von S# an
//! one new entry => einen neuen Eintrag
//! ```
//!
//! `#` is a number, and the numbers keep their order. A `*` is a part that is translated by itself. A
//! text that is not listed is split at its punctuation. What is not listed then stays as it is.

use super::Words;

/// What joins sentences and clauses, the loosest first. No `*` reaches across them.
const STRONG_JOINTS: [&str; 5] = [". ", "; ", " \u{b7}", " \u{2013} ", ": "];
/// What joins smaller parts.
const WEAK_JOINTS: [&str; 3] = [" (", "), ", ", "];

/// One line of a language's file.
pub struct Phrase {
    /// The English up to its `*`, or all of it.
    head: &'static str,
    /// The English after its `*`.
    tail: Option<&'static str>,
    translation: &'static str,
}

/// The phrases of a file. Its other lines are empty or comments.
pub fn parse(file: &'static str) -> Vec<Phrase> {
    let phrase = |line: &'static str| {
        let (english, translation) = line.split_once(" => ")?;
        let (head, tail) = english.split_once('*').unzip();
        Some(Phrase {
            head: head.unwrap_or(english),
            tail,
            translation,
        })
    };
    file.lines().filter_map(phrase).collect()
}

impl Words {
    /// One of our own English texts in this language.
    #[must_use]
    pub fn say(&self, english: &str) -> String {
        let Some(phrases) = self.phrases else {
            return english.to_string();
        };
        let (pattern, numbers) = without_numbers(english);
        let translation = translate(phrases(), &pattern);
        let (mut said, mut numbers) = (String::new(), numbers.into_iter());
        for part in translation.split('#') {
            said += part;
            match numbers.next().map(|list| (list, list.split_once(" and "))) {
                Some((_, Some((most, last)))) => said += &[most, &self.say(" and "), last].concat(),
                Some((number, None)) => said += number,
                None => {}
            }
        }
        said
    }
}

fn translate(phrases: &[Phrase], text: &str) -> String {
    if !text.bytes().any(|byte| byte.is_ascii_lowercase()) {
        return text.to_string();
    }
    let inner = |part: &str| translate(phrases, part);
    let split = |joints: &[&str]| {
        // Braces are those of a value that a failed check prints.
        joints
            .iter()
            .filter(|_| !text.contains('{'))
            .find_map(|joint| {
                let (head, tail) = text.split_once(joint)?;
                Some(inner(head) + joint + &inner(tail))
            })
    };
    let without_end = |end: char| Some(format!("{}{end}", inner(text.strip_suffix(end)?)));
    let has_gap = |phrase: &Phrase| {
        let gap = strip_head(text, phrase.tail.and(Some(phrase.head))?)?;
        let translation = phrase
            .translation
            .replace('*', &inner(gap.strip_suffix(phrase.tail?)?));
        Some(with_capital_of(text, phrase, &translation))
    };
    whole(phrases, text)
        .or_else(|| Some(format!(" {}", inner(text.strip_prefix(' ')?))))
        .or_else(|| without_end(' '))
        .or_else(|| split(&STRONG_JOINTS))
        .or_else(|| without_end('.'))
        .or_else(|| phrases.iter().find_map(has_gap))
        .or_else(|| without_end(')').filter(|_| !text.contains('(')))
        .or_else(|| split(&WEAK_JOINTS))
        .unwrap_or_else(|| text.to_string())
}

/// The translation of a text that is listed as it is, else of one that is listed without its capital.
fn whole(phrases: &[Phrase], text: &str) -> Option<String> {
    let fits = |phrase: &&Phrase| phrase.tail.is_none() && phrase.head.len() == text.len();
    let mut listed = phrases.iter().filter(fits);
    let same = listed.clone().find(|phrase| phrase.head == text);
    let phrase = same.or_else(|| listed.find(|phrase| strip_head(text, phrase.head).is_some()))?;
    Some(with_capital_of(text, phrase, phrase.translation))
}

/// The text after its beginning. At the start of a sentence or a label, that has a capital.
fn strip_head<'a>(text: &'a str, head: &str) -> Option<&'a str> {
    let (own, rest) = text.split_at_checked(head.len())?;
    (own == head || own.eq_ignore_ascii_case(head) && own.get(1..) == head.get(1..)).then_some(rest)
}

fn with_capital_of(text: &str, phrase: &Phrase, translation: &str) -> String {
    let mut translation = translation.to_string();
    if let Some(first) = translation
        .get_mut(..1)
        .filter(|_| !text.starts_with(phrase.head))
    {
        first.make_ascii_uppercase();
    }
    translation
}

/// A text with `#` for each number, and the numbers. `1.5` is one, and so are the entry `2:7` and the
/// lists `1 S2 S3` and `1, S2 and S3`. A `#` of the text itself counts as a number, so that it stays.
fn without_numbers(mut text: &str) -> (String, Vec<&str>) {
    let (mut pattern, mut numbers) = (String::new(), Vec::new());
    while let Some(start) = text.find(|letter| is_digit(letter) || letter == '#') {
        let mut rest = text[start + 1..].trim_start_matches(is_digit);
        while let Some(more) = [".", ":", " S"].iter().find_map(|joint| after(rest, joint)) {
            rest = more;
        }
        if text[..start].ends_with('S') {
            let mut list = rest;
            while let Some(more) = after(list, ", S") {
                list = more;
            }
            rest = after(list, " and S").unwrap_or(rest);
        }
        pattern.push_str(&text[..start]);
        pattern.push('#');
        numbers.push(&text[start..text.len() - rest.len()]);
        text = rest;
    }
    (pattern + text, numbers)
}

/// The text after a joint and the digits that follow it.
fn after<'a>(text: &'a str, joint: &str) -> Option<&'a str> {
    let digits = text.strip_prefix(joint)?;
    (digits.starts_with(is_digit)).then(|| digits.trim_start_matches(is_digit))
}

fn is_digit(letter: char) -> bool {
    letter.is_ascii_digit()
}

#[cfg(test)]
mod tests {
    use super::super::{LANGUAGES, english, german};

    #[test]
    fn a_text_is_translated_part_by_part_and_keeps_its_numbers() {
        let label = "S12, follower, term 3, knows no leader. 2 of 5 \u{2013} no majority.";
        assert_eq!(english().say(label), label);
        for (english, german) in [
            (
                label,
                "S12, Follower, Term 3, kennt keinen Leader. 2 von 5 \u{2013} keine Mehrheit.",
            ),
            ("voters S1 S2", "Wähler S1 S2"),
            ("put x=#1", "put x=#1"),
            ("Crash (X)", "Abstürzen lassen (X)"),
            (
                "The network is split: S1 | S2.",
                "Das Netz ist getrennt: S1 | S2.",
            ),
            (
                "S2 accepts 3 new entries from S1. Their logs agree up to 2:7.",
                "S2 nimmt 3 neue Einträge von S1 an. Ihre Logs stimmen bis 2:7 überein.",
            ),
            (
                "S1 wins term 2 with the votes of S1, S2 and S3.",
                "S1 gewinnt Term 2 mit den Stimmen von S1, S2 und S3.",
            ),
        ] {
            assert_eq!(german::WORDS.say(english), german);
        }
    }

    #[test]
    fn a_phrase_is_listed_once_and_has_the_numbers_and_the_gap_of_its_english() {
        for phrases in LANGUAGES.iter().filter_map(|words| words.phrases) {
            let mut seen = Vec::new();
            for phrase in phrases() {
                let english = [phrase.head].into_iter().chain(phrase.tail);
                let english = Vec::from_iter(english).join("*");
                for sign in ['#', '*'] {
                    let count = |text: &str| text.matches(sign).count();
                    assert_eq!(count(&english), count(phrase.translation), "{english}");
                }
                assert!(!seen.contains(&english), "{english}");
                seen.push(english);
            }
        }
    }
}
