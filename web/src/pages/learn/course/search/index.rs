//! Ranks documents for a question.
//!
//! A document scores for each token and each pair of adjacent tokens that it shares with the
//! question, and rare ones count more. Most questions combine the same few words, such as "leader",
//! "log" and "commit", so it also scores for the one heading that most resembles the whole question.
//! A definition repeats those words more than any answer does, so it keeps its full score only if
//! such a heading matches.

use super::words::{DISTINCTIVE, ORDINARY, VAGUE, Vocabulary, split};
use std::collections::{BTreeMap, BTreeSet};

/// The rest of a longer question is ignored.
pub const MAX_QUERY_CHARS: usize = 400;
const MAX_RESULTS: usize = 8;
/// The weight of a match in the body, relative to one in a heading.
const BODY_WEIGHT: f64 = 0.5;
/// What a match in the title adds to its weight as a heading.
const TITLE_WEIGHT: f64 = 1.0;
/// A lesson takes minutes and mentions many things, so an answer that matches as well ranks higher.
const LESSON_WEIGHT: f64 = 0.9;
/// The share of its score that a definition loses if no heading resembles the question.
const DEFINITION_PENALTY: f64 = 0.4;
/// The score for typing the start of a title, whose words may all be ignored or common otherwise.
const TITLE_PREFIX_BONUS: f64 = 0.5;
/// The weight of a pair of tokens, relative to a single token.
const PAIR_WEIGHT: f64 = 0.3;
/// The weight of the closest heading, relative to the whole document.
const RESEMBLANCE_WEIGHT: f64 = 0.25;
/// The number of matches that earns half of a feature's weight, like `k1` in BM25.
const SATURATION: f64 = 0.7;
/// A result must reach this share of the best result's score.
const MIN_RELATIVE_SCORE: f64 = 0.5;
/// By how much the topicality of a question's known words must exceed its number of unknown ones.
const MIN_TOPICALITY: usize = 4;
/// This many known words are unlikely to be a coincidence, even if no document has them all.
const MIN_SCATTERED_WORDS: usize = 4;
/// Shorter words are too often one edit away from an unrelated word.
const MIN_TYPO_CHARS: usize = 5;
/// The shortest prefix that is completed, and the shortest part of a compound word.
const MIN_PART_CHARS: usize = 3;

#[derive(Clone, Copy)]
pub enum Kind {
    Answer,
    Definition,
    Lesson,
}

pub struct Document<Id> {
    pub id: Id,
    /// The title, and then other ways to ask for this document.
    pub headings: Vec<String>,
    pub body: String,
    pub kind: Kind,
}

/// Tokens, and pairs of tokens with a space between them.
type Features = BTreeSet<String>;

struct Indexed<Id> {
    id: Id,
    headings: Vec<Features>,
    body: Features,
    kind: Kind,
    /// The words of the title, as written.
    title: Vec<String>,
}

pub struct Index<Id> {
    vocabulary: Vocabulary,
    documents: Vec<Indexed<Id>>,
    /// The number of documents that have each feature.
    counts: BTreeMap<String, usize>,
    /// The words of all headings, as written.
    spellings: BTreeSet<String>,
}

fn query_words(question: &str) -> Vec<String> {
    split(&String::from_iter(question.chars().take(MAX_QUERY_CHARS)))
}

fn is_name(token: &str) -> bool {
    ["raft", "etcd", "raftwerk"].contains(&token)
}

/// Any question may name the algorithm, so the name only counts if there is nothing else.
fn features(mut tokens: Vec<String>) -> Features {
    if !tokens.iter().all(|token| is_name(token)) {
        tokens.retain(|token| !is_name(token));
    }
    let pairs = tokens.windows(2).map(|pair| pair.join(" "));
    pairs.chain(tokens.iter().cloned()).collect()
}

impl<Id: Clone> Index<Id> {
    pub fn new(language: &str, documents: impl Iterator<Item = Document<Id>>) -> Index<Id> {
        let vocabulary = Vocabulary::new(language);
        let mut counts = BTreeMap::new();
        let mut spellings = BTreeSet::new();
        let documents = Vec::from_iter(documents.map(|document| {
            let read = |text: &String| features(vocabulary.tokens(text));
            let headings = Vec::from_iter(document.headings.iter().map(read));
            let body = read(&document.body);
            for feature in BTreeSet::from_iter(headings.iter().flatten().chain(&body)) {
                *counts.entry(feature.clone()).or_default() += 1;
            }
            spellings.extend(document.headings.iter().flat_map(|text| split(text)));
            Indexed {
                id: document.id,
                headings,
                body,
                kind: document.kind,
                title: split(&document.headings[0]),
            }
        }));
        Index {
            vocabulary,
            documents,
            counts,
            spellings,
        }
    }

    /// The best matches, best first. A question about another subject has none.
    pub fn find(&self, question: &str) -> Vec<Id> {
        let tokens = self.read(question);
        if !self.is_on_topic(&tokens) {
            return Vec::new();
        }
        let mut query = features(tokens);
        query.retain(|feature| self.counts.contains_key(feature));
        if query.is_empty() {
            return Vec::new();
        }
        let words = query_words(question);
        let documents = self.documents.iter();
        let mut found = Vec::from_iter(
            documents.map(|document| (self.score(&words, &query, document), &document.id)),
        );
        found.sort_by(|a, b| b.0.total_cmp(&a.0));
        let best = found.first().map_or(0.0, |(score, _)| *score);
        found.retain(|(score, _)| *score >= best * MIN_RELATIVE_SCORE);
        found.truncate(MAX_RESULTS);
        found.into_iter().map(|(_, id)| id.clone()).collect()
    }

    /// How many of the question's words no document contains.
    pub fn unknown_words(&self, question: &str) -> usize {
        self.read(question)
            .iter()
            .filter(|token| !self.is_known(token))
            .count()
    }

    /// The question's tokens, with unknown words repaired where possible.
    fn read(&self, question: &str) -> Vec<String> {
        let mut words = query_words(question);
        let count = words.len();
        for (at, word) in words.iter_mut().enumerate() {
            let is_unfinished = at + 1 == count && question.ends_with(char::is_alphabetic);
            if !self.is_known_word(word) {
                let repaired = self
                    .complete(word)
                    .filter(|_| is_unfinished)
                    .or_else(|| self.correct(word))
                    .or_else(|| self.split_compound(word));
                if let Some(repaired) = repaired {
                    *word = repaired;
                }
            }
        }
        let mut tokens = self.vocabulary.tokens(&words.join(" "));
        // An example's labels and numbers, such as "B", "n3" or "42", say nothing about its subject.
        tokens
            .retain(|token| self.is_known(token) || token.matches(char::is_alphabetic).count() > 1);
        tokens
    }

    fn is_known(&self, token: &str) -> bool {
        self.counts.contains_key(token) || self.vocabulary.topicality(token) != ORDINARY
    }

    fn is_known_word(&self, word: &str) -> bool {
        let tokens = self.vocabulary.tokens(word);
        self.spellings.contains(word) || tokens.iter().all(|token| self.is_known(token))
    }

    /// Completes "lea" to "leader".
    fn complete(&self, prefix: &str) -> Option<String> {
        self.most_common(|word| prefix.len() >= MIN_PART_CHARS && word.starts_with(prefix))
    }

    /// Corrects "qourum" to "quorum".
    fn correct(&self, typo: &str) -> Option<String> {
        self.most_common(|word| {
            typo.len() >= MIN_TYPO_CHARS
                && word.len() > MIN_TYPO_CHARS
                && word.chars().next() == typo.chars().next()
                && strsim::osa_distance(word, typo) == 1
        })
    }

    fn most_common(&self, matches: impl Fn(&str) -> bool) -> Option<String> {
        let count = |word: &&String| self.counts.get(self.vocabulary.tokens(word).first()?);
        let words = self.spellings.iter().filter(|word| matches(word));
        words.max_by_key(count).cloned()
    }

    /// Splits "electionTimeout" or "Leaderwahl" into its two words, but not "password".
    fn split_compound(&self, word: &str) -> Option<String> {
        let is_word = |part: &str| {
            part.len() >= MIN_PART_CHARS
                && self
                    .vocabulary
                    .tokens(part)
                    .iter()
                    .any(|token| self.is_known(token))
        };
        let mut splits = word.char_indices().map(|(at, _)| word.split_at(at));
        let (first, second) = splits.find(|(first, second)| is_word(first) && is_word(second))?;
        let words = format!("{first} {second}");
        let is_topical = |token: &String| self.vocabulary.topicality(token) > ORDINARY;
        self.vocabulary
            .tokens(&words)
            .iter()
            .any(is_topical)
            .then_some(words)
    }

    /// Whether the question is about Raft. Sharing a word is not enough: "Who is the leader of
    /// France?" does that. The less of Raft's vocabulary it has, the closer a document must match.
    fn is_on_topic(&self, tokens: &[String]) -> bool {
        let points = |token: &String| self.vocabulary.topicality(token);
        let (known, unknown): (BTreeSet<_>, BTreeSet<_>) = tokens
            .iter()
            .filter(|token| points(token) != VAGUE)
            .partition(|token| self.is_known(token));
        let total: usize = known.iter().copied().map(points).sum();
        let outweighs_unknown = total >= unknown.len() + MIN_TOPICALITY;
        let is_long = known.len() >= MIN_SCATTERED_WORDS;
        let terms = Vec::from_iter(known.iter().filter(|token| points(token) > ORDINARY));
        match terms[..] {
            _ if known.is_empty() => false,
            [] if is_long => unknown.is_empty(),
            // Everyday words must also share a phrase with a document, in either order.
            [] => {
                let is_phrase = |a, b| self.counts.contains_key(&format!("{a} {b}"));
                let mut pairs = tokens.iter().zip(&tokens[1..]);
                self.occur_together(tokens.iter())
                    && (tokens.len() == 1 || pairs.any(|(a, b)| is_phrase(a, b) || is_phrase(b, a)))
            }
            // A lone term may have its everyday meaning, so its context must match too.
            [term] if !is_long && !is_name(term) && points(term) < DISTINCTIVE => {
                unknown.is_empty() && self.occur_together(known.iter().copied())
            }
            _ => unknown.is_empty() || outweighs_unknown,
        }
    }

    /// Whether one document has all of these tokens.
    fn occur_together<'a>(&self, tokens: impl Iterator<Item = &'a String> + Clone) -> bool {
        self.documents
            .iter()
            .any(|document| tokens.clone().all(|token| document.presence(token) > 0.0))
    }

    /// The inverse document frequency.
    fn rarity(&self, feature: &str) -> f64 {
        let count = self.counts.get(feature).copied().unwrap_or(1);
        let weight = if feature.contains(' ') {
            PAIR_WEIGHT
        } else {
            1.0
        };
        weight * (2.0 + self.documents.len() as f64 / count as f64).ln()
    }

    fn score(&self, words: &[String], query: &Features, document: &Indexed<Id>) -> f64 {
        let rarity = |feature: &String| self.rarity(feature);
        let total: f64 = query.iter().map(rarity).sum();
        let covered: f64 = query
            .iter()
            .map(|feature| rarity(feature) * document.presence(feature))
            .sum();
        // The Dice coefficient.
        let resemblance = |heading: &Features| {
            let shared: f64 = heading.intersection(query).map(rarity).sum();
            2.0 * shared / (total + heading.iter().map(rarity).sum::<f64>())
        };
        let closest = document
            .headings
            .iter()
            .map(resemblance)
            .fold(0.0, f64::max);
        let weight = match document.kind {
            Kind::Answer => 1.0,
            Kind::Definition => 1.0 - DEFINITION_PENALTY * (1.0 - closest),
            Kind::Lesson => LESSON_WEIGHT,
        };
        let starts_title = words.len() > 1 && document.title.starts_with(words);
        weight * (covered / total + closest * RESEMBLANCE_WEIGHT)
            + TITLE_PREFIX_BONUS * f64::from(starts_title)
    }
}

impl<Id> Indexed<Id> {
    /// How much the document is about a feature, from 0 to 1.
    fn presence(&self, feature: &str) -> f64 {
        let headings = self
            .headings
            .iter()
            .filter(|heading| heading.contains(feature));
        let matches = headings.count() as f64
            + TITLE_WEIGHT * f64::from(self.headings[0].contains(feature))
            + BODY_WEIGHT * f64::from(self.body.contains(feature));
        matches / (matches + SATURATION)
    }
}
