//! Where a request comes from, and where its answer comes from, whatever the protocol.

use crate::ApiCall;
use raftwerk_net::problem::ApiError;
use raftwerk_node::access::Caller;
use raftwerk_node::forward::Patience;
use raftwerk_wire::client::HEADER_SESSION;

/// What a group has to know about the sender of a request.
#[derive(Clone, Copy)]
pub struct Origin<'a> {
    pub caller: &'a Caller,
    /// Another node has forwarded the request, so this one must not.
    pub forwarded: bool,
    /// It has chosen the group itself. Otherwise its keys did, by a map that may be old.
    pub names_range: bool,
    /// A write has a session and a sequence number.
    pub has_session: bool,
    /// The answer to a write may have so many keys and values that its memory is counted.
    pub has_long_answer: bool,
    pub patience: Patience,
}

impl Origin<'static> {
    /// This node itself, which has all rights.
    pub const NODE: Origin<'static> = Origin {
        caller: &Caller::Supervisor,
        forwarded: false,
        names_range: true,
        has_session: false,
        has_long_answer: false,
        patience: Patience::Short,
    };
}

impl ApiCall {
    pub fn origin(&self) -> Origin<'_> {
        Origin {
            caller: &self.caller,
            forwarded: self.forwarded(),
            names_range: self.names_range() && !self.is_routed_to_range(),
            // Routes without sessions refuse the header, and the others need the sequence number too.
            has_session: self.headers.contains_key(HEADER_SESSION),
            has_long_answer: false,
            patience: Patience::Short,
        }
    }
}

/// A result, and the state of the node that has made it.
pub struct Served<T> {
    pub result: T,
    pub node: u64,
    pub term: u64,
    pub revision: u64,
    /// For reads that may be stale: their greatest possible age in milliseconds, if it is known.
    pub age_ms: Option<u64>,
}

impl<T> Served<T> {
    /// The result, and the rest.
    pub fn split(self) -> (T, Served<()>) {
        let rest = self.with(());
        (self.result, rest)
    }

    /// Another result of the same moment.
    pub fn with<U>(&self, result: U) -> Served<U> {
        Served {
            result,
            node: self.node,
            term: self.term,
            revision: self.revision,
            age_ms: self.age_ms,
        }
    }

    pub fn map<U>(self, change: impl FnOnce(T) -> U) -> Served<U> {
        let (result, rest) = self.split();
        rest.with(change(result))
    }

    pub fn try_map<U>(
        self,
        change: impl FnOnce(T) -> Result<U, ApiError>,
    ) -> Result<Served<U>, ApiError> {
        let (result, rest) = self.split();
        Ok(rest.with(change(result)?))
    }
}
