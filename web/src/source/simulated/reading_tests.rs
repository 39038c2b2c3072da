//! Plays seeded runs frame by frame, and times them on the visitor's clock.

use super::Driver;
use super::cluster::Playback;
use crate::model::cluster::Cluster;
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
    /// The part of them in which playback waited.
    waited: u64,
    /// The title and the top rows.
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
            waited: 0,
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
        self.driver.show(Screen::of(Some(&headline), &rows));
        let top = rows.into_iter().take(3).map(|row| row.text);
        let visible = Vec::from_iter([headline.title.text()].into_iter().chain(top));
        let old = std::mem::replace(&mut self.visible, visible.clone());
        self.advice = headline.advice;
        Vec::from_iter(visible.into_iter().filter(|text| !old.contains(text))).join(" ")
    }

    fn frame(&mut self) {
        self.now += FRAME_MS;
        assert!(self.now < 900_000, "stuck after {:#?}", self.news);
        let was_waiting = self.driver.status().is_waiting_for_reader;
        let time = self.driver.playhead();
        if self.driver.frame(FRAME_MS as f64) {
            let text = self.render();
            self.news
                .extend((!text.is_empty()).then_some((self.now, text)));
        }
        assert!(!was_waiting || self.driver.playhead() == time);
        self.waited += if was_waiting { FRAME_MS } else { 0 };
    }

    fn act(&mut self, command: &str) {
        self.perform(Action::parse(command).unwrap());
    }

    fn perform(&mut self, action: Action) {
        Cluster::intervene(&mut self.driver, &action).unwrap();
        self.render();
        self.driver.end_wait();
        self.news.push((self.now, String::new()));
    }

    fn leader(&self) -> u64 {
        self.driver
            .history()
            .world()
            .main()
            .newest_leader()
            .unwrap()
    }

    fn play_for(&mut self, ms: u64) {
        for _ in 0..ms / FRAME_MS {
            self.frame();
        }
    }

    /// Plays until the title or a top row contains `text`.
    fn play_until(&mut self, text: &str) {
        while !self.visible.iter().any(|visible| visible.contains(text)) {
            self.frame();
        }
    }

    /// The milliseconds until the client has its response, and those of them spent waiting.
    fn write(&mut self, value: u64) -> (u64, u64) {
        self.play_for(8_000);
        let (start, waited) = (self.now, self.waited);
        self.act(&format!("ask 1 at {}: put x={value}", self.leader()));
        while !self.driver.history().world().main().is_idle(1) {
            self.frame();
        }
        (self.now - start, self.waited - waited)
    }

    /// The milliseconds from a leader's crash to the next win. The old leader then returns.
    fn fail_over(&mut self) -> u64 {
        self.play_for(15_000);
        let old = self.leader();
        let start = self.now;
        self.act(&format!("crash {old}"));
        while self
            .driver
            .history()
            .world()
            .main()
            .leaders()
            .next()
            .is_none()
        {
            self.frame();
        }
        let duration = self.now - start;
        self.play_for(15_000);
        self.act(&format!("restart {old}"));
        duration
    }

    /// Presses each highlighted button `delay` milliseconds after it appears, up to the last.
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
            let leader = self.leader();
            self.act(&match button {
                Suggestion::Write => format!("ask 1 at {leader}: put x=1"),
                Suggestion::WriteTo(node) => format!("ask 1 at {node}: put x=2"),
                Suggestion::Crash => format!("crash {leader}"),
                Suggestion::Partition => format!("isolate {leader}"),
                Suggestion::Heal => "heal".to_string(),
                Suggestion::Read => format!("ask 1 at {leader}: get x"),
                Suggestion::Learn => return,
            });
        }
    }
}

#[test]
fn hints_lead_to_a_commit_a_failover_and_a_lost_write_at_reading_speed() {
    let seeds = [default_setup().seed, default_setup().seed, 0, 1, 2, 3];
    for (seed, delay) in seeds.into_iter().zip([25_000, 3_000, 0, 3_000, 0, 3_000]) {
        let mut visit = Visit::new(seed);
        visit.follow_hints(delay);
        println!("seed {seed}, {delay} ms per hint: {} ms", visit.now);
        // The last text stays until the next action.
        visit.news.push((visit.now, String::new()));
        let mut news = visit.news.iter().zip(&visit.news[1..]);
        for part in [
            "because a majority stored it",
            "wins term",
            "will be overwritten",
            "deletes the entry x=2",
            "x=1 survived, and x=2 did not",
        ] {
            let found = news.find(|((_, text), _)| text.contains(part));
            let is_readable = found.is_some_and(|((shown, _), (replaced, next))| {
                next.is_empty() || replaced - shown >= 1_500
            });
            assert!(
                is_readable,
                "seed {seed}, {delay} ms: {part}: {:#?}",
                visit.news
            );
        }
        if delay <= 3_000 {
            assert!(visit.now < 100_000, "{:#?}", visit.news);
        }
    }
}

#[test]
fn the_first_screen_does_not_wait() {
    for seed in [default_setup().seed, 0, 1, 2] {
        let mut visit = Visit::new(seed);
        visit.play_for(15_000);
        assert_eq!(visit.waited, 0, "seed {seed}: {:#?}", visit.news);
    }
}

#[test]
fn only_the_first_write_waits_even_after_a_new_run() {
    let mut visit = Visit::new(default_setup().seed);
    let (_, waited) = visit.write(1);
    assert!(waited > 3_000, "{waited}");
    visit.play_for(8_000);
    visit.driver.restart(default_setup());
    visit.driver.skip_first_election();
    for value in 1..=3 {
        let (duration, waited) = visit.write(value);
        println!("a repeated write: {duration} ms");
        assert!(waited == 0 && duration < 4_500, "{duration} {waited}");
    }
}

#[test]
fn a_repeated_failover_shows_the_race_and_does_not_wait() {
    let mut visit = Visit::new(default_setup().seed);
    visit.write(1);
    visit.fail_over();
    let mut durations = Vec::from_iter((0..7).map(|_| visit.fail_over()));
    durations.sort_unstable();
    println!("repeated failovers: {durations:?} ms");
    // A split vote takes longer.
    assert!((4_000..7_000).contains(&durations[3]), "{durations:?}");
}

#[test]
fn neither_the_next_speed_nor_reduced_motion_is_a_cliff() {
    let [normal, faster, reduced] =
        [(0, false), (1, false), (0, true)].map(|(speed, is_reduced)| {
            let mut visit = Visit::new(default_setup().seed);
            visit.driver.set_speed(speed);
            visit.driver.set_reduced_motion(is_reduced);
            let durations = [visit.write(1).0, visit.write(2).0, visit.fail_over()];
            durations.into_iter().sum::<u64>()
        });
    println!("normal {normal}, faster {faster}, reduced {reduced}");
    assert!(
        2 * normal < 3 * faster && 10 * reduced < 11 * normal,
        "{normal} {faster} {reduced}"
    );
}

#[test]
fn waiting_changes_only_wall_clock_time() {
    let [slow, fast] = [0, 12].map(|speed| {
        let mut visit = Visit::new(default_setup().seed);
        visit.driver.set_speed(speed);
        visit.act("crash 5");
        while visit.driver.history().position() < 80 {
            visit.frame();
        }
        visit.driver.seek(80);
        (visit.waited, visit.driver.history().hash())
    });
    assert!(slow.0 > fast.0 && slow.1 == fast.1, "{slow:?} {fast:?}");
}

#[test]
fn a_surprise_waits_again_only_after_an_action() {
    let mut visit = Visit::new(default_setup().seed);
    let mut quality = visit.driver.history().world().main().settings().links;
    quality.delay_min = 200_000;
    quality.delay_max = 200_000;
    visit.act("crash 5");
    visit.perform(Action::Link {
        ends: None,
        quality: Some(quality),
    });
    for (term, waits) in [(2, true), (3, false)] {
        visit.play_until(&format!("nobody can win term {term}"));
        assert_eq!(visit.driver.status().is_waiting_for_reader, waits);
    }

    let mut visit = Visit::new(default_setup().seed);
    for _ in 0..2 {
        visit.play_for(30_000);
        visit.act(&format!("isolate {}", visit.leader()));
        visit.play_until("Two leaders");
        assert!(visit.driver.status().is_waiting_for_reader);
        visit.act("heal");
    }
}

/// The manual's recipe, for a user who has seen everything once, and presses Pause 0.8 s late.
#[test]
fn figure_8_can_be_staged_repeatedly() {
    let mut visit = Visit::new(default_setup().seed);
    let pause_at = |visit: &mut Visit, text: &str| {
        visit.play_until(text);
        visit.play_for(800);
    };
    let sides = |sides: [&[u64]; 2]| Action::Partition(sides.map(Vec::from).into());
    for _ in 0..2 {
        visit.driver.restart(default_setup());
        visit.driver.skip_first_election();
        visit.play_for(8_000);
        visit.perform(sides([&[1, 2, 3], &[4, 5]]));
        visit.act("ask 1 at 5: put x=1");
        visit.act("time-out 1");
        pause_at(&mut visit, "S1 wins term 2");
        visit.perform(sides([&[1], &[2, 3, 4, 5]]));
        pause_at(&mut visit, "S5 steps down");
        visit.act("time-out 5");
        pause_at(&mut visit, "of 5 nodes, but is not committed");
        let headline = Headline::of_run(visit.driver.history());
        assert!(headline.detail().contains("earlier term") && headline.advice.is_none());
        visit.perform(sides([&[1, 2, 3], &[4, 5]]));
        pause_at(&mut visit, "S1 steps down");
        visit.act("time-out 1");
        visit.play_until("x=1, because leader S1's log differs");
    }
}

#[test]
fn step_stops_at_a_tie() {
    let has_stopped = (0..8).any(|seed| {
        let mut visit = Visit::new(seed);
        visit.driver.shift(100_000.0);
        let leader = visit.leader();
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
