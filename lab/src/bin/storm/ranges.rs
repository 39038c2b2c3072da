//! The cluster with ranges that each seed also plays.

use crate::options::Options;
use crate::smaller::command;
use crate::summary::{Failure, REPORTED};
use crate::{caught, each_seed};
use raftwerk_lab::{Readers, range_storm};
use raftwerk_sim::ranges::{Cluster, Totals};
use std::time::Instant;

/// The results of all seeds.
#[derive(Default)]
pub struct RangeTotal {
    clusters: u64,
    totals: Totals,
    reads: u64,
    refused_reads: u64,
    /// The highest id of any replica.
    last_replica: u64,
    seconds: f64,
    pub failures: Vec<Failure>,
}

impl RangeTotal {
    /// Plays them. A course has none.
    pub fn play(options: &Options) -> RangeTotal {
        if options.ranges == 0 || options.course.is_some() {
            return RangeTotal::default();
        }
        let begun = Instant::now();
        let play = |seed: u64| {
            seed.is_multiple_of(options.ranges)
                .then(|| caught(|| range_storm(seed)).flatten())
        };
        let mut sum = each_seed(options, play, |sum: &mut RangeTotal, seed, result| {
            result.into_iter().for_each(|result| sum.add(seed, result));
            sum.failures.len()
        });
        sum.failures.sort_by_key(|failure| failure.seed);
        sum.seconds = begun.elapsed().as_secs_f64();
        sum
    }

    fn add(&mut self, seed: u64, result: Result<(Cluster, Readers), String>) {
        self.clusters += 1;
        match result {
            Ok((cluster, readers)) => {
                let (all, one) = (&mut self.totals, cluster.totals());
                all.written += one.written;
                all.misrouted += one.misrouted;
                all.moves += one.moves;
                all.scalings += one.scalings;
                self.reads += readers.answered;
                self.refused_reads += readers.refused;
                let ids = cluster.map().ranges.iter().map(|range| range.last_replica);
                self.last_replica = ids.fold(self.last_replica, u64::max);
            }
            Err(detail) => self
                .failures
                .push(Failure::without_event(seed, "Ranges", detail)),
        }
    }

    /// Prints the violations and the numbers.
    pub fn print(&self) {
        for Failure { seed, detail, .. } in self.failures.iter().take(REPORTED) {
            println!("seed {seed}, with ranges: {detail}");
            println!("  reproduce: {}", command(&format!("--seed {seed}")));
        }
        let Totals {
            written,
            misrouted,
            moves,
            scalings,
        } = self.totals;
        if self.clusters > 0 {
            println!(
                "{} clusters with ranges in {:.1} s: {moves} moves, replica ids up to {}, {scalings} changes \
                 of members, {written} writes, {} reads; refused for an old map: {misrouted} writes, {} reads",
                self.clusters, self.seconds, self.last_replica, self.reads, self.refused_reads
            );
        }
    }
}
