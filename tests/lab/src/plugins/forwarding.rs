//! Writes through any node, without sessions or client retries.
//!
//! A write executes at most once unless it is idempotent, and never if it is reported as not executed. Its
//! response must come from its own log entry.

use super::clients::{Response, pick, write};
use crate::runner::{CheckError, Context, Plugin, Source, Streams};
use raftwerk_kv::{Command, CommandResult, Request};
use raftwerk_node::forward::{ELECTION_WAIT, Effect, RetryWindow};
use raftwerk_node::node::Call;
use raftwerk_sim::Stream;

/// Sends the writes, and matches them with their executions in the log.
pub struct ForwardedWrites {
    writes: Vec<Write>,
    rng: Stream,
}

#[derive(Debug)]
struct Write {
    call: u64,
    command: Command,
    /// Whether the node may retry the write after an unknown outcome.
    effect: Effect,
    /// The result of each execution.
    results: Vec<CommandResult>,
    is_rejected: bool,
}

impl ForwardedWrites {
    pub fn new(streams: &mut Streams) -> ForwardedWrites {
        ForwardedWrites {
            writes: Vec::new(),
            rng: streams.claim(Source::Forwarding),
        }
    }

    /// Sends a few writes through one node.
    fn send(&mut self, cx: &mut Context) -> Option<()> {
        use RetryWindow::{Election, Short, WithLeader};
        let rng = &mut self.rng;
        let key = format!("{}-forwarded", pick(rng, &cx.key_prefixes())?);
        let (group, replica) = cx.any_replica(cx.cluster.map().group_of(key.as_bytes()), rng)?;
        for _ in 0..rng.within(1, 3) {
            let id = cx.clients.next_id();
            let (effect, command) = match rng.below(2) {
                0 => (Effect::Once, Command::put(&key, id.to_string())),
                _ => (Effect::Idempotent, Command::delete(format!("{key}/{id}"))),
            };
            let mut call = Call::new(
                group,
                write(command.clone()),
                pick(rng, &[Short, Election, WithLeader])?,
            );
            call.policy.effect = effect;
            self.writes.push(Write {
                call: cx.send_call(replica, call, 2 * ELECTION_WAIT.0)?,
                command,
                effect,
                results: Vec::new(),
                is_rejected: false,
            });
        }
        Some(())
    }
}

impl Plugin for ForwardedWrites {
    fn tick(&mut self, cx: &mut Context) -> Result<(), CheckError> {
        // Match each applied entry to its write. Every command is unique.
        for (_, entry, result) in cx.clients.applied() {
            if !matches!(result, CommandResult::Rejected(_))
                && let Ok(request) = Request::decode(entry)
                && let Some(write) = self
                    .writes
                    .iter_mut()
                    .rfind(|write| write.command == request.command)
            {
                write.results.push(result.clone());
            }
        }
        for write in &mut self.writes {
            write.check(cx.clients.response(write.call))?;
        }
        if cx.is_under_load() && self.rng.below(6) == 0 {
            self.send(cx);
        }
        Ok(())
    }
}

impl Write {
    /// Checks a write's executions so far, and its response if one has arrived.
    fn check(&mut self, response: Option<Response>) -> Result<(), CheckError> {
        match response {
            Some(Response::NotExecuted) => self.is_rejected = true,
            Some(Response::Written(write, _)) => match &write.result {
                // The store rejected this attempt, because its key is migrating. If the node may
                // retry the write, an earlier attempt may still have executed. So only a write that
                // is never retried (`Effect::Once`) counts as rejected.
                CommandResult::Rejected(_) => self.is_rejected = self.effect == Effect::Once,
                result if self.results.contains(result) => {}
                result => {
                    return Err(format!(
                        "a call gets another call's response: {result:?} for {self:?}"
                    )
                    .into());
                }
            },
            _ => {}
        }
        // The number of executions must fit the response and the retry policy.
        match self.results.len() {
            1.. if self.is_rejected => {
                Err(format!("a rejected write is executed: {self:?}").into())
            }
            2.. if self.effect == Effect::Once => {
                Err(format!("a key gets one write twice: {self:?}").into())
            }
            _ => Ok(()),
        }
    }
}
