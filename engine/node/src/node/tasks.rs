//! Executes placement tasks and range map changes as ordinary calls.

use super::calls::CallOwner;
use super::members::ChangeRequester;
use super::{
    AttemptError, Call, Caller, ChangeError, Environment, LocalReplicaPolicy, MAIN,
    MigrationProgress, Node, NodeConfig, Output,
};
use crate::forward::{Executor, REQUEST_TIMEOUT, RequestError, RetryWindow};
use crate::placement::{JobId, PlacementError, Task, TaskOutcome};
use crate::request::{
    AdminOutcome, AdminRequest, ReadSubject, ReplicaRequest, Reply, WriteOutcome,
};
use crate::settings::{Settings, hides_keys};
use raftwerk_core::{Outcome, ReadPath, Time};
use raftwerk_kv::{Command, CommandResult, IMPORT_VERSION, MigrationStep, StoreError};
use raftwerk_wire::client::{ChangeRequest, MemberChange};
use raftwerk_wire::ids::GroupId;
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
    operator_requests: Vec<(JobId, C)>,
    last_id: u64,
    chunk_bytes: u64,
    migrates_new_ranges: bool,
}

#[derive(Clone)]
struct RunningTask<C> {
    id: TaskId,
    purpose: Purpose<C>,
    state: TaskState,
}

/// Who receives a task's outcome: a placement job, or a caller that proposed a whole map.
#[derive(Clone)]
enum Purpose<C> {
    Job(JobId),
    Caller(C),
}

/// What a task waits for.
#[derive(Clone)]
enum TaskState {
    /// A [`main_read_barrier`], after which the view is refreshed.
    ReadBarrier,
    /// The write of a key migration step.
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
    retry_until: Time,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum ProposalStep {
    /// Waits for a read of `main`, so that the local settings are current.
    Reading,
    /// Waits for a migration step without effect, which raises the format of the store.
    RaisingFormat,
    /// Waits for the compare-and-set of the settings.
    Writing,
}

impl<C> Tasks<C> {
    pub fn new(options: &NodeConfig) -> Tasks<C> {
        Tasks {
            running: Vec::new(),
            operator_requests: Vec::new(),
            last_id: 0,
            chunk_bytes: options.chunk_bytes,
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
pub(super) fn main_read_barrier() -> Call {
    let path = Some(ReadPath::Follower);
    let subject = ReadSubject::Store;
    Call::new(
        MAIN,
        ReplicaRequest::Read { path, subject },
        RetryWindow::Short,
    )
}

impl<C: Caller> Node<C> {
    /// Starts an operator's range change. Ends with [`Output::RangesChanged`].
    pub(super) fn change_ranges(&mut self, now: Time, change: RangeChange, caller: C) {
        if self.tasks.operator_requests.len() >= MAX_CHANGES {
            let rejected = Output::RangesChanged(caller, Err(ChangeError::Overloaded));
            return self.outputs.push_back(rejected);
        }
        let job = self.placement.request(now, change);
        self.tasks.operator_requests.push((job, caller));
        self.has_work = true;
    }

    /// Starts leaving the cluster. The caller gets a reply only on failure; on success the node is
    /// removed.
    pub(super) fn leave(&mut self, now: Time, caller: C) {
        let job = self.placement.leave(now);
        self.tasks.operator_requests.push((job, caller));
    }

    /// Proposes a range map, which must be the next generation.
    pub(super) fn propose_map(&mut self, now: Time, map: RangeMap, caller: C) {
        let id = self.add_task(Purpose::Caller(caller), new_proposal(now, map));
        self.begin_call(main_read_barrier(), CallOwner::Task(id));
    }

    pub(super) fn notify_operator(&mut self, job: JobId, outcome: Result<(), PlacementError>) {
        let outcome = outcome.map_err(|rejection| match rejection {
            PlacementError::Impossible(err) => ChangeError::Impossible(err),
            PlacementError::StaleMap => ChangeError::StaleMap,
            // `end_task` has already reported any specific error, so this is only a fallback.
            PlacementError::Failed => ChangeError::ReadFailed(RequestError::NoLeader),
        });
        self.end_request(job, outcome);
    }

    /// Reports a job's outcome to its operator, if one is waiting.
    fn end_request(&mut self, job: JobId, outcome: Result<(), ChangeError>) {
        if let Some((_, caller)) = self
            .tasks
            .operator_requests
            .extract_if(.., |(requested_job, _)| *requested_job == job)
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
            Task::RefreshView => {
                let outcome = done_if(self.refresh_view(now, env));
                self.placement.on_task_end(now, job, outcome);
            }
            // A migration would copy the wrong data to every replica of its target.
            Task::ReadChunk { group, .. } if self.is_diverged(group, env) => {
                self.placement.on_task_end(now, job, TaskOutcome::Failed);
            }
            Task::ReadChunk { group, id, from } => {
                let bytes = self.tasks.chunk_bytes;
                let local = self.group(group).replica.as_ref();
                let chunk = local.and_then(|local| local.store().migration_chunk(id, from, bytes));
                if let Some(chunk) = &chunk {
                    self.outputs
                        .push_back(Output::MigrationProgress(MigrationProgress {
                            migration_id: id,
                            copied: from.keys.min(chunk.keys),
                            keys: chunk.keys,
                            key: chunk.items.first().map(|item| item.key.clone()),
                        }));
                }
                self.placement.on_task_end(
                    now,
                    job,
                    chunk.map_or(TaskOutcome::Failed, TaskOutcome::Chunk),
                );
            }
            Task::ReadBarrier => {
                let id = self.add_task(purpose, TaskState::ReadBarrier);
                self.begin_call(main_read_barrier(), CallOwner::Task(id));
            }
            // The job has just read `main`, so the local settings are current.
            Task::Propose(map) => {
                let id = self.add_task(purpose, new_proposal(now, map));
                self.propose(now, id);
            }
            Task::Write(group, command) => {
                let id = self.add_task(purpose, TaskState::Writing);
                self.write(CallOwner::Task(id), group, command);
            }
            // Removing a node that still hosts replicas would lose them permanently.
            Task::ChangeMembers(MemberChange::Remove { id } | MemberChange::Replace { id, .. })
                if self.view().map.groups_on(id).next().is_some() =>
            {
                self.placement.on_task_end(now, job, TaskOutcome::Failed);
            }
            Task::ChangeMembers(change) => {
                let id = self.add_task(purpose, TaskState::Administering);
                let force = false;
                self.begin_change(
                    now,
                    ChangeRequest { change, force },
                    ChangeRequester::Task(id),
                );
            }
            Task::TransferLeadership(to) => {
                let id = self.add_task(purpose, TaskState::Administering);
                let request =
                    ReplicaRequest::Admin(AdminRequest::Transfer(Some(to.main_replica())));
                let mut call = Call::new(MAIN, request, RetryWindow::Short);
                // Do not forward: this leader decided on the transfer, and a new leader decides for
                // itself.
                call.policy.executor = Executor::LocalLeader;
                self.begin_call(call, CallOwner::Task(id));
            }
        }
    }

    /// Starts a write that the node itself needs, and whose result goes to `owner`.
    pub(super) fn write(&mut self, owner: CallOwner<C>, group: GroupId, command: Command) {
        let entry = raftwerk_kv::Request::from(command).encode();
        let mut call = Call::new(
            group,
            ReplicaRequest::Write(entry.into()),
            RetryWindow::Short,
        );
        let range = self.view().map.group(group);
        // A range replica that is being added or removed may lag far behind, so bypass it.
        let serves =
            group == MAIN || range.is_some_and(|range| range.serving_on(self.id).is_some());
        if !serves || self.group(group).replica.is_none() {
            call.replica = LocalReplicaPolicy::None;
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
    pub(super) fn on_task_reply(
        &mut self,
        now: Time,
        task: TaskId,
        result: Result<Reply, RequestError<Box<AttemptError>>>,
        env: &impl Environment,
    ) {
        let outcome = match (self.state(task), result) {
            (TaskState::Proposing(_), result) => return self.proposal_replied(now, task, result),
            (TaskState::ReadBarrier, Ok(_)) => Ok(done_if(self.refresh_view(now, env))),
            (TaskState::ReadBarrier, Err(err)) => Err(ChangeError::ReadFailed(err)),
            // The map is committed, so the task has succeeded even if this last read failed.
            (TaskState::CatchingUp, _) => Ok(TaskOutcome::Done),
            (TaskState::Writing, result) => Ok(migration_step_outcome(result)),
            // This is a leadership transfer. A membership change ends in `end_change` instead.
            (TaskState::Administering, result) => Ok(done_if(matches!(
                result,
                Ok(Reply::Admin(AdminOutcome::Completed(transfer)))
                    if matches!(transfer.outcome, Outcome::HandedOver(_))
            ))),
        };
        self.end_task(now, task, outcome);
    }

    /// Reports a task's outcome to its placement job or its caller.
    pub(super) fn end_task(
        &mut self,
        now: Time,
        task: TaskId,
        outcome: Result<TaskOutcome, ChangeError>,
    ) {
        let running = self
            .tasks
            .running
            .extract_if(.., |running| running.id == task)
            .next();
        match running.expect("a task ends once").purpose {
            Purpose::Job(job) => {
                // If an operator requested this job, report the specific error now. Placement
                // learns only that the task failed.
                let outcome = outcome.unwrap_or_else(|err| {
                    self.end_request(job, Err(err));
                    TaskOutcome::Failed
                });
                self.placement.on_task_end(now, job, outcome);
                self.has_work = true;
            }
            Purpose::Caller(caller) => {
                let outcome = outcome.and_then(|outcome| match outcome {
                    TaskOutcome::Done => Ok(()),
                    _ => Err(ChangeError::StaleMap),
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
        // A new range must not cover keys that `main` still has, because they would become
        // unreachable.
        if next.ranges.len() > current.ranges.len() && hides_keys(current, &next, store) {
            return self.end_task(now, task, Ok(TaskOutcome::KeysExist));
        }
        // A range that is not created by a migration starts at revision 1. If `main` is already
        // past that revision, clients would see the revisions of those keys go backward.
        let has_new_group = next
            .ranges
            .iter()
            .any(|range| current.group(range.group).is_none());
        if has_new_group && store.revision() > 1 && self.tasks.migrates_new_ranges {
            return self.end_task(now, task, Ok(TaskOutcome::MainHasHistory));
        }
        if !next.follows(current) {
            return self.end_task(now, task, Ok(TaskOutcome::StaleMap));
        }
        let has_migrations = next.migration_count > 0;
        let needs_newer_format = has_migrations && store.request_version() < IMPORT_VERSION;
        let proposal = self.proposal(task);
        if needs_newer_format && proposal.step != ProposalStep::RaisingFormat {
            // A store with migrations needs their format, so first write a step that has no effect
            // (migration ID 0 is never used). Saved playground runs depend on this entry.
            proposal.step = ProposalStep::RaisingFormat;
            let step = MigrationStep::Drop { fence: false };
            return self.write(
                CallOwner::Task(task),
                MAIN,
                Command::Migration { id: 0, step },
            );
        }
        proposal.step = ProposalStep::Writing;
        let after = Settings {
            ranges: next,
            ..Settings::clone(&settings)
        };
        let command = after.to_command();
        match command.validate() {
            Ok(()) => self.write(CallOwner::Task(task), MAIN, command),
            Err(_) => self.end_task(now, task, Err(ChangeError::TooLarge)),
        }
    }

    /// Advances a range map proposal. If its compare-and-set loses to another settings change, it
    /// reads `main` again and retries until its deadline.
    fn proposal_replied(
        &mut self,
        now: Time,
        task: TaskId,
        result: Result<Reply, RequestError<Box<AttemptError>>>,
    ) {
        let proposal = self.proposal(task);
        let outcome = match (proposal.step, result) {
            (ProposalStep::Reading | ProposalStep::RaisingFormat, Ok(_)) => {
                return self.propose(now, task);
            }
            (ProposalStep::Reading, Err(err)) => Err(ChangeError::ReadFailed(err)),
            (_, Err(err)) if is_rejected_as(&err, ErrorKind::OldMap) => Ok(TaskOutcome::StaleMap),
            (_, Err(err)) => Err(ChangeError::WriteFailed(err)),
            (ProposalStep::Writing, Ok(reply)) => {
                if let Some(CommandResult::Compared {
                    succeeded: true, ..
                }) = applied_result(reply)
                {
                    // The read below waits until this node has applied the new map.
                    *self.state(task) = TaskState::CatchingUp;
                } else if now < proposal.retry_until {
                    // Another settings change came first. Read the new settings, and try again.
                    proposal.step = ProposalStep::Reading;
                } else {
                    return self.end_task(now, task, Err(ChangeError::Overloaded));
                }
                return self.begin_call(main_read_barrier(), CallOwner::Task(task));
            }
        };
        self.end_task(now, task, outcome);
    }
}

fn new_proposal(now: Time, map: RangeMap) -> TaskState {
    TaskState::Proposing(Box::new(Proposal {
        map,
        step: ProposalStep::Reading,
        retry_until: now + REQUEST_TIMEOUT,
    }))
}

fn done_if(is_done: bool) -> TaskOutcome {
    if is_done {
        TaskOutcome::Done
    } else {
        TaskOutcome::Failed
    }
}

pub(super) fn applied_result(reply: Reply) -> Option<CommandResult> {
    match reply {
        Reply::Write(WriteOutcome::Applied(write)) => Some(write.result),
        _ => None,
    }
}

/// The outcome of writing a migration step.
fn migration_step_outcome(result: Result<Reply, RequestError<Box<AttemptError>>>) -> TaskOutcome {
    match result.map(applied_result) {
        // The group is importing a backup. Report the store's rejection, which aborts the
        // migration.
        Err(err) if is_rejected_as(&err, ErrorKind::Restoring) => {
            TaskOutcome::Applied(CommandResult::Rejected(StoreError::Importing))
        }
        // The store has not finished the previous migration, which is temporary. Report a failed
        // task, which is retried, instead of the rejection, which would abort this migration.
        Ok(Some(CommandResult::Rejected(StoreError::Sealed | StoreError::Moved))) => {
            TaskOutcome::Failed
        }
        Ok(Some(applied)) => TaskOutcome::Applied(applied),
        Ok(None) | Err(_) => TaskOutcome::Failed,
    }
}

/// Whether a write was rejected with this error kind, locally or by a peer.
pub(super) fn is_rejected_as(err: &RequestError<Box<AttemptError>>, kind: ErrorKind) -> bool {
    let RequestError::Failed(failure) = err else {
        return false;
    };
    match &**failure {
        AttemptError::Reported(problem) => problem.error_kind() == kind,
        AttemptError::Replied(Reply::Write(WriteOutcome::StaleMap)) => kind == ErrorKind::OldMap,
        // The only store result that fails an attempt is the rejection during a restore
        // (`StoreError::Importing`).
        AttemptError::Replied(Reply::Write(WriteOutcome::Applied(_))) => {
            kind == ErrorKind::Restoring
        }
        _ => false,
    }
}
