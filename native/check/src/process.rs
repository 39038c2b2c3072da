//! Runs each node as a child process, and diagnoses programs that do not complete a step.

mod child;

use crate::cluster::Setup;
use crate::codec::{self, Line};
use crate::narrate::excerpt;
use crate::protocol::{Input, MAX_NODES, Node, Output, Program, State};
use crate::{ErrorKind, ProgramError};
use child::{Child, Read};
use std::ffi::OsString;
use std::fmt::Display;
use std::rc::Rc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

const DEFAULT_STEP_TIMEOUT: Duration = Duration::from_secs(10);
const MAX_STEP_BYTES: usize = 1 << 20;
const MAX_STEP_MESSAGES: usize = 1_000;
/// How long a process gets to exit after a pipe has been closed.
const EXIT_GRACE: Duration = Duration::from_secs(2);
/// How long to wait for output that wrongly follows `state`.
const LATE_OUTPUT: Duration = Duration::from_millis(100);

const BYTE_ORDER_MARK: char = '\u{feff}';

const MAELSTROM_ADVICE: &str = "It sent `init_ok`, like a Maelstrom node. To port it, end every step with \
    `state`, and replace threads and timers with `election_timeout` and `heartbeat_timeout`. \
    `raftwerk check --starter` shows the loop.";

/// A program that is started once per node. Dropping this kills all of its processes.
pub struct Processes<'a> {
    pub(crate) command: &'a [OsString],
    pub(crate) step_timeout: Option<Duration>,
    interrupted: &'a AtomicBool,
    nodes: [Option<Process<'a>>; MAX_NODES],
    /// Whether each `init` gets a new process.
    respawn: bool,
    /// An example of standard output that was not a JSON object.
    pub(crate) stray_line: Option<Rc<str>>,
}

impl<'a> Processes<'a> {
    /// Processes start on first use. Setting `interrupted` fails the current and all later steps.
    /// `step_timeout` defaults to ten seconds, and zero disables it.
    #[must_use]
    pub fn new(
        command: &'a [OsString],
        step_timeout: Option<Duration>,
        interrupted: &'a AtomicBool,
    ) -> Self {
        Processes {
            command,
            step_timeout,
            interrupted,
            nodes: Default::default(),
            respawn: false,
            stray_line: None,
        }
    }

    fn spawn(&self, node: Node) -> Result<Process<'a>, ProgramError> {
        let child = Child::spawn(self.command).map_err(|error| {
            ErrorKind::Start.error(format!(
                "Cannot start `{}`: {error}.\nGive the command as separate words, such as \
                 `-- python3 my_raft.py` or `-- ./my_raft`.",
                self.command.join(" ".as_ref()).display()
            ))
        })?;
        Ok(Process {
            child,
            node,
            setup: Setup::default(),
            interrupted: self.interrupted,
            last_state: None,
            last_save: None,
            stray_line: None,
            sent_init_ok: false,
        })
    }
}

impl Program for Processes<'_> {
    fn step(
        &mut self,
        node: Node,
        input: &Input,
        output: &mut Output,
    ) -> Result<Rc<State>, ProgramError> {
        let respawn = self.respawn && matches!(input, Input::Init { .. });
        let mut process = match self.nodes[node.0].take().filter(|_| !respawn) {
            Some(process) => process,
            None => self.spawn(node)?,
        };
        let timeout = self.step_timeout.unwrap_or(DEFAULT_STEP_TIMEOUT);
        let result = process.step(input, output, (!timeout.is_zero()).then_some(timeout));
        output.stderr = process.child.take_debug_output();
        if let Some(line) = process.stray_line.take() {
            keep_example(&mut self.stray_line, line);
        }
        // A process that failed is dropped, which kills it.
        self.nodes[node.0] = result.is_ok().then_some(process);
        result
    }

    fn respawn_on_init(&mut self, enabled: bool) {
        self.respawn = enabled;
    }

    /// Fails if any process has printed a protocol line after the `state` that ended its step.
    fn expect_silence(&mut self) -> Result<(), ProgramError> {
        std::thread::sleep(LATE_OUTPUT);
        self.nodes
            .iter_mut()
            .flatten()
            .try_for_each(Process::expect_silence)
    }
}

/// Chooses which line of non-JSON output the report quotes: the first, unless a later one looks
/// like a malformed message.
fn keep_example(example: &mut Option<Rc<str>>, line: Rc<str>) {
    if example.is_none() || codec::syntax_error(&line).is_some() {
        *example = Some(line);
    }
}

/// The process of one node.
struct Process<'a> {
    child: Child,
    node: Node,
    /// From the last `init`.
    setup: Setup,
    interrupted: &'a AtomicBool,
    /// The previous `state` line and its parsed form. Most steps repeat it, and parsing is
    /// expensive.
    last_state: Option<(Rc<str>, Rc<State>)>,
    last_save: Option<Rc<str>>,
    stray_line: Option<Rc<str>>,
    sent_init_ok: bool,
}

/// Why reading stopped.
enum ReadOutcome {
    State(Rc<State>),
    Timeout,
    Closed,
}

impl Process<'_> {
    /// Sends one input, and reads the output up to the `state` line that ends the step.
    fn step(
        &mut self,
        input: &Input,
        output: &mut Output,
        timeout: Option<Duration>,
    ) -> Result<Rc<State>, ProgramError> {
        // Unless this is the first step, check that nothing has followed the previous `state` line.
        if self.last_state.is_some() {
            self.expect_silence()?;
        }
        if let Input::Init {
            node_count,
            snapshots,
            ref saved,
        } = *input
        {
            self.setup = Setup {
                node_count,
                snapshots,
            };
            self.last_save.clone_from(saved);
        }
        self.child.send(&codec::encode(self.node, input));
        self.child.write_and_wait();
        let mut error = match self.read_step(output, timeout)? {
            ReadOutcome::State(state) => return Ok(state),
            ReadOutcome::Timeout if self.child.exit_status().is_none() => {
                self.diagnose_timeout(output, timeout.unwrap_or_default())?
            }
            ReadOutcome::Timeout | ReadOutcome::Closed => self.diagnose_exit(),
        };
        // A program that sends `init_ok` but never `state` was probably written for Jepsen's
        // Maelstrom, so explain how to port it.
        if self.sent_init_ok && self.last_state.is_none() {
            error.detail = format!("{}\n{MAELSTROM_ADVICE}", error.detail);
        }
        Err(error)
    }

    fn expect_silence(&mut self) -> Result<(), ProgramError> {
        // With a zero timeout, this reads only the lines that have already arrived.
        let mut late = Output::default();
        self.read_step(&mut late, Some(Duration::ZERO))?;
        match late.lines.first() {
            Some(line) => Err(self.invalid(
                line,
                "it follows `state`, which must be the last line of a step",
            )),
            None => Ok(()),
        }
    }

    /// Collects output until `state` arrives, the timeout expires or the pipe closes.
    fn read_step(
        &mut self,
        output: &mut Output,
        timeout: Option<Duration>,
    ) -> Result<ReadOutcome, ProgramError> {
        let started = Instant::now();
        loop {
            if self.interrupted.load(Ordering::Relaxed) {
                return Err(ErrorKind::Interrupted.error("The check was interrupted."));
            }
            let read = self.child.read();
            if self.child.bytes_since_input > MAX_STEP_BYTES {
                return Err(self.flood("1 MiB"));
            }
            if output.lines.len() > MAX_STEP_MESSAGES {
                return Err(self.flood("1,000 messages"));
            }
            match read {
                Read::Line(line) => {
                    if let Some(state) = self.handle_line(&line, output)? {
                        return Ok(ReadOutcome::State(state));
                    }
                }
                Read::Partial => {}
                Read::Closed => return Ok(ReadOutcome::Closed),
                Read::Empty if timeout.is_some_and(|limit| started.elapsed() >= limit) => {
                    return Ok(ReadOutcome::Timeout);
                }
                Read::Empty => self.child.write_and_wait(),
            }
        }
    }

    /// Adds a line to the output, and returns the state if the line ends the step.
    fn handle_line(
        &mut self,
        raw: &str,
        output: &mut Output,
    ) -> Result<Option<Rc<State>>, ProgramError> {
        let text = raw.trim_start_matches(BYTE_ORDER_MARK).trim();
        // Fast path: the same `state` line as in the previous step.
        if let Some((line, state)) = &self.last_state
            && **line == *text
        {
            output.lines.push(line.clone());
            return Ok(Some(state.clone()));
        }
        let line = Rc::from(text);
        let decoded = codec::decode(&line, self.node, self.setup);
        if !matches!(decoded, Ok(Line::Text)) {
            output.lines.push(line.clone());
        }
        match decoded.map_err(|error| self.invalid(text, error))? {
            Line::State(state) => {
                self.last_state = Some((line, state.clone()));
                return Ok(Some(state));
            }
            Line::Text if text.is_empty() => {}
            Line::Text => {
                self.child.add_debug_output(raw.as_bytes());
                keep_example(&mut self.stray_line, line);
            }
            Line::ResetTimer => output.reset_timer = true,
            Line::Save => {
                let previous = self.last_save.replace(line.clone());
                output.record_save(line, previous.as_deref());
            }
            Line::InitOk => self.sent_init_ok = true,
            Line::Message(message) => output.messages.push(Rc::new(message)),
            Line::Response(id, response) => output.responses.push((id, response)),
            Line::ClientError => {}
        }
        Ok(None)
    }

    /// Finds out why a step timed out, by closing the program's input. A program that was only
    /// waiting for input then exits and flushes its buffers, and a program that hangs does not.
    /// Returns `Ok` with the diagnosis, or `Err` if reading the rest fails for another reason.
    fn diagnose_timeout(
        &mut self,
        output: &mut Output,
        timeout: Duration,
    ) -> Result<ProgramError, ProgramError> {
        self.child.close_input();
        let end = self.read_step(output, Some(EXIT_GRACE))?;
        let unterminated = self.child.take_partial_line();
        self.child.add_debug_output(unterminated.as_bytes());
        let (kind, advice) = match end {
            ReadOutcome::State(_) => (
                ErrorKind::Unflushed,
                "It arrived once the input was closed: flush your output after every step, and read \
                 the input line by line. If the program is only slow, raise --step-timeout.",
            ),
            // The program printed its `state` message, but never ended the line.
            _ if unterminated.contains("\"state\"") => {
                (ErrorKind::Protocol, "End every message with a newline.")
            }
            ReadOutcome::Closed => (
                ErrorKind::Hang,
                "The step hangs because the program is waiting for more input. End every step with \
                 `state`, as one line of JSON, even if nothing changed.",
            ),
            ReadOutcome::Timeout => (
                ErrorKind::Hang,
                "The program hangs. Look for an endless loop or a blocking call. If it is only slow, \
                 raise --step-timeout.",
            ),
        };
        Ok(kind.error(format!(
            "{} sent no `state` within {timeout:?}.\n{advice}",
            self.node
        )))
    }

    /// Waits briefly for the exit status, which may lag behind the closed pipe.
    fn diagnose_exit(&mut self) -> ProgramError {
        let started = Instant::now();
        while self.child.exit_status().is_none() && started.elapsed() < EXIT_GRACE {
            self.child.write_and_wait();
        }
        let ending = match self.child.exit_status() {
            Some(status) => format!("exited ({status})"),
            None => "closed its standard output".into(),
        };
        ErrorKind::Exit.error(format!(
            "{} {ending} before it finished the step.",
            self.node
        ))
    }

    fn invalid(&self, line: &str, reason: impl Display) -> ProgramError {
        let line = excerpt(line);
        ErrorKind::Protocol.error(format!(
            "{} sent an invalid line: {reason}.\n  {line}",
            self.node
        ))
    }

    fn flood(&self, limit: &str) -> ProgramError {
        ErrorKind::Flood.error(format!(
            "{} flooded its output with more than {limit} in one step. Look for a loop that sends or prints.",
            self.node
        ))
    }
}
