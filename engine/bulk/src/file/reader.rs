//! Steps through the outer objects and arrays of a JSON text, and leaves their members to serde.
//!
//! One call to serde for the whole file would block a browser, and lose the position of each key.

use crate::Error;
use crate::escape::shortened;
use crate::text::t;
use serde::de::DeserializeOwned;

/// The number of the line on which `text` ends.
pub fn line_after(text: &[u8]) -> usize {
    1 + String::from_utf8_lossy(text).matches('\n').count()
}

fn starts_comment(text: &str) -> bool {
    ["//", "/*", "#"]
        .iter()
        .any(|start| text.starts_with(start))
}

pub struct Reader<'a> {
    text: &'a str,
    pub offset: usize,
    /// Whether the last token was an opening bracket.
    is_at_first_member: bool,
}

impl<'a> Reader<'a> {
    pub fn new(text: &'a str) -> Self {
        Reader {
            text,
            offset: 0,
            is_at_first_member: false,
        }
    }

    pub fn line_at(&self, offset: usize) -> usize {
        line_after(&self.text.as_bytes()[..offset])
    }

    pub fn error_at(&self, offset: usize, cause: impl ToString) -> Error {
        Error::File {
            line: self.line_at(offset),
            cause: cause.to_string(),
        }
    }

    pub fn error(&self, cause: impl ToString) -> Error {
        self.error_at(self.offset, cause)
    }

    /// The error for unexpected text at the current position.
    pub fn unexpected(&self, cause: impl ToString) -> Error {
        if starts_comment(&self.text[self.offset..]) {
            return self.error(t!("file.comment"));
        }
        self.error(cause)
    }

    /// Skips whitespace, and returns the next character.
    pub fn peek(&mut self) -> Option<char> {
        let rest = self.text[self.offset..].trim_ascii_start();
        self.offset = self.text.len() - rest.len();
        rest.chars().next()
    }

    fn check(&mut self, token: char) -> Result<(), Error> {
        match self.peek() {
            Some(found) if found == token => Ok(()),
            Some(found) => Err(self.unexpected(t!(
                "file.expected",
                token = format!("{token:?}"),
                found = format!("{found:?}")
            ))),
            None => Err(self.error(t!("file.truncated"))),
        }
    }

    /// Consumes a punctuation character.
    pub fn consume(&mut self, token: char) -> Result<(), Error> {
        self.check(token)?;
        self.offset += 1;
        self.is_at_first_member = matches!(token, '{' | '[');
        Ok(())
    }

    /// Moves to the next member, or consumes the closing bracket and returns false.
    pub fn next_member(&mut self, close: char) -> Result<bool, Error> {
        if self.peek() == Some(close) {
            return self.consume(close).map(|()| false);
        }
        if !std::mem::take(&mut self.is_at_first_member) {
            let comma = self.offset;
            self.consume(',')?;
            if self.peek() == Some(close) {
                return Err(self.error_at(comma, t!("file.trailing_comma")));
            }
        }
        Ok(true)
    }

    /// Reads a member's name and its colon.
    pub fn name(&mut self) -> Result<String, Error> {
        self.check('"')?;
        let name = self.value()?;
        self.consume(':')?;
        Ok(name)
    }

    pub fn value<T: DeserializeOwned>(&mut self) -> Result<T, Error> {
        let mut values = serde_json::Deserializer::from_str(&self.text[self.offset..]).into_iter();
        match values.next() {
            Some(Ok(value)) => {
                self.offset += values.byte_offset();
                Ok(value)
            }
            Some(Err(err)) if !err.is_eof() => {
                // Serde counts lines from the start of this value. Column 0 means that it has
                // stopped at the preceding line break, as in a string without a closing quote.
                let lines = err
                    .line()
                    .saturating_sub(1 + usize::from(err.column() == 0));
                let message = err.to_string();
                let cause = message
                    .rsplit_once(" at line ")
                    .map_or(&*message, |(cause, _)| cause);
                let line = self.text[self.offset..].split('\n').nth(lines);
                let rest = line.and_then(|line| line.get(err.column().checked_sub(1)?..));
                Err(Error::File {
                    line: self.line_at(self.offset) + lines,
                    cause: if rest.is_some_and(starts_comment) {
                        t!("file.comment").into()
                    } else {
                        shortened(cause.replace('`', "\"").as_bytes())
                    },
                })
            }
            _ => Err(self.error_at(self.text.len(), t!("file.truncated"))),
        }
    }
}
