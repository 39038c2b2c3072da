//! Placement jobs: sequences of tasks. Jobs run concurrently, because a membership change can take
//! seconds.
//!
//! A job that changes the range map confirms the current map, decides, and proposes the next
//! generation. It starts over if a concurrent change wins.

use super::migration::{MigrationAttempt, NextAction};
use super::{JobId, Placement, PlacementError, PlacementOutput, Task, TaskOutcome};
use raftwerk_core::Time;
use raftwerk_wire::client::MemberChange;
use raftwerk_wire::ids::{NodeId, ReplicaId};
use raftwerk_wire::ranges::{
    Action, Decision, MAIN, MigrationEvent, MigrationPhase, NodeLabel, RangeChange,
    RangeChangeError,
};
use raftwerk_wire::reason;

const KEYS_EXIST: &str = "keys exist in that interval, or a backup is being restored; `raftwerk range add` \
                          moves existing keys to the new range";

#[derive(Clone)]
pub(super) struct Job {
    id: JobId,
    kind: JobKind,
    /// No retry starts after this time.
    retry_until: Time,
    /// While the job waits for its proposed range map to be written: the reason for that change.
    proposal_reason: Option<String>,
}

#[derive(Clone)]
pub(super) enum JobKind {
    /// Refresh the view, and start the jobs that are needed.
    Round,
    /// Emit these [`PlacementOutput::Reconfigure`]s, if this map generation is still current.
    Reconfigure(u64, Vec<PlacementOutput>),
    /// Record this node's zone and flags in the range map.
    Label,
    /// Label this node as leaving.
    Leave,
    /// Execute an operator's request.
    Request(RangeChange),
    /// Add the next range from `--ranges`. With `migrates`, the range takes its interval from
    /// `main` in a key migration, so that its revisions continue above those of `main`. That is
    /// needed only if `main` turns out to have been written to, so the job starts without it.
    AddRange { migrates: bool },
    /// On the leader of `main`: make the next placement decision.
    Decide(DecisionStage),
    /// Run a phase of a key migration.
    Migrate(MigrationAttempt),
    /// Write a migration's progress to the map, if the map still has this migration ID and phase.
    RecordProgress((u64, MigrationPhase), MigrationEvent),
}

/// The progress of a placement decision.
#[derive(Clone)]
pub(super) enum DecisionStage {
    Start,
    /// Waiting for a membership change or leadership transfer in `main`.
    ChangingMain(Decision),
    /// That change succeeded, and its reason has yet to be recorded in the map.
    Recording(Decision),
    /// That change failed. Decide only about ranges, so that repeated failures do not block them.
    RangesOnly,
}

impl Placement {
    /// Starts a job for an operator's request. It ends with [`PlacementOutput::Reply`].
    pub fn request(&mut self, now: Time, change: RangeChange) -> JobId {
        self.start_job(now, JobKind::Request(change), Task::ReadBarrier)
    }

    /// Whether no change is in progress on this node.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        !self.has_job(|kind| !matches!(kind, JobKind::Round))
    }

    /// The member of `main` that a running decision promotes, demotes or removes.
    pub fn member_being_changed(&self) -> Option<NodeId> {
        use DecisionStage::{ChangingMain, Recording};
        use MemberChange::{Demote, Promote, Remove};
        self.jobs.iter().find_map(|job| match &job.kind {
            JobKind::Decide(ChangingMain(decision) | Recording(decision)) => {
                match decision.action {
                    Action::Members(Promote { id } | Demote { id } | Remove { id }) => Some(id),
                    _ => None,
                }
            }
            _ => None,
        })
    }

    /// Advances a job after its current task has ended. Most jobs first bring this node's view of
    /// the cluster up to date, then decide on a change, and then write a new range map.
    ///
    /// # Panics
    ///
    /// If the job has no running task.
    pub fn on_task_end(&mut self, now: Time, id: JobId, result: TaskOutcome) {
        let at = self.jobs.iter().position(|job| job.id == id);
        let mut job = self.jobs.remove(at.expect("a task ends once"));
        if let JobKind::Decide(DecisionStage::ChangingMain(decision)) = job.kind {
            return self.on_main_changed(now, decision, result);
        }
        if let JobKind::Migrate(attempt) = &mut job.kind {
            return match self.after_task(attempt, result) {
                NextAction::Task(task) => self.run_task(job, task),
                NextAction::RecordInMap(progress) => {
                    let kind = JobKind::RecordProgress(attempt.id_and_phase(), progress);
                    self.start_job(now, kind, Task::ReadBarrier);
                }
                NextAction::Nothing => {}
            };
        }
        // A job has a `proposal_reason` if the finished task wrote the range map, which completes
        // the job. Otherwise the task brought the view up to date, and the job can now decide.
        let outcome = match (result, job.proposal_reason.take()) {
            (TaskOutcome::Done, Some(reason)) => Ok(Some(reason)),
            // A newer map arrived after the members were read. A node that joined in between would
            // be in the map but not among the members, and so look removed. Read the members again
            // before deciding.
            (TaskOutcome::Done, None) if !self.members_are_current => {
                return self.run_task(job, Task::RefreshView);
            }
            (TaskOutcome::Done, None) => return self.continue_job(now, job),
            // A concurrent change replaced the map first, so start over with the newer map.
            (TaskOutcome::StaleMap, _) if now < job.retry_until => {
                return self.run_task(job, Task::ReadBarrier);
            }
            (TaskOutcome::StaleMap, _) => Err(PlacementError::StaleMap),
            // `main` has been written to, so a new range must not start at revision 1. Create it
            // through a key migration instead, which continues above the revision of `main`.
            (TaskOutcome::MainHasHistory, _) if matches!(job.kind, JobKind::AddRange { .. }) => {
                job.kind = JobKind::AddRange { migrates: true };
                return self.run_task(job, Task::ReadBarrier);
            }
            (TaskOutcome::KeysExist, _) => Err(PlacementError::Impossible(KEYS_EXIST.to_string())),
            (
                TaskOutcome::Failed
                | TaskOutcome::MainHasHistory
                | TaskOutcome::Applied(_)
                | TaskOutcome::Chunk(_),
                _,
            ) => Err(PlacementError::Failed),
        };
        self.finish(now, job, outcome);
    }

    pub(super) fn has_job(&self, matches: fn(&JobKind) -> bool) -> bool {
        self.jobs.iter().any(|job| matches(&job.kind))
    }

    pub(super) fn new_id(&mut self) -> JobId {
        self.last_job += 1;
        JobId(self.last_job)
    }

    pub(super) fn start_job(&mut self, now: Time, kind: JobKind, task: Task) -> JobId {
        let id = self.new_id();
        let job = Job {
            id,
            kind,
            retry_until: now + self.options.timing.retry,
            proposal_reason: None,
        };
        self.run_task(job, task);
        id
    }

    fn run_task(&mut self, job: Job, task: Task) {
        self.outputs.push(PlacementOutput::Task(job.id, task));
        self.jobs.push(job);
    }

    /// The decision for a requested change to the ranges. If `migrates` is set, an added range
    /// takes over its interval from `main` through a key migration, even if the interval has no
    /// keys. The range's revisions then start above all revisions that clients have seen in `main`.
    fn plan(
        &self,
        change: &RangeChange,
        migrates: bool,
    ) -> Result<Option<Decision>, RangeChangeError> {
        let view = &self.view;
        let map = &self.view.map;
        if !self.options.migrates_new_ranges {
            return view.request(change);
        }
        // Adding a range by migration is a split of `main`.
        let mut decision = match change {
            RangeChange::Add { name, from, to } if migrates && map.named(name).is_none() => view
                .request(&RangeChange::Split {
                    name: MAIN.into(),
                    at: Some(from.clone()),
                    to: Some(to.clone()),
                    new: name.clone(),
                })?,
            _ => view.request(change)?,
        };
        // Set the new range's `span`: the interval that it was split from. The range rejects keys
        // that are inside its span but outside its own bounds. A split passes on the span of the
        // range that is split, and any other new range spans just its own bounds.
        let new_range = match decision.as_mut().map(|decision| &mut decision.action) {
            Some(Action::Add(new)) => Some(new),
            Some(Action::Migrate(MigrationEvent::Begin(state))) => state.unrouted_range.as_mut(),
            _ => None,
        };
        if let Some(new) = new_range {
            new.span = Some(match change {
                // `main` has no entry in the map. It gets the default span, which is all keys.
                RangeChange::Split { name, .. } => {
                    map.named(name).map_or_default(|range| map.span_of(range))
                }
                _ => [new.from.clone(), new.to.clone()],
            });
        }
        Ok(decision)
    }

    fn is_deciding(&self) -> bool {
        self.has_job(|kind| matches!(kind, JobKind::Decide(_) | JobKind::AddRange { .. }))
    }

    /// Runs a placement round: starts each kind of job that has work and is not already running.
    fn round(&mut self, now: Time) {
        self.reconfigure_ranges(now);
        self.request_leave(now);
        self.drive_migration(now);
        if self.relabel().is_some() && !self.has_job(|kind| matches!(kind, JobKind::Label)) {
            self.start_job(now, JobKind::Label, Task::ReadBarrier);
        }
        // Only the leader of `main` makes placement decisions, and only one at a time.
        if self.view.leader != Some(self.options.id) || self.is_deciding() {
            return;
        }
        if self.decide(now).is_some() {
            // This view may be stale, so the job reads `main` and then decides again.
            self.start_job(
                now,
                JobKind::Decide(DecisionStage::Start),
                Task::ReadBarrier,
            );
        }
        self.add_range(now);
    }

    /// Starts a job for the next range from `--ranges`, if one is left and no keys are migrating.
    fn add_range(&mut self, now: Time) {
        if !self.options.ranges.is_empty() && self.view.map.migration.is_none() {
            self.start_job(
                now,
                JobKind::AddRange { migrates: false },
                Task::ReadBarrier,
            );
        }
    }

    /// Runs once the job has an up-to-date view: decides on a change, and proposes the range map
    /// that results from it. A decision of `Ok(None)` means that nothing has to change.
    fn continue_job(&mut self, now: Time, mut job: Job) {
        let decision_result = match &mut job.kind {
            JobKind::Round => return self.round(now),
            // The steps were planned for one generation of the map. Drop them if it is outdated.
            JobKind::Reconfigure(generation, steps) => {
                if *generation == self.view.map.generation {
                    self.outputs.append(steps);
                }
                return;
            }
            JobKind::Label => Ok(self.relabel()),
            JobKind::Leave => Ok(self.view.leave(self.options.id, self.min_nodes())),
            JobKind::Migrate(_) => unreachable!("its tasks end in `after_task`"),
            // The migration has moved on to another phase, so this progress is obsolete.
            JobKind::RecordProgress(phase, _) if !self.is_in_phase(*phase) => Ok(None),
            JobKind::RecordProgress(_, progress) => {
                Ok(self.view.map.migration_decision(progress.clone()))
            }
            // `true` is `migrates`: unlike `AddRange`, this does not first try without a migration.
            JobKind::Request(change) => self.plan(change, true),
            // No range can be added during a key migration. A later round tries again.
            JobKind::AddRange { .. } if self.view.map.migration.is_some() => return,
            JobKind::AddRange { migrates } => self.plan(&self.options.ranges[0], *migrates),
            JobKind::Decide(DecisionStage::Recording(decision)) => Ok(Some(decision.clone())),
            JobKind::Decide(DecisionStage::RangesOnly) => Ok(self
                .view
                .place()
                .map(|decision| self.explain_replacement(decision))),
            JobKind::Decide(_) => match self.decide(now) {
                // A membership change or leadership transfer in `main` is carried out first, and
                // recorded in the map afterward.
                Some(decision) => match task_for_main(&decision) {
                    Some(task) => {
                        job.kind = JobKind::Decide(DecisionStage::ChangingMain(decision));
                        return self.run_task(job, task);
                    }
                    None => Ok(Some(decision)),
                },
                None => Ok(None),
            },
        };
        // Propose the map that results from the decision, or end the job.
        match decision_result {
            Ok(Some(decision)) => {
                let mut map = self.view.map.clone();
                map.apply(&decision);
                map.shrunk_from = self.view.shrunk_from_after(&decision);
                let limit = self.options.max_replica_id.unwrap_or(u64::MAX);
                if let Some(range) = map
                    .ranges
                    .iter()
                    .find(|range| range.last_replica > ReplicaId(limit))
                {
                    let reason = format!("range {} has used all {limit} replica IDs", range.name);
                    return self.finish(now, job, Err(PlacementError::Impossible(reason)));
                }
                job.proposal_reason = Some(decision.reason.to_string());
                self.run_task(job, Task::Propose(map));
            }
            Ok(None) => self.finish(now, job, Ok(None)),
            Err(err) => self.finish(now, job, Err(PlacementError::Impossible(err.to_string()))),
        }
    }

    /// After a membership change or leadership transfer in `main`: records its reason in the range
    /// map if it succeeded, and otherwise continues with decisions about ranges.
    fn on_main_changed(&mut self, now: Time, decision: Decision, result: TaskOutcome) {
        let next = if result == TaskOutcome::Done {
            if self.is_disk_full && matches!(decision.action, Action::TransferLeadership(_)) {
                // If the next leader's disk is full too, leadership may come back. Delay the next
                // transfer, so that leadership does not circle quickly.
                self.next_transfer = now + self.options.timing.dead_after;
            }
            DecisionStage::Recording(decision)
        } else {
            DecisionStage::RangesOnly
        };
        self.start_job(now, JobKind::Decide(next), Task::ReadBarrier);
    }

    /// Ends a job, and reports its outcome to the operator or the server's log. `Ok(Some(reason))`
    /// means that the job changed the range map, and `Ok(None)` that there was nothing to change.
    fn finish(&mut self, now: Time, job: Job, outcome: Result<Option<String>, PlacementError>) {
        let output = match (job.kind, outcome) {
            (JobKind::Request(_), outcome) => PlacementOutput::Reply(job.id, outcome.map(drop)),
            // Continue with the next `--ranges` entry, whether this one was added or is invalid.
            (JobKind::AddRange { .. }, outcome @ (Ok(_) | Err(PlacementError::Impossible(_)))) => {
                self.options.ranges.remove(0);
                self.add_range(now);
                let Err(PlacementError::Impossible(reason)) = outcome else {
                    return;
                };
                PlacementOutput::RangeNotAdded(reason)
            }
            (JobKind::RecordProgress(..), Ok(Some(reason))) => {
                // Start the next round at once, so that the key migration continues.
                self.next_round = now;
                PlacementOutput::Info(reason)
            }
            (JobKind::Decide(_), Ok(Some(reason))) => PlacementOutput::Info(reason),
            (JobKind::Leave, Ok(Some(_))) => PlacementOutput::Info(
                "leaving the cluster once this node's replicas have moved".to_string(),
            ),
            _ => return,
        };
        self.outputs.push(output);
    }

    /// The next decision of `main`'s leader.
    ///
    /// A leader with a full disk cannot write the range map, not even to record that its disk is
    /// full, so it transfers leadership first. If all disks are full, leadership keeps moving from
    /// node to node. That is needed to find a node that has space again, but it is rate-limited.
    fn decide(&self, now: Time) -> Option<Decision> {
        let view = &self.view;
        let must_transfer = self.is_disk_full && now >= self.next_transfer;
        let transfer = must_transfer
            .then(|| view.transfer_from_full_disk(self.options.id))
            .flatten();
        let options = &self.options;
        let autoscales =
            options.min_nodes.is_some() || (view.map.self_healing && !options.has_autopilot);
        let decision = transfer
            .or_else(|| self.enable_self_healing())
            .or_else(
                || match view.decide(autoscales.then(|| self.min_nodes_after_failures())) {
                    Some(decision) if self.is_premature(&decision) => view.place(),
                    decision => decision,
                },
            )?;
        Some(self.explain_replacement(decision))
    }

    fn enable_self_healing(&self) -> Option<Decision> {
        (self.options.self_healing && !self.view.map.self_healing).then(|| Decision {
            action: Action::EnableSelfHealing,
            reason: reason!("placement.self_healing"),
        })
    }

    /// The decision that updates this node's label, if it is out of date. A label is a node's entry
    /// in the range map: its zone, and whether it is preemptible, has a full disk or is leaving.
    fn relabel(&self) -> Option<Decision> {
        let id = self.options.id;
        let zone = &self.options.zone;
        let old = self.view.map.label(id);
        let new = NodeLabel {
            zone: zone.clone(),
            full: self.is_disk_full,
            // With `--expect`, the flag applies only while this node leads.
            keeps_size: self.options.keeps_size
                && self.options.self_healing
                && self.options.min_nodes.is_none(),
            // Only the `Leave` job sets this flag. It is cleared here if it is left over from an
            // earlier run, because the node was restarted before its removal.
            leaving: old.leaving && self.leaving.is_some(),
            ..self.view.map.own_label(id, self.options.preemptible)
        };
        (new != old).then(|| Decision {
            reason: match zone.as_str() {
                _ if new.full => reason!("placement.unavailable", node = id),
                _ if new.keeps_size && !old.keeps_size => reason!("placement.keep_size"),
                _ if old.keeps_size && !new.keeps_size => {
                    reason!("placement.keep_size_off", node = id)
                }
                "" if new.preemptible => reason!("placement.preemptible", node = id),
                "" => reason!("placement.available", node = id),
                zone => reason!("placement.zone", node = id, zone),
            },
            action: Action::Label(new),
        })
    }
}

fn task_for_main(decision: &Decision) -> Option<Task> {
    match &decision.action {
        Action::Members(change) => Some(Task::ChangeMembers(change.clone())),
        Action::TransferLeadership(to) => Some(Task::TransferLeadership(*to)),
        _ => None,
    }
}
