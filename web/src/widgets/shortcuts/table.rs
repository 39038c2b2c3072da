//! The table of keyboard shortcuts.

use super::{LiveSupport, Shortcut, ShortcutRow};

const fn row(
    keys: &'static [(&'static str, Shortcut)],
    description: &'static str,
    live: LiveSupport,
) -> ShortcutRow {
    ShortcutRow {
        keys,
        label: "",
        description,
        live,
    }
}

/// A row whose keys share one label.
const fn labeled_row(
    keys: &'static [(&'static str, Shortcut)],
    label: &'static str,
    description: &'static str,
) -> ShortcutRow {
    ShortcutRow {
        keys,
        label,
        description,
        live: LiveSupport::Same,
    }
}

const DIGITS: &[(&str, Shortcut)] = &[
    ("1", Shortcut::SelectNode),
    ("2", Shortcut::SelectNode),
    ("3", Shortcut::SelectNode),
    ("4", Shortcut::SelectNode),
    ("5", Shortcut::SelectNode),
    ("6", Shortcut::SelectNode),
    ("7", Shortcut::SelectNode),
    ("8", Shortcut::SelectNode),
    ("9", Shortcut::SelectNode),
];
const ARROWS: &[(&str, Shortcut)] = &[
    ("ArrowLeft", Shortcut::SelectNeighbor),
    ("ArrowRight", Shortcut::SelectNeighbor),
    ("ArrowUp", Shortcut::SelectNeighbor),
    ("ArrowDown", Shortcut::SelectNeighbor),
];
const SHIFT_ARROWS: &[(&str, Shortcut)] = &[
    ("Shift+ArrowLeft", Shortcut::NudgeNode),
    ("Shift+ArrowRight", Shortcut::NudgeNode),
    ("Shift+ArrowUp", Shortcut::NudgeNode),
    ("Shift+ArrowDown", Shortcut::NudgeNode),
];

/// All shortcuts, grouped by the catalog key of their heading.
pub const KEYS: &[(&str, &[ShortcutRow])] = {
    use LiveSupport::{DescribedAs, Same, Unavailable};
    use Shortcut as S;
    // Each row has its keys, the catalog key of its description, and its behavior on a live cluster.
    &[
        (
            "keys.time",
            &[
                row(
                    &[("Space", S::TogglePlay), ("K", S::TogglePlay)],
                    "keys.play",
                    DescribedAs("pause the view, or follow the cluster"),
                ),
                row(&[(",", S::Back), (".", S::Forward)], "keys.step", Same),
                row(
                    &[("[", S::PreviousNotableEvent), ("]", S::NextNotableEvent)],
                    "keys.landmark",
                    Same,
                ),
                row(
                    &[("Shift+,", S::BackTime), ("Shift+.", S::ForwardTime)],
                    "keys.shift",
                    DescribedAs("back, forward one second"),
                ),
                row(
                    &[("Home", S::Start), ("End", S::End)],
                    "keys.ends",
                    DescribedAs("to the oldest moment, to now"),
                ),
                row(
                    &[("-", S::Slower), ("=", S::Faster)],
                    "keys.speed",
                    Unavailable,
                ),
                row(
                    &[("PageUp", S::LessonBack), ("PageDown", S::LessonContinue)],
                    "keys.lesson",
                    Unavailable,
                ),
            ],
        ),
        (
            "keys.selection",
            &[
                labeled_row(DIGITS, "keys.digits", "keys.node"),
                labeled_row(ARROWS, "keys.arrows", "keys.neighbor"),
                row(&[("N", S::SelectLink)], "keys.links", Same),
                row(&[("J", S::SelectMessage)], "keys.messages", Same),
                row(&[("Enter", S::ContextMenu)], "keys.menu", Same),
                row(&[("Escape", S::Escape)], "keys.escape", Same),
            ],
        ),
        (
            "keys.selected-node",
            &[
                row(&[("X", S::Crash)], "keys.crash", Same),
                row(&[("Z", S::Freeze)], "keys.freeze", Same),
                row(&[("T", S::TimeOut)], "keys.time-out", Same),
                row(&[("I", S::Isolate)], "keys.isolate", Same),
                row(&[("G", S::Transfer)], "keys.transfer", Unavailable),
            ],
        ),
        (
            "keys.selected-link",
            &[
                row(
                    &[("C", S::CutOne), ("Shift+C", S::CutBoth)],
                    "keys.cut",
                    Same,
                ),
                row(&[("M", S::Hold)], "keys.hold", Unavailable),
                row(&[("E", S::Deliver)], "keys.deliver", Unavailable),
                row(&[("D", S::Drop)], "keys.drop", Unavailable),
                row(&[("U", S::Duplicate)], "keys.duplicate", Unavailable),
            ],
        ),
        (
            "keys.cluster",
            &[
                row(&[("P", S::Partition)], "keys.partition", Same),
                row(&[("H", S::Heal)], "keys.heal", Same),
                row(&[("Shift+T", S::SplitVote)], "keys.split", Same),
                row(&[("W", S::Write)], "keys.write", Same),
                row(
                    &[("R", S::Read), ("Shift+R", S::ReadMode)],
                    "keys.read",
                    Same,
                ),
            ],
        ),
        (
            "keys.view",
            &[
                labeled_row(SHIFT_ARROWS, "keys.shift-arrows", "keys.push"),
                row(&[("L", S::ResetLayout)], "keys.ring", Same),
                row(&[("V", S::NextPanel)], "keys.panel", Same),
                row(&[("S", S::SpaceTime)], "keys.spacetime", Unavailable),
                row(&[("Y", S::CopyLink)], "keys.copy", Same),
                row(&[("F", S::Present)], "keys.present", Same),
                row(&[("?", S::Help)], "keys.help", Same),
            ],
        ),
    ]
};
