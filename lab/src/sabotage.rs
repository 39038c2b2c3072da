//! How each rule of the core is broken, and which check must notice (trap X6).
//!
//! A simulator that never fails proves nothing. Each [`Plan`] breaks one rule in one node or in all
//! of them and plays a [`Course`] with seed after seed. Some check must fail, there or in a scope
//! of the explorer; no rule is exempt. The binary `sabotage` runs all plans and writes the result
//! to `lab/SABOTAGE.md` ([`page`]).

mod fourteen;
pub mod page;
mod planted;
mod ranges;
mod table;

use crate::courses::Course;
use crate::storm::{Effort, replay};
pub use fourteen::{Lesson, lessons};
pub(crate) use planted::planted_in_files;
pub use planted::{JOINING, Planted};
use raftwerk_core::{Rule, Switches};
pub use raftwerk_sim::HARM;
use raftwerk_sim::{HostRule, Purpose, Run, Sabotage, Setup, Stream, World, shrink};
pub use table::plans;

/// What is broken.
#[derive(Clone, Copy, Debug)]
pub enum Target {
    /// A rule that every node keeps.
    Rule(Rule),
    /// An optional rule, switched off.
    Option(&'static Optional),
    /// A rule that the hosts of all nodes keep.
    Host(&'static Careless),
    /// A rule of the replicas or of their watches.
    Node(&'static Planted<raftwerk_node::Fault>),
    /// A rule of the server's files.
    Files(&'static Planted<raftwerk_disk::sabotage::Fault>),
}

/// A rule of the host around a core.
#[derive(Debug)]
pub struct Careless {
    name: &'static str,
    section: &'static str,
    what: &'static str,
    rule: HostRule,
}

/// A rule that can be switched off.
#[derive(Debug)]
pub struct Optional {
    name: &'static str,
    section: &'static str,
    what: &'static str,
    off: fn(&mut Switches),
}

/// Which nodes break the rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Who {
    /// One node, picked by the seed, among others that keep the rule.
    One,
    /// Every node, because a single one would do no harm or be outvoted.
    All,
}

/// How a rule is broken, and what must notice.
#[derive(Clone, Copy, Debug)]
pub struct Plan {
    /// What is broken.
    pub broken: Target,
    /// Which nodes break it.
    pub who: Who,
    /// The course to play.
    pub course: &'static Course,
    /// A test that notices; for a rule of the core, one of the core's tests.
    pub test: &'static str,
}

impl Plan {
    /// The name of what is broken.
    #[must_use]
    pub fn name(&self) -> &'static str {
        match self.broken {
            Target::Rule(rule) => rule.name(),
            Target::Option(option) => option.name,
            Target::Host(host) => host.name,
            Target::Node(node) => node.name,
            Target::Files(files) => files.name,
        }
    }

    /// The section of the paper or thesis.
    #[must_use]
    pub fn section(&self) -> &'static str {
        match self.broken {
            Target::Rule(rule) => rule.section(),
            Target::Option(option) => option.section,
            Target::Host(host) => host.section,
            Target::Node(_) | Target::Files(_) => "-",
        }
    }

    /// What happens without it.
    #[must_use]
    pub fn what(&self) -> &'static str {
        match self.broken {
            Target::Rule(rule) => rule.what(),
            Target::Option(option) => option.what,
            Target::Host(host) => host.what,
            Target::Node(node) => node.what,
            Target::Files(files) => files.what,
        }
    }

    /// Whether it is a rule of the core, and so the test is one of the core's.
    #[must_use]
    pub fn is_of_core(&self) -> bool {
        !matches!(
            self.broken,
            Target::Host(_) | Target::Node(_) | Target::Files(_)
        )
    }

    /// Whether a check can fail because of this rule. If another check fails, an unintended rule is
    /// broken: that is a bug and does not count.
    #[must_use]
    pub fn may_show_in(&self, check: &str) -> bool {
        let narrow = NARROW.iter().find(|(name, _)| *name == check);
        let about = |rules: &str| rules.split(' ').any(|rule| self.name().starts_with(rule));
        narrow.is_none_or(|(_, rules)| about(rules))
    }

    /// The world of a seed, with the rule broken.
    #[must_use]
    pub fn world(&self, seed: u64) -> World {
        self.world_by(self.who, seed)
    }

    /// The same, with the rule broken by other nodes.
    #[must_use]
    pub fn world_by(&self, who: Who, seed: u64) -> World {
        World::new(&self.setup_by(who, seed))
    }

    /// The setup of a seed.
    #[must_use]
    pub fn setup(&self, seed: u64) -> Setup {
        self.setup_by(self.who, seed)
    }

    fn setup_by(&self, who: Who, seed: u64) -> Setup {
        let mut setup: Setup = (self.course.setup)(seed);
        let one = Stream::new(seed, Purpose::Course, 0).within(1, setup.nodes);
        let nodes = match who {
            Who::One => 1 << one,
            Who::All => (1 << (setup.nodes + 1)) - 2,
        };
        match self.broken {
            Target::Rule(rule) => setup.sabotage = Some(Sabotage { rule, nodes }),
            Target::Option(option) => (option.off)(&mut setup.switches),
            Target::Host(host) => setup.careless = Some(host.rule),
            Target::Node(node) => setup.planted = Some(node.fault),
            Target::Files(files) => setup.planted_in_files = Some(files.fault as u8),
        }
        setup
    }

    /// The failing world of a seed as a run that can be shared, shrunk with at most `tries`
    /// attempts. Everyone who plays it sees the same check fail, with the same rule switched off.
    /// `None` if it does not fail again: some courses inject messages that cannot be sent by hand,
    /// and some checks run only at the end of a course.
    #[must_use]
    pub fn run(&self, seed: u64, steps: u64, check: &str, tries: u64) -> Option<Run> {
        if let Target::Node(_) | Target::Files(_) = self.broken {
            return None;
        }
        let mut world = World::recorded(&self.setup(seed), false);
        (self.course.play)(&mut world, steps);
        let fails = |run: &Run| {
            let mut world = World::recorded(&run.setup, false);
            let seen = replay(&mut world, run, &Effort::default()).violation?;
            (seen.check == check).then(|| Run::of(&world))
        };
        Some(shrink(&Run::of(&world), tries, &fails)?.run)
    }
}

/// Checks that cover a single subject, each with the prefixes of the rules that can make it fail.
/// All other checks may fail whatever rule is broken.
const NARROW: [(&str, &str); 20] = [
    ("Bounded log", "c5-"),
    ("Commit rule", "r13-"),
    ("Complete watches", "watch- rights-"),
    ("Elected by a majority", "e1- e2- e3- e4- m4- r14- d9-"),
    ("Election timer", "e8- e9- e12- e20- p5-1- l9-"),
    ("Every ticket ends once", "c3- e12- l12- m8-for-ever"),
    ("Fit to lead", "d8- m4-check-quorum"),
    ("Handing over", "e13- m11-"),
    (
        "Leases keep their time",
        "lease- lock- read-before-apply wrong-caller forward-wrong-caller",
    ),
    ("Looking back", "r9- r10-"),
    ("Members one step at a time", "m s6-forget-members"),
    (
        "One lease at a time",
        "l6- l7- l8- l9- m4- r14- e1- e2- e3- e4- d9-",
    ),
    ("One vote per term", "e1- e2- d9-"),
    ("Only voters in elections", "e16- m"),
    ("Session answers identical", "c1- s11- wrong-caller"),
    ("Short turns", "turn-"),
    ("Silence kept", "l8- l9-"),
    ("Snapshots hold the past", "s"),
    ("Synced data survives", "log-"),
    ("Votes for complete logs", "e5- e6- e16- d3-"),
];

#[cfg(test)]
mod tests {
    use super::*;

    /// Two leases were once attributed to a membership that was not committed; in fact the seed had
    /// hit a bug of the core (trap L9).
    #[test]
    fn a_check_of_one_matter_is_no_notice_of_another() {
        let plans = plans();
        let plan = |name| plans.iter().find(|plan| plan.name() == name).unwrap();
        let reads = plan("l13-newest-in-log");
        assert!(!reads.may_show_in("One lease at a time"));
        assert!(reads.may_show_in("Read freshness"));
        assert!(plan("l9-voted").may_show_in("One lease at a time"));
        for (check, rules) in NARROW {
            let starts = |rule: &str| plans.iter().any(|plan| plan.name().starts_with(rule));
            assert!(rules.split(' ').all(starts), "{check}: {rules}");
        }
    }

    #[test]
    fn the_harm_is_reported_by_checks_that_there_are() {
        for harm in HARM.into_iter().chain(NARROW.map(|(check, _)| check)) {
            assert!(
                raftwerk_sim::statements().any(|(check, _)| check == harm),
                "{harm}"
            );
        }
    }

    #[test]
    fn one_node_or_all_break_the_rule_they_are_given() {
        let plans = plans();
        let plan = plans.iter().find(|plan| plan.name() == "e1-vote").unwrap();
        let breakers = |who| {
            let world = plan.world_by(who, 3);
            let setup = world.setup().clone();
            let breaks = |node: &u64| setup.config(*node, 0).sabotage.0.is_some();
            ((1..=setup.nodes).filter(breaks).count() as u64, setup.nodes)
        };
        assert_eq!(breakers(Who::One).0, 1);
        let (all, nodes) = breakers(Who::All);
        assert_eq!(all, nodes);
        let off = plans.iter().find(|plan| plan.name() == "pre-vote").unwrap();
        assert!(!off.world(1).setup().switches.pre_vote);
        assert!(off.world(1).setup().switches.stickiness);
    }
}
