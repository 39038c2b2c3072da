//! One line of the log, as text or as JSON.

use super::LogFormat;
use crate::limits::LOG_LINE_CHARS;
use raftwerk_wire::encoding::is_terminal_control;
use serde::Serialize;
use std::fmt::{Debug, Write};
use tracing::field::{Field, Visit};
use tracing::{Event, Level};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::{FormatTime, SystemTime};

/// The node and replica that logged a line, taken from its span.
#[derive(Clone, Default, Serialize)]
pub struct LogSource {
    #[serde(skip_serializing_if = "Option::is_none")]
    node: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    range: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    replica: Option<u64>,
}

impl Visit for LogSource {
    fn record_u64(&mut self, field: &Field, id: u64) {
        match field.name() {
            "node" => self.node = Some(id),
            "replica" => self.replica = Some(id),
            _ => {}
        }
    }

    fn record_str(&mut self, field: &Field, name: &str) {
        if field.name() == "range" {
            self.range = Some(name.to_string());
        }
    }

    fn record_debug(&mut self, _: &Field, _: &dyn Debug) {}
}

/// A formatted event, queued for output.
#[derive(Serialize)]
pub struct Line {
    time: String,
    level: &'static str,
    #[serde(flatten)]
    source: LogSource,
    message: String,
    /// The fields of an audit line, as a JSON object.
    #[serde(skip)]
    fields: String,
    /// Whether it may use the reserved part of the queue.
    #[serde(skip)]
    pub is_reserved: bool,
}

impl Visit for Line {
    fn record_str(&mut self, field: &Field, text: &str) {
        match field.name() {
            "fields" => self.fields = text.to_string(),
            _ => self.record_debug(field, &text),
        }
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        match field.name() {
            "reserved" => self.is_reserved = value,
            _ => self.record_debug(field, &value),
        }
    }

    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        let _ = match field.name() {
            "message" => write!(self.message, "{value:?}"),
            name => write!(self.message, " {name}={value:?}"),
        };
    }
}

impl Line {
    pub fn from_event(event: &Event<'_>, source: LogSource) -> Line {
        let mut line = Line::new(*event.metadata().level(), source, String::new());
        event.record(&mut line);
        if let Some((end, _)) = line.message.char_indices().nth(LOG_LINE_CHARS) {
            line.message.replace_range(end.., "...");
        }
        line
    }

    pub fn is_audit(&self) -> bool {
        !self.fields.is_empty()
    }

    pub(crate) fn dropped_lines(lines: u64) -> Line {
        let message = format!("{lines} log lines were lost: the output is too slow");
        Line::new(Level::WARN, LogSource::default(), message)
    }

    fn new(level: Level, source: LogSource, message: String) -> Line {
        let mut time = String::new();
        let _ = SystemTime.format_time(&mut Writer::new(&mut time));
        time.truncate("2000-01-01T00:00:00.000".len());
        time.push('Z');
        let level = match level {
            Level::ERROR => "error",
            Level::WARN => "warn",
            _ => "info",
        };
        Line {
            time,
            level,
            source,
            message,
            fields: String::new(),
            is_reserved: false,
        }
    }

    /// Formats the line with exactly one line feed, so that untrusted text cannot forge another
    /// line.
    pub fn format(&self, format: LogFormat) -> String {
        let line = match format {
            LogFormat::Text => escaped(&self.text()),
            LogFormat::Json => {
                let mut json =
                    serde_json::to_string(self).expect("strings and numbers always serialize");
                // Join the two objects.
                if let Some(fields) = self.fields.strip_prefix('{') {
                    json.pop();
                    json.extend([",", fields]);
                }
                json
            }
        };
        line + "\n"
    }

    fn text(&self) -> String {
        let source = match (self.source.node, &self.source.range) {
            (Some(node), Some(range)) => format!("node {node}, range {range}: "),
            // A joining node has ID 0 until the cluster assigns one.
            (Some(0), ..) => "new node: ".to_string(),
            (Some(node), ..) => format!("node {node}: "),
            (None, ..) => String::new(),
        };
        let level = match self.level {
            "error" => "ERROR: ",
            "warn" => "WARNING: ",
            _ => "",
        };
        format!("{} {source}{level}{}", self.time, self.message)
    }
}

/// Escapes line breaks and terminal control characters.
fn escaped(text: &str) -> String {
    let mut safe = String::with_capacity(text.len());
    for ch in text.chars() {
        if is_terminal_control(ch) {
            safe.extend(ch.escape_default());
        } else {
            safe.push(ch);
        }
    }
    safe
}
