//! The labels that link trace events into chains of cause and effect.

/// The ID of a trace event. Each input, write and message is labeled with the trace event that
/// caused it, so that the web UI can show chains of cause and effect.
pub(crate) type TraceEventId = u64;

/// The cause of an input that no trace event is known to have led to.
pub(crate) const NO_CAUSE: TraceEventId = 0;
