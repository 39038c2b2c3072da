//! Random runs: a user who tries every action, in the playground or halfway through a script.

use super::Run;
use super::future::TIMEOUTS;
use crate::model::broken_rules;
use crate::model::headline::Tried;
use crate::model::setup::{for_new_run, preset};
use raftwerk_sim::{Action, History, Op, Purpose, Setup, Stream};
use raftwerk_wire::client::ReadMode;
use raftwerk_wire::view::LinkQuality;

const ACTIONS: u64 = 10;

pub fn play(seed: u64, scripts: &[History]) -> Run {
    let mut random = Stream::new(seed, Purpose::Profile, 0);
    let mut run = Run::new(start(seed, &mut random, scripts));
    let tried = Tried {
        crash: random.below(2) == 0,
        partition: random.below(2) == 0,
    };
    // Most runs have only the faults of the stage's buttons, under which the headline predicts most.
    let has_all_faults = random.below(3) == 0;
    for number in 1..=ACTIONS {
        let action = action(&run.history, &mut random, has_all_faults);
        if run.history.act(action, run.history.now()).is_ok() {
            run.record_events();
            run.read_headline_and_marks(tried);
        }
        // Act again in the middle of a write, after it, or after an election.
        let limit = [0, 3, 10, 30, 90][random.below(5) as usize];
        for _ in 0..random.between(limit / 2, limit) {
            // The UI stops at a violation too.
            if run.history.world().main().violation().is_some() || !run.history.forward() {
                break;
            }
            if run.record_events() && random.below(6) == 0 {
                run.read_headline_and_marks(tried);
            }
        }
        if run.history.world().main().violation().is_some() {
            break;
        }
        // The feed covers the events before it, so reading it twice is enough.
        if number == ACTIONS / 2 {
            run.read_feed();
        }
    }
    // Some users wait until their requests have ended.
    let is_waiting = |history: &History| {
        let group = history.world().main();
        group.violation().is_none()
            && (1..=group.setup().clients).any(|client| !group.is_idle(client))
    };
    run.read_headline_and_marks(tried);
    run.read_feed();
    if seed % 4 == 2 {
        while is_waiting(&run.history) && run.history.forward() {
            run.record_events();
        }
        run.read_feed();
    }
    run
}

fn start(seed: u64, random: &mut Stream, scripts: &[History]) -> History {
    if seed.is_multiple_of(4) {
        let mut history = scripts[(seed / 4) as usize % scripts.len()].clone();
        history.seek(random.below(history.end()));
        history.branch_here().unwrap();
        return history;
    }
    let mut setup = Setup::playground([1, 2, 3, 3, 3, 4, 5, 5, 5][random.below(9) as usize], seed);
    if random.below(2) == 0 {
        setup = setup.with_paper_rules();
        // Released links and lessons have disk delay.
        setup.atomic_steps = !seed.is_multiple_of(3);
    } else {
        setup.switches = preset(setup.switches, true);
        setup.switches.lease_reads = random.below(3) == 0;
    }
    if random.below(4) == 0 {
        setup.limits.snapshot_entries = 4;
        setup.limits.retained_entries = 1;
    }
    if random.below(4) == 0 {
        setup.disk.keep_per_million = 500_000;
    }
    // The regression seeds keep the rules under which they failed.
    if seed % 5 < 2 && !super::REGRESSION_SEEDS.contains(&seed) {
        setup = for_new_run(setup);
    }
    let rules = broken_rules::all();
    if seed % 8 == 1 && !rules.is_empty() {
        let broken = rules[(seed / 8) as usize % rules.len()].setup().unwrap();
        break_same_rule(&mut setup, &broken);
    }
    let mut history = History::new(setup);
    // Most users act once there is a leader.
    while random.below(100) > 0 && history.world().main().committed() == 0 && history.forward() {}
    history
}

#[cfg(feature = "mutants")]
fn break_same_rule(setup: &mut Setup, broken: &Setup) {
    let nodes = u16::MAX - 1;
    setup.core_mutant = broken
        .core_mutant
        .map(|mutant| raftwerk_sim::CoreMutant { nodes, ..mutant });
    setup.host_mutant = broken.host_mutant;
    setup.only_safety = true;
}

#[cfg(not(feature = "mutants"))]
fn break_same_rule(_: &mut Setup, _: &Setup) {}

/// An action, which the simulator may reject.
fn action(history: &History, random: &mut Stream, has_all_faults: bool) -> Action {
    let group = history.world().main();
    let count = group.setup().nodes;
    let other = random.between(1, count);
    let leaders = Vec::from_iter(group.leaders());
    let node = match leaders.len() as u64 {
        known @ 1.. if random.below(3) > 0 => leaders[random.below(known) as usize].0,
        _ => random.between(1, count),
    };
    let side = Vec::from_iter((1..=count).filter(|id| *id == node || random.below(4) == 0));
    let messages = group.peer_messages();
    let message = messages
        .get(random.below(messages.len() as u64 + 1) as usize)
        .map_or(0, |message| message.id);
    let client = random.between(1, group.setup().clients.max(1));
    let request = |op| Action::Request { client, node, op };
    let key = ["x", "x", "y"][random.below(3) as usize].to_string();
    let value = format!("v{}", history.position());
    let down = (1..=count)
        .find(|id| group.raft(*id).is_none())
        .unwrap_or(other);
    let (from, to) = if random.below(2) == 0 {
        (other, node)
    } else {
        (node, other)
    };
    match random.below(if has_all_faults { 66 } else { 42 }) {
        0..=11 => request(Op::Put { key, value }),
        12 => request(Op::CompareAndSet {
            key,
            expect: None,
            value,
        }),
        13 => request(Op::Delete { key }),
        14..=16 => request(Op::Get {
            key,
            mode: ReadMode::ALL[random.below(5) as usize],
        }),
        17..=19 => Action::Crash(node),
        20..=22 => Action::Restart(down),
        23..=25 => Action::Isolate(node),
        26..=27 => Action::Partition(vec![side]),
        28..=31 => Action::Heal,
        32..=34 => Action::Cut { from, to },
        35 => Action::Freeze(node),
        36 => Action::Thaw(other),
        37 => Action::TimeOut(other),
        38 => Action::Transfer { node, to: None },
        39 => Action::Reconfigure {
            node,
            voters: (1..=count).filter(|id| *id != other).collect(),
            learners: Vec::from_iter((random.below(2) == 0).then_some(other)),
        },
        40 => Action::Reconfigure {
            node,
            voters: side,
            learners: Vec::new(),
        },
        41 => [
            Action::Join(count + 1),
            Action::Reconnect(node),
            Action::Restore { from, to },
            Action::CutOff(side.clone()),
            Action::Rejoin(side),
            Action::Heartbeat(node),
        ][random.below(6) as usize]
            .clone(),
        42..=43 => Action::StallDisk(node),
        44 => Action::ResumeDisk(other),
        45 => Action::CompleteWrite(node),
        46 => Action::FailDisk(node),
        47 => Action::FillDisk {
            node,
            left: random.below(200),
        },
        48 => [
            Action::RepairDisk(node),
            Action::FreeDisk(node),
            Action::StopFaults,
        ][random.below(3) as usize]
            .clone(),
        49 => Action::Wipe(node),
        50 => Action::CorruptRecord {
            node,
            before: random.below(3),
        },
        51 => Action::Misdirect {
            node,
            before: random.below(3),
        },
        52 => Action::LoseWrite(node),
        53 => Action::CorruptVote(node),
        54 => Action::CorruptSnapshot(node),
        55 => Action::Clog { from, to },
        56 => Action::Unclog { from, to },
        57 => Action::Drop(message),
        58 => Action::Duplicate(message),
        59 => Action::Hold(message),
        60 => {
            [Action::Release(message), Action::Deliver(message)][random.below(2) as usize].clone()
        }
        61 => Action::SetClockRate {
            node,
            rate: random.between(500_000, 2_000_000) as u32,
        },
        62 => Action::JumpClock {
            node,
            by: random.below(400_000),
        },
        63..=64 => Action::Link {
            ends: (random.below(2) == 0).then_some((from, to)),
            quality: Some(LinkQuality {
                delay_min: 10_000,
                delay_max: [10_000, 200_000][random.below(2) as usize],
                loss_per_million: [0, 300_000, 1_000_000][random.below(3) as usize],
                duplicate_per_million: [0, 300_000][random.below(2) as usize],
            }),
        },
        _ => Action::Timeouts(Some(TIMEOUTS)),
    }
}
