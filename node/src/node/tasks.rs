//! Executes placement tasks and range map changes as ordinary calls.

use super::calls::Owner;
use super::members::Asker;
use super::{
    Call, Caller, ChangeError, Copying, Environment, Failure, MAIN, Node, Options, Output,
    OwnReplica,
};
use crate::forward::{End, Executor, REQUEST, RetryWindow};
use crate::placement::{Ending, JobId, Refusal, Task};
use crate::request::{AdminOutcome, AdminRequest, Reply, Request, Subject, WriteOutcome};
use crate::settings::{Settings, hides_keys};
use raftwerk_core::{Outcome, ReadPath, Time};
use raftwerk_kv::{Answer, Command, HandOverStep, IMPORT_VERSION, StoreError};
use raftwerk_wire::client::{ChangeRequest, MemberChange};
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::{RangeChange, RangeMap};

/// The limit on pending range changes. They continue after their caller has left, so the driver's
/// limit on callers does not bound them.
const MAX_CHANGES: usize = 1_024;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct TaskId(pub u64);

#[derive(Clone)]
pub(super) struct Tasks<C> {
    running: Vec<RunningTask<C>>,
    /// The caller of each placement job that an operator requested.
    operators: Vec<(JobId, C)>,
    last_id: u64,
    piece_bytes: u64,
    migrates_new_ranges: bool,
}

#[derive(Clone)]
struct RunningTask<C> {
    id: TaskId,
    purpose: Purpose<C>,
    state: TaskState,
}

#[derive(Clone)]
enum Purpose<C> {
    Job(JobId),
    Caller(C),
}

/// What a task waits for.
#[derive(Clone)]
enum TaskState {
    Confirming,
    Writing,
    /// A membership change or leadership transfer.
    Administering,
    Proposing(Box<Proposal>),
    /// The map is committed, and this node has yet to apply it.
    CatchingUp,
}

/// A range map that is being written to the settings.
#[derive(Clone)]
struct Proposal {
    map: RangeMap,
    step: ProposalStep,
    /// No retry starts after this time.
    until: Time,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum ProposalStep {
    Reading,
    RaisingLevel,
    Writing,
}

impl<C> Tasks<C> {
    pub fn new(options: &Options) -> Tasks<C> {
        Tasks {
            running: Vec::new(),
            operators: Vec::new(),

            last_id: 0,
            piece_bytes: options.piece_bytes,
            migrates_new_ranges: options.placement.migrates_new_ranges,
        }
    }

    pub fn new_id(&mut self) -> TaskId {
        self.last_id += 1;
        TaskId(self.last_id)
    }
}

/// A read barrier: completes once this node has applied everything that `main` had committed when
/// it started.
pub(super) fn read_of_main() -> Call {
    let path = Some(ReadPath::Follower);
    let subject = Subject::Store;
    Call::new(MAIN, Request::Read { path, subject }, RetryWindow::Short)
}

impl<C: Caller> Node<C> {
    /// Starts an operator's range change. Ends with [`Output::RangesChanged`].
    pub(super) fn change_ranges(&mut self, now: Time, change: RangeChange, caller: C) {
        if self.tasks.operators.len() >= MAX_CHANGES {
            let rejected = Output::RangesChanged(caller, Err(ChangeError::Overloaded));
            return self.outputs.push_back(rejected);
        }
        let job = self.placement.request(now, change);
        self.tasks.operators.push((job, caller));
        self.is_dirty = true;
    }

    /// Starts leaving the cluster. The caller gets a reply only on failure; on success the node is
    /// removed.
    pub(super) fn leave(&mut self, now: Time, caller: C) {
        let job = self.placement.leave(now);
        self.tasks.operators.push((job, caller));
    }

    /// Proposes a range map, which must be the next generation.
    pub(super) fn propose_map(&mut self, now: Time, map: RangeMap, caller: C) {
        let id = self.add_task(Purpose::Caller(caller), proposal(now, map));
        self.begin_call(read_of_main(), Owner::Task(id));
    }

    pub(super) fn notify_operator(&mut self, job: JobId, outcome: Result<(), Refusal>) {
        let outcome = outcome.map_err(|rejection| match rejection {
            Refusal::Impossible(err) => ChangeError::Impossible(err),
            Refusal::OldMap => ChangeError::OldMap,
            Refusal::Failed => ChangeError::NotRead(End::NoLeader),
        });
        self.end_request(job, outcome);
    }

    /// Reports a job's outcome to its operator, if one is waiting.
    fn end_request(&mut self, job: JobId, outcome: Result<(), ChangeError>) {
        if let Some((_, caller)) = self
            .tasks
            .operators
            .extract_if(.., |operator| operator.0 == job)
            .next()
        {
            self.outputs
                .push_back(Output::RangesChanged(caller, outcome));
        }
    }

    fn add_task(&mut self, purpose: Purpose<C>, state: TaskState) -> TaskId {
        let id = self.tasks.new_id();
        self.tasks.running.push(RunningTask { id, purpose, state });
        id
    }

    /// Starts a placement task. Local tasks end immediately, and the others become calls.
    pub(super) fn begin_task(&mut self, now: Time, job: JobId, task: Task, env: &impl Environment) {
        let purpose = Purpose::Job(job);
        match task {
            Task::Look => {
                let outcome = done_if(self.look(now, env));
                self.placement.ended(now, job, outcome);
            }
            Task::ReadPiece { group, id, from } => {
                let bytes = self.tasks.piece_bytes;
                let local = self.group(group).replica.as_ref();
                let piece = local.and_then(|local| local.store().piece(id, from, bytes));
                if let Some(piece) = &piece {
                    self.outputs.push_back(Output::Copying(Copying {
                        hand_over: id,
                        copied: from.keys.min(piece.keys),
                        keys: piece.keys,
                        key: piece.items.first().map(|item| item.key.clone()),
                    }));
                }
                self.placement
                    .ended(now, job, piece.map_or(Ending::Failed, Ending::Piece));
            }
            Task::Confirm => {
                let id = self.add_task(purpose, TaskState::Confirming);
                self.begin_call(read_of_main(), Owner::Task(id));
            }
            // The job has just confirmed the map, so no read is needed.
            Task::Propose(map) => {
                let id = self.add_task(purpose, proposal(now, map));
                self.propose(now, id);
            }
            Task::Write(group, command) => {
                let id = self.add_task(purpose, TaskState::Writing);
                self.write(Owner::Task(id), group, command);
            }
            // Removing a node that still hosts replicas would lose them permanently.
            Task::ChangeMembers(MemberChange::Remove { id } | MemberChange::Replace { id, .. })
                if self.view().map.held_by(id).next().is_some() =>
            {
                self.placement.ended(now, job, Ending::Failed);
            }
            Task::ChangeMembers(change) => {
                let id = self.add_task(purpose, TaskState::Administering);
                let force = false;
                self.begin_change(now, ChangeRequest { change, force }, Asker::Task(id));
            }
            Task::HandOver(to) => {
                let id = self.add_task(purpose, TaskState::Administering);
                let request = Request::Admin(AdminRequest::Transfer(Some(to)));
                let mut call = Call::new(MAIN, request, RetryWindow::Short);
                // Do not forward: this leader decided on the transfer, and a new leader decides for
                // itself.
                call.policy.executor = Executor::LeaderHere;
                self.begin_call(call, Owner::Task(id));
            }
        }
    }

    /// Starts an internal write.
    pub(super) fn write(&mut self, owner: Owner<C>, group: u32, command: Command) {
        let entry = raftwerk_kv::Request::from(command).encode();
        let mut call = Call::new(group, Request::Write(entry.into()), RetryWindow::Short);
        let range = self.view().map.group(group);
        let serves =
            group == MAIN || range.is_some_and(|range| range.serving_on(self.id).is_some());
        if !serves || self.group(group).replica.is_none() {
            call.replica = OwnReplica::None;
        }
        self.begin_call(call, owner);
    }

    fn state(&mut self, task: TaskId) -> &mut TaskState {
        let running = self
            .tasks
            .running
            .iter_mut()
            .find(|running| running.id == task);
        &mut running.expect("a task ends once").state
    }

    /// Handles the result of a task's call.
    pub(super) fn task_replied(
        &mut self,
        now: Time,
        task: TaskId,
        result: Result<Reply, End<Box<Failure>>>,
        env: &impl Environment,
    ) {
        let outcome = match (self.state(task), result) {
            (TaskState::Proposing(_), result) => return self.proposal_replied(now, task, result),
            (TaskState::Confirming, Ok(_)) => Ok(done_if(self.look(now, env))),
            (TaskState::Confirming, Err(end)) => Err(ChangeError::NotRead(end)),
            (TaskState::CatchingUp, _) => Ok(Ending::Done),
            (TaskState::Writing, result) => Ok(migration_step_outcome(result)),
            (TaskState::Administering, result) => Ok(done_if(matches!(
                result,
                Ok(Reply::Admin(AdminOutcome::Ended(end))) if matches!(end.outcome, Outcome::HandedOver(_))
            ))),
        };
        self.end_task(now, task, outcome);
    }

    /// Reports a task's outcome to its placement job or its caller.
    pub(super) fn end_task(
        &mut self,
        now: Time,
        task: TaskId,
        outcome: Result<Ending, ChangeError>,
    ) {
        let running = self
            .tasks
            .running
            .extract_if(.., |running| running.id == task)
            .next();
        match running.expect("a task ends once").purpose {
            Purpose::Job(job) => {
                // A failed task ends an operator's job, so report the error here.
                let outcome = outcome.unwrap_or_else(|err| {
                    self.end_request(job, Err(err));
                    Ending::Failed
                });
                self.placement.ended(now, job, outcome);
                self.is_dirty = true;
            }
            Purpose::Caller(caller) => {
                let outcome = outcome.and_then(|outcome| match outcome {
                    Ending::Done => Ok(()),
                    _ => Err(ChangeError::OldMap),
                });
                self.outputs
                    .push_back(Output::RangesChanged(caller, outcome));
            }
        }
    }

    fn proposal(&mut self, task: TaskId) -> &mut Proposal {
        match self.state(task) {
            TaskState::Proposing(proposal) => proposal,
            _ => unreachable!("this task proposes a map"),
        }
    }

    /// Writes the task's map with a compare-and-set on the locally applied settings.
    fn propose(&mut self, now: Time, task: TaskId) {
        let settings = self.settings();
        let next = self.proposal(task).map.clone();
        let current = &settings.ranges;
        let store = self[MAIN].store();
        if next.ranges.len() > current.ranges.len() && hides_keys(current, &next, store) {
            return self.end_task(now, task, Ok(Ending::KeysExist));
        }
        // A range that is not created by a migration starts at revision 1.
        let has_new_group = next
            .ranges
            .iter()
            .any(|range| current.group(range.group).is_none());
        if has_new_group && store.revision() > 1 && self.tasks.migrates_new_ranges {
            return self.end_task(now, task, Ok(Ending::HasHistory));
        }
        if !next.follows(current) {
            return self.end_task(now, task, Ok(Ending::OldMap));
        }
        let needs_newer_format = next.hand_overs > 0 && store.request_version() < IMPORT_VERSION;
        let proposal = self.proposal(task);
        if needs_newer_format && proposal.step != ProposalStep::RaisingLevel {
            // This changes nothing but the feature level: an older member would misread the new map.
            proposal.step = ProposalStep::RaisingLevel;
            let step = HandOverStep::Drop { fence: false };
            return self.write(Owner::Task(task), MAIN, Command::HandOver { id: 0, step });
        }
        proposal.step = ProposalStep::Writing;
        let after = Settings {
            ranges: next,
            ..Settings::clone(&settings)
        };
        let command = after.to_command();
        match command.validate() {
            Ok(()) => self.write(Owner::Task(task), MAIN, command),
            Err(_) => self.end_task(now, task, Err(ChangeError::TooLarge)),
        }
    }

    fn proposal_replied(
        &mut self,
        now: Time,
        task: TaskId,
        result: Result<Reply, End<Box<Failure>>>,
    ) {
        let proposal = self.proposal(task);
        let outcome = match (proposal.step, result) {
            (ProposalStep::Reading | ProposalStep::RaisingLevel, Ok(_)) => {
                return self.propose(now, task);
            }
            (ProposalStep::Reading, Err(end)) => Err(ChangeError::NotRead(end)),
            (_, Err(end)) if is_rejected_as(&end, ErrorKind::OldMap) => Ok(Ending::OldMap),
            (_, Err(end)) => Err(ChangeError::NotWritten(end)),
            (ProposalStep::Writing, Ok(reply)) => {
                if let Some(Answer::Compared {
                    succeeded: true, ..
                }) = result_in(reply)
                {
                    *self.state(task) = TaskState::CatchingUp;
                } else if now < proposal.until {
                    proposal.step = ProposalStep::Reading;
                } else {
                    return self.end_task(now, task, Err(ChangeError::Overloaded));
                }
                return self.begin_call(read_of_main(), Owner::Task(task));
            }
        };
        self.end_task(now, task, outcome);
    }
}

fn proposal(now: Time, map: RangeMap) -> TaskState {
    TaskState::Proposing(Box::new(Proposal {
        map,
        step: ProposalStep::Reading,
        until: now + REQUEST,
    }))
}

fn done_if(is_done: bool) -> Ending {
    if is_done {
        Ending::Done
    } else {
        Ending::Failed
    }
}

pub(super) fn result_in(reply: Reply) -> Option<Answer> {
    match reply {
        Reply::Write(WriteOutcome::Applied(write)) => Some(write.answer),
        _ => None,
    }
}

/// The outcome of writing a migration step.
fn migration_step_outcome(result: Result<Reply, End<Box<Failure>>>) -> Ending {
    match result.map(result_in) {
        Err(end) if is_rejected_as(&end, ErrorKind::Restoring) => {
            Ending::Answered(Answer::Refused(StoreError::Importing))
        }
        // These clear once the previous migration ends, so they are no reason to abort.
        Ok(Some(Answer::Refused(StoreError::Sealed | StoreError::Moved))) => Ending::Failed,
        Ok(Some(answer)) => Ending::Answered(answer),
        Ok(None) | Err(_) => Ending::Failed,
    }
}

/// Whether a write was rejected with this error kind, locally or by a peer.
pub(super) fn is_rejected_as(end: &End<Box<Failure>>, kind: ErrorKind) -> bool {
    let End::Failed(failure) = end else {
        return false;
    };
    match &**failure {
        Failure::Reported(problem) => problem.error_kind() == kind,
        Failure::Replied(Reply::Write(WriteOutcome::OldMap)) => kind == ErrorKind::OldMap,
        Failure::Replied(Reply::Write(WriteOutcome::TooOld(_))) => kind == ErrorKind::TooOld,
        // No other store result is a failure.
        Failure::Replied(Reply::Write(WriteOutcome::Applied(_))) => kind == ErrorKind::Restoring,
        _ => false,
    }
}
