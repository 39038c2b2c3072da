//! A run of the simulated cluster: what was done and when, the moment shown, and the ways to another
//! moment. It answers the same actions as the playground's driver; its events are ticks.

mod shown;

use super::hand_over::split_main;
use super::link::Link;
use super::moment::Moment;
use super::script::Lesson;
use super::track::Track;
use crate::action::Action;
use crate::driver::real_now;
use crate::speed::{FASTEST, SLOWEST, rate};
use crate::text::t;
use raftwerk_sim::ranges::{Event, TICK};
use raftwerk_wire::ranges::RangeChange;

/// A run ends after five minutes, because a link plays all of it again (ticks).
pub const LONGEST: u64 = 12_000;
/// With so many deeds it still fits into a link.
pub const MOST_DEEDS: usize = 200;
/// A copy of every so many ticks is kept, to go back from.
const KEPT_EVERY: u64 = 100;
/// 1:5, at which the eye can follow a move.
const NOTCH: i32 = 9;
/// Work in one frame, and the longest gap between two that counts (milliseconds).
const BUDGET: f64 = 4.0;
const LONGEST_FRAME: f64 = 100.0;
/// How far a jump looks for something interesting, and how far one in time goes (ticks).
const SEARCHED: u64 = 400;
const LEAP: u64 = 10;

pub struct Run {
    /// The lesson that it began as, and whether that is still being followed.
    pub(super) origin: Option<&'static Lesson>,
    pub(super) teaches: bool,
    /// By their ticks, at most one in each.
    deeds: Vec<(u64, Event)>,
    kept: Vec<Moment>,
    pub(super) now: Moment,
    pub(super) track: Track,
    pub playing: bool,
    pub notch: i32,
    /// The part of the next tick that has passed.
    passed: f64,
    /// Why the cluster has turned a request down, until that is said.
    pub refusal: Option<String>,
}

impl Run {
    /// A run at its start. A lesson waits for its reader.
    pub fn new(lesson: Option<&'static Lesson>) -> Run {
        let now = Moment::first(lesson);
        Run {
            origin: lesson,
            teaches: lesson.is_some(),
            deeds: Vec::new(),
            kept: vec![now.clone()],
            track: Track::new(&now),
            now,
            playing: lesson.is_none(),
            notch: NOTCH,
            passed: 0.0,
            refusal: None,
        }
    }

    /// The run of a link, stopped at its moment; and whether that is the moment that its sender saw.
    pub fn open(link: &Link) -> (Run, bool) {
        let mut run = Run::new(link.origin);
        (run.deeds, run.teaches, run.playing) = (link.deeds.clone(), link.teaches, false);
        run.seek(link.end);
        run.seek(link.tick);
        run.refusal = None;
        let same = link.hash.is_none_or(|hash| hash == run.hash() as u32);
        (run, same)
    }

    pub fn link(&self) -> Link {
        Link {
            origin: self.origin,
            teaches: self.teaches,
            deeds: self.deeds.clone(),
            tick: self.now.tick,
            end: self.track.end,
            hash: Some(self.hash() as u32),
        }
    }

    pub fn hash(&self) -> u64 {
        self.now.hash()
    }

    /// The tick shown, and the last one that was played.
    pub fn position(&self) -> (u64, u64) {
        (self.now.tick, self.track.end)
    }

    /// The lesson under way.
    pub fn lesson(&self) -> Option<&'static Lesson> {
        self.origin.filter(|_| self.teaches)
    }

    /// One tick on; true if the clock stops there by itself.
    fn step(&mut self) -> bool {
        let (tick, scene) = (self.now.tick, self.now.progress.scene);
        if tick >= LONGEST || self.now.cluster.violation().is_some() {
            return true;
        }
        let deed = self.deeds.iter().find(|(at, _)| *at == tick);
        let deed = deed.map(|(_, deed)| deed);
        self.now.step(deed, self.origin);
        let refusal = self.now.cluster.take_refusal();
        if tick == self.track.end {
            self.track.add(&self.now, deed);
            self.refusal = refusal.or(self.refusal.take());
        }
        if self.now.tick == self.kept.len() as u64 * KEPT_EVERY {
            self.kept.push(self.now.clone());
        }
        self.teaches && self.now.progress.scene != scene
    }

    fn seek(&mut self, tick: u64) {
        let kept = &self.kept[((tick / KEPT_EVERY) as usize).min(self.kept.len() - 1)];
        if !(kept.tick..=tick).contains(&self.now.tick) {
            self.now = kept.clone();
        }
        for _ in self.now.tick..tick.min(LONGEST) {
            self.step();
        }
    }

    /// One animation frame; true if there is something new to draw.
    pub fn frame(&mut self, real_ms: f64) -> bool {
        if !self.playing {
            return false;
        }
        self.passed += real_ms.clamp(0.0, LONGEST_FRAME) / self.tick_length();
        let (begun, moves) = (real_now(), self.passed >= 1.0);
        while self.passed >= 1.0 && self.playing && real_now() - begun < BUDGET {
            self.passed -= 1.0;
            self.playing = !self.step();
        }
        self.passed = self.passed.fract();
        moves
    }

    /// How long a tick takes on the screen, in milliseconds.
    pub fn tick_length(&self) -> f64 {
        TICK as f64 / 1_000.0 / rate(self.notch)
    }

    /// Whether a deed now would take the place of what was done or decided later.
    pub fn would_branch(&self, event: &Event) -> bool {
        self.track.mark_after(self.now.tick).is_some() && self.now.clone().act(event).is_ok()
    }

    /// Does something now. Whatever came later is dropped.
    ///
    /// # Errors
    /// Why it is not possible; then nothing has changed.
    pub fn act(&mut self, mut event: Event) -> Result<(), &'static str> {
        let tick = self.now.tick;
        if tick >= LONGEST || self.deeds.iter().filter(|deed| deed.0 < tick).count() >= MOST_DEEDS {
            return Err(t!("ranges.full"));
        }
        // A new range takes over the keys that exist. In links and lessons, `Add` makes an empty one.
        if let Event::Change(RangeChange::Add { name, from, to }) = &event
            && self.asked().as_ref() != Some(&event)
        {
            event = split_main(name, from, to);
        }
        self.now.clone().act(&event)?;
        self.forget_future();
        self.deeds.push((tick, event));
        self.step();
        self.playing |= self.teaches;
        Ok(())
    }

    fn forget_future(&mut self) {
        let tick = self.now.tick;
        self.deeds.retain(|(at, _)| *at < tick);
        self.kept.retain(|kept| kept.tick <= tick);
        self.track.cut(tick);
    }

    /// Carries out an action about time. `None`: it is about something else; `Some(false)`: there was
    /// nowhere to go.
    pub fn travel(&mut self, action: &Action) -> Option<bool> {
        let tick = self.now.tick;
        let to = match *action {
            Action::TogglePlay => return self.travel(&Action::Play(!self.playing)),
            Action::Play(on) => {
                self.playing = on;
                return Some(true);
            }
            Action::Speed(notch) => {
                self.notch = notch.clamp(SLOWEST, FASTEST);
                return Some(true);
            }
            Action::End => {
                self.seek(self.track.end);
                return Some(true);
            }
            Action::NextLandmark => {
                self.playing = false;
                return Some(self.skip(true));
            }
            Action::PreviousLandmark => self.track.mark_before(tick),
            Action::Back => tick.saturating_sub(1),
            Action::Forward => tick + 1,
            Action::BackTime => tick.saturating_sub(LEAP),
            Action::ForwardTime => tick + LEAP,
            Action::Start => 0,
            Action::Seek(position) => position,
            Action::SeekTime(time) => (time / TICK).min(self.track.end + SEARCHED),
            _ => return None,
        };
        self.playing = false;
        self.seek(to);
        Some(true)
    }

    /// Plays up to the next text of the lesson, or also only up to the next mark.
    fn skip(&mut self, to_mark: bool) -> bool {
        let from = self.now.tick;
        (0..SEARCHED)
            .any(|_| self.step() || (to_mark && self.track.mark_after(from) == Some(self.now.tick)))
    }

    /// What the lesson asks for at this moment.
    pub(super) fn asked(&self) -> Option<Event> {
        let progress = self.now.progress;
        let waits = progress.done.is_none() && progress.aside.is_none();
        let deed = self.lesson()?.deed(progress.scene, &self.now.cluster);
        deed.filter(|_| waits)
    }

    /// Goes on with the lesson: does what it asks for, or lets that take its course.
    ///
    /// # Errors
    /// Why the deed is not possible.
    pub fn go_on(&mut self) -> Result<(), &'static str> {
        self.playing = true;
        self.asked().map_or(Ok(()), |deed| self.act(deed))
    }

    /// Goes to the next text at once.
    pub fn hurry(&mut self) {
        if self.now.progress.done.is_some() {
            self.playing = !self.skip(false);
        }
    }

    /// Goes back to the text that is shown or, from there, to the one before.
    pub fn back_in_lesson(&mut self) {
        self.playing = false;
        if self.now.progress.done.is_none() {
            self.seek(self.now.progress.since.saturating_sub(1));
        }
        self.seek(self.now.progress.since);
    }

    /// Takes back what the reader did beside the lesson.
    pub fn return_to_lesson(&mut self) {
        if let Some(tick) = self.now.progress.aside {
            self.seek(tick);
            self.forget_future();
            self.playing = self.now.progress.done.is_some();
        }
    }

    /// Ends the lesson; its cluster stays.
    pub fn leave_lesson(&mut self) {
        (self.teaches, self.playing) = (false, true);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn played() -> Run {
        let mut run = Run::new(None);
        run.act(Event::Join).unwrap();
        run.seek(130);
        run.act(Event::add("zoo", "x\u{e4} &", "")).unwrap();
        run.act(Event::CutOff(vec![1, 4])).unwrap();
        run.seek(250);
        run
    }

    #[test]
    fn a_released_link_replays_to_the_same_hash() {
        let word = "MQkJMAkxNTMJMTUzCTIzMzYxMzY5MzcKNzkJcAljYXJ0cwkJY2FydHMtMj_KRHk";
        let (run, same) = Run::open(&Link::read(word).unwrap());
        assert!(same);
        let ended = "The migration of a4..g from carts to carts-2 has ended.";
        assert_eq!(run.scene().newest().unwrap(), ended);
    }

    #[test]
    fn every_way_to_a_moment_gives_the_same_state() {
        let mut run = played();
        let last = run.hash();
        run.seek(140);
        let (opened, same) = Run::open(&Link::read(&run.link().word()).unwrap());
        assert!(same && run.hash() != last);
        assert_eq!((opened.position(), &opened.deeds), ((140, 250), &run.deeds));
        run.travel(&Action::Start);
        run.travel(&Action::End);
        assert_eq!(run.hash(), last);
    }

    #[test]
    fn a_link_replays_splits_merges_and_aborts() {
        let mut run = Run::new(None);
        let remove = Event::Change(RangeChange::Remove {
            name: "users".into(),
        });
        for event in [
            super::super::hand_over::merge("items", "carts"),
            super::super::hand_over::split("carts", None, "goods"),
            remove,
            Event::add("tools", "s", "w"),
            Event::Change(RangeChange::Abort {}),
        ] {
            run.seek(run.now.tick + 200);
            run.act(event).unwrap();
        }
        let ranges = run.now.cluster.map().ranges.iter();
        assert!(
            ranges
                .map(|it| &it.name)
                .eq(["carts", "goods", "orders", "tools"])
        );
        let (opened, same) = Run::open(&Link::read(&run.link().word()).unwrap());
        assert!(same && opened.deeds == run.deeds);
        run.now.cluster.finish().unwrap();
    }

    #[test]
    fn a_deed_in_the_past_takes_the_place_of_the_future() {
        let mut run = played();
        run.seek(90);
        assert!(run.would_branch(&Event::Join) && run.act(Event::Crash(9)).is_err());
        assert_eq!(run.position(), (90, 250));
        run.act(Event::Crash(2)).unwrap();
        run.seek(220);
        assert!(run.now.cluster.map().named("zoo").is_none());
        let (opened, same) = Run::open(&run.link());
        assert!(same);
        assert_eq!(opened.track.timeline(), run.track.timeline());
    }
}
