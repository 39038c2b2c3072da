//! The table of keyboard shortcuts.

use super::{LiveSupport, Shortcut, ShortcutRow};

const fn row(
    keys: &'static [(&'static str, Shortcut)],
    what: &'static str,
    live: LiveSupport,
) -> ShortcutRow {
    ShortcutRow {
        keys,
        label: "",
        description: what,
        live,
    }
}

/// A row whose keys share one label.
const fn labeled_row(
    keys: &'static [(&'static str, Shortcut)],
    printed: &'static str,
    what: &'static str,
) -> ShortcutRow {
    ShortcutRow {
        keys,
        label: printed,
        description: what,
        live: LiveSupport::Same,
    }
}

const DIGITS: &[(&str, Shortcut)] = &[
    ("1", Shortcut::Node),
    ("2", Shortcut::Node),
    ("3", Shortcut::Node),
    ("4", Shortcut::Node),
    ("5", Shortcut::Node),
    ("6", Shortcut::Node),
    ("7", Shortcut::Node),
    ("8", Shortcut::Node),
    ("9", Shortcut::Node),
];
const ARROWS: &[(&str, Shortcut)] = &[
    ("ArrowLeft", Shortcut::Neighbor),
    ("ArrowRight", Shortcut::Neighbor),
    ("ArrowUp", Shortcut::Neighbor),
    ("ArrowDown", Shortcut::Neighbor),
];
const SHIFT_ARROWS: &[(&str, Shortcut)] = &[
    ("Shift+ArrowLeft", Shortcut::Nudge),
    ("Shift+ArrowRight", Shortcut::Nudge),
    ("Shift+ArrowUp", Shortcut::Nudge),
    ("Shift+ArrowDown", Shortcut::Nudge),
];

/// All shortcuts, grouped by the catalog key of their heading.
pub const KEYS: &[(&str, &[ShortcutRow])] = {
    use LiveSupport::{Described, Same, Unavailable};
    use Shortcut as D;
    &[
        (
            "keys.time",
            &[
                row(
                    &[("Space", D::TogglePlay), ("K", D::TogglePlay)],
                    "keys.play",
                    Described("pause the view, or follow the cluster"),
                ),
                row(&[(",", D::Back), (".", D::Forward)], "keys.step", Same),
                row(
                    &[("[", D::PreviousLandmark), ("]", D::NextLandmark)],
                    "keys.landmark",
                    Same,
                ),
                row(
                    &[("Shift+,", D::BackTime), ("Shift+.", D::ForwardTime)],
                    "keys.shift",
                    Described("back, forward one second"),
                ),
                row(
                    &[("Home", D::Start), ("End", D::End)],
                    "keys.ends",
                    Described("to the oldest moment, to now"),
                ),
                row(
                    &[("-", D::Slower), ("=", D::Faster)],
                    "keys.speed",
                    Unavailable,
                ),
                row(
                    &[("PageUp", D::LessonBack), ("PageDown", D::LessonContinue)],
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
                row(&[("N", D::Link)], "keys.links", Same),
                row(&[("J", D::Message)], "keys.messages", Same),
                row(&[("Enter", D::Menu)], "keys.menu", Same),
                row(&[("Escape", D::Escape)], "keys.escape", Same),
            ],
        ),
        (
            "keys.selected-node",
            &[
                row(&[("X", D::Crash)], "keys.crash", Same),
                row(&[("Z", D::Freeze)], "keys.freeze", Same),
                row(&[("T", D::TimeOut)], "keys.time-out", Same),
                row(&[("I", D::Isolate)], "keys.isolate", Same),
                row(&[("G", D::Transfer)], "keys.transfer", Unavailable),
            ],
        ),
        (
            "keys.selected-link",
            &[
                row(
                    &[("C", D::CutOne), ("Shift+C", D::CutBoth)],
                    "keys.cut",
                    Same,
                ),
                row(&[("M", D::Hold)], "keys.hold", Unavailable),
                row(&[("E", D::Deliver)], "keys.deliver", Unavailable),
                row(&[("D", D::Drop)], "keys.drop", Unavailable),
                row(&[("U", D::Duplicate)], "keys.duplicate", Unavailable),
            ],
        ),
        (
            "keys.cluster",
            &[
                row(&[("P", D::Partition)], "keys.partition", Same),
                row(&[("H", D::Heal)], "keys.heal", Same),
                row(&[("Shift+T", D::SplitVote)], "keys.split", Same),
                row(&[("W", D::Write)], "keys.write", Same),
                row(
                    &[("R", D::Read), ("Shift+R", D::ReadMode)],
                    "keys.read",
                    Same,
                ),
            ],
        ),
        (
            "keys.view",
            &[
                row(&[("A", D::Arrange)], "keys.arrange", Same),
                labeled_row(SHIFT_ARROWS, "keys.shift-arrows", "keys.push"),
                row(&[("L", D::ResetLayout)], "keys.ring", Same),
                row(&[("V", D::Panel)], "keys.panel", Same),
                row(&[("S", D::SpaceTime)], "keys.spacetime", Unavailable),
                row(&[("Y", D::CopyLink)], "keys.copy", Same),
                row(&[("F", D::Present)], "keys.present", Same),
                row(&[("?", D::Help)], "keys.help", Same),
            ],
        ),
    ]
};
