//! Periodically confirms the range map with a linearizable read of `main`. Range replicas pause
//! without a recent confirmation (`Replica::confirm_map`). A cluster without a range map sends
//! nothing.

use super::calls::CallOwner;
use super::tasks::main_read_barrier;
use super::{Caller, Node, Output};
use raftwerk_core::{Span, Time};
use std::sync::Arc;

/// The delays after a successful and after a failed confirmation.
const MAX_RENEW_INTERVAL: Span = Span::millis(1_000);
const RETRY_DELAY: Span = Span::millis(50);

/// Tracks the periodic read of `main` that confirms this node's range map. Without it, the replicas
/// of a range that an operator has recovered elsewhere could keep serving clients.
#[derive(Clone)]
pub(super) struct Confirmation {
    /// How long the local range replicas may run after a confirmation.
    lifetime: Span,
    state: State,
    /// When the last confirmation expires.
    expires_at: Time,
    has_warned: bool,
}

#[derive(Clone, Copy)]
enum State {
    /// Ranges are never recovered, so no confirmation is needed.
    Disabled,
    /// The cluster has no range map yet, so there is nothing to confirm.
    NoMap,
    /// The next read of `main`, which confirms that the local range map is current, starts at this
    /// time.
    Due(Time),
    /// A read was sent at this time. The confirmation's lifetime counts from then, because the map
    /// may change while the response is in flight.
    InFlight(Time),
}

impl Confirmation {
    pub fn new(lifetime: Option<Span>) -> Confirmation {
        Confirmation {
            lifetime: lifetime.unwrap_or_default(),
            state: lifetime.map_or(State::Disabled, |_| State::NoMap),
            expires_at: Time(0),
            has_warned: false,
        }
    }

    /// Starts confirming, once the cluster has a range map.
    pub fn begin(&mut self) {
        if let State::NoMap = self.state {
            self.state = State::Due(Time(0));
        }
    }

    pub fn due(&self) -> Time {
        match self.state {
            State::Due(due) => due,
            State::Disabled | State::NoMap | State::InFlight(_) => Time::NEVER,
        }
    }
}

impl<C: Caller> Node<C> {
    /// Starts a confirmation if one is due.
    pub(super) fn confirm_map(&mut self, now: Time) {
        if now >= self.confirmation.due() {
            self.confirmation.state = State::InFlight(now);
            self.begin_call(main_read_barrier(), CallOwner::Confirmation);
        }
    }

    /// Handles the result of the periodic read of `main`, which confirms that this node's range map
    /// is current. Success lets the local range replicas run for another `lifetime`. After a
    /// failure, the read is retried, and the operator is warned once if the replicas have had to
    /// pause.
    pub(super) fn on_confirmation_result(&mut self, now: Time, is_confirmed: bool) {
        // Group 0 is `main`, and the others are ranges.
        let has_range_replicas = self.groups[1..].iter().any(|group| group.replica.is_some());
        let confirmation = &mut self.confirmation;
        // Renew early, so that a few failed reads do not pause the replicas.
        let interval = MAX_RENEW_INTERVAL.min(Span(confirmation.lifetime.0 / 4));
        let delay = if is_confirmed { interval } else { RETRY_DELAY };
        let State::InFlight(sent_at) =
            std::mem::replace(&mut confirmation.state, State::Due(now + delay))
        else {
            unreachable!("no confirmation is in flight")
        };
        if is_confirmed {
            confirmation.expires_at = sent_at + confirmation.lifetime;
            self.outputs
                .push_back(Output::MapConfirmed(confirmation.expires_at));
            if std::mem::take(&mut confirmation.has_warned) {
                let message = "range replicas resumed: main has confirmed the range map";
                self.outputs.push_back(Output::Info(message.to_string()));
            }
            return self.propagate_confirmation();
        }
        // Time 0 means that the map was never confirmed, which needs no warning.
        let has_expired = confirmation.expires_at > Time(0) && now >= confirmation.expires_at;
        if has_expired
            && has_range_replicas
            && !std::mem::replace(&mut confirmation.has_warned, true)
        {
            let message = "range replicas paused: this node cannot reach the leader of main to \
                        confirm the range map";
            self.outputs.push_back(Output::Warning(message.to_string()));
        }
    }

    /// Passes the latest confirmation to the local range replicas.
    pub(super) fn propagate_confirmation(&mut self) {
        let expires_at = self.confirmation.expires_at;
        let settings = self.settings();
        for replica in self.groups[1..]
            .iter_mut()
            .flat_map(|group| &mut group.replica)
        {
            replica.confirm_map(expires_at, || Arc::clone(&settings));
        }
    }
}
