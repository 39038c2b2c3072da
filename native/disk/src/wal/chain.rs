//! The files of a log, and which of them are no longer needed (paper 7).
//!
//! Each file records where the log ended when the file was begun. Entries that are in the log now
//! and lie after that point were written to this file or a later one. The exception is a log that
//! was cut below that point since; then the same holds for the place of the cut. So a log that is
//! read from that file on contains all entries after the lowest such point. The files before it may
//! be removed when a snapshot covers everything up to there.

use raftwerk_core::Index;
use std::collections::VecDeque;

/// The files, oldest first.
#[derive(Clone, Debug, Default)]
pub(super) struct Chain(VecDeque<Part>);

#[derive(Clone, Debug)]
struct Part {
    name: String,
    /// If the log is read from this file on, it contains the entries after this one.
    base: Index,
}

impl Chain {
    /// Whether there is no file.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether there is exactly one file.
    pub fn is_first(&self) -> bool {
        self.0.len() == 1
    }

    /// Adds a file, which begins where the log ends.
    pub fn begin(&mut self, name: String, end: Index) {
        self.0.push_back(Part { name, base: end });
    }

    /// Notes that everything after this entry was removed.
    pub fn cut(&mut self, last: Index) {
        for part in &mut self.0 {
            part.base = part.base.min(last);
        }
    }

    /// Notes that everything was removed, and the log continues after this entry.
    pub fn restart(&mut self, last: Index) {
        for part in &mut self.0 {
            part.base = last;
        }
    }

    /// The oldest file, if it is not needed beside a snapshot that covers everything up to
    /// `covered`.
    pub fn useless(&self, covered: Index) -> Option<&str> {
        let second = self.0.get(1)?;
        (second.base <= covered).then(|| self.0[0].name.as_str())
    }

    /// Notes that the oldest file was removed.
    pub fn drop_oldest(&mut self) {
        self.0.pop_front();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chain(ends: &[u64]) -> Chain {
        let mut chain = Chain::default();
        for (at, end) in ends.iter().enumerate() {
            chain.begin(at.to_string(), Index(*end));
        }
        chain
    }

    fn dropped(chain: &mut Chain, covered: u64) -> usize {
        let before = chain.0.len();
        while chain.useless(Index(covered)).is_some() {
            chain.drop_oldest();
        }
        before - chain.0.len()
    }

    #[test]
    fn a_file_goes_when_the_next_one_begins_inside_the_snapshot() {
        let mut log = chain(&[0, 10, 20, 30]);
        assert_eq!(dropped(&mut log, 9), 0);
        assert_eq!(dropped(&mut log, 20), 2);
        assert_eq!(dropped(&mut log, 29), 0);
        assert_eq!(dropped(&mut log, 999), 1, "the last one stays");
    }

    #[test]
    fn what_was_written_again_after_a_cut_is_in_later_files() {
        let mut log = chain(&[0, 10, 20, 30]);
        log.cut(Index(5));
        assert_eq!(dropped(&mut log, 4), 0);
        assert_eq!(dropped(&mut log, 5), 3, "all behind 5 is in the last file");
        let mut log = chain(&[0, 10, 20]);
        log.restart(Index(50));
        assert_eq!(dropped(&mut log, 49), 0);
        assert_eq!(dropped(&mut log, 50), 2);
    }
}
