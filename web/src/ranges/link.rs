//! A run of the simulated cluster as one word in an address: how it began, what was done, and the
//! moment shown. The word has the checksum of every other run.

use super::hand_over::{merge, split, split_main};
use super::moment::write;
use super::run::{LONGEST, MOST_DEEDS};
use super::script::{Lesson, lesson_named};
use crate::text::t;
use raftwerk_sim::ranges::Event;
use raftwerk_sim::{seal, unseal};
use raftwerk_wire::ranges::RangeChange;

/// Precedes the word in an address.
pub const IN_ADDRESS: &str = "#ranges=";
/// The first field of every word.
const VERSION: &str = "1";
/// Separates the fields of a line. The fields of the page drop control characters.
const BETWEEN: &str = "\t";

#[derive(Clone, Debug, PartialEq)]
pub struct Link {
    /// The lesson that it began as, and whether that is still being followed.
    pub origin: Option<&'static Lesson>,
    pub teaches: bool,
    pub deeds: Vec<(u64, Event)>,
    /// The tick shown, and the last one that was played.
    pub tick: u64,
    pub end: u64,
    /// The lower half of the hash of that moment; `None`: the link only names a start.
    pub hash: Option<u32>,
}

impl Link {
    /// The start of the lesson of this name, or of a run without one.
    #[must_use]
    pub fn start(lesson: &str) -> Link {
        let origin = lesson_named(lesson);
        Link {
            origin,
            teaches: origin.is_some(),
            deeds: Vec::new(),
            tick: 0,
            end: 0,
            hash: None,
        }
    }

    /// The name of the lesson under way; empty if there is none.
    #[must_use]
    pub fn lesson(&self) -> &'static str {
        self.origin.filter(|_| self.teaches).map_or("", |it| it.id)
    }

    #[must_use]
    pub fn word(&self) -> String {
        let (origin, teaches) = (self.origin.map_or("", |it| it.id), u8::from(self.teaches));
        let (tick, end, hash) = (self.tick, self.end, self.hash.unwrap_or(0));
        let mut text = format!("{VERSION}\t{origin}\t{teaches}\t{tick}\t{end}\t{hash}");
        for (tick, deed) in &self.deeds {
            text += &format!("\n{tick}\t{}", fields(deed));
        }
        seal(text.into_bytes())
    }

    /// Reads a word. Signs after it, as mail programs add them, do no harm.
    ///
    /// # Errors
    /// What is wrong with it, in a sentence or two.
    pub fn read(word: &str) -> Result<Link, &'static str> {
        let is_sign = |one: char| !one.is_ascii_alphanumeric() && one != '-' && one != '_';
        let bytes = unseal(word.split(is_sign).next().unwrap_or_default())?;
        Link::parse(&String::from_utf8_lossy(&bytes)).ok_or(t!("ranges.unsupported-link"))
    }

    fn parse(text: &str) -> Option<Link> {
        let mut lines = text.split('\n');
        let first: Vec<&str> = lines.next()?.split(BETWEEN).collect();
        let [VERSION, origin, teaches, tick, end, hash] = first[..] else {
            return None;
        };
        let mut link = Link::start(origin);
        link.teaches &= teaches == "1";
        (link.tick, link.end) = (number(tick)?, number(end)?);
        link.hash = Some(number(hash)? as u32);
        for line in lines {
            let (tick, deed) = line.split_once(BETWEEN)?;
            link.deeds.push((number(tick)?, event(deed)?));
        }
        let is_known = origin.is_empty() || link.origin.is_some();
        let fits = link.tick <= link.end && link.end <= LONGEST && link.deeds.len() <= MOST_DEEDS;
        (is_known && fits).then_some(link)
    }
}

fn number(text: &str) -> Option<u64> {
    text.parse().ok()
}

fn fields(event: &Event) -> String {
    let (letter, nodes) = match event {
        Event::Change(RangeChange::Add { name, from, to }) => {
            return format!("a\t{name}\t{from}\t{to}");
        }
        Event::Change(RangeChange::Split { name, at, to, new }) => {
            let at = at.as_deref().unwrap_or_default();
            return match to {
                Some(to) => format!("k\t{new}\t{at}\t{to}"),
                None => format!("p\t{name}\t{at}\t{new}"),
            };
        }
        Event::Change(RangeChange::Merge { name, into }) => return format!("m\t{name}\t{into}"),
        Event::Change(RangeChange::Remove { name }) => return format!("r\t{name}"),
        Event::Change(RangeChange::Abort {}) => ('b', Vec::new()),
        Event::Write { key, .. } => return format!("w\t{key}"),
        Event::Change(RangeChange::Drain { node }) => ('d', vec![*node]),
        Event::Change(RangeChange::Undrain { node }) => ('u', vec![*node]),
        Event::Join => ('j', Vec::new()),
        Event::Stop(node) => ('l', vec![*node]),
        Event::Crash(node) => ('x', vec![*node]),
        Event::Freeze(node) => ('z', vec![*node]),
        Event::Start(node) => ('s', vec![*node]),
        Event::CutOff(nodes) => ('i', nodes.clone()),
        Event::Change(RangeChange::Move { .. }) | Event::Load(_) => {
            unreachable!("the page has no control for it")
        }
    };
    let append = |text: String, node: &u64| format!("{text}\t{node}");
    nodes.iter().fold(letter.to_string(), append)
}

fn event(text: &str) -> Option<Event> {
    let fields: Vec<&str> = text.split(BETWEEN).collect();
    let node = || number(fields.get(1)?);
    Some(match fields[..] {
        ["a", name, from, to] => Event::add(name, from, to),
        ["k", new, from, to] => split_main(new, from, to),
        ["p", name, at, new] => split(name, Some(at).filter(|at| !at.is_empty()), new),
        ["m", name, into] => merge(name, into),
        ["r", name] => Event::Change(RangeChange::Remove { name: name.into() }),
        ["b"] => Event::Change(RangeChange::Abort {}),
        ["w", key] => write(key),
        ["d", _] => Event::Change(RangeChange::Drain { node: node()? }),
        ["u", _] => Event::Change(RangeChange::Undrain { node: node()? }),
        ["j"] => Event::Join,
        ["l", _] => Event::Stop(node()?),
        ["x", _] => Event::Crash(node()?),
        ["z", _] => Event::Freeze(node()?),
        ["s", _] => Event::Start(node()?),
        ["i", ref nodes @ ..] => Event::CutOff(nodes.iter().filter_map(|it| number(it)).collect()),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_that_was_cut_or_made_up_is_refused() {
        let word = Link::start("scaling").word();
        assert!(Link::read(&format!("{word}).")).unwrap().teaches);
        for length in 0..word.len() {
            assert!(Link::read(&word[..length]).unwrap_err().contains("damaged"));
        }
        for text in [
            "2\t\t0\t0\t0\t0",
            "1\tother\t1\t0\t0\t0",
            "1\t\t0\t0\t99999999\t0",
            "1\t\t0\t0\t0\t0\n0\tq",
        ] {
            assert!(Link::read(&seal(text.into())).is_err(), "{text}");
        }
    }
}
