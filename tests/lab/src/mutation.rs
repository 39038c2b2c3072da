//! Mutation testing: injects one bug at a time, and requires a named check to fail.
//!
//! Mutants are diffs in the `mutants` directory of each crate. The [`manifest`] says which profile
//! catches each one, and [`page`] renders it as `tests/lab/MUTATION.md`.

mod lessons;
pub mod manifest;
pub mod page;

use crate::profiles::Profile;
use crate::runner::{Outcome, Script, catch_panic, check_title};
pub use lessons::{Lesson, lessons};
use raftwerk_core::Rule;
use raftwerk_kv::mutants::{Guard, Patch, activate};
use raftwerk_sim::{CoreMutant, HostMutant, Purpose, Run, SAFETY_CHECKS, Setup, Stream, World};

/// A row of the manifest: a bug, and how it is caught.
#[derive(Clone, Copy, Debug)]
pub struct Mutant {
    /// The name in the diff.
    pub name: &'static str,
    /// What the mutant changes.
    pub target: Target,
    /// Whether every node is mutated. Otherwise the seed picks one, which only the core supports.
    pub on_all_nodes: bool,
    /// The simulation profile that catches it.
    pub profile: &'static str,
    /// The title of the check that must fail, or part of its message. Empty if only the model checker catches it.
    pub check: &'static str,
    /// The seed to try first.
    pub seed: Option<u64>,
    /// The Raft guarantee that is violated if every node is mutated and the run continues past the
    /// first failed check, and a seed that shows this.
    pub consequence: Option<(&'static str, u64)>,
    /// The violation that the model checker finds with this mutant, if any.
    pub explored: Option<Counterexample>,
    /// A unit test of the rule, or empty.
    pub test: &'static str,
}

/// What a mutant changes.
#[derive(Clone, Copy, Debug)]
pub enum Target {
    /// The Raft core, in which a diff breaks this rule.
    Core(Rule),
    /// One of the crates that are built on the core.
    Patch(&'static Patch),
}

/// A violation that the model checker finds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Counterexample {
    /// The name of the model checker's scope: the small cluster and the faults that it explores.
    pub scope: &'static str,
    /// The check that fails.
    pub check: &'static str,
    /// The length of the shortest path.
    pub steps: usize,
}

fn patches() -> impl Iterator<Item = &'static Patch> {
    [
        raftwerk_kv::MUTANTS,
        raftwerk_wire::MUTANTS,
        raftwerk_node::MUTANTS,
        raftwerk_disk::MUTANTS,
    ]
    .into_iter()
    .flatten()
}

/// Everything that can be injected, by name.
fn targets() -> impl Iterator<Item = (&'static str, Target)> {
    let core = Rule::ALL
        .iter()
        .map(|rule| (rule.name(), Target::Core(*rule)));
    core.chain(patches().map(|patch| (patch.name, Target::Patch(patch))))
}

impl Mutant {
    /// The manifest's first row with this name.
    #[must_use]
    pub fn named(name: &str) -> Option<Mutant> {
        manifest::rows()
            .iter()
            .find(|row| row.name == name)
            .copied()
    }

    /// The rule's source in the paper or thesis, or empty.
    #[must_use]
    pub fn section(&self) -> &'static str {
        match self.target {
            Target::Core(rule) => rule.section(),
            Target::Patch(patch) => patch.section,
        }
    }

    /// The bug, in one sentence.
    #[must_use]
    pub fn behavior(&self) -> &'static str {
        match self.target {
            Target::Core(rule) => rule.what(),
            Target::Patch(patch) => patch.behavior,
        }
    }

    /// The change to the source.
    #[must_use]
    pub fn diff(&self) -> String {
        if let Target::Core(rule) = self.target {
            let edits = rule.edits().iter();
            return edits
                .map(|edit| format!("--- core/src/{}\n{}\n", edit.file, edit.lines.join("\n")))
                .collect();
        }
        patches()
            .filter(|patch| patch.name == self.name)
            .map(|patch| patch.diff)
            .collect()
    }

    /// Whether it changes the core.
    #[must_use]
    pub fn is_in_core(&self) -> bool {
        matches!(self.target, Target::Core(_))
    }

    /// Whether the mutant is part of the [`Setup`], so that a playground link can carry it.
    #[must_use]
    pub fn is_in_setup(&self) -> bool {
        self.is_in_core() || HostMutant::named(self.name).is_some()
    }

    /// Activates the mutant on this thread until the guard is dropped. Returns `None` for a mutant
    /// that the simulator activates from its [`Setup`].
    #[must_use]
    pub fn activate(&self) -> Option<Guard> {
        (!self.is_in_setup()).then(|| activate(self.name))
    }

    /// The profile and a seed's setup, if the profile simulates a single group.
    #[must_use]
    pub fn setup(&self, seed: u64) -> Option<(&'static Profile, Setup)> {
        let profile = Profile::named(self.profile).filter(|profile| !profile.is_cluster())?;
        let mut setup = (profile.setup)(seed);
        // A bit mask of the mutated nodes, indexed by node ID.
        let nodes = match self.on_all_nodes {
            // Bits 1 to `setup.nodes`.
            true => (1 << (setup.nodes + 1)) - 2,
            false => 1 << Stream::new(seed, Purpose::Profile, 0).within(1, setup.nodes),
        };
        match self.target {
            Target::Core(rule) => setup.core_mutant = Some(CoreMutant { rule, nodes }),
            Target::Patch(_) => setup.host_mutant = HostMutant::named(self.name),
        }
        Some((profile, setup))
    }

    /// Runs a seed with the mutant. Returns the first violation or panic.
    #[must_use]
    pub fn failure(&self, seed: u64, steps: u64) -> Option<String> {
        self.run(seed, steps)?.failure()
    }

    /// Like [`Mutant::failure`], but without the mutant.
    #[must_use]
    pub fn control_failure(&self, seed: u64, steps: u64) -> Option<String> {
        generate(Profile::named(self.profile)?.script(seed), steps).failure()
    }

    fn run(&self, seed: u64, steps: u64) -> Option<Outcome> {
        let _active = self.activate();
        let script = match self.setup(seed) {
            Some((profile, setup)) => Script::new(profile, setup),
            None => Profile::named(self.profile)?.script(seed),
        };
        Some(generate(script, steps))
    }

    /// Mutates every node, and continues a seed until one of Raft's guarantees is violated.
    #[must_use]
    pub fn consequence_of(&self, seed: u64, steps: u64) -> Option<&'static str> {
        let (_, setup) = Mutant {
            on_all_nodes: true,
            ..*self
        }
        .setup(seed)?;
        let mut world = None;
        // The violations before a panic still count.
        let _ = catch_panic(|| {
            let world = world.insert(World::new(&setup));
            while world.main().events() < steps && world.step() {}
            world.main_mut().check_everything();
        });
        world?
            .main()
            .failed_checks()
            .into_iter()
            .find(|check| SAFETY_CHECKS.contains(check))
            .map(check_title)
    }

    /// A failing seed as a run for the web UI, shrunk in at most `attempts` attempts.
    ///
    /// Returns `None` if a playground URL cannot reproduce the failure, for example because the
    /// profile forges messages.
    #[must_use]
    pub fn shrunk_run(&self, seed: u64, steps: u64, attempts: u64) -> Option<Run> {
        self.setup(seed).filter(|_| self.is_in_setup())?;
        self.run(seed, steps)?.shrink(attempts)?.playground_run()
    }
}

/// Omits the costly checkers, which could preempt the check that the manifest names.
fn generate(script: Script, steps: u64) -> Outcome {
    let script = script.without("linearizability").without("trace");
    script.generate(steps)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_guarantee_is_a_check() {
        for guarantee in SAFETY_CHECKS {
            assert!(
                raftwerk_sim::statements().any(|(check, _)| check == guarantee),
                "{guarantee}"
            );
        }
    }

    #[test]
    fn a_core_mutant_applies_to_one_node_or_to_all() {
        for on_all_nodes in [false, true] {
            let mutant = Mutant {
                on_all_nodes,
                ..Mutant::named("e1-vote").unwrap()
            };
            let (_, setup) = mutant.setup(3).unwrap();
            let mutated = (1..=setup.nodes).filter(|node| {
                let any_seed = 0;
                let active_mutant = setup.config(*node, any_seed).sabotage.0;
                active_mutant.is_some()
            });
            assert_eq!(
                mutated.count() as u64,
                if on_all_nodes { setup.nodes } else { 1 }
            );
        }
    }

    #[test]
    fn patch_is_scoped_to_its_guard_and_thread() {
        // The mutant `backup-stale` makes `read_path` return `None`.
        let is_stale = || raftwerk_node::backup::BackupRounds::read_path().is_none();
        let active = Mutant::named("backup-stale").unwrap().activate();
        assert!(is_stale());
        assert!(!std::thread::spawn(is_stale).join().unwrap());
        drop(active);
        assert!(!is_stale());
    }
}
