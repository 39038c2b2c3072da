//! What a person can ask for: the one vocabulary of buttons, keys, menus and panels.
//!
//! Components never change anything themselves; they emit an [`Action`], and the app alone
//! carries it out, on the playground's history or on the live cluster.

use crate::app::display_mode::DisplayMode;
use crate::export::Export;
use crate::live::replay::file::Contents;
use raftwerk_core::Switches;
use raftwerk_sim::{Action as SimAction, Op};

/// The faults that a cluster supports.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FaultSupport {
    /// A production cluster, a recording or a single range.
    None,
    /// Nodes started with `--enable-chaos`. Without a supervisor, nothing controls their processes.
    Network,
    /// The simulator, or `raftwerk play`.
    #[default]
    All,
}

impl FaultSupport {
    /// Why the action cannot work on this cluster, if it cannot.
    #[must_use]
    pub fn rejects(self, action: &Action) -> Option<&'static str> {
        use SimAction::{Crash, Freeze, Restart, Thaw};
        match (self, action) {
            (FaultSupport::None, Action::Intervene(_) | Action::PickPartitionSide(Some(_))) => {
                Some(
                    "Test requests and faults require --enable-chaos and the main range. To edit keys, use Data.",
                )
            }
            (
                FaultSupport::Network,
                Action::Intervene(Crash(_) | Restart(_) | Freeze(_) | Thaw(_)),
            ) => Some("Only raftwerk play can stop and start node processes."),
            _ => None,
        }
    }
}

/// A navigation target. Behavior depends on [`crate::app::cluster::Capabilities`] instead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// The simulator in this page.
    Playground,
    /// Real processes.
    Live,
}

/// A page of Live.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LivePage {
    /// The stage, the logs and the feed.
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
    /// Replay the election that was won at this position.
    Election(u64),
    /// Show the last replay again.
    Repeat,
    /// Open the recorded failover that comes with the web UI.
    Example,
    Close,
    Save(Contents),
    /// Whether the user's requests and faults are replayed automatically.
    Automatic(bool),
}

/// What the inspector is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum Selection {
    /// Nothing in particular.
    #[default]
    Nothing,
    /// A node.
    Node(u64),
    /// One direction of a link, as (from, to).
    Link(u64, u64),
    /// A message on the way, by flight id.
    Message(u64),
    /// A client.
    Client(u64),
    /// An entry in the log of a node.
    Entry {
        /// Whose log.
        node: u64,
        /// Position.
        index: u64,
    },
}

/// Light or dark.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum Theme {
    /// As the system says.
    #[default]
    System,
    /// Light.
    Light,
    /// Dark.
    Dark,
}

/// What a reader does with lessons.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LessonCommand {
    /// Begin one, by its name.
    Start(String),
    /// Choose an answer.
    ChooseAnswer(usize),
    /// Take another way, by its name.
    TakeFork(String),
    /// Go on; what it asks for is done.
    Continue,
    /// Play fast up to the next text.
    Skip,
    /// Back to the previous text.
    Previous,
    /// Back to its branch.
    Return,
    /// Leave it; the run stays.
    Leave,
}

/// Something a person asks for.
#[derive(Clone, Debug, PartialEq)]
pub enum Action {
    /// Playground or live.
    Mode(Mode),
    /// Another page of the top bar.
    OpenPage(crate::app::page::Page),
    /// Another language, by its code.
    Language(&'static str),
    /// Play or pause.
    TogglePlay,
    /// Play (true) or pause.
    Play(bool),
    /// Back one event.
    Back,
    /// Forward one event.
    Forward,
    /// To the previous narrated event.
    PreviousLandmark,
    /// To the next narrated event.
    NextLandmark,
    /// To an event number.
    Seek(u64),
    /// To a moment, microseconds.
    SeekTime(u64),
    /// To the start.
    Start,
    /// To the end of what has happened so far.
    End,
    /// Back 10 ms of simulated time.
    BackTime,
    /// Forward 10 ms of simulated time.
    ForwardTime,
    /// Speed by notch; 0 is the default of 1:40.
    Speed(i32),
    /// Whether quiet time runs faster.
    SkipIdle(bool),
    /// Look at something.
    Select(Selection),
    /// Intervene in the cluster.
    Intervene(SimAction),
    /// Begin a new run.
    NewRun {
        /// How many nodes.
        nodes: u64,
        /// Seed of every random number in it.
        seed: u64,
        /// How many clients.
        clients: u64,
    },
    /// Something about lessons.
    Lesson(LessonCommand),
    /// Play the run shown again, with every rule in force.
    ReplayWithAllRules,
    /// Begin the run again with other optional rules.
    SetRules(Switches),
    /// Begin the run again with disks that lie about sync (true) or honest ones.
    SetVolatileSyncs(bool),
    /// Begin the run again with leaders that keep so many voters by themselves, or do not.
    SetAutopilot(Option<u64>),
    /// Unlock (true) or lock changes to the live cluster.
    Unlock(bool),
    /// Unlock changes, and perform those that are waiting for confirmation.
    Confirm,
    /// Control slow-motion replays of real nodes.
    Replay(ReplayAction),
    /// Start the console's test load.
    StartLoad,
    /// Open the inspector.
    Inspect,
    /// Put a node elsewhere on the stage: as parts of its width and height.
    MoveNode {
        /// Which.
        node: u64,
        /// Where to.
        at: (f64, f64),
    },
    /// Put every node back on the ring.
    ResetLayout,
    /// Drag nodes to other places (true) or draw with the pointer.
    MoveTool(bool),
    /// Light or dark.
    Theme(Theme),
    /// Whether single letters are keys.
    SetCharacterKeys(bool),
    /// Open or close the space-time diagram.
    SpaceTime,
    /// Open or close the screen of ranges.
    Ranges(bool),
    /// Go to a page of Live.
    LivePage(LivePage),
    /// Show a folder or a key on the page Data.
    Browse(crate::live::data::DataLocation),
    /// Do something to the cluster with ranges.
    ChangeRanges(raftwerk_sim::ranges::Event),
    /// Begin the simulated one again.
    NewCluster,
    /// Put the Raft group of this name on the stage.
    ShowGroup(String),
    /// Draw for a room, or end that.
    SetDisplayMode(DisplayMode),
    /// Take something out of the page.
    Export(Export),
    /// Open or close the list of keys.
    ShowHelp(bool),
    /// Choose the nodes on one side of a partition, in ascending order. `None` stops choosing.
    PickPartitionSide(Option<Vec<u64>>),
    /// Leave whatever is open, then clear the selection.
    Escape,
    /// Open or close the panel about links and files.
    Share(bool),
    /// Put a link to what is shown on the clipboard.
    CopyLink,
    /// Say something about this moment of the run, or nothing.
    Remark(String),
    /// Save the run as a file.
    SaveRun,
    /// Say something briefly.
    Toast(String),
    /// Go to another branch of the history.
    Branch(usize),
}

impl Action {
    /// Whether it needs the lock to be open on a real cluster.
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
