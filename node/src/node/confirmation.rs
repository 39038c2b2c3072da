//! Has `main` confirm the map again and again, since the replicas on this node pause without that
//! (`Replica::confirm_map`). A cluster that has no use for the map sends
//! nothing for it.

use super::calls::Owner;
use super::tasks::read_of_main;
use super::{Caller, Node, Output};
use raftwerk_core::{Span, Time};
use std::sync::Arc;

/// Longest pause after a confirmation, and the pause after an attempt that has failed.
const RENEW: Span = Span::millis(1_000);
const RETRY: Span = Span::millis(50);

#[derive(Clone)]
pub(super) struct Confirmation {
    lifetime: Span,
    state: State,
    /// Until when the last one counts.
    until: Time,
    has_warned: bool,
}

#[derive(Clone, Copy)]
enum State {
    /// No range is ever recovered.
    Needless,
    /// There is no map.
    Unused,
    Due(Time),
    /// Validity starts when the read was sent, because the map may change while the response is in
    /// flight.
    Asked(Time),
}

impl Confirmation {
    pub fn new(lifetime: Option<Span>) -> Confirmation {
        Confirmation {
            lifetime: lifetime.unwrap_or_default(),
            state: lifetime.map_or(State::Needless, |_| State::Unused),
            until: Time(0),
            has_warned: false,
        }
    }

    /// The cluster has a map.
    pub fn begin(&mut self) {
        if let State::Unused = self.state {
            self.state = State::Due(Time(0));
        }
    }

    pub fn due(&self) -> Time {
        match self.state {
            State::Due(due) => due,
            State::Needless | State::Unused | State::Asked(_) => Time::NEVER,
        }
    }
}

impl<C: Caller> Node<C> {
    /// Asks for a confirmation that is due.
    pub(super) fn confirm_map(&mut self, now: Time) {
        if now >= self.confirmation.due() {
            self.confirmation.state = State::Asked(now);
            self.begin_call(read_of_main(), Owner::Confirmation);
        }
    }

    pub(super) fn confirmation_ended(&mut self, now: Time, is_confirmed: bool) {
        let has_replicas = self.groups[1..].iter().any(|it| it.replica.is_some());
        let last = &mut self.confirmation;
        let renew = RENEW.min(Span(last.lifetime.0 / 4));
        let pause = if is_confirmed { renew } else { RETRY };
        let State::Asked(asked) = std::mem::replace(&mut last.state, State::Due(now + pause))
        else {
            unreachable!("only a confirmation that was asked for ends")
        };
        if is_confirmed {
            last.until = asked + last.lifetime;
            self.outputs.push_back(Output::Confirmed(last.until));
            if std::mem::take(&mut last.has_warned) {
                let line = "range replicas resumed: main has confirmed the range map";
                self.outputs.push_back(Output::Info(line.to_string()));
            }
            return self.pass_confirmation_on();
        }
        let has_ended = last.until > Time(0) && now >= last.until;
        if has_ended && has_replicas && !std::mem::replace(&mut last.has_warned, true) {
            let line = "range replicas paused: this node cannot reach the leader of main to \
                        confirm the range map";
            self.outputs.push_back(Output::Warning(line.to_string()));
        }
    }

    /// Gives the last confirmation to the replicas of ranges that do not have it yet.
    pub(super) fn pass_confirmation_on(&mut self) {
        let (until, settings) = (self.confirmation.until, self.settings());
        for replica in self.groups[1..].iter_mut().flat_map(|it| &mut it.replica) {
            replica.confirm_map(until, || Arc::clone(&settings));
        }
    }
}
