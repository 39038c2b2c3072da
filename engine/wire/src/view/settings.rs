//! The settings that can be changed during a simulation. Times are in microseconds.

use crate::text::t;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The delay, loss and duplication of a link.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct LinkQuality {
    /// The minimum delay.
    pub delay_min: u64,
    /// The maximum delay.
    pub delay_max: u64,
    /// How many of a million messages are lost.
    pub loss_per_million: u32,
    /// How many of a million messages arrive twice.
    pub duplicate_per_million: u32,
}

/// Raft timeouts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Timeouts {
    /// Shortest election timeout.
    pub election_min: u64,
    /// Longest election timeout.
    pub election_max: u64,
    /// Time between two heartbeats of a leader.
    pub heartbeat: u64,
}

/// The current settings.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunSettings {
    /// The default link quality.
    pub links: LinkQuality,
    /// Per-link overrides, keyed by (lower ID, higher ID).
    #[serde(rename = "own_links")]
    pub link_overrides: Vec<((u64, u64), LinkQuality)>,
    /// Whether any link differs from the start of the run.
    pub links_changed: bool,
    /// Timeouts of the nodes.
    pub timeouts: Timeouts,
    /// Whether they differ from the start of the run.
    pub timeouts_changed: bool,
}

impl RunSettings {
    /// A link's override, if any. The order of the two nodes does not matter.
    #[must_use]
    pub fn link_override(&self, a: u64, b: u64) -> Option<LinkQuality> {
        let ends = (a.min(b), a.max(b));
        let mut overrides = self.link_overrides.iter();
        overrides
            .find(|(link, _)| *link == ends)
            .map(|(_, quality)| *quality)
    }

    /// The quality of a link.
    #[must_use]
    pub fn link(&self, a: u64, b: u64) -> LinkQuality {
        self.link_override(a, b).unwrap_or(self.links)
    }
}

impl fmt::Display for LinkQuality {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&range(self.delay_min, self.delay_max))?;
        let per_million_in_one_percent = 10_000;
        for (rate, label) in [
            (self.loss_per_million, t!("view.lost")),
            (self.duplicate_per_million, t!("view.doubled")),
        ] {
            if rate > 0 {
                let percent = decimal(rate.into(), per_million_in_one_percent);
                write!(f, ", {percent} % {label}")?;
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

/// Formats an interval of microseconds in milliseconds, such as "150–300 ms".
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

/// Formats `value / scale` without trailing zeros. `scale` is a power of ten.
fn decimal(value: u64, scale: u64) -> String {
    let digits = scale.ilog10() as usize;
    let text = format!("{}.{:0digits$}", value / scale, value % scale);
    text.trim_end_matches('0').trim_end_matches('.').to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_display() {
        let mut link = LinkQuality {
            delay_min: 10_000,
            delay_max: 20_500,
            ..LinkQuality::default()
        };
        assert_eq!(link.to_string(), "10\u{2013}20.5 ms");
        link.delay_max = 10_000;
        link.loss_per_million = 200_000;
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
