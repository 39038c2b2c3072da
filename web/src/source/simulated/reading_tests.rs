//! Plays seeded runs frame by frame, as a newcomer who only follows the hints.

use super::Driver;
use super::cluster::Playback;
use crate::model::headline::{Advice, Claim, Headline, Suggestion};
use crate::model::narration::{Sources, narrate};
use crate::model::reading::Screen;
use crate::model::setup::default_setup;
use raftwerk_sim::{Action, Setup};

const FRAME_MS: u64 = 20;

struct Visit {
    driver: Driver,
    /// Milliseconds on the visitor's clock.
    now: u64,
    visible: Vec<String>,
    advice: Option<Advice>,
    /// The headlines and rows that playback has added, with their times. An action has no text.
    news: Vec<(u64, String)>,
}

impl Visit {
    fn new(seed: u64) -> Visit {
        let mut driver = Driver::new(Setup {
            seed,
            ..default_setup()
        });
        driver.skip_first_election();
        let mut visit = Visit {
            driver,
            now: 0,
            visible: Vec::new(),
            advice: None,
            news: Vec::new(),
        };
        visit.render();
        visit
    }

    /// Returns the new text.
    fn render(&mut self) -> String {
        let headline = Headline::of_run(self.driver.history());
        let rows = Sources::with(self.driver.history(), |sources| narrate(&sources));
        self.driver
            .reader()
            .show(Screen::of(Some(&headline), &rows));
        let top = rows.into_iter().take(3).map(|row| row.text);
        let visible = Vec::from_iter(top.chain([headline.title.text()]));
        let old = std::mem::replace(&mut self.visible, visible.clone());
        self.advice = headline.advice;
        Vec::from_iter(visible.into_iter().filter(|text| !old.contains(text))).join(" ")
    }

    fn frame(&mut self) {
        self.now += FRAME_MS;
        assert!(self.now < 900_000, "stuck after {:#?}", self.news);
        if self.driver.frame(FRAME_MS as f64) {
            let text = self.render();
            self.news
                .extend((!text.is_empty()).then_some((self.now, text)));
        }
    }

    fn act(&mut self, command: &str) {
        self.driver.act(Action::parse(command).unwrap()).unwrap();
        self.render();
        self.driver.reader().skip();
        self.news.push((self.now, String::new()));
    }

    /// Presses each highlighted button `delay` milliseconds after it appears, up to Read.
    fn follow_hints(&mut self, delay: u64) {
        loop {
            self.frame();
            let Some(button) = self.advice.as_ref().and_then(Advice::suggestion) else {
                continue;
            };
            for _ in 0..delay / FRAME_MS {
                self.frame();
                assert_eq!(
                    self.advice.as_ref().and_then(Advice::suggestion),
                    Some(button),
                    "{:#?}",
                    self.news
                );
            }
            let leader = self
                .driver
                .history()
                .world()
                .main()
                .newest_leader()
                .unwrap();
            self.act(&match button {
                Suggestion::Write => format!("ask 1 at {leader}: put x=1"),
                Suggestion::WriteTo(node) => format!("ask 1 at {node}: put x=2"),
                Suggestion::Crash => format!("crash {leader}"),
                Suggestion::Partition => format!("isolate {leader}"),
                Suggestion::Heal => "heal".to_string(),
                Suggestion::Read => return,
            });
        }
    }
}

#[test]
fn hints_lead_to_a_commit_a_failover_and_a_lost_write_at_reading_speed() {
    let seeds = [default_setup().seed, 0, 1, 2, 3];
    for (seed, delay) in seeds.into_iter().zip([25_000, 0, 3_000, 0, 3_000]) {
        let mut visit = Visit::new(seed);
        visit.follow_hints(delay);
        let mut news = visit.news.iter();
        for part in ["because a majority stored it", "wins term", "deletes x=2"] {
            assert!(
                news.any(|(_, text)| text.contains(part)),
                "seed {seed}, {delay} ms: {part}: {:#?}",
                visit.news
            );
        }
        for ((shown, text), (replaced, next)) in visit.news.iter().zip(&visit.news[1..]) {
            let words = text.split_whitespace().count() as u64;
            assert!(
                next.is_empty() || words * 1_000 <= 5 * (replaced - shown),
                "seed {seed}: {text} / {next}"
            );
        }
    }
}

#[test]
fn waiting_shows_the_race_and_changes_only_wall_clock_time() {
    let [slow, fast] = [0, 1].map(|speed| {
        let mut visit = Visit::new(default_setup().seed);
        visit.driver.set_speed(speed);
        visit.act("crash 5");
        while !visit.visible[0].contains("for term 2") {
            visit.frame();
        }
        let race = visit.now;
        while visit.driver.history().position() < 80 {
            visit.frame();
        }
        visit.driver.seek(80);
        (race, visit.now, visit.driver.history().hash())
    });
    assert!(
        slow.0 > 5_000 && slow.1 > 2 * fast.1 && slow.2 == fast.2,
        "{slow:?} {fast:?}"
    );
}

#[test]
fn step_stops_at_a_tie() {
    let has_stopped = (0..8).any(|seed| {
        let mut visit = Visit::new(seed);
        visit.driver.shift(100_000.0);
        let leader = visit
            .driver
            .history()
            .world()
            .main()
            .newest_leader()
            .unwrap();
        visit.act(&format!("crash {leader}"));
        for rival in [leader % 5 + 1, (leader + 1) % 5 + 1] {
            visit.act(&format!("time-out {rival}"));
        }
        while visit.driver.next_notable_event() {
            if matches!(
                Headline::of_run(visit.driver.history()).title,
                Claim::SplitVote { .. }
            ) {
                let detail = Headline::of_run(visit.driver.history()).detail();
                assert!(detail.contains("needs 3 of 5 votes"), "{detail}");
                let view = visit.driver.view();
                let votes = view
                    .nodes
                    .iter()
                    .flat_map(|card| &card.view)
                    .flat_map(|node| &node.votes);
                return votes.filter(|vote| vote.granted == Some(true)).count() == 4;
            }
        }
        false
    });
    assert!(has_stopped);
}
