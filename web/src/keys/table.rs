//! The table of keyboard shortcuts.

use super::{Does, Live, Row};

const fn row(keys: &'static [(&'static str, Does)], what: &'static str, live: Live) -> Row {
    Row {
        keys,
        printed: "",
        what,
        live,
    }
}

/// A row whose keys share one label.
const fn labeled_row(
    keys: &'static [(&'static str, Does)],
    printed: &'static str,
    what: &'static str,
) -> Row {
    Row {
        keys,
        printed,
        what,
        live: Live::Same,
    }
}

const DIGITS: &[(&str, Does)] = &[
    ("1", Does::Node),
    ("2", Does::Node),
    ("3", Does::Node),
    ("4", Does::Node),
    ("5", Does::Node),
    ("6", Does::Node),
    ("7", Does::Node),
    ("8", Does::Node),
    ("9", Does::Node),
];
const ARROWS: &[(&str, Does)] = &[
    ("ArrowLeft", Does::Neighbour),
    ("ArrowRight", Does::Neighbour),
    ("ArrowUp", Does::Neighbour),
    ("ArrowDown", Does::Neighbour),
];
const SHIFT_ARROWS: &[(&str, Does)] = &[
    ("Shift+ArrowLeft", Does::Push),
    ("Shift+ArrowRight", Does::Push),
    ("Shift+ArrowUp", Does::Push),
    ("Shift+ArrowDown", Does::Push),
];

/// All shortcuts, grouped by the catalog key of their heading.
pub const KEYS: &[(&str, &[Row])] = {
    use Does as D;
    use Live::{As, Not, Same};
    &[
        (
            "keys.time",
            &[
                row(
                    &[("Space", D::TogglePlay), ("K", D::TogglePlay)],
                    "keys.play",
                    As("pause the view, or follow the cluster"),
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
                    As("back, forward one second"),
                ),
                row(
                    &[("Home", D::Start), ("End", D::End)],
                    "keys.ends",
                    As("to the oldest moment, to now"),
                ),
                row(&[("-", D::Slower), ("=", D::Faster)], "keys.speed", Not),
                row(
                    &[("PageUp", D::LessonBack), ("PageDown", D::LessonOn)],
                    "keys.lesson",
                    Not,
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
                row(&[("G", D::Transfer)], "keys.transfer", Not),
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
                row(&[("M", D::Hold)], "keys.hold", Not),
                row(&[("E", D::Deliver)], "keys.deliver", Not),
                row(&[("D", D::Drop)], "keys.drop", Not),
                row(&[("U", D::Duplicate)], "keys.duplicate", Not),
            ],
        ),
        (
            "keys.cluster",
            &[
                row(&[("P", D::Partition)], "keys.partition", Same),
                row(&[("H", D::Heal)], "keys.heal", Same),
                row(&[("Shift+T", D::Split)], "keys.split", Same),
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
                row(&[("L", D::Ring)], "keys.ring", Same),
                row(&[("V", D::Panel)], "keys.panel", Same),
                row(&[("S", D::SpaceTime)], "keys.spacetime", Not),
                row(&[("Y", D::CopyLink)], "keys.copy", Same),
                row(&[("F", D::Present)], "keys.present", Same),
                row(&[("?", D::Help)], "keys.help", Same),
            ],
        ),
    ]
};
