//! The marks of a response that streams.

/// The header that stops nginx from buffering a streamed response.
pub const UNBUFFERED: (&str, &str) = ("x-accel-buffering", "no");

/// Marks a response that may never end.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Endless {
    /// A watch or an election observer. Only a limited number of connections may carry these.
    Watch,
    /// Any other stream, such as lease renewals.
    Other,
}
