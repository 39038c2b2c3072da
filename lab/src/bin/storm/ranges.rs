//! The clusters with ranges that a seed also plays.

use crate::options::Options;
use crate::smaller::command;
use crate::summary::{Failure, REPORTED};
use crate::{caught, each_seed};
use raftwerk_lab::{Played, Rescues, hand_over_storm, range_storm};
use raftwerk_sim::ranges::Totals;
use std::time::Instant;

/// A storm of a whole cluster.
pub struct Kind {
    name: &'static str,
    /// What selects it, beside the seed.
    flags: &'static str,
    one_in: fn(&Options) -> u64,
    play: fn(u64) -> Result<Played, String>,
}

pub const KINDS: [Kind; 2] = [
    Kind {
        name: "ranges",
        flags: "",
        one_in: |options| options.ranges,
        play: range_storm,
    },
    Kind {
        name: "hand-overs",
        flags: " --ranges 0 --hand-overs 1",
        one_in: |options| options.hand_overs,
        play: hand_over_storm,
    },
];

/// The results of all seeds.
#[derive(Default)]
pub struct RangeTotal {
    clusters: u64,
    totals: Totals,
    rescues: Rescues,
    revocations: u64,
    /// Runs that made progress while some nodes stayed down.
    with_majority: u64,
    events_in_main: u64,
    reads: u64,
    refused_reads: u64,
    /// The highest id of any replica.
    last_replica: u64,
    seconds: f64,
    pub failures: Vec<Failure>,
}

impl RangeTotal {
    /// Plays them. A course has none.
    pub fn play(options: &Options, kind: &Kind) -> RangeTotal {
        let one_in = (kind.one_in)(options);
        if one_in == 0 || options.course.is_some() {
            return RangeTotal::default();
        }
        let begun = Instant::now();
        let play = |seed: u64| {
            seed.is_multiple_of(one_in)
                .then(|| caught(|| (kind.play)(seed)).flatten())
        };
        let mut sum = each_seed(options, play, |sum: &mut RangeTotal, seed, result| {
            result.into_iter().for_each(|result| sum.add(seed, result));
            sum.failures.len()
        });
        sum.failures.sort_by_key(|failure| failure.seed);
        sum.seconds = begun.elapsed().as_secs_f64();
        sum
    }

    fn add(&mut self, seed: u64, result: Result<Played, String>) {
        self.clusters += 1;
        match result {
            Ok(Played {
                cluster,
                left_down,
                readers,
                rescues,
                revocations,
                watched_in_main: (events, _),
            }) => {
                self.revocations += revocations;
                self.with_majority += u64::from(left_down > 0);
                self.events_in_main += events;
                let (all, one) = (&mut self.totals, cluster.totals());
                all.written += one.written;
                all.misrouted += one.misrouted;
                all.moves += one.moves;
                all.scalings += one.scalings;
                all.switches += one.switches;
                all.aborts += one.aborts;
                let all = &mut self.rescues;
                all.backups += rescues.backups;
                all.backups_in_hand_overs += rescues.backups_in_hand_overs;
                all.recoveries += rescues.recoveries;
                all.recoveries_from_backups += rescues.recoveries_from_backups;
                all.recoveries_in_hand_overs += rescues.recoveries_in_hand_overs;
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
    pub fn print(&self, Kind { name, flags, .. }: &Kind) {
        for Failure { seed, detail, .. } in self.failures.iter().take(REPORTED) {
            println!("seed {seed}, with {name}: {detail}");
            println!("  reproduce: {}", command(&format!("--seed {seed}{flags}")));
        }
        let Totals {
            written,
            misrouted,
            moves,
            scalings,
            switches,
            aborts,
        } = self.totals;
        let Rescues {
            backups,
            backups_in_hand_overs,
            recoveries,
            recoveries_from_backups,
            recoveries_in_hand_overs,
        } = self.rescues;
        if self.clusters > 0 {
            println!(
                "{} clusters with {name} in {:.1} s: {moves} moves, replica ids up to {}, {scalings} changes \
                 of members, {switches} hand-overs and {aborts} aborted ones, {backups} backups \
                 ({backups_in_hand_overs} during a hand-over), {recoveries} recoveries \
                 ({recoveries_from_backups} from a backup, {recoveries_in_hand_overs} during a hand-over), \
                 {} revocations in several groups, {} events of watches in main, {} runs with a bare majority, \
                 {written} writes, {} reads; refused for an old map: {misrouted} writes, {} reads",
                self.clusters,
                self.seconds,
                self.last_replica,
                self.revocations,
                self.events_in_main,
                self.with_majority,
                self.reads,
                self.refused_reads
            );
        }
    }
}
