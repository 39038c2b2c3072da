//! What a person can set while a simulated run goes on. Times are microseconds.

use crate::text::t;
use serde::{Deserialize, Serialize};
use std::fmt;

/// How messages travel on a link between two nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct LinkQuality {
    /// Shortest time on the way.
    pub delay_min: u64,
    /// Longest time on the way.
    pub delay_max: u64,
    /// How many of a million messages are lost.
    pub loss_per_million: u32,
    /// How many of a million messages arrive twice.
    pub duplicate_per_million: u32,
}

/// How long nodes wait.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Timeouts {
    /// Shortest election timeout.
    pub election_min: u64,
    /// Longest election timeout.
    pub election_max: u64,
    /// Time between two heartbeats of a leader.
    pub heartbeat: u64,
}

/// The settings in force.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunSettings {
    /// Of every link that has no quality of its own.
    pub links: LinkQuality,
    /// Links that have one, each with its ends, the lower id first.
    pub own_links: Vec<((u64, u64), LinkQuality)>,
    /// Whether any link differs from the start of the run.
    pub links_changed: bool,
    /// Timeouts of the nodes.
    pub timeouts: Timeouts,
    /// Whether they differ from the start of the run.
    pub timeouts_changed: bool,
}

impl RunSettings {
    /// The quality that only this link has, whichever end is named first.
    #[must_use]
    pub fn own(&self, one: u64, other: u64) -> Option<LinkQuality> {
        let ends = (one.min(other), one.max(other));
        let mut own = self.own_links.iter();
        own.find(|(link, _)| *link == ends).map(|(_, own)| *own)
    }

    /// The quality of a link.
    #[must_use]
    pub fn link(&self, one: u64, other: u64) -> LinkQuality {
        self.own(one, other).unwrap_or(self.links)
    }
}

impl fmt::Display for LinkQuality {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&range(self.delay_min, self.delay_max))?;
        for (rate, what) in [
            (self.loss_per_million, t!("view.lost")),
            (self.duplicate_per_million, t!("view.doubled")),
        ] {
            if rate > 0 {
                write!(f, ", {} % {what}", decimal(rate.into(), 10_000))?;
            }
        }
        Ok(())
    }
}

impl fmt::Display for Timeouts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let election = range(self.election_min, self.election_max);
        f.write_str(&t!(
            "view.timeouts",
            election,
            heartbeat = ms(self.heartbeat)
        ))
    }
}

fn range(min: u64, max: u64) -> String {
    if min == max {
        return ms(min);
    }
    format!("{}\u{2013}{}", decimal(min, 1_000), ms(max))
}

/// A time in milliseconds.
#[must_use]
pub fn ms(micros: u64) -> String {
    format!("{} ms", decimal(micros, 1_000))
}

/// A number of parts, of which `one` make a whole, with the decimals that it needs.
fn decimal(parts: u64, one: u64) -> String {
    let digits = one.ilog10() as usize;
    let text = format!("{}.{:0digits$}", parts / one, parts % one);
    text.trim_end_matches('0').trim_end_matches('.').to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_read_well() {
        let mut link = LinkQuality {
            delay_min: 10_000,
            delay_max: 20_500,
            ..LinkQuality::default()
        };
        assert_eq!(link.to_string(), "10\u{2013}20.5 ms");
        (link.delay_max, link.loss_per_million) = (10_000, 200_000);
        link.duplicate_per_million = 5_000;
        assert_eq!(link.to_string(), "10 ms, 20 % lost, 0.5 % duplicated");
        let timeouts = Timeouts {
            election_min: 150_000,
            election_max: 300_000,
            heartbeat: 0,
        };
        let text = "150\u{2013}300 ms, heartbeat 0 ms";
        assert_eq!(timeouts.to_string(), text);
    }
}
