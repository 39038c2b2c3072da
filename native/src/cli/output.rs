//! What a command prints, and its exit status.

use super::terminal;
use raftwerk_wire::problem::ErrorKind;
use serde_json::{Value, json};
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::process::ExitCode;

/// The output of a successful command, in both forms.
#[derive(Debug)]
pub struct Output {
    /// For `--json`.
    pub json: Value,
    /// For people. These are bytes, so that values are printed unchanged.
    pub plain: Vec<u8>,
    /// A remark for standard error, so that it is not taken for a value.
    pub note: Option<String>,
}

/// How a command ended that did not succeed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// It may have been done.
    pub unknown: bool,
    /// What a server has answered, if one has.
    pub answer: Option<ErrorKind>,
    /// Short name, for the output only.
    pub kind: String,
    /// What is wrong, and what to do.
    pub detail: String,
}

/// A warning, on standard error.
pub fn warn(text: &str) {
    complain(&format!("raftwerk: WARNING: {text}"));
}

impl Output {
    /// A line for people, and JSON.
    pub fn line(json: Value, line: String) -> Output {
        Output {
            json,
            plain: (line + "\n").into_bytes(),
            note: None,
        }
    }
}

impl Failure {
    /// Certainly not done.
    pub fn new(kind: &str, detail: impl Into<String>) -> Failure {
        let (kind, detail) = (kind.to_string(), detail.into());
        Failure {
            unknown: false,
            answer: None,
            kind,
            detail,
        }
    }

    /// The exit status.
    pub fn code(&self, kind: Kind) -> u8 {
        match self.answer {
            _ if self.is_open(kind) => 2,
            // Any server may answer 404; only a node proves that the key does not exist.
            Some(ErrorKind::NotFound) if kind == Kind::Lookup => 1,
            _ if kind == Kind::Lookup => 2,
            Some(answer) if answer.status() == 412 => 3,
            _ => 1,
        }
    }

    /// For `--json`.
    fn json(&self, kind: Kind) -> Value {
        let outcome = if self.is_open(kind) {
            "unknown"
        } else {
            "failed"
        };
        json!({"outcome": outcome, "status": self.answer.map(ErrorKind::status), "kind": self.kind, "detail": self.message(kind)})
    }

    /// A node's "nothing was done" covers one request, and must not read as the command's outcome.
    fn message(&self, kind: Kind) -> String {
        let mut text = self.detail.clone();
        if self.is_open(kind) {
            for verb in ["done", "changed"] {
                text = text
                    .replace(&format!("Nothing was {verb}"), "That attempt had no effect")
                    .replace(&format!("nothing was {verb}"), "that attempt had no effect");
            }
        }
        text
    }

    /// Whether something may have been done. A question changes nothing.
    fn is_open(&self, kind: Kind) -> bool {
        self.unknown && kind != Kind::Question
    }

    /// May have been done.
    pub fn unknown(detail: impl Into<String>) -> Failure {
        Failure {
            unknown: true,
            ..Failure::new("outcome_unknown", detail)
        }
    }
}

/// What a command does, which decides the meaning of its exit status.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// It changes something. Once that is done, it has succeeded, even if its output cannot be
    /// printed.
    Change,
    /// It asks for something. If the answer cannot be printed, it has failed.
    Question,
    /// It asks for a key. Status 1 means that the key does not exist, and nothing else.
    Lookup,
}

/// Prints the result and returns the exit status.
pub fn print(result: Result<Output, Failure>, json: bool, kind: Kind) -> ExitCode {
    ExitCode::from(match result {
        Ok(output) => {
            let bytes = if json {
                pretty(&output.json)
            } else {
                output.plain
            };
            let written = write(&bytes);
            if let Some(note) = output.note.filter(|_| !json) {
                complain(&note);
            }
            match (written, kind) {
                (Ok(()), _) => 0,
                (Err(why), Kind::Change) => {
                    complain(&format!(
                        "raftwerk: the command succeeded, but its result cannot be printed: {why}"
                    ));
                    0
                }
                (Err(why), _) => {
                    complain(&format!("raftwerk: cannot print the response: {why}"));
                    1 + u8::from(kind == Kind::Lookup)
                }
            }
        }
        Err(failure) => {
            let code = failure.code(kind);
            if json {
                // If this fails, the exit status still reports the outcome.
                let _ = write(&pretty(&failure.json(kind)));
            } else {
                complain(&format!("raftwerk: {}", failure.message(kind)));
            }
            code
        }
    })
}

/// Prints one of many results; in JSON it is one line. Returns whether the reader is still there.
pub fn emit(output: &Output, json: bool) -> Result<bool, Failure> {
    let written = if json {
        write_to(io::stdout(), format!("{}\n", output.json).as_bytes())
    } else {
        write_to(io::stdout(), &output.plain)
    };
    match written {
        Ok(()) => Ok(true),
        Err(why) if why.kind() == io::ErrorKind::BrokenPipe => Ok(false),
        Err(why) => Err(Failure::new("output", format!("cannot print: {why}"))),
    }
}

/// The exit status of a command that prints with [`emit`]. In JSON its failure is one more line.
pub fn finish(result: Result<u8, Failure>, json: bool, kind: Kind) -> ExitCode {
    match result {
        Ok(status) => ExitCode::from(status),
        Err(failure) if json => {
            let _ = write(format!("{}\n", failure.json(kind)).as_bytes());
            ExitCode::from(failure.code(kind))
        }
        Err(failure) => print(Err(failure), false, kind),
    }
}

/// Prints a line to standard error. It does not matter if that fails.
pub fn complain(text: &str) {
    let _ = write_to(io::stderr(), format!("{text}\n").as_bytes());
}

fn write_to(mut out: impl Write + AsFd, bytes: &[u8]) -> io::Result<()> {
    if terminal::rejects_output(&out) {
        return Ok(());
    }
    out.write_all(bytes).and_then(|()| out.flush())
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
fn write(bytes: &[u8]) -> io::Result<()> {
    match write_to(io::stdout(), bytes) {
        Err(why) if why.kind() == io::ErrorKind::BrokenPipe => Ok(()),
        written => written,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// For a lookup, 1 means that the key does not exist, and 2 means every other failure.
    #[test]
    fn the_exit_status_says_what_is_known() {
        let (down, unknown) = (Failure::new("unreachable", ""), Failure::unknown(""));
        let answered = |kind: ErrorKind| Failure {
            answer: Some(kind),
            ..Failure::new(kind.name(), "")
        };
        for (failure, codes) in [
            (down, [1, 1, 2]),
            (unknown, [2, 1, 2]),
            (answered(ErrorKind::NotFound), [1, 1, 1]),
            (answered(ErrorKind::Unrecognized(404)), [1, 1, 2]),
            (answered(ErrorKind::PreconditionFailed), [3, 3, 2]),
            (answered(ErrorKind::BadKey), [1, 1, 2]),
        ] {
            let kinds = [Kind::Change, Kind::Question, Kind::Lookup];
            assert_eq!(kinds.map(|kind| failure.code(kind)), codes, "{failure:?}");
        }
    }
}
