//! English.

use super::{Bar, Nodes, Time, Words};
use raftwerk_sim::{Intervention, Op};

/// The words.
pub const WORDS: Words = Words {
    code: "en",
    name: "English",
    list: "Lessons",
    about: "Each lesson is a run of the real Raft code. It stops where there is something to see \
            or to do.",
    topics: [
        "First steps",
        "Elections",
        "Broken networks",
        "The log",
        "Crashes and disks",
        "Reads",
        "Changing the members",
        "Snapshots",
    ],
    ranges: "Many groups",
    done: "done",
    lesson: "Lesson",
    sections: |places| places,
    place: |(text, all)| format!("{text} of {all}"),
    leave: "Leave the lesson",
    on: "Continue",
    skip: "Skip",
    skip_title: "Play fast up to the next text",
    again: "From the start",
    aside: "You did something else, so this is now a run of your own. The lesson waits where you \
            left it.",
    back: "Back to the lesson",
    next: |title| format!("Next lesson: {title}"),
    stuck: |why| format!("The lesson cannot go on: {why}"),
    right: "right",
    wrong: "wrong",
    deed,
    close: "Close",
    bar: Bar {
        pages: "Pages",
        story: "The story: how Raft works",
        rules: "Break a rule",
        playground: "Playground",
        workbench: "Open in the workbench",
        present: "Present",
        end: "End",
        yourself: "Try it yourself",
        colours: ["Colours: System", "Colours: Light", "Colours: Dark"],
    },
    nodes: Nodes {
        name: "Real nodes",
        show: "Show Live",
        none: "Live shows real nodes, and this site has none. In a copy of Raftwerk's source, the \
               command cargo xtask play starts five on your machine.",
        running: "The real nodes are running. Your run stays in the playground.",
        building: "The real nodes are being built, which takes a few minutes. The playground and the \
                   lessons work meanwhile.",
        failed: "The real nodes could not be built. The terminal says why.",
        unsupported: "On Windows, real nodes need WSL. The playground and the lessons work without them.",
        ended: "The start ended before the real nodes ran. Run cargo xtask play again.",
    },
    phrases: &[],
    time: Time {
        name: "Time",
        start: "To the start",
        previous: "Previous interesting event",
        back: "Back one event",
        play: "Play",
        pause: "Pause",
        forward: "Forward one event",
        next: "Next interesting event",
        end: "To the end",
        speed: "Speed",
        slower: "Slower",
        faster: "faster",
        skip: "Skip quiet",
        skip_title: "When nothing is in flight, time runs 20 times faster",
        quiet: "Quiet time runs faster",
        clock: "Simulated time",
    },
};

fn deed(what: &Intervention) -> (String, &'static str) {
    match what {
        Intervention::Crash(node) => (format!("Crash S{node}"), "Or double-click it."),
        Intervention::Restart(node) => (format!("Start S{node} again"), "Or double-click it."),
        Intervention::Isolate(node) => (
            format!("Cut S{node} off"),
            "Or draw a line around it with the pointer.",
        ),
        Intervention::Reconnect(node) => (format!("Connect S{node} again"), "Or press H."),
        Intervention::Partition(_) => (
            "Cut the network".to_string(),
            "Or draw a line around one side with the pointer.",
        ),
        Intervention::Heal => ("Heal the network".to_string(), "Or press H."),
        Intervention::TimeOut(node) => (
            format!("Let the timer of S{node} run out"),
            "Or select it and press T.",
        ),
        Intervention::Ask { op, .. } => {
            let label = match op {
                Op::Put { key, value } => format!("Write {key} = {value}"),
                Op::Get { key, .. } => format!("Read {key}"),
                other => other.to_string(),
            };
            (label, "")
        }
        Intervention::Transfer { to: Some(to), .. } => {
            (format!("Hand over to S{to}"), "Or select it and press G.")
        }
        Intervention::Reconfigure { .. } => ("Change the members".to_string(), ""),
        Intervention::Cut { from, to } => (format!("Cut S{from} \u{2192} S{to}"), ""),
        Intervention::CompleteWrite(node) => (format!("Let the disk of S{node} write"), ""),
        Intervention::Wipe(node) => (format!("Wipe the disk of S{node}"), ""),
        _ => ("Do it".to_string(), ""),
    }
}
