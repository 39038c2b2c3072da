//! The share of the seeds that also plays a cluster with ranges.

use crate::caught;
use crate::options::Options;
use crate::smaller::command;
use crate::summary::{Failure, REPORTED};
use raftwerk_lab::range_storm;
use raftwerk_sim::ranges::Totals;

/// The results of these seeds.
#[derive(Default)]
pub struct RangeTotal {
    clusters: u64,
    /// Those whose final placement could not be judged.
    out_of_ids: u64,
    totals: Totals,
    pub failures: Vec<Failure>,
}

impl RangeTotal {
    /// Plays them. A course has none.
    pub fn play(options: &Options) -> RangeTotal {
        let mut sum = RangeTotal::default();
        let is_on = options.ranges > 0 && options.course.is_none();
        let seeds = (0..options.seeds).map(|number| options.first.wrapping_add(number));
        for seed in seeds.filter(|seed| is_on && seed.is_multiple_of(options.ranges)) {
            sum.clusters += 1;
            match caught(|| range_storm(seed)).flatten() {
                Ok(cluster) => {
                    let (all, one) = (&mut sum.totals, cluster.totals());
                    all.written += one.written;
                    all.misrouted += one.misrouted;
                    all.moves += one.moves;
                    all.scalings += one.scalings;
                    sum.out_of_ids += u64::from(cluster.is_out_of_ids());
                }
                Err(detail) => sum.failures.push(Failure {
                    seed,
                    check: "Ranges".to_string(),
                    detail,
                    event: 0,
                }),
            }
        }
        sum
    }

    /// Prints the violations and the numbers.
    pub fn print(&self) {
        for Failure { seed, detail, .. } in self.failures.iter().take(REPORTED) {
            println!("seed {seed}, with ranges: {detail}");
            println!(
                "  reproduce: {}",
                command(&format!("--seed {seed} --ranges 1"))
            );
        }
        let Totals {
            written,
            misrouted,
            moves,
            scalings,
        } = self.totals;
        if self.clusters > 0 {
            println!(
                "{} clusters with ranges: {moves} moves, {scalings} changes of members, {written} writes, \
                 {misrouted} refused for an old map; {} ran out of ids before placement ended",
                self.clusters, self.out_of_ids
            );
        }
    }
}
