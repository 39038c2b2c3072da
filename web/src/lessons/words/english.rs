//! English.

use super::{Bar, Nodes, Time, Words};
use raftwerk_sim::Intervention;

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
    pending: "The run will show.",
    right: "right",
    wrong: "wrong",
    break_rule: "Now break this rule",
    delete_line: "Delete this line",
    restore_line: "Put the line back",
    how,
    close: "Close",
    bar: Bar {
        pages: "Pages",
        story: "The story: how Raft works",
        rules: "Break a rule",
        playground: "Playground",
        workbench: "Open in the workbench",
        link: "Copy a link to this moment",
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
    phrases: None,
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

fn how(what: &Intervention) -> &'static str {
    match what {
        Intervention::Crash(_) | Intervention::Restart(_) => "Or double-click it.",
        Intervention::Isolate(_) => "Or draw a line around it with the pointer.",
        Intervention::Partition(_) => "Or draw a line around one side with the pointer.",
        Intervention::Reconnect(_) | Intervention::Heal => "Or press H.",
        Intervention::TimeOut(_) => "Or select it and press T.",
        Intervention::Transfer { to: Some(_), .. } => "Or select it and press G.",
        _ => "",
    }
}
