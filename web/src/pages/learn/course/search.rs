//! Finds the entries that best answer a question.
//!
//! Each word of the question scores for the entries that contain it. Rare words count more than common
//! ones, so "what" and "the" hardly matter, and a match in the title or summary counts more than one
//! in a caption.

use super::Entry;

const MAX_RESULTS: usize = 8;
/// Words match if they share this many leading letters, which ignores most English and German endings.
const STEM_CHARS: usize = 5;
/// The weight of a match in the title or summary, relative to one in a caption.
const HEADLINE_WEIGHT: f64 = 3.0;

fn stems(text: &str) -> Vec<String> {
    let text = text.to_lowercase().replace('-', "");
    let words = text.split(|letter: char| !letter.is_alphanumeric());
    let words = words.filter(|word| !word.is_empty());
    words
        .map(|word| word.chars().take(STEM_CHARS).collect())
        .collect()
}

/// The best matches, best first.
pub fn find(question: &str, entries: Vec<Entry>) -> Vec<Entry> {
    let texts = Vec::from_iter(entries.iter().map(|entry| {
        let headline = format!("{} {}", entry.title, entry.summary);
        (stems(&headline), stems(&entry.body))
    }));
    let mut scores = vec![0.0; entries.len()];
    let words = stems(question);
    for (index, word) in words.iter().enumerate() {
        // Match by prefix if the user may still be typing this word (it is the last), or if it has
        // more than three letters, so that its plural matches too.
        let is_prefix = index + 1 == words.len() || word.len() > 3;
        let matches = |stem: &String| stem == word || is_prefix && stem.starts_with(word.as_str());
        let weights = Vec::from_iter(texts.iter().map(|(headline, body)| {
            if headline.iter().any(matches) {
                HEADLINE_WEIGHT
            } else if body.iter().any(matches) {
                1.0
            } else {
                0.0
            }
        }));
        let count = weights.iter().filter(|weight| **weight > 0.0).count();
        // Inverse document frequency.
        let rarity = ((entries.len() + 1) as f64 / count.max(1) as f64).ln();
        for (score, weight) in scores.iter_mut().zip(weights) {
            *score += weight * rarity;
        }
    }
    // Keep only the entries that score at least half as much as the best.
    let best = scores.iter().copied().fold(0.0, f64::max);
    let mut found = Vec::from_iter(scores.into_iter().zip(entries));
    found.retain(|(score, _)| *score > 0.0 && *score >= best / 2.0);
    found.sort_by(|a, b| b.0.total_cmp(&a.0));
    found.truncate(MAX_RESULTS);
    found.into_iter().map(|(_, entry)| entry).collect()
}

#[cfg(test)]
mod tests {
    use super::super::card;
    use super::*;

    fn ids(question: &str) -> Vec<String> {
        let found = find(question, card::lessons());
        found.into_iter().map(|entry| entry.id).collect()
    }

    #[test]
    fn a_question_finds_the_lesson_that_answers_it() {
        for (question, id) in [
            ("Can a failed write commit?", "no-op"),
            ("what is a noop", "no-op"),
            ("What if a node sends but cannot receive?", "deaf-leader"),
            ("how does a high-term node rejoin", "cried-term"),
            ("are the timeouts random", "split-vote"),
            ("split brain", "two-leaders"),
            ("stale rea", "read-index"),
            ("Figure 8", "figure-8"),
        ] {
            assert_eq!(ids(question).first().unwrap(), id, "{question}");
        }
    }

    #[test]
    fn unknown_words_find_nothing() {
        assert!(ids("zzzz qqqq").is_empty());
        assert!(ids("?!").is_empty());
    }
}
