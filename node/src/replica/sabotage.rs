//! Rules that a replica can be made to break, to prove that the simulator's checks notice.

use super::Replica;
use raftwerk_core::Payload;
use raftwerk_kv::{Request, SessionTag};

/// A broken rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// A request is executed as often as it is in the log (thesis 6.3).
    NoSessions,
    /// A request that is older than the last one of its session is executed (thesis 6.3).
    StaleSequence,
    /// A read is served although the leader's lease has ended meanwhile (trap L6).
    NoSecondLook,
}

impl<C> Replica<C> {
    /// The command as the store sees it: without its session, if this replica executes it again.
    pub(super) fn without_session(&self, command: &Payload) -> Payload {
        if self.options.fault.is_some()
            && let Ok(mut request) = Request::decode(command)
            && self.executes_again(&request)
        {
            request.session = None;
            return request.encode().as_slice().into();
        }
        command.clone()
    }

    fn executes_again(&self, request: &Request) -> bool {
        let mut sessions = self.store.sessions();
        let is_older = |tag: SessionTag| {
            let session = sessions.find(|session| session.id == tag.session);
            session.is_some_and(|session| tag.sequence < session.last_sequence)
        };
        match self.options.fault {
            Some(Fault::NoSessions) => true,
            Some(Fault::StaleSequence) => request.session.is_some_and(is_older),
            _ => false,
        }
    }
}
