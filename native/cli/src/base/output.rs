//! Formats command output and maps failures to exit statuses.

use crate::base::encoding::escape_for_terminal;
use crate::base::terminal;
use raftwerk_wire::problem::ErrorKind;
use serde_json::{Value, json};
use std::io::{self, IsTerminal, Write};
use std::os::fd::AsFd;
use std::process::ExitCode;

/// The exit status of a write whose condition was false.
pub const CONDITION_FALSE: u8 = 3;

/// The output of a successful command, in both forms.
#[derive(Debug, Default)]
pub struct Output {
    /// For `--json`.
    pub json: Value,
    /// The human-readable output, as bytes so that binary values are printed unchanged.
    pub plain: Vec<u8>,
    /// A note for standard error, where scripts cannot mistake it for a value.
    pub note: Option<String>,
}

/// The error of a failed command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// Whether the operation may have taken effect.
    pub outcome_unknown: bool,
    /// The error kind that a server returned, if any.
    pub server_error: Option<ErrorKind>,
    /// A short error name for `--json`.
    pub kind: String,
    /// The error message, including what to do next.
    pub detail: String,
}

/// Prints a warning to standard error.
pub fn warn(text: &str) {
    print_stderr(&format!("raftwerk: WARNING: {text}"));
}

impl Output {
    /// Creates an output with one line of text and its JSON equivalent.
    pub fn line(json: Value, line: String) -> Output {
        Output {
            json,
            plain: (line + "\n").into_bytes(),
            note: None,
        }
    }
}

impl Failure {
    /// Whether a server rejected the credentials, or the user lacks a permission.
    pub fn is_access_denied(&self) -> bool {
        matches!(
            self.server_error,
            Some(ErrorKind::Unauthenticated | ErrorKind::Denied)
        )
    }

    /// Creates a failure that definitely had no effect.
    pub fn new(kind: &str, detail: impl Into<String>) -> Failure {
        let kind = kind.to_string();
        let detail = detail.into();
        Failure {
            outcome_unknown: false,
            server_error: None,
            kind,
            detail,
        }
    }

    /// The exit status: 1 for a definite failure, 2 for an unknown outcome, and 3 for a false
    /// condition. For a lookup, 1 means a missing key, and 2 any other failure.
    pub fn code(&self, kind: CommandKind) -> u8 {
        match self.server_error {
            _ if self.is_outcome_unknown(kind) => 2,
            // Any server may answer 404; only a node proves that the key does not exist.
            Some(ErrorKind::NotFound) if kind == CommandKind::Lookup => 1,
            _ if kind == CommandKind::Lookup => 2,
            // 412 Precondition Failed: the condition of a write was false.
            Some(error) if error.status() == 412 => CONDITION_FALSE,
            _ => 1,
        }
    }

    /// Formats the failure for `--json`.
    fn json(&self, kind: CommandKind) -> Value {
        let outcome = if self.is_outcome_unknown(kind) {
            "unknown"
        } else {
            "failed"
        };
        json!({"outcome": outcome, "status": self.server_error.map(ErrorKind::status), "kind": self.kind, "detail": self.message(kind)})
    }

    /// The error message. If the command's outcome is unknown, a node's "nothing was done" is
    /// reworded, because it describes only the last attempt.
    fn message(&self, kind: CommandKind) -> String {
        let mut text = self.detail.clone();
        if self.is_outcome_unknown(kind) {
            for verb in ["done", "changed"] {
                text = text
                    .replace(&format!("Nothing was {verb}"), "That attempt had no effect")
                    .replace(&format!("nothing was {verb}"), "that attempt had no effect");
            }
        }
        text
    }

    /// Whether the outcome is unknown. A query has no side effects, so its outcome never is.
    fn is_outcome_unknown(&self, kind: CommandKind) -> bool {
        self.outcome_unknown && kind != CommandKind::Query
    }

    /// Creates a failure that may have taken effect.
    pub fn outcome_unknown(detail: impl Into<String>) -> Failure {
        Failure {
            outcome_unknown: true,
            ..Failure::new("outcome_unknown", detail)
        }
    }
}

/// What a command does, which decides the meaning of its exit status.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CommandKind {
    /// A write. Once applied, it has succeeded even if its output cannot be printed.
    Write,
    /// A query. It fails if its result cannot be printed.
    Query,
    /// A key lookup. Exit status 1 is reserved for a missing key.
    Lookup,
}

/// Prints the result and returns the exit status.
pub fn print(result: Result<Output, Failure>, json: bool, kind: CommandKind) -> ExitCode {
    print_with(result, json, kind, |value| pretty(&value))
}

fn print_with(
    result: Result<Output, Failure>,
    json: bool,
    kind: CommandKind,
    encode: impl Fn(Value) -> Vec<u8>,
) -> ExitCode {
    ExitCode::from(match result {
        Ok(output) => {
            let bytes = if json {
                encode(output.json)
            } else {
                output.plain
            };
            let written = write(&bytes);
            if let Some(note) = output.note {
                print_stderr(&note);
            }
            match (written, kind) {
                (Ok(()), _) => 0,
                (Err(err), CommandKind::Write) => {
                    print_stderr(&format!(
                        "raftwerk: the command succeeded, but its result cannot be printed: {err}"
                    ));
                    0
                }
                (Err(err), _) => {
                    print_stderr(&format!("raftwerk: cannot print the response: {err}"));
                    // For a lookup, 1 would mean that the key does not exist.
                    if kind == CommandKind::Lookup { 2 } else { 1 }
                }
            }
        }
        Err(failure) => {
            let code = failure.code(kind);
            if json {
                // If this fails, the exit status still reports the outcome.
                let _ = write(&encode(failure.json(kind)));
            } else {
                print_stderr(&format!("raftwerk: {}", failure.message(kind)));
            }
            code
        }
    })
}

/// The first field of a JSON result: an array that is printed as it grows, because it may not fit in
/// memory. The result's other fields follow it, or those of a failure.
pub struct StreamedArray {
    field: &'static str,
    is_open: bool,
}

impl StreamedArray {
    pub fn new(field: &'static str) -> StreamedArray {
        let is_open = false;
        StreamedArray { field, is_open }
    }

    /// Prints more elements. Returns false if the reader has closed the pipe.
    pub fn extend(&mut self, elements: impl Iterator<Item = Value>) -> Result<bool, Failure> {
        let mut text = String::new();
        for element in elements {
            match self.is_open {
                true => text += ",",
                false => text += &format!("{{\n  \"{}\": [", self.field),
            }
            self.is_open = true;
            text += &format!("\n{element:#}").replace('\n', "\n    ");
        }
        emit_bytes(text.as_bytes())
    }

    /// Like [`print()`]. If elements were printed, they replace the result's own array.
    pub fn finish(
        self,
        result: Result<Output, Failure>,
        json: bool,
        kind: CommandKind,
    ) -> ExitCode {
        print_with(result, json, kind, |mut value| {
            if !self.is_open {
                return pretty(&value);
            }
            if let Some(fields) = value.as_object_mut() {
                fields.remove(self.field);
            }
            // The opening brace was printed with the first element.
            [b"\n  ],", &pretty(&value)[1..]].concat()
        })
    }
}

/// Prints one result of a stream, as a single line in JSON mode. Returns false if the reader has
/// closed the pipe.
pub fn emit(output: &Output, json: bool) -> Result<bool, Failure> {
    match json {
        true => emit_bytes(format!("{}\n", output.json).as_bytes()),
        false => emit_bytes(&output.plain),
    }
}

/// Prints part of a result. Returns false if the reader has closed the pipe.
pub fn emit_bytes(bytes: &[u8]) -> Result<bool, Failure> {
    match write_to(io::stdout(), bytes) {
        Ok(()) => Ok(true),
        Err(err) if err.kind() == io::ErrorKind::BrokenPipe => Ok(false),
        Err(err) => Err(Failure::new("output", format!("cannot print: {err}"))),
    }
}

/// The exit status of a command that prints with [`emit`]. In JSON its failure is one more line.
pub fn finish(result: Result<u8, Failure>, json: bool, kind: CommandKind) -> ExitCode {
    match result {
        Ok(status) => ExitCode::from(status),
        Err(failure) if json => {
            let _ = write(format!("{}\n", failure.json(kind)).as_bytes());
            ExitCode::from(failure.code(kind))
        }
        Err(failure) => print(Err(failure), json, kind),
    }
}

/// Prints a line to standard error, ignoring write errors.
pub fn print_stderr(text: &str) {
    let _ = write_to(io::stderr(), format!("{text}\n").as_bytes());
}

/// All text passes through here, so that no stored value can control a terminal. Pipes stay exact.
fn write_to(mut out: impl Write + AsFd, bytes: &[u8]) -> io::Result<()> {
    if terminal::rejects_output(&out) {
        return Ok(());
    }
    match out.as_fd().is_terminal() {
        true => out.write_all(escape_for_terminal(bytes).as_bytes())?,
        false => out.write_all(bytes)?,
    }
    out.flush()
}

/// Aligns rows under a header.
pub fn table(head: &[&str], rows: impl IntoIterator<Item = Vec<String>>) -> String {
    let mut lines = vec![Vec::from_iter(head.iter().map(ToString::to_string))];
    lines.extend(rows);
    let width = |column: usize| lines.iter().map(|line| line[column].chars().count()).max();
    let widths: Vec<usize> = (0..head.len()).filter_map(width).collect();
    let mut text = String::new();
    for line in &lines {
        let cells = line.iter().zip(&widths);
        let cells = cells.map(|(cell, width)| format!("{cell:<width$}"));
        text.push_str(cells.collect::<Vec<_>>().join("  ").trim_end());
        text.push('\n');
    }
    text
}

fn pretty(value: &Value) -> Vec<u8> {
    let mut bytes = serde_json::to_vec_pretty(value).unwrap_or_default();
    bytes.push(b'\n');
    bytes
}

/// Writes to standard output. It is not an error if the reader stops early, as `head` does.
pub fn write(bytes: &[u8]) -> io::Result<()> {
    match write_to(io::stdout(), bytes) {
        Err(err) if err.kind() == io::ErrorKind::BrokenPipe => Ok(()),
        written => written,
    }
}

/// Prints a line to standard output. A closed stdout must not stop the supervisor.
pub fn print_line(text: &str) {
    let _ = write(format!("{text}\n").as_bytes());
}

#[cfg(test)]
mod tests {
    use super::*;

    /// For a lookup, 1 means that the key does not exist, and 2 means every other failure.
    #[test]
    fn exit_status_depends_on_failure_and_command_kind() {
        let down = Failure::new("unreachable", "");
        let unknown = Failure::outcome_unknown("");
        let from_server = |kind: ErrorKind| Failure {
            server_error: Some(kind),
            ..Failure::new(kind.name(), "")
        };
        // Each row has the exit statuses for a write, a query and a lookup.
        for (failure, codes) in [
            (down, [1, 1, 2]),
            (unknown, [2, 1, 2]),
            (from_server(ErrorKind::NotFound), [1, 1, 1]),
            (from_server(ErrorKind::Unrecognized(404)), [1, 1, 2]),
            (from_server(ErrorKind::PreconditionFailed), [3, 3, 2]),
            (from_server(ErrorKind::BadKey), [1, 1, 2]),
        ] {
            let kinds = [CommandKind::Write, CommandKind::Query, CommandKind::Lookup];
            assert_eq!(kinds.map(|kind| failure.code(kind)), codes, "{failure:?}");
        }
    }
}
