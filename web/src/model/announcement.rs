//! What a screen reader hears: the newest sentence of the feed, a surprise in the headline, and the hint.

use crate::model::headline::{Advice, Headline};

/// The minimum time between two announcements, in milliseconds.
const INTERVAL_MS: f64 = 1_000.0;

/// The texts to follow, in the order in which they are spoken. A missing one is empty.
#[derive(Clone, Default, PartialEq)]
pub struct News([String; 3]);

impl News {
    #[must_use]
    pub fn new(
        sentence: Option<&str>,
        headline: Option<&Headline>,
        advice: Option<&Advice>,
    ) -> News {
        let is_surprise = |headline: &&Headline| {
            let mut claims = [&headline.title].into_iter().chain(&headline.details);
            claims.any(|claim| claim.kind().is_surprise)
        };
        let surprise = headline
            .filter(is_surprise)
            .map(|headline| format!("{}. {}", headline.title.text(), headline.detail()));
        News(
            [
                sentence.map(String::from),
                surprise,
                advice.map(Advice::text),
            ]
            .map(Option::unwrap_or_default),
        )
    }

    /// The news of a view whose headline is plain text.
    #[must_use]
    pub fn of_text(sentence: Option<&str>, (title, detail): (String, String)) -> News {
        let sentence = sentence.unwrap_or_default().to_string();
        News([sentence, format!("{title}."), detail])
    }
}

/// The text of the live region.
#[derive(Default)]
pub struct Announcer {
    text: String,
    heard: News,
    /// When the next announcement may be made, in milliseconds.
    next_at: f64,
}

impl Announcer {
    #[must_use]
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Announces what has changed. If it is too early for that, returns when to call again.
    pub fn update(&mut self, news: News, now: f64) -> Option<f64> {
        if news == News::default() {
            // The last announcement described another cluster.
            self.text.clear();
        }
        let parts = news.0.iter().zip(&self.heard.0);
        let changed = Vec::from_iter(
            parts
                .filter(|(new, old)| new != old && !new.is_empty())
                .map(|(new, _)| new.trim_end()),
        );
        if !changed.is_empty() {
            if now < self.next_at {
                return Some(self.next_at);
            }
            self.text = changed.join(" ");
            self.next_at = now + INTERVAL_MS;
        }
        self.heard = news;
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::headline::Claim;

    #[test]
    fn the_last_of_several_quick_steps_is_announced_late() {
        let step = |text| News::new(Some(text), None, None);
        let mut announcer = Announcer::default();
        assert_eq!(announcer.update(step("One."), 0.0), None);
        assert_eq!(announcer.update(step("Two."), 300.0), Some(INTERVAL_MS));
        assert_eq!(announcer.update(step("Three."), 600.0), Some(INTERVAL_MS));
        assert_eq!(announcer.text(), "One.");
        assert_eq!(announcer.update(step("Three."), INTERVAL_MS), None);
        assert_eq!(announcer.text(), "Three.");
    }

    #[test]
    fn a_surprise_and_a_hint_are_announced_once() {
        let headline = |title| Headline {
            title,
            details: Vec::new(),
            advice: None,
        };
        let calm = headline(Claim::Leads { node: 1, term: 1 });
        let surprise = headline(Claim::OnlyOneCommits { count: 2, node: 1 });
        let mut announcer = Announcer::default();
        for (second, sentence, headline, advice, heard) in [
            (0.0, "One.", &calm, None, "One."),
            (
                1.0,
                "One.",
                &calm,
                Some(&Advice::Crash),
                "A term is one leader's time in office. Now crash the leader.",
            ),
            (
                2.0,
                "Two.",
                &surprise,
                None,
                "Two. Two leaders, but only S1 can commit.",
            ),
            (3.0, "Three.", &surprise, None, "Three."),
        ] {
            announcer.update(
                News::new(Some(sentence), Some(headline), advice),
                second * 1_000.0,
            );
            assert_eq!(announcer.text(), heard);
        }
    }
}
