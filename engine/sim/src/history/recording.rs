//! A saved run: its setup, each branch's actions and the current position. It is stored as a JSON
//! file or as a URL-safe token in a link.
//!
//! A recording replays identically on every platform ([`History::of`](crate::History::of)). Both
//! formats are versioned, and tokens have a checksum. Anything that the build does not support,
//! such as a mutant in a build without mutants, is an error.
//!
//! | file | content |
//! |---|---|
//! | `changes` | a setup as a diff against the playground's default |
//! | `error` | why a recording cannot be opened |
//! | `text` | text encodings and Markdown fences |
//! | `v1` | the version 1 formats |

mod changes;
mod error;
pub mod text;
mod v1;

use crate::base::action::{Action, TimedAction};
use crate::base::setup::Setup;
use crate::base::token::{decode_token, encode_token};
use crate::history::run::{Claim, Run};
use crate::history::{MAX_BRANCHES, MAX_POSITION};
use changes::PackedSetup;
pub use error::RecordingError;
use raftwerk_wire::encoding::decode_text;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// Precedes the token in a URL.
pub const URL_FRAGMENT: &str = "#run=";
/// Maximum file size in bytes.
pub const MAX_FILE: usize = 4 << 20;
/// Maximum annotation length in characters.
pub const MAX_ANNOTATION_CHARS: usize = 500;
/// Maximum token length in characters.
const MAX_TOKEN: usize = 1 << 20;
const MAX_ACTIONS: u64 = 100_000;
pub(crate) const MAX_ANNOTATIONS: usize = 100;
/// The format version, which is also a token's first character. Version 2 has the same layout, with
/// state hashes in place of the fingerprints.
const VERSION: u8 = 3;

/// A saved run. `S` is its setup, possibly packed, and `A` is its action type.
///
/// Tokens depend on the order of fields and files on their names, in all types of this module.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recording<S = Setup, A = Action> {
    /// The initial configuration.
    pub setup: S,
    /// The root branch first; every other branch follows its parent.
    pub branches: Vec<RecordedBranch<A>>,
    /// The current position.
    #[serde(rename = "here")]
    pub position: SavedPosition,
    /// Set if a test tool saved the recording because a check failed. Describes that failure, which
    /// a replay of the root branch should reproduce.
    #[serde(default)]
    pub claim: Option<Claim>,
    /// The lesson in progress.
    #[serde(default)]
    pub lesson: Option<LessonProgress>,
}

/// One branch, starting at its fork.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordedBranch<A = Action> {
    /// The parent's index and the last shared event, or `None` for the root.
    pub from: Option<(usize, u64)>,
    /// The actions, in order.
    #[serde(default = "Vec::new", rename = "deeds")]
    pub actions: Vec<RecordedAction<A>>,
    /// The user's notes, in order.
    #[serde(default, rename = "remarks")]
    pub annotations: Vec<Annotation>,
    /// The last recorded position.
    #[serde(default)]
    pub end: u64,
}

impl Default for RecordedBranch {
    fn default() -> RecordedBranch {
        RecordedBranch {
            from: None,
            actions: Vec::new(),
            annotations: Vec::new(),
            end: 0,
        }
    }
}

/// An action with its position and time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordedAction<A = Action> {
    /// The action's event number, counted from 1. Zero means that the number is unknown: the action
    /// then follows all events up to its time.
    #[serde(default)]
    pub event: u64,
    /// The time in microseconds.
    pub at: u64,
    /// The action to perform.
    #[serde(rename = "what")]
    pub action: A,
}

/// A position in a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SavedPosition {
    /// The branch index.
    #[serde(default)]
    pub branch: usize,
    /// The last event played. `None` means all events up to `at`.
    #[serde(default)]
    pub event: Option<u64>,
    /// The time in microseconds.
    pub at: u64,
    /// The [fingerprint](crate::Simulation::fingerprint), or 0 if it is unknown.
    #[serde(default, rename = "hash")]
    pub fingerprint: u32,
}

impl SavedPosition {
    /// Whether a replay with this fingerprint may show what the author saw.
    #[must_use]
    pub fn allows(&self, fingerprint: u32) -> bool {
        [0, fingerprint].contains(&self.fingerprint)
    }
}

/// A user's note, which is shown when playback reaches its position.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Annotation {
    /// The event after which it is shown.
    pub event: u64,
    /// The note's text.
    pub text: String,
}

/// Progress through a lesson. The lesson itself is not stored.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LessonProgress {
    /// The lesson ID.
    pub lesson: String,
    /// The forks taken, as (branch index, name). The main path is the root branch.
    #[serde(rename = "ways")]
    pub forks: Vec<(usize, String)>,
    /// The number of captions, questions, answers and tasks (together, *notes*) that the lesson has
    /// shown on its last branch.
    pub notes: usize,
    /// Whether the lesson is finished.
    #[serde(rename = "over")]
    pub is_finished: bool,
    /// The reader's answers, as (note index, choice index).
    pub answers: Vec<(usize, usize)>,
}

impl<S> Recording<S> {
    /// Replaces the setup with another representation.
    fn with_setup<T>(self, setup: T) -> Recording<T> {
        Recording {
            setup,
            branches: self.branches,
            position: self.position,
            claim: self.claim,
            lesson: self.lesson,
        }
    }
}

impl<S: Serialize + DeserializeOwned, A: Serialize + DeserializeOwned> Recording<S, A> {
    /// A URL-safe encoding with a checksum.
    #[must_use]
    pub fn encode(&self) -> String {
        encode_token(postcard::to_vec(self).expect("a recording is serializable"))
    }

    /// Reverses [`Recording::encode`]. Call [`Recording::check_limits`] before replaying the
    /// result.
    ///
    /// # Errors
    /// The token is corrupt or has another format.
    pub fn decode(token: &str) -> Result<Self, RecordingError> {
        let bytes = decode_token(token).ok_or(RecordingError::Corrupt)?;
        postcard::from_bytes(&bytes).map_err(|_| RecordingError::Undecodable)
    }

    /// Marks the fingerprints as unknown. Formats before version 3 have hashes of private state in
    /// their place, which only the release that wrote them can compute.
    #[must_use]
    pub fn without_fingerprints(mut self) -> Self {
        self.position.fingerprint = 0;
        if let Some(claim) = &mut self.claim {
            claim.fingerprint = 0;
        }
        self
    }

    /// Checks that the branches are consistent and, taken together, within these limits.
    ///
    /// # Errors
    /// [`RecordingError::Unplayable`], with the first problem found.
    pub fn check_limits(&self, max_events: u64, max_actions: u64) -> Result<(), RecordingError> {
        let branches = &self.branches;
        let require = |holds: bool, reason: &str| match holds {
            true => Ok(()),
            false => Err(RecordingError::Unplayable(reason.to_string())),
        };
        let total = |count: fn(&RecordedBranch<A>) -> u64| {
            branches.iter().map(count).fold(0, u64::saturating_add)
        };

        let actions = total(|branch| branch.actions.len() as u64);
        require(
            (1..=MAX_BRANCHES).contains(&branches.len()) && actions <= max_actions,
            "it has too many branches or actions",
        )?;
        // A branch shares the events before its fork with its parent.
        let events = total(|branch| {
            let fork = branch.from.map_or(0, |(_, event)| event);
            branch.end.saturating_sub(fork)
        });
        require(events <= max_events, "it has too many events")?;

        // A fork must lie within its parent, and each action within its branch. `from` is (parent
        // index, last shared event); the root has none and passes as (0, 0).
        let is_in_bounds = |branch: &RecordedBranch<A>| {
            let (parent, fork) = branch.from.unwrap_or_default();
            branches.get(parent).is_none_or(|parent| fork <= parent.end)
                && branch
                    .actions
                    .iter()
                    .all(|action| action.event <= branch.end)
        };
        // The saved position must also lie within its branch. A position without an event number
        // passes, because `None` sorts below every `Some`.
        let current = branches.get(self.position.branch);
        require(
            branches.iter().all(is_in_bounds)
                && current.is_none_or(|branch| self.position.event <= Some(branch.end)),
            "a moment lies beyond its end",
        )?;

        // The root (the branch without `from`) must come first, and every other branch after its
        // parent. The saved position and a lesson's forks must name branches that exist.
        let follows_parent = |(index, branch): (usize, &RecordedBranch<A>)| match branch.from {
            None => index == 0,
            Some((parent, _)) => parent < index,
        };
        let forks = self.lesson.iter().flat_map(|lesson| &lesson.forks);
        let mut referenced = forks
            .map(|(branch, _)| *branch)
            .chain([self.position.branch]);
        require(
            branches.iter().enumerate().all(follows_parent)
                && referenced.all(|index| index < branches.len()),
            "a branch is missing",
        )?;

        let annotations = || branches.iter().flat_map(|branch| &branch.annotations);
        require(
            annotations().count() <= MAX_ANNOTATIONS
                && annotations().all(|note| note.text.chars().count() <= MAX_ANNOTATION_CHARS),
            "its remarks are too many or too long",
        )
    }
}

impl Recording {
    /// Creates a recording with no events.
    #[must_use]
    pub fn new(setup: Setup) -> Recording {
        Recording {
            setup,
            branches: vec![RecordedBranch::default()],
            position: SavedPosition::default(),
            claim: None,
            lesson: None,
        }
    }

    /// Encodes the recording as a URL-safe token.
    #[must_use]
    pub fn to_token(&self) -> String {
        let packed = self.clone().with_setup(changes::pack(&self.setup));
        format!("{VERSION}{}", packed.encode())
    }

    /// Parses a token, or a URL that contains one. Ignores the line breaks and trailing punctuation
    /// that mail clients add.
    ///
    /// # Errors
    /// The token is corrupt or unsupported, or exceeds a limit.
    pub fn from_token(text: &str) -> Result<Recording, RecordingError> {
        let token = text
            .split_once(URL_FRAGMENT)
            .map_or(text, |(_, token)| token);
        let chars = token.chars().filter(|letter| !letter.is_whitespace());
        let is_base64 =
            |character: &char| character.is_ascii_alphanumeric() || matches!(character, '-' | '_');
        let token: String = chars.take_while(is_base64).collect();
        // The first character is the format version.
        let recording = match token.chars().next() {
            _ if token.len() > MAX_TOKEN => return Err(RecordingError::TokenTooLong),
            Some('1') => v1::from_token(&token[1..])?.without_fingerprints(),
            Some('2') => Recording::unpack(&token[1..])?.without_fingerprints(),
            Some('3') => Recording::unpack(&token[1..])?,
            Some('4'..='9') => return Err(RecordingError::NewerVersion),
            _ => return Err(RecordingError::InvalidToken),
        };
        recording.validate()?;
        Ok(recording)
    }

    fn unpack(token: &str) -> Result<Recording, RecordingError> {
        let packed = Recording::<PackedSetup>::decode(token)?;
        let setup = changes::unpack(&packed.setup)?;
        Ok(packed.with_setup(setup))
    }

    /// Encodes the recording as a JSON file.
    #[must_use]
    pub fn to_file(&self) -> String {
        let file = self.clone().with_setup(changes::to_json(&self.setup));
        let mut file = serde_json::to_value(file).expect("a recording is serializable");
        file["version"] = VERSION.into();
        format!("{file:#}\n")
    }

    /// Parses a UTF-8 or UTF-16 file that contains JSON or a token.
    ///
    /// # Errors
    /// The file is malformed or unsupported, or exceeds a limit.
    pub fn from_file(bytes: &[u8]) -> Result<Recording, RecordingError> {
        if bytes.len() > MAX_FILE {
            return Err(RecordingError::FileTooLarge(bytes.len()));
        }
        let text = decode_text(bytes).map_err(|_| RecordingError::InvalidEncoding)?;
        let text = text::strip_code_fence(&text);
        if text.is_empty() {
            return Err(RecordingError::Empty);
        }
        // Decide between JSON and a link. Text that starts with a brace is JSON, even if an
        // annotation in it contains a link. Text with a later brace and no link is probably
        // malformed JSON, so it goes to the JSON parser for a useful syntax error.
        let is_json = text.starts_with('{') || (text.contains('{') && !text.contains(URL_FRAGMENT));
        if !is_json {
            return Recording::from_token(text);
        }
        let file: Value = serde_json::from_str(text).map_err(RecordingError::malformed_json)?;
        let version = file["version"].as_u64();
        if version > Some(VERSION.into()) {
            return Err(RecordingError::NewerVersion);
        }
        // Files in format version 1 have no branches.
        let mut recording = if file.get("branches").is_some() {
            let file: Recording<Value> =
                serde_json::from_str(text).map_err(RecordingError::malformed_json)?;
            let setup = changes::from_json(&file.setup)?;
            file.with_setup(setup)
        } else {
            v1::from_json(text)?
        };
        if version < Some(VERSION.into()) {
            recording = recording.without_fingerprints();
        }
        recording.validate()?;
        Ok(recording)
    }

    fn validate(&self) -> Result<(), RecordingError> {
        self.check_limits(MAX_POSITION, MAX_ACTIONS)?;
        self.setup
            .validate()
            .map_err(|errors| RecordingError::Unplayable(errors.join("; ")))
    }

    /// Flattens the branches that lead to the current position into a linear run.
    #[must_use]
    pub fn run(&self) -> Run {
        // Walk from the current branch up to the root, collecting the actions in reverse. Only the
        // events of a branch up to `last_event` lead to the current position.
        let mut branch = self.position.branch;
        let mut last_event = self.position.event.unwrap_or(u64::MAX);
        let mut actions = Vec::new();
        loop {
            let recorded_branch = &self.branches[branch];
            let recorded = recorded_branch
                .actions
                .iter()
                .rev()
                .filter(|action| action.event <= last_event);
            actions.extend(recorded.map(|action| TimedAction {
                at: action.at,
                action: action.action.clone(),
            }));
            let Some((parent, fork_event)) = recorded_branch.from else {
                break;
            };
            // Take the minimum, because the position may lie before the fork. For example, at event
            // 30 of a branch that forks at event 50, only the parent's first 30 events count.
            branch = parent;
            last_event = last_event.min(fork_event);
        }
        actions.reverse();
        Run {
            setup: self.setup.clone(),
            actions,
            until: self.position.at,
            claim: self.claim.clone(),
        }
    }
}

impl From<Run> for Recording {
    /// The recording is positioned at the end of the run.
    fn from(run: Run) -> Recording {
        let action = |timed: TimedAction| RecordedAction {
            // A run has no event numbers. Zero means that the action is placed by its time.
            event: 0,
            at: timed.at,
            action: timed.action,
        };
        let root = RecordedBranch {
            actions: run.actions.into_iter().map(action).collect(),
            ..RecordedBranch::default()
        };
        let position = SavedPosition {
            at: run.until,
            ..SavedPosition::default()
        };
        Recording {
            branches: vec![root],
            position,
            claim: run.claim,
            ..Recording::new(run.setup)
        }
    }
}

/// The error message for an oversized file.
#[must_use]
pub fn too_large_message(bytes: usize) -> String {
    let size_mib = bytes.div_ceil(1 << 20);
    let limit_mib = MAX_FILE >> 20;
    format!(
        "This file is too large for a run: it has {size_mib} MiB, and {limit_mib} are accepted."
    )
}

#[cfg(test)]
mod tests;
