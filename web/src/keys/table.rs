//! The table of keys.

use super::{Does, Live, Row};

const fn row(keys: &'static [(&'static str, Does)], what: &'static str, live: Live) -> Row {
    Row {
        keys,
        printed: "",
        what,
        live,
    }
}

const fn many(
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

/// Every key, under headings.
pub const KEYS: &[(&str, &[Row])] = {
    use Does as D;
    use Live::{As, Not, Same};
    &[
        (
            "Time",
            &[
                row(
                    &[("Space", D::TogglePlay), ("K", D::TogglePlay)],
                    "play or pause",
                    As("pause the view, or follow the cluster"),
                ),
                row(
                    &[(",", D::Back), (".", D::Forward)],
                    "back, forward one event",
                    Same,
                ),
                row(
                    &[("[", D::PreviousLandmark), ("]", D::NextLandmark)],
                    "previous, next interesting event",
                    Same,
                ),
                row(
                    &[("Shift+,", D::BackTime), ("Shift+.", D::ForwardTime)],
                    "back, forward 10 ms",
                    As("back, forward one second"),
                ),
                row(
                    &[("Home", D::Start), ("End", D::End)],
                    "to the start, to the end",
                    As("to the oldest moment, to now"),
                ),
                row(&[("-", D::Slower), ("=", D::Faster)], "slower, faster", Not),
                row(
                    &[("PageUp", D::LessonBack), ("PageDown", D::LessonOn)],
                    "in a lesson: previous text, continue",
                    Not,
                ),
            ],
        ),
        (
            "Selection",
            &[
                many(DIGITS, "1 to 9", "select a node"),
                many(ARROWS, "Arrows", "next node on the ring, or next message"),
                row(&[("N", D::Link)], "select the node's links in turn", Same),
                row(&[("J", D::Message)], "select messages in turn", Same),
                row(&[("Enter", D::Menu)], "actions for the selection", Same),
                row(
                    &[("Escape", D::Escape)],
                    "close, or clear the selection",
                    Same,
                ),
            ],
        ),
        (
            "Selected node",
            &[
                row(&[("X", D::Crash)], "crash or restart it", Same),
                row(&[("Z", D::Freeze)], "freeze or thaw it", Same),
                row(&[("T", D::TimeOut)], "trigger its election timeout", Same),
                row(&[("I", D::Isolate)], "isolate or reconnect it", Same),
                row(&[("G", D::Transfer)], "transfer leadership to it", Not),
            ],
        ),
        (
            "Selected link or message",
            &[
                row(
                    &[("C", D::CutOne), ("Shift+C", D::CutBoth)],
                    "cut or restore the link one way, both ways",
                    Same,
                ),
                row(
                    &[("M", D::Hold)],
                    "hold or release the message, or the whole link",
                    Not,
                ),
                row(&[("E", D::Deliver)], "deliver the message now", Not),
                row(&[("D", D::Drop)], "drop the message", Not),
                row(&[("U", D::Duplicate)], "duplicate the message", Not),
            ],
        ),
        (
            "Whole cluster",
            &[
                row(
                    &[("P", D::Partition)],
                    "partition: choose nodes by number, then Enter",
                    Same,
                ),
                row(&[("H", D::Heal)], "heal every link", Same),
                row(
                    &[("Shift+T", D::Split)],
                    "start the next two elections at once",
                    Same,
                ),
                row(&[("W", D::Write)], "write as a client", Same),
                row(
                    &[("R", D::Read), ("Shift+R", D::ReadMode)],
                    "read as a client, choose read mode",
                    Same,
                ),
            ],
        ),
        (
            "Page",
            &[
                row(&[("A", D::Arrange)], "move nodes with the pointer", Same),
                many(
                    SHIFT_ARROWS,
                    "Shift Arrows",
                    "move the node; or drag it with Alt",
                ),
                row(&[("L", D::Ring)], "put all nodes back on the ring", Same),
                row(&[("V", D::Panel)], "next panel", Same),
                row(&[("S", D::SpaceTime)], "space-time diagram", Not),
                row(&[("Y", D::CopyLink)], "copy a link to this moment", Same),
                row(
                    &[("F", D::Present)],
                    "present: stage and logs, large; a remote's Page up, Page down and . work",
                    Same,
                ),
                row(&[("?", D::Help)], "this list", Same),
            ],
        ),
    ]
};
