//! One line of the log, as text or as JSON.

use super::LogFormat;
use crate::limits::LOG_LINE_CHARS;
use serde::Serialize;
use std::fmt::{Debug, Write};
use tracing::field::{Field, Visit};
use tracing::{Event, Level};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::{FormatTime, SystemTime};

/// Who speaks: the fields of a span.
#[derive(Clone, Default, Serialize)]
pub struct Speaker {
    #[serde(skip_serializing_if = "Option::is_none")]
    node: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    range: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    replica: Option<u64>,
}

impl Visit for Speaker {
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

/// An event, on its way to the output.
#[derive(Serialize)]
pub struct Line {
    time: String,
    level: &'static str,
    #[serde(flatten)]
    speaker: Speaker,
    message: String,
}

impl Line {
    pub fn of(event: &Event<'_>, speaker: Speaker) -> Line {
        let mut message = String::new();
        event.record(&mut |field: &Field, value: &dyn Debug| {
            let _ = match field.name() {
                "message" => write!(message, "{value:?}"),
                name => write!(message, " {name}={value:?}"),
            };
        });
        if let Some((end, _)) = message.char_indices().nth(LOG_LINE_CHARS) {
            message = format!("{}...", &message[..end]);
        }
        Line::new(*event.metadata().level(), speaker, message)
    }

    pub(crate) fn about_lost(lines: u64) -> Line {
        let message = format!("{lines} log lines were lost: the output is too slow");
        Line::new(Level::WARN, Speaker::default(), message)
    }

    fn new(level: Level, speaker: Speaker, message: String) -> Line {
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
            speaker,
            message,
        }
    }

    /// With its line feed. It has no other, so a text from outside cannot forge a line.
    pub fn format(&self, format: LogFormat) -> String {
        let line = match format {
            LogFormat::Text => escaped(&self.text()),
            LogFormat::Json => serde_json::to_string(self).expect("texts and numbers"),
        };
        line + "\n"
    }

    fn text(&self) -> String {
        let speaker = match (self.speaker.node, &self.speaker.range) {
            (Some(node), Some(range)) => format!("node {node}, range {range}: "),
            (Some(0), ..) => "new node: ".to_string(),
            (Some(node), ..) => format!("node {node}: "),
            (None, ..) => String::new(),
        };
        let level = match self.level {
            "error" => "ERROR: ",
            "warn" => "WARNING: ",
            _ => "",
        };
        format!("{} {speaker}{level}{}", self.time, self.message)
    }
}

/// Spells out whatever ends a line or steers a terminal.
fn escaped(text: &str) -> String {
    let mut safe = String::with_capacity(text.len());
    for letter in text.chars() {
        if letter.is_control() || matches!(letter, '\u{2028}'..='\u{202e}') {
            safe.extend(letter.escape_default());
        } else {
            safe.push(letter);
        }
    }
    safe
}
