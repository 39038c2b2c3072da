//! Converts version 1 of `#ranges=` links into recordings.
//!
//! Version 1 is tab-separated text: a header, then one line per action with its tick. The simulator
//! that wrote it ordered events differently, so an action may now come before the cluster is ready
//! for it. Such an action is delayed, together with everything after it.

use super::link::{MAX_ACTIONS, Operation, Origin, decode_action, number};
use super::script::lesson_named;
use super::simulation::MAX_TICKS;
use super::start::Preset;
use super::state::State;
use raftwerk_sim::ranges::{Event, TICK};
use raftwerk_sim::{History, Recording, Simulation};
use raftwerk_wire::ranges::RangeChange::{Merge, Remove, Split};

/// The longest delay of one action, in ticks.
const MAX_DELAY: u64 = 120;

/// Returns `None` if the text is not a valid version 1 link.
pub fn convert(text: &str) -> Option<Recording<Origin, Operation>> {
    let mut lines = text.split('\n');
    let header: Vec<&str> = lines.next()?.split('\t').collect();
    let ["1", lesson, guided, position, end, _hash] = header[..] else {
        return None;
    };
    let mut position = number(position)?;
    let end = number(end)?;
    let parse = |line: &str| {
        let (tick, action) = line.split_once('\t')?;
        Some((
            number(tick).filter(|tick| *tick < end)?,
            decode_action(action)?,
        ))
    };
    let actions: Vec<(u64, Event)> = lines.map(parse).collect::<Option<_>>()?;
    let is_ordered = actions.is_sorted_by(|earlier, later| earlier.0 < later.0);
    if !is_ordered || position > end || end > MAX_TICKS || actions.len() as u64 > MAX_ACTIONS {
        return None;
    }

    // Replay the actions in order. The simulator has changed since version 1, so an action may have
    // to wait until the cluster is ready for it. `total_delay` sums these waits. For example, if an
    // action at tick 12 waits 5 ticks, an action at tick 40 runs at tick 45.
    let mut history = History::starting_at(State::new(lesson_named(lesson), Preset::ThreeNodes));
    let mut total_delay = 0;
    for (tick, action) in actions {
        history.run_until((tick + total_delay) * TICK, MAX_TICKS);
        // The delayed run must still end by `MAX_TICKS`.
        let max_delay = MAX_TICKS - end - total_delay;
        let delay = ticks_until_ready(history.world().clone(), &action).min(max_delay);
        // If the link's saved position comes after this action, it moves by the same delay.
        if tick + total_delay < position {
            position += delay;
        }
        total_delay += delay;
        // Run exactly `delay` ticks, and perform the action in the next tick.
        history.run_until(u64::MAX, delay);
        history.act(Operation(action), history.now() + TICK).ok()?;
    }
    let mut recording = history.recording_with(Origin {
        lesson: lesson.to_string(),
        guided: guided == "1",
    });
    recording.branches[0].end = end + total_delay;
    recording.position.event = Some(position);
    recording.position.at = position * TICK;
    Some(recording.without_fingerprints())
}

/// The number of ticks until the cluster is ready for an action, or 0 if waiting does not help.
fn ticks_until_ready(mut state: State, action: &Event) -> u64 {
    for ticks in 0..=MAX_DELAY {
        if is_ready(&state, action) {
            return ticks;
        }
        state.step();
    }
    0
}

/// Whether an action can run now. It must be valid, and it must wait in two cases: it is the task
/// of a lesson step that has not begun yet, or it would start a key migration while another is
/// running.
fn is_ready(state: &State, action: &Event) -> bool {
    let cluster = &state.cluster;
    let progress = state.progress;
    // Whether the lesson's current task is done and its next step has not begun.
    let is_between_steps = progress.task_done_at.is_some() && progress.follows_script();
    let lesson = state.lesson.filter(|_| is_between_steps);
    let next_task = lesson.and_then(|lesson| lesson.task(progress.step + 1, cluster));
    let migrates = matches!(
        action,
        Event::Change(Split { .. } | Merge { .. } | Remove { .. })
    );
    let is_early =
        next_task.as_ref() == Some(action) || migrates && cluster.map().migration.is_some();
    !is_early && state.clone().apply(action).is_ok()
}

#[cfg(test)]
mod tests {
    use crate::model::action::LessonCommand;
    use crate::source::ranges::link::Link;
    use crate::source::simulated::{Driver, Sharded};
    use raftwerk_sim::encode_token;

    /// Opens a version 1 link. Its header fields are the version, lesson, guided flag, position, end
    /// and hash. Each further line is a tick and an action.
    fn open(text: &str) -> Driver<Sharded> {
        Driver::of_link(&Link::from_token(&encode_token(text.into())).unwrap())
    }

    #[test]
    fn a_released_link_shows_its_split_and_warns_about_timing() {
        // In this run, "carts-2" is split off "carts", and the position is tick 153.
        let token = "MQkJMAkxNTMJMTUzCTIzMzYxMzY5MzcKNzkJcAljYXJ0cwkJY2FydHMtMj_KRHk";
        let link = Link::from_token(token).unwrap();
        let driver = Driver::of_link(&link);
        let warning = link.warning(driver.history().fingerprint()).unwrap();
        assert!(warning.contains("timing may differ"));
        assert_eq!(driver.history().position(), 153);
        let map = driver.state().cluster.map();
        assert_eq!(
            map.named("carts").unwrap().to,
            map.named("carts-2").unwrap().from
        );
    }

    #[test]
    fn every_kind_of_action_is_kept_even_if_it_fails() {
        // Every kind of action that `decode_action` knows.
        let actions = [
            "j",                  // A node joins.
            "w\tkiwi",            // Write a key.
            "a\tzoo\tz\t",        // Add a range.
            "k\tyard\ty\tz",      // Split a range off the main group.
            "p\tcarts\tc\tgoods", // Split a range.
            "b",                  // Abort the key migration.
            "m\titems\torders",   // Merge two ranges.
            "r\tusers",           // Remove a range.
            "d\t1",               // Drain node 1.
            "u\t1",               // Undrain node 1.
            "z\t2",               // Freeze node 2.
            "s\t2",               // Resume node 2.
            "i\t1\t4",            // Partition off nodes 1 and 4.
            "i",                  // Heal the partition.
            "l\t4",               // Node 4 leaves.
            "x\t3",               // Crash node 3.
            "x\t9",               // Crash node 9, which does not exist.
        ];
        // The header of a run without a lesson that ends at tick 340. An action follows every 20 ticks.
        let mut text = "1\t\t0\t340\t340\t0".to_string();
        for (index, action) in actions.iter().enumerate() {
            text += &format!("\n{}\t{action}", 20 * index);
        }
        let driver = open(&text);
        let recorded = driver.link().run.unwrap().branches.remove(0).actions;
        assert!(
            recorded
                .into_iter()
                .map(|action| String::from(action.action))
                .eq(actions)
        );
        assert_eq!(driver.history().position(), driver.history().end());
        let marks = driver.history().timeline().marks;
        assert!(
            marks
                .iter()
                .any(|mark| mark.text.ends_with("There is no such node."))
        );
    }

    #[test]
    fn an_early_split_waits_for_the_migration_before_it() {
        // The second split comes at tick 12, while the first is still migrating keys.
        let header_ending_at_tick_200 = "1\t\t0\t200\t200\t0";
        let split_goods_at_tick_0 = "0\tp\tcarts\tc\tgoods";
        let split_kits_at_tick_12 = "12\tp\titems\tk\tkits";
        let lines = [
            header_ending_at_tick_200,
            split_goods_at_tick_0,
            split_kits_at_tick_12,
        ];
        let driver = open(&lines.join("\n"));
        // Delaying the second split has also delayed the link's position, which was tick 200.
        assert!(driver.history().position() > 200);
        let map = driver.state().cluster.map();
        assert!(map.named("goods").is_some() && map.named("kits").is_some());
    }

    /// Each link holds a full run of one lesson, as version 1 recorded it. After the header, each
    /// line is a tick, an action's letter and its arguments.
    #[test]
    fn completed_lessons_from_version_1_still_reach_their_last_step() {
        for text in [
            // Two nodes join (`j`), node 5 leaves (`l`), and node 1 crashes (`x`).
            "1\tscaling\t1\t484\t484\t3018180083\n0\tj\n111\tj\n220\tl\t5\n299\tx\t1",
            // Two writes (`w`), two new ranges (`a`), a drain (`d`), a split (`p`) and a crash
            // (`x`).
            "1\tpartitioned-store\t1\t297\t297\t41318682\n0\tw\tzebra\n14\ta\tcarts\ta\tg\n28\tw\tcup\n\
             42\ta\torders\tm\ts\n56\td\t1\n104\tp\tcarts\tc\tgoods\n122\tx\t2",
        ] {
            let mut driver = open(text);
            driver.handle_lesson_command(&LessonCommand::Skip).unwrap();
            let (step, steps) = driver.lesson_view().unwrap().caption_number;
            assert_eq!(step, steps);
        }
    }

    #[test]
    fn an_early_lesson_action_waits_for_its_step() {
        // The second task, adding the range "carts", comes at tick 3, before its step has begun.
        let driver = open("1\tpartitioned-store\t1\t4\t4\t0\n0\tw\tzebra\n3\ta\tcarts\ta\tg");
        let lesson = driver.lesson_view().unwrap();
        // The delayed action counts as the task of step 2, so the run still follows the script.
        assert!(lesson.is_on_branch);
        let (step, _) = lesson.caption_number;
        assert_eq!(step, 2);
        // The task is done, so the step's caption no longer describes the cluster.
        assert!(!lesson.is_current);
    }
}
