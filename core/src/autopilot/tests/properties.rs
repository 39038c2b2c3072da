//! Property tests over random health histories, and a check that they fail without each guard.

use super::*;
use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::{Config as Cases, RngAlgorithm, TestRng, TestRunner};

/// An event between two observations.
#[derive(Clone, Debug)]
enum Action {
    /// This many heartbeat intervals pass.
    Wait(u64),
    /// The leader is paused for this many heartbeat intervals. It cannot know how the members
    /// behaved meanwhile, so the model restarts their health timers.
    Freeze(u64),
    /// The node with this ID stops replying, until `Wake`.
    Silence(u64),
    Wake(u64),
    /// The node with this ID falls behind the log, until `CatchUp`.
    Lag(u64),
    CatchUp(u64),
    /// Another membership change is running, until `Ready`.
    Busy,
    Ready,
}

fn action() -> impl Strategy<Value = Action> {
    let node = 2..=8u64;
    prop_oneof![
        12 => (1..=5u64).prop_map(Action::Wait),
        1 => (10..=80u64).prop_map(Action::Freeze),
        2 => node.clone().prop_map(Action::Silence),
        3 => node.clone().prop_map(Action::Wake),
        1 => node.clone().prop_map(Action::Lag),
        2 => node.prop_map(Action::CatchUp),
        1 => Just(Action::Busy),
        1 => Just(Action::Ready),
    ]
}

/// A policy and a membership in which S1 votes, and each of S2 to S8 is a voter, a learner or
/// absent.
fn policy_and_members() -> impl Strategy<Value = (Policy, Members)> {
    // Roles 0 and 1 are voters, 2 is a learner, and 3 is absent.
    let role = prop::collection::vec(0..4u8, 7);
    (prop::sample::select(vec![3, 5, 7]), role).prop_map(|(target, roles)| {
        let nodes_where = |wanted: &[u8]| {
            let all = (2..=8).zip(&roles);
            let some = all.filter(|(_, role)| wanted.contains(role));
            some.map(|(id, _)| id).collect::<Vec<u64>>()
        };
        let voters = [&[1][..], &nodes_where(&[0, 1])].concat();
        let policy = Policy {
            stable_after: Span::millis(1_000),
            dead_after: Span::millis(1_500),
            forget_after: Span::millis(20_000),
            pause: Span::millis(500),
            ..Policy::demo(target)
        };
        (policy, voters_and_learners(&voters, &nodes_where(&[2])))
    })
}

/// A node's true health in the model. It is steady while it replies and keeps up with the log.
#[derive(Clone, Copy, Default)]
struct ActualHealth {
    last_live: Option<Time>,
    steady_since: Option<Time>,
    silent_since: Option<Time>,
}

impl ActualHealth {
    fn update(&mut self, now: Time, contact: Span, live: bool, lags: bool) {
        if live {
            self.last_live = Some(now);
        }
        let had_outage = self.last_live.is_none_or(|last| now.since(last) > contact);
        self.steady_since = (!had_outage && !lags).then(|| self.steady_since.unwrap_or(now));
        self.silent_since = (!live).then(|| self.silent_since.unwrap_or(now));
    }

    fn reset(&mut self) {
        self.steady_since = None;
        self.silent_since = None;
    }
}

/// Runs the actions with an optional guard disabled, and checks each decision against the model.
fn run_model(
    policy: Policy,
    initial: &Members,
    actions: &[Action],
    disabled_guard: Option<Guard>,
) -> Result<(), String> {
    let mut fixture = Fixture::new(policy, initial.clone());
    fixture.pilot.disabled_guard = disabled_guard;
    let mut actual: BTreeMap<u64, ActualHealth> = BTreeMap::new();
    let mut members_changed_at = fixture.now;
    // The latest decision, with the time at which it will take effect.
    let mut in_progress = None::<(Time, Decision)>;
    let mut other_change_runs = false;
    for action in actions {
        match action {
            Action::Silence(node) => drop(fixture.silent.insert(*node)),
            Action::Wake(node) => drop(fixture.silent.remove(node)),
            Action::Lag(node) => drop(fixture.lagging.insert(*node)),
            Action::CatchUp(node) => drop(fixture.lagging.remove(node)),
            Action::Busy => other_change_runs = true,
            Action::Ready => other_change_runs = false,
            // The leader is paused, so the model restarts every node's health timers.
            Action::Freeze(_) => actual.values_mut().for_each(ActualHealth::reset),
            Action::Wait(_) => {}
        }
        // Each step lets this many heartbeat intervals pass, and ends with one observation. A
        // paused leader observes nothing in between.
        let steps = match action {
            Action::Wait(heartbeats) => vec![1; usize::try_from(*heartbeats).expect("few")],
            Action::Freeze(heartbeats) => vec![*heartbeats],
            _ => continue,
        };
        for step in steps {
            fixture.now = fixture.now + Span(step * HEARTBEAT.0);
            // Update the model of every node but the leader, S1.
            for node in 2..=8 {
                let live = !fixture.silent.contains(&node);
                let lags = fixture.lagging.contains(&node);
                let health = actual.entry(node).or_default();
                health.update(fixture.now, policy.contact, live, lags);
            }
            if in_progress
                .as_ref()
                .is_some_and(|(at, _)| *at <= fixture.now)
                && let Some((_, decision)) = in_progress.take()
            {
                fixture.members = decision.target;
                members_changed_at = fixture.now;
            }
            fixture.may_change = in_progress.is_none() && !other_change_runs;
            let may_change = fixture.may_change;
            let Some(decision) = fixture.observe() else {
                continue;
            };
            check_decision(
                &fixture,
                &policy,
                &actual,
                &decision,
                DecisionContext {
                    may_change,
                    members_changed_at,
                },
            )?;
            // A decision takes effect three heartbeat intervals later.
            in_progress = Some((fixture.now + Span(3 * HEARTBEAT.0), decision));
        }
    }
    Ok(())
}

/// What else was going on when a decision was made.
struct DecisionContext {
    /// No other membership change was running.
    may_change: bool,
    members_changed_at: Time,
}

/// Checks that a decision is safe, and justified by the nodes' actual health.
fn check_decision(
    fixture: &Fixture,
    policy: &Policy,
    actual: &BTreeMap<u64, ActualHealth>,
    decision: &Decision,
    context: DecisionContext,
) -> Result<(), String> {
    let require = |holds: bool, what: &str| {
        if holds {
            Ok(())
        } else {
            Err(format!("{what}: {decision:?} of {:?}", fixture.members))
        }
    };
    let now = fixture.now;
    let before = &fixture.members;
    let after = &decision.target;
    require(context.may_change, "while another change is in flight")?;
    require(
        now.since(context.members_changed_at) >= policy.pause,
        "too soon after a change",
    )?;
    let is_live = |node: &NodeId| {
        let heard = fixture.heard.get(&node.0);
        // S1 is the leader, so it is always live.
        *node == NodeId(1) || heard.is_some_and(|heard| now.since(*heard) <= policy.contact)
    };
    for voters in [&before.voters, &after.voters] {
        let live = voters.iter().filter(|node| is_live(node)).count();
        require(live > voters.len() / 2, "without a live majority")?;
    }
    require(after.is_voter(NodeId(1)), "the leader loses its vote")?;
    let added = after
        .voters
        .iter()
        .filter(|node| !before.is_voter(**node))
        .count();
    let removed = before
        .voters
        .iter()
        .filter(|node| !after.is_voter(**node))
        .count();
    require(
        added <= 1 && removed <= 1,
        "more than one voter is added or removed",
    )?;
    require(*before != *after, "nothing changes")?;
    // The stated reason must be true of the model, not only of the autopilot's observations.
    let elapsed = |since: Option<Time>| since.map_or(Span(0), |since| now.since(since));
    let health_of = |node: NodeId| actual.get(&node.0).copied().unwrap_or_default();
    let steady = |node| elapsed(health_of(node).steady_since) >= policy.stable_after;
    let dead = |node| elapsed(health_of(node).silent_since) >= policy.dead_after;
    match decision.reason {
        Reason::Promote { learner, .. } => require(steady(learner), "not steady")?,
        Reason::Replace {
            dead: voter, spare, ..
        } => {
            require(steady(spare), "the spare is not steady")?;
            require(dead(voter), "the voter is not dead")?;
        }
        Reason::Shrink {
            voter,
            dead: silent_for,
            ..
        } => {
            require(silent_for.is_none() || dead(voter), "the voter is not dead")?;
            require(
                before.voters.len() as u64 > policy.target,
                "the voters do not exceed the target",
            )?;
        }
        Reason::Forget { learner, .. } => {
            let long = elapsed(health_of(learner).silent_since) >= policy.forget_after;
            require(long, "the learner has not been silent for long enough")?;
        }
    }
    Ok(())
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 400, ..ProptestConfig::default() })]

    #[test]
    fn decisions_are_safe_and_justified(
        (policy, initial) in policy_and_members(), actions in prop::collection::vec(action(), 1..400)
    ) {
        prop_assert_eq!(run_model(policy, &initial, &actions, None), Ok(()));
    }

    /// Without further events, the autopilot reaches the target size if there are enough nodes, and
    /// then stops.
    #[test]
    fn converges_to_the_target_size(
        (policy, initial) in policy_and_members(), silent in prop::collection::btree_set(2..=8u64, 0..3)
    ) {
        let mut fixture = Fixture::new(policy, initial.clone());
        let down = |node: &NodeId| silent.contains(&node.0);
        let voters_up = initial.voters.iter().filter(|node| !down(node)).count();
        prop_assume!(voters_up > initial.voters.len() / 2);
        fixture.silent.clone_from(&silent);
        let mut decisions = 0;
        while let Some((_, decision)) = fixture.run_until_decision(Span::millis(5_000)) {
            fixture.apply(&decision);
            decisions += 1;
            prop_assert!(decisions < 20, "the autopilot does not converge");
        }
        let up = fixture.members.all().into_iter().filter(|node| !down(node)).count();
        let dead = fixture.members.voters.iter().filter(|node| down(node)).count();
        let voters = fixture.members.voters.len();
        let wanted = policy.target as usize;
        // Surplus voters may remain only while one of them is down. If enough nodes are up, the
        // voters must be exactly the target number, and all of them must be up.
        prop_assert!(voters <= wanted || dead > 0, "{:?}", fixture.members);
        if up >= wanted {
            prop_assert_eq!((voters, dead), (wanted, 0), "{:?}", fixture.members);
        }
    }

    #[test]
    fn decisions_are_deterministic(
        (policy, initial) in policy_and_members(), actions in prop::collection::vec(action(), 1..100)
    ) {
        let mut left = Fixture::new(policy, initial.clone());
        let mut right = Fixture::new(policy, initial);
        for action in actions {
            for fixture in [&mut left, &mut right] {
                match action {
                    Action::Silence(node) => drop(fixture.silent.insert(node)),
                    Action::Wake(node) => drop(fixture.silent.remove(&node)),
                    _ => fixture.now = fixture.now + HEARTBEAT,
                }
            }
            prop_assert_eq!(left.observe(), right.observe());
            prop_assert_eq!(&left.pilot, &right.pilot);
        }
    }
}

/// Each guard is needed: without it, the safety property fails at the expected check.
#[test]
fn without_a_guard_the_property_fails() {
    for (guard, expected) in [
        (Guard::NoOtherChange, "while another change is in flight"),
        (Guard::Pause, "too soon after a change"),
        (Guard::FaultTolerance, "without a live majority"),
        (Guard::Steady, "not steady"),
        (Guard::Dead, "is not dead"),
        (Guard::Continuity, "is not dead"),
    ] {
        let mut found = Vec::new();
        let rng = TestRng::from_seed(RngAlgorithm::ChaCha, &[7; 32]);
        let mut runner = TestRunner::new_with_rng(Cases::default(), rng);
        let history = (
            policy_and_members(),
            prop::collection::vec(action(), 300..400),
        );
        for _ in 0..600 {
            let ((policy, initial), actions) =
                history.new_tree(&mut runner).expect("drawn").current();
            found.extend(run_model(policy, &initial, &actions, Some(guard)).err());
            if found.iter().any(|failure| failure.contains(expected)) {
                break;
            }
        }
        let caught = found.iter().any(|failure| failure.contains(expected));
        assert!(
            caught,
            "disabling {guard:?} went undetected: {:?}",
            found.first()
        );
    }
}
