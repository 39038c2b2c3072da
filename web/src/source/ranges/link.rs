//! `#ranges=` links and saved files: a [`Recording`] of the cluster with ranges.

use super::link_v1;
use super::requests::client_request;
use super::script::{Lesson, lesson_named};
use super::simulation::MAX_TICKS;
use super::start::Preset;
use super::state::{State, client_write};
use crate::base::text::{UserError, t};
use crate::source::ranges::changes::{merge, split, split_main};
use raftwerk_sim::ranges::Event;
use raftwerk_sim::{
    Action as SimAction, History, MAX_FILE, Op, Recording, RecordingError, decode_token,
    strip_code_fence,
};
use raftwerk_wire::client::ReadMode;
use raftwerk_wire::encoding::decode_text;
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::ranges::RangeChange;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// Precedes the encoded run in a URL.
pub const URL_FRAGMENT: &str = "#ranges=";
/// Limits for a whole run, including the branches that start when the user rewinds and acts again.
/// They bound the length of a link and the time to open it.
pub const MAX_ACTIONS: u64 = 200;
pub const MAX_RECORDED_TICKS: u64 = 3 * MAX_TICKS;
/// The format version, which is the first character of a run's token in a URL. Version 1 had no
/// such prefix, but its tokens all begin with `M`, so the two cannot be confused. Version 2
/// has state hashes in place of the fingerprints.
const VERSION: char = '3';
const FILE_VERSION: u64 = 3;
/// Separates the fields of an action. The UI accepts no control characters.
const FIELD_SEPARATOR: &str = "\t";

/// The stored form of [`Link::initial_lesson`] and [`Link::in_lesson`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Origin {
    /// The ID of the lesson that the run began with, or else that of its [`Preset`].
    pub lesson: String,
    /// Whether the reader still follows that lesson.
    pub guided: bool,
}

/// A run of the Ranges view, as stored in a URL or a file.
#[derive(Clone, Debug, PartialEq)]
pub struct Link {
    /// The lesson that the run began with.
    pub initial_lesson: Option<&'static Lesson>,
    /// Whether the reader still follows that lesson.
    pub in_lesson: bool,
    /// How the run began, unless it has a lesson.
    pub preset: Preset,
    /// The recorded run, or `None` for a link to an initial state.
    pub run: Option<Recording<Origin, Operation>>,
    /// Whether the run was converted from a version 1 link.
    is_from_version_1: bool,
}

impl Link {
    /// A link to the start of a run without a lesson.
    #[must_use]
    pub fn free_play() -> Link {
        Link::start("")
    }

    /// A link to the start of a lesson, or of a run without a lesson if the name is unknown.
    #[must_use]
    pub fn start(lesson: &str) -> Link {
        let initial_lesson = lesson_named(lesson);
        Link {
            initial_lesson,
            in_lesson: initial_lesson.is_some(),
            preset: Preset::default(),
            run: None,
            is_from_version_1: false,
        }
    }

    /// A link to the current position of a run.
    #[must_use]
    pub fn to(history: &History<State>, in_lesson: bool) -> Link {
        let lesson = match history.world().lesson {
            Some(lesson) => lesson.id,
            None => history.world().preset.id(),
        };
        let run = Some(history.recording_with(Origin {
            lesson: lesson.to_string(),
            guided: in_lesson,
        }));
        Link {
            in_lesson,
            run,
            preset: Preset::named(lesson).unwrap_or_default(),
            ..Link::start(lesson)
        }
    }

    /// The state in which the run began.
    #[must_use]
    pub fn initial_state(&self) -> State {
        State::new(self.initial_lesson, self.preset)
    }

    /// The ID of the active lesson, or an empty string.
    #[must_use]
    pub fn lesson(&self) -> &'static str {
        self.initial_lesson
            .filter(|_| self.in_lesson)
            .map_or("", |lesson| lesson.id)
    }

    /// Encodes the run as a URL-safe token.
    #[must_use]
    pub fn to_token(&self) -> Option<String> {
        Some(format!("{VERSION}{}", self.run.as_ref()?.encode()))
    }

    /// Decodes a token, ignoring any punctuation that a mail client appended.
    ///
    /// # Errors
    /// The token is corrupt, exceeds the limits, or comes from a newer version.
    pub fn from_token(token: &str) -> Result<Link, UserError> {
        let is_punctuation = |ch: char| !ch.is_ascii_alphanumeric() && ch != '-' && ch != '_';
        let token = token.split(is_punctuation).next().unwrap_or_default();
        let unsupported = || UserError::new(t!("ranges.unsupported-run"));
        let decode_run = || Recording::decode(&token[1..]).map_err(UserError::new);
        let run = match token.chars().next() {
            Some(VERSION) => decode_run()?,
            Some('2') => decode_run()?.without_fingerprints(),
            // A newer release wrote this token.
            Some('4'..='9') => return Err(unsupported()),
            // Version 1 has no prefix.
            _ => {
                let bytes =
                    decode_token(token).ok_or_else(|| UserError::new(RecordingError::Corrupt))?;
                link_v1::convert(&String::from_utf8_lossy(&bytes)).ok_or_else(unsupported)?
            }
        };
        let is_from_version_1 = !token.starts_with(['2', VERSION]);
        Link::validated(run, is_from_version_1)
    }

    #[must_use]
    pub fn to_file(&self) -> String {
        format!(
            "{:#}\n",
            json!({"version": FILE_VERSION, "ranges": self.run})
        )
    }

    /// Reads a saved run, or a text file that contains a link. Returns `None` for any other file.
    #[must_use]
    pub fn from_file(bytes: &[u8]) -> Option<Result<Link, UserError>> {
        if bytes.len() > MAX_FILE {
            return None;
        }
        let text = decode_text(bytes).ok()?;
        let text = strip_code_fence(&text);
        if !text.starts_with('{') {
            // The text is not JSON, so look for a link. A mail client may have wrapped it over
            // lines.
            let (_, wrapped) = text.split_once(URL_FRAGMENT)?;
            return Some(Link::from_token(&String::from_iter(
                wrapped.split_whitespace(),
            )));
        }
        let file: Value = serde_json::from_str(text).ok()?;
        Some(match Recording::deserialize(file.get("ranges")?) {
            _ if file["version"].as_u64() > Some(FILE_VERSION) => {
                Err(UserError::new(t!("ranges.unsupported-run")))
            }
            Ok(mut run) => {
                if file["version"].as_u64() < Some(FILE_VERSION) {
                    run = run.without_fingerprints();
                }
                let is_from_version_1 = false;
                Link::validated(run, is_from_version_1)
            }
            Err(err) => Err(UserError::new(t!("ranges.malformed-file", why = err))),
        })
    }

    /// Checks a decoded run against the limits.
    fn validated(
        run: Recording<Origin, Operation>,
        is_from_version_1: bool,
    ) -> Result<Link, UserError> {
        run.check_limits(MAX_RECORDED_TICKS, MAX_ACTIONS)
            .map_err(UserError::new)?;
        // `check_limits` limits event numbers, which are ticks here, but not times. An event number
        // that is missing or 0 means that only the time places the position or the action. That
        // time could be arbitrarily late, so reject such a run.
        let mut actions = run.branches.iter().flat_map(|branch| &branch.actions);
        if run.position.event.is_none() || actions.any(|action| action.event == 0) {
            return Err(UserError::new(t!("ranges.unnumbered-event")));
        }
        let Origin { lesson, guided } = &run.setup;
        let initial_lesson = lesson_named(lesson);
        if initial_lesson.is_none() && Preset::named(lesson).is_none() {
            return Err(UserError::new(t!("ranges.unknown-lesson", lesson)));
        }
        Ok(Link {
            initial_lesson,
            in_lesson: *guided && initial_lesson.is_some(),
            preset: Preset::named(lesson).unwrap_or_default(),
            run: Some(run),
            is_from_version_1,
        })
    }

    /// A warning if the opened run, which has this fingerprint, may differ from what the link's
    /// author saw.
    #[must_use]
    pub fn warning(&self, fingerprint: u32) -> Option<&'static str> {
        if self.is_from_version_1 {
            return Some(t!("ranges.migrated-link"));
        }
        let position = self.run.as_ref()?.position;
        (!position.allows(fingerprint)).then(|| t!("app.replay-differs"))
    }
}

/// An action that the UI offers. Its text encoding keeps links valid when [`Event`] changes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Operation(pub Event);

impl From<Operation> for String {
    fn from(operation: Operation) -> String {
        encode_action(&operation.0)
    }
}

impl TryFrom<String> for Operation {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Operation, Self::Error> {
        decode_action(&text).map(Operation).ok_or("unknown action")
    }
}

pub fn number(text: &str) -> Option<u64> {
    text.parse().ok()
}

/// Encodes an action as a letter and its tab-separated arguments. Released links contain these
/// letters, so they must not change.
fn encode_action(event: &Event) -> String {
    let (letter, nodes) = match event {
        Event::Change(RangeChange::Add { name, from, to }) => {
            return format!("a\t{name}\t{from}\t{to}");
        }
        Event::Change(RangeChange::Split { name, at, to, new }) => {
            let at = at.as_deref().unwrap_or_default();
            // `p` splits the range `name`. `k` splits the main group, the only kind of split that
            // has an end key.
            return match to {
                Some(to) => format!("k\t{new}\t{at}\t{to}"),
                None => format!("p\t{name}\t{at}\t{new}"),
            };
        }
        Event::Change(RangeChange::Merge { name, into }) => return format!("m\t{name}\t{into}"),
        Event::Change(RangeChange::Remove { name }) => return format!("r\t{name}"),
        Event::Write { key, .. } => return format!("w\t{key}"),
        Event::Machine(SimAction::Request { op, .. }) => {
            return match op {
                Op::Put { key, value } => format!("v\t{key}\t{value}"),
                _ => format!("g\t{}", op.key()),
            };
        }
        // The arguments of the remaining actions are node IDs.
        Event::Change(RangeChange::Abort {}) => ('b', Vec::new()),
        Event::Change(RangeChange::Drain { node }) => ('d', vec![*node]),
        Event::Change(RangeChange::Undrain { node }) => ('u', vec![*node]),
        Event::Join => ('j', Vec::new()),
        Event::Stop(node) => ('l', vec![*node]),
        Event::Crash(node) => ('x', vec![*node]),
        Event::Freeze(node) => ('z', vec![*node]),
        Event::Start(node) => ('s', vec![*node]),
        Event::CutOff(nodes) => ('i', nodes.clone()),
        _ => unreachable!("the UI has no control for this event"),
    };
    let append = |text: String, node: &NodeId| format!("{text}\t{node}");
    nodes.iter().fold(letter.to_string(), append)
}

/// Decodes the output of `encode_action`.
pub fn decode_action(text: &str) -> Option<Event> {
    let fields: Vec<&str> = text.split(FIELD_SEPARATOR).collect();
    let node = || number(fields.get(1)?);
    Some(match fields[..] {
        ["a", name, from, to] => Event::add(name, from, to),
        ["k", new, from, to] => split_main(new, from, to),
        ["p", name, at, new] => split(name, Some(at).filter(|at| !at.is_empty()), new),
        ["m", name, into] => merge(name, into),
        ["r", name] => Event::Change(RangeChange::Remove { name: name.into() }),
        ["b"] => Event::Change(RangeChange::Abort {}),
        ["w", key] => client_write(key),
        ["v", key, value] => client_request(Op::Put {
            key: key.into(),
            value: value.into(),
        }),
        ["g", key] => client_request(Op::Get {
            key: key.into(),
            mode: ReadMode::default(),
        }),
        ["d", _] => Event::Change(RangeChange::Drain {
            node: NodeId(node()?),
        }),
        ["u", _] => Event::Change(RangeChange::Undrain {
            node: NodeId(node()?),
        }),
        ["j"] => Event::Join,
        ["l", _] => Event::Stop(NodeId(node()?)),
        ["x", _] => Event::Crash(NodeId(node()?)),
        ["z", _] => Event::Freeze(NodeId(node()?)),
        ["s", _] => Event::Start(NodeId(node()?)),
        ["i", ref nodes @ ..] => Event::CutOff(
            nodes
                .iter()
                .filter_map(|node| number(node))
                .map(NodeId)
                .collect(),
        ),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_sim::encode_token;

    #[test]
    fn truncated_or_invalid_link_is_rejected() {
        let history = History::starting_at(Link::start("scaling").initial_state());
        let in_lesson = true;
        let mut link = Link::to(&history, in_lesson);
        let token = link.to_token().unwrap();
        // Trailing punctuation is ignored, but every truncation is detected.
        assert!(Link::from_token(&format!("{token}).")).unwrap().in_lesson);
        for length in 0..token.len() {
            assert!(
                Link::from_token(&token[..length])
                    .unwrap_err()
                    .to_string()
                    .contains("damaged")
            );
        }
        link.run.as_mut().unwrap().branches[0].end = MAX_RECORDED_TICKS + 1;
        assert!(
            Link::from_token(&link.to_token().unwrap())
                .unwrap_err()
                .to_string()
                .contains("too many events")
        );
        // Invalid version 1 links. The header is: version, lesson, guided flag, position, end and
        // hash. Each further line is a tick and an action, where `j` adds a node.
        for text in [
            // The version is not 1.
            "2\t\t0\t0\t0\t0",
            // The lesson is unknown.
            "1\tother\t1\t0\t0\t0",
            // The run is too long.
            "1\t\t0\t0\t99999999\t0",
            // The action is unknown.
            "1\t\t0\t0\t9\t0\n0\tq",
            // The action is not before the end.
            "1\t\t0\t0\t9\t0\n9\tj",
            // Two actions have the same tick.
            "1\t\t0\t0\t9\t0\n5\tj\n5\tj",
        ] {
            assert!(
                Link::from_token(&encode_token(text.into())).is_err(),
                "{text}"
            );
        }
    }
}
