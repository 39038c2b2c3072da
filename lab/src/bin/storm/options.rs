//! The command line, and what it selects.

use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{Parser, value_parser};
use raftwerk_lab::{COURSES, Course, Effort, Report, storm, storm_in};
use raftwerk_sim::{Setup, World};

/// Runs many seeds of the simulator and reports what broke.
#[derive(Clone, Parser)]
#[command(name = "storm", args_override_self = true)]
pub struct Options {
    /// How many seeds to run
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = value_parser!(u64).range(1..))]
    pub seeds: u64,
    /// Events in the random phase of each seed
    #[arg(long, value_name = "N", default_value_t = 20_000, value_parser = value_parser!(u64).range(1..))]
    pub steps: u64,
    /// The first seed
    #[arg(long, value_name = "SEED", default_value_t = 0)]
    pub first: u64,
    /// Run only this seed
    #[arg(long, conflicts_with_all = ["first", "seeds"])]
    pub seed: Option<u64>,
    /// Judge the trace of one seed in N; 0: of none
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub refine: u64,
    /// Check the answers of one seed in N for linearizability; 0: of none
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub order: u64,
    /// One seed in N also plays a cluster with ranges; 0: none does
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub ranges: u64,
    /// One seed in N also plays a cluster whose ranges are split, merged, backed up and recovered; 0: none does
    #[arg(long, value_name = "N", default_value_t = 0)]
    pub hand_overs: u64,
    /// How many seeds to run at once
    #[arg(long, value_name = "N", default_value_t = cores(), value_parser = value_parser!(u64).range(1..))]
    pub threads: u64,
    /// Shrink every failing run, not only the first
    #[arg(long, overrides_with = "no_shrink")]
    pub shrink: bool,
    /// Shrink no failing run
    #[arg(long)]
    pub no_shrink: bool,
    /// Play this course instead of the storm; lab/SABOTAGE.md describes them
    #[arg(long, value_name = "NAME", value_parser = courses())]
    pub course: Option<&'static Course>,
    /// The address of the playground, for the links to failing runs
    #[arg(
        long,
        value_name = "ADDRESS",
        default_value = "http://127.0.0.1:7878/?mode=playground"
    )]
    pub page: String,
    /// Replay a run: its word, an address with its word in it, or a file
    #[arg(long, allow_hyphen_values = true)]
    pub run: Option<String>,
    /// End with one line of JSON
    #[arg(long)]
    pub json: bool,
}

fn cores() -> u64 {
    std::thread::available_parallelism().map_or(1, |cores| cores.get() as u64)
}

fn courses() -> impl TypedValueParser<Value = &'static Course> {
    PossibleValuesParser::new(COURSES.iter().map(|course| course.name))
        .map(|name| Course::named(&name).expect("it is one of the possible values"))
}

impl Options {
    /// Reads the command line. Exits if it is wrong or asks for help.
    pub fn read() -> Options {
        let mut options = Options::parse();
        if let Some(seed) = options.seed {
            (options.first, options.seeds) = (seed, 1);
        }
        options
    }

    /// The arguments that play this seed again.
    pub fn words(&self, seed: u64) -> String {
        let course = self
            .course
            .map(|course| format!("--course {} ", course.name));
        let (course, steps) = (course.unwrap_or_default(), self.steps);
        format!("{course}--seed {seed} --steps {steps}")
    }

    /// The setup of a seed.
    pub fn setup(&self, seed: u64) -> Setup {
        self.course
            .map_or(Setup::storm(seed), |course| (course.setup)(seed))
    }

    /// Plays a seed.
    pub fn report(&self, seed: u64, effort: &Effort) -> Report {
        match self.course {
            Some(course) => course.judged(seed, self.steps, effort),
            None => storm(seed, self.steps, effort),
        }
    }

    /// The same in a world that has just begun.
    pub fn play(&self, world: &mut World, effort: &Effort) -> Report {
        match self.course {
            Some(course) => course.judged_in(world, self.steps, effort),
            None => storm_in(world, self.steps, effort),
        }
    }

    /// Which judges watch this seed.
    pub fn effort(&self, seed: u64) -> Effort {
        let one_in = |number: u64| number > 0 && seed.is_multiple_of(number);
        Effort {
            order: one_in(self.order),
            refine: one_in(self.refine),
            ..Effort::default()
        }
    }
}
