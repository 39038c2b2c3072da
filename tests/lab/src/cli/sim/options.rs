//! The simulator's command-line options.

use crate::profiles::{DEFAULT_STEPS, Profile};
use crate::runner::Outcome;
use clap::builder::PossibleValuesParser;
use clap::{Parser, value_parser};
use std::path::PathBuf;
use std::time::{Duration, UNIX_EPOCH};

/// The command that users run, for help and replay hints.
pub const COMMAND: &str = "cargo xtask sim";

/// Runs the deterministic simulator, and shrinks the failures that it finds.
#[derive(Clone, Parser)]
#[command(name = "sim", bin_name = COMMAND, args_override_self = true)]
pub struct Options {
    /// The profile to run, or `all` [default: classic and ranges]
    #[arg(long, value_name = "NAME", value_parser = profiles(), hide_possible_values = true)]
    pub profile: Option<String>,
    /// Describe the profiles and their plug-ins
    #[arg(long)]
    pub list: bool,
    /// Run only this seed; with --duration, start at this seed
    #[arg(long, conflicts_with_all = ["first", "seeds"])]
    pub seed: Option<u64>,
    /// How many seeds to run [default: 100, or unlimited with --duration]
    #[arg(long, value_name = "N", value_parser = value_parser!(u64).range(1..))]
    pub seeds: Option<u64>,
    /// The first seed [default: 0, or a fresh one with --duration]
    #[arg(long, value_name = "SEED")]
    pub first: Option<u64>,
    /// Start new seeds for this long, such as 90s, 10m or 1h; profiles share the time equally
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub duration: Option<Duration>,
    /// Replay a script
    #[arg(long, value_name = "FILE", conflicts_with_all = ["run", "profile", "seed", "seeds", "first", "duration", "json"])]
    pub script: Option<PathBuf>,
    /// The directory for the scripts of failing runs
    #[arg(long, value_name = "DIR", default_value = "target/sim")]
    pub out: PathBuf,
    /// Events in the fault phase; a cluster profile named by --profile scales its length proportionally, up to 50 simulated minutes
    #[arg(long, value_name = "N", default_value_t = DEFAULT_STEPS, value_parser = value_parser!(u64).range(1..))]
    pub steps: u64,
    /// Validate the trace of one seed in N; 0 disables this
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub refine: u64,
    /// Check one seed in N for linearizability; 0 disables this
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub linearizability: u64,
    /// Without --profile, run `ranges` for one seed in N; 0 disables this
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub ranges: u64,
    /// Without --profile, run `migrations` for one seed in N; 0 disables this
    #[arg(long, value_name = "N", default_value_t = 0)]
    pub migrations: u64,
    /// How many seeds to run at once
    #[arg(long, value_name = "N", default_value_t = cores(), value_parser = value_parser!(u64).range(1..))]
    pub threads: u64,
    /// Shrink every failing run, not only the first
    #[arg(long, overrides_with = "no_shrink")]
    pub shrink: bool,
    /// Do not shrink failing runs
    #[arg(long)]
    pub no_shrink: bool,
    /// The playground URL for links to failing runs
    #[arg(
        long,
        value_name = "ADDRESS",
        default_value = "http://127.0.0.1:7878/?mode=playground"
    )]
    pub page: String,
    /// Replay a playground link or a saved run
    #[arg(long, allow_hyphen_values = true)]
    pub run: Option<String>,
    /// End with one line of JSON
    #[arg(long)]
    pub json: bool,
}

fn cores() -> u64 {
    std::thread::available_parallelism().map_or(1, |cores| cores.get() as u64)
}

fn profiles() -> PossibleValuesParser {
    let names = Profile::all().map(|profile| profile.name).chain(["all"]);
    PossibleValuesParser::new(names)
}

fn duration(text: &str) -> Result<Duration, &'static str> {
    let seconds = |(unit, seconds): (&str, u64)| {
        let count: u64 = text.strip_suffix(unit)?.parse().ok()?;
        count.checked_mul(seconds).filter(|seconds| *seconds > 0)
    };
    let seconds = [("s", 1), ("m", 60), ("h", 3_600)]
        .into_iter()
        .find_map(seconds);
    seconds
        .map(Duration::from_secs)
        .ok_or("use a time such as 90s, 10m or 1h")
}

/// The seeds to run with one profile.
pub struct Batch {
    pub profile: &'static Profile,
    pub first: u64,
    pub seeds: u64,
    /// Only multiples of this number are run.
    pub one_in: u64,
    pub duration: Option<Duration>,
}

impl Options {
    /// The profiles to run, each with its seeds and its share of `--duration`.
    pub fn batches(&self) -> Vec<Batch> {
        // Each profile comes with a number N, and runs for one seed in N. Zero disables it.
        let every_seed = 1;
        let mut profiles = match self.profile.as_deref() {
            Some("all") => Profile::all()
                .map(|profile| (profile.name, every_seed))
                .collect(),
            Some(name) => vec![(name, every_seed)],
            None => vec![
                ("ranges", self.ranges),
                ("migrations", self.migrations),
                ("classic", every_seed),
            ],
        };
        profiles.retain(|(_, one_in)| *one_in > 0);
        // The defaults for the first seed and the number of seeds. A timed search starts at the
        // current time, so that each search tries new seeds.
        let (first, seeds) = match (self.duration, self.seed) {
            (Some(_), _) => (
                UNIX_EPOCH.elapsed().unwrap_or_default().as_micros() as u64,
                u64::MAX,
            ),
            (None, Some(_)) => (0, 1),
            (None, None) => (0, 100),
        };
        let batch = |&(name, one_in): &(&str, u64)| Batch {
            profile: Profile::named(name).expect("the parser accepts only known profiles"),
            first: self.seed.or(self.first).unwrap_or(first),
            seeds: self.seeds.unwrap_or(seeds),
            one_in,
            duration: self.duration.map(|total| total / profiles.len() as u32),
        };
        profiles.iter().map(batch).collect()
    }

    /// Without `--profile`, `--steps` applies only to `classic`.
    fn steps_for(&self, profile: &Profile) -> u64 {
        match self.profile {
            None if profile.is_cluster() => DEFAULT_STEPS,
            _ => self.steps,
        }
    }

    /// The command that runs a seed again.
    pub fn replay_command(&self, profile: &Profile, seed: u64) -> String {
        let steps = match self.steps_for(profile) {
            DEFAULT_STEPS => String::new(),
            steps => format!(" --steps {steps}"),
        };
        format!("{COMMAND} --profile {} --seed {seed}{steps}", profile.name)
    }

    /// Runs a seed under the selected checkers.
    pub fn run_seed(&self, profile: &'static Profile, seed: u64) -> Outcome {
        let mut script = profile.script(seed);
        for (checker, one_in) in [
            ("linearizability", self.linearizability),
            ("trace", self.refine),
        ] {
            if one_in == 0 || !seed.is_multiple_of(one_in) {
                script = script.without(checker);
            }
        }
        script.generate(self.steps_for(profile))
    }
}
