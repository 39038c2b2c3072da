//! User actions, shared by buttons, keyboard shortcuts, menus and panels.
//!
//! Components never modify state. They emit an [`Action`], which the app applies to the simulator or
//! to the live cluster.

use crate::base::text::t;
use crate::model::page::DisplayMode;
use raftwerk_core::Switches;
use raftwerk_sim::{Action as SimAction, Op};

/// The faults that a cluster supports.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FaultSupport {
    /// A production cluster, a recording or a single range.
    None,
    /// Nodes started with `--enable-chaos`. Without a supervisor, they cannot be frozen, and restart
    /// by themselves after a crash.
    Unsupervised,
    /// The simulator, or `raftwerk play`.
    #[default]
    All,
}

impl FaultSupport {
    /// Why the action cannot work on this cluster, if it cannot.
    #[must_use]
    pub fn rejects(self, action: &Action) -> Option<&'static str> {
        use SimAction::{Freeze, Request, Restart, Thaw, Transfer};
        match (self, action) {
            (_, Action::Intervene(Request { .. } | Transfer { .. })) => None,
            (FaultSupport::None, Action::Intervene(_) | Action::PickPartitionSide(Some(_))) => {
                Some(t!("effect.needs_chaos"))
            }
            (FaultSupport::Unsupervised, Action::Intervene(Restart(_) | Freeze(_) | Thaw(_))) => {
                Some(t!("effect.needs_play"))
            }
            _ => None,
        }
    }
}

/// Which cluster the user has chosen in the top bar. Use this only for navigation. To find out what
/// the cluster supports, use [`crate::model::cluster::Capabilities`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// The simulator in this page.
    Playground,
    /// Real processes.
    Live,
}

/// A tab of the live cluster's console.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LivePage {
    /// The node diagram, the logs and the narration.
    Cluster,
    /// Keys and values.
    Data,
    /// Health, charts and tables.
    Metrics,
    /// The ranges and their replicas.
    Ranges,
}

/// What a user does with replays.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplayAction {
    /// Replays the election that was won at this position on the timeline.
    Election(u64),
    /// Replays the committed write at this log index.
    Write(u64),
    /// Replays the user's request that ended at this position on the timeline.
    Request(u64),
    /// Shows the last replay again.
    Repeat,
    /// Opens the recorded failover that comes with the web UI.
    Example,
    Close,
    Save(Contents),
    /// Whether the user's requests and faults are replayed automatically.
    Automatic(bool),
}

/// The object that the inspector shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum Selection {
    #[default]
    Nothing,
    Node(u64),
    /// One direction of a link, as (from, to).
    Link(u64, u64),
    /// A message in flight, by ID.
    Message(u64),
    Client(u64),
    /// An entry in the log of a node.
    Entry {
        /// The node that holds the entry.
        node: u64,
        /// The log index.
        index: u64,
    },
}

/// The color scheme.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum Theme {
    /// Follows the operating system's setting.
    #[default]
    System,
    Light,
    Dark,
}

/// A command that controls the current lesson.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LessonCommand {
    /// Starts the lesson with this ID.
    Start(String),
    /// Answers the current question, by option index.
    ChooseAnswer(usize),
    /// Switches to the named alternative path.
    TakeFork(String),
    /// Continues, and performs the current task for the user if there is one.
    Continue,
    /// Fast-forwards to the next text.
    Skip,
    /// Goes back to the previous text.
    Previous,
    /// Returns to the lesson's branch of the history.
    Return,
    /// Ends the lesson but keeps its run.
    Leave,
}

/// A command that controls "Be a node".
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DecisionCommand {
    /// Opens the round or question of this name. An empty name opens the first unfinished round.
    Start(String),
    /// Answers the question, by choice index.
    Answer(usize),
    /// Takes the answer back.
    Again,
    /// Replaces the question with another about the same rule.
    Similar,
    /// Goes to the next question, or to the summary of the round.
    Next,
}

/// A request from the user, which the app executes.
#[derive(Clone, Debug, PartialEq)]
pub enum Action {
    /// Switches between the playground and the live cluster.
    Mode(Mode),
    /// Navigates to a page from the top bar.
    OpenPage(crate::model::page::Page),
    /// Opens the paused run that illustrates an answer.
    ShowAnswer(&'static crate::model::answers::Answer),
    /// Sets the UI language by its code.
    Language(&'static str),
    TogglePlay,
    /// Plays (true) or pauses.
    Play(bool),
    /// Plays a simulation, unless the user has paused it or is stepping through it.
    Resume,
    /// Steps back one event.
    Back,
    /// Steps forward one event.
    Forward,
    /// Seeks to the previous narrated event.
    PreviousNotableEvent,
    /// Seeks to the next narrated event.
    NextNotableEvent,
    /// Seeks to an event number.
    Seek(u64),
    /// Seeks to a time in microseconds.
    SeekTime(u64),
    /// Seeks to the start of the run.
    Start,
    /// Seeks to the latest event.
    End,
    /// Steps back by a fixed time, such as 10 ms in the playground.
    BackTime,
    /// Steps forward by the same fixed time.
    ForwardTime,
    /// Sets the playback speed level. Level 0 is the default, 1/40 of real time.
    Speed(i32),
    /// Sets whether idle periods are fast-forwarded.
    SkipIdle(bool),
    Select(Selection),
    /// Injects a fault or sends a client request.
    Intervene(SimAction),
    /// Starts a new simulation.
    NewRun {
        /// The number of nodes.
        nodes: u64,
        /// The seed of all randomness in the run.
        seed: u64,
        /// The number of clients.
        clients: u64,
    },
    Lesson(LessonCommand),
    Decision(DecisionCommand),
    /// Replays the current run with every Raft rule enabled.
    ReplayWithAllRules,
    /// Restarts the run with different optional rules.
    SetRules(Switches),
    /// Restarts the run with disks that acknowledge fsync before the data is durable (true), or normal disks.
    SetVolatileSyncs(bool),
    /// Restarts the run with an autopilot that maintains this many voters, or without one.
    SetAutopilot(Option<u64>),
    /// Unlocks (true) or locks changes to the live cluster.
    Unlock(bool),
    /// Unlocks changes, and performs those that are waiting for confirmation.
    Confirm,
    /// Controls slow-motion replays of real nodes.
    Replay(ReplayAction),
    /// Starts the console's test load.
    StartLoad,
    /// Opens the inspector.
    Inspect,
    /// Moves a node on the stage.
    MoveNode {
        /// The node's ID.
        node: u64,
        /// The new position, as fractions of the stage's width and height.
        at: (f64, f64),
    },
    /// Puts every node back on the ring.
    ResetLayout,
    /// Starts a new run with the current settings, at its first leader.
    Restart,
    Theme(Theme),
    /// Enables or disables single-character keyboard shortcuts.
    SetCharacterKeys(bool),
    /// Opens or closes the space-time diagram.
    SpaceTime,
    /// Opens (true) or closes the Ranges view.
    Ranges(bool),
    /// Goes to a page of Live.
    LivePage(LivePage),
    /// Shows a prefix or a key on the Data tab.
    Browse(crate::model::page::DataLocation),
    /// Sets the Data tab's search text.
    SearchKeys(String),
    /// Applies an event to the sharded cluster.
    ChangeRanges(raftwerk_sim::ranges::Event),
    /// Restarts the simulated sharded cluster.
    NewCluster,
    /// Shows the logs of the Raft group of this name in the Ranges view.
    SelectGroup(String),
    /// Puts the Raft group of this name on the stage.
    ShowGroup(String),
    /// Switches between the normal, presentation and embedded layouts.
    SetDisplayMode(DisplayMode),
    /// Exports the current view.
    Export(Export),
    /// Opens (true) or closes the list of keyboard shortcuts.
    ShowHelp(bool),
    /// Chooses the nodes on one side of a partition, in ascending order. `None` stops choosing.
    PickPartitionSide(Option<Vec<u64>>),
    /// Closes the topmost overlay, or clears the selection if none is open.
    Escape,
    /// Opens (true) or closes the Share popover.
    Share(bool),
    /// Copies a link to the current view to the clipboard.
    CopyLink,
    /// Attaches a note to the current event. An empty string removes the note.
    Annotate(String),
    /// Saves the run as a file.
    SaveRun,
    /// Shows a short notification.
    Toast(String),
    /// Switches to a branch of the history.
    Branch(usize),
}

impl Action {
    /// Whether the action modifies the cluster. On a real one, the user must unlock such actions.
    #[must_use]
    pub fn changes_cluster(&self) -> bool {
        match self {
            Action::Intervene(SimAction::Request { op, .. }) => !matches!(op, Op::Get { .. }),
            _ => matches!(
                self,
                Action::Intervene(_) | Action::ChangeRanges(_) | Action::StartLoad
            ),
        }
    }
}

/// An export format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Export {
    /// The stage and logs as SVG.
    Svg,
    /// The stage and logs as PNG.
    Png,
    /// The browser's print dialog.
    Print,
    /// The events as sentences.
    Text,
    /// The events as JSON.
    Json,
    /// The events for ShiViz, which draws them as a space-time diagram.
    ShiViz,
    /// An `<iframe>` snippet that embeds the run.
    Embed,
}

/// Whether a file includes the cluster's data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Contents {
    /// No keys, values, ranges, users or roles.
    Redacted,
    WithData,
}
