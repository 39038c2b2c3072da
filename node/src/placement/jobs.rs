//! The work of a node that takes several tasks. Jobs run side by side, since a change of members may
//! wait for seconds.
//!
//! A job that changes the map first has it confirmed, decides by the confirmed map, and proposes the
//! next generation. If another change came between, it begins again.

use super::hand_over::{Attempt, Next};
use super::{Ending, JobId, Output, Placement, Refusal, Task};
use raftwerk_core::Time;
use raftwerk_wire::ranges::{Action, Decision, MAIN, NodeLabel, Phase, Progress, RangeChange};
use raftwerk_wire::reason;

const KEYS_EXIST: &str = "keys exist in that interval, or a backup is being restored; `raftwerk range add` \
                          moves existing keys to the new range";

#[derive(Clone)]
pub(super) struct Job {
    id: JobId,
    purpose: Purpose,
    /// It does not begin again after this time.
    until: Time,
    /// The reason of the change that it has proposed.
    proposed: Option<String>,
}

#[derive(Clone)]
pub(super) enum Purpose {
    /// Look at the cluster, and begin the jobs that it needs.
    Round,
    /// Give these [`Output::Steer`], if the map of this generation is still the newest.
    Steer(u64, Vec<Output>),
    /// Make the label of this node true.
    Label,
    /// Label this node as leaving.
    Leave,
    /// Carry out the request of an operator.
    Request(RangeChange),
    /// Add the first range of the options. A new cluster has no revisions to preserve, and creates its
    /// ranges without migrations.
    AddRange { migrates: bool },
    /// As the leader of `main`: make the next decision.
    Decide(Deciding),
    /// Carry out a phase of a hand-over of keys.
    Keys(Attempt),
    /// Record what that has achieved, if this hand-over is still in this phase.
    Record((u64, Phase), Progress),
}

/// How far the leader of `main` is with a decision.
#[derive(Clone)]
pub(super) enum Deciding {
    Anything,
    /// It waits for this change of the members or of the leader of `main`.
    ChangingMain(Decision),
    /// That change is made, and the map has yet to give its reason.
    Recording(Decision),
    /// That change has failed. If it keeps failing, it must not hold up the ranges.
    RangesOnly,
}

impl Placement {
    /// An operator asks for a change. The job ends with an [`Output::Reply`].
    pub fn request(&mut self, now: Time, change: RangeChange) -> JobId {
        self.begin(now, Purpose::Request(change), Task::Confirm)
    }

    /// Whether this node is not in the middle of any change.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        !self.has_job(|purpose| !matches!(purpose, Purpose::Round))
    }

    /// The task of a job has ended.
    ///
    /// # Panics
    /// If the job has no task.
    pub fn ended(&mut self, now: Time, id: JobId, ending: Ending) {
        let at = self.jobs.iter().position(|job| job.id == id);
        let mut job = self.jobs.remove(at.expect("a task ends once"));
        if let Purpose::Decide(Deciding::ChangingMain(decision)) = job.purpose {
            return self.main_changed(now, decision, ending);
        }
        if let Purpose::Keys(attempt) = &mut job.purpose {
            return match self.after_task(attempt, ending) {
                Next::Task(task) => self.ask(job, task),
                Next::Record(progress) => {
                    let purpose = Purpose::Record(attempt.position(), progress);
                    self.begin(now, purpose, Task::Confirm);
                }
                Next::Nothing => {}
            };
        }
        let outcome = match (ending, job.proposed.take()) {
            (Ending::Done, Some(reason)) => Ok(Some(reason)),
            // A newer map has come since the look.
            (Ending::Done, None) if !self.knows_members => return self.ask(job, Task::Look),
            (Ending::Done, None) => return self.go_on(now, job),
            (Ending::OldMap, _) if now < job.until => return self.ask(job, Task::Confirm),
            (Ending::OldMap, _) => Err(Refusal::OldMap),
            (Ending::HasHistory, _) if matches!(job.purpose, Purpose::AddRange { .. }) => {
                job.purpose = Purpose::AddRange { migrates: true };
                return self.ask(job, Task::Confirm);
            }
            (Ending::KeysExist, _) => Err(Refusal::Impossible(KEYS_EXIST.to_string())),
            (Ending::Failed | Ending::HasHistory | Ending::Answered(_) | Ending::Piece(_), _) => {
                Err(Refusal::Failed)
            }
        };
        self.finish(now, job, outcome);
    }

    pub(super) fn has_job(&self, is_wanted: fn(&Purpose) -> bool) -> bool {
        self.jobs.iter().any(|job| is_wanted(&job.purpose))
    }

    pub(super) fn new_id(&mut self) -> JobId {
        self.last_job += 1;
        JobId(self.last_job)
    }

    pub(super) fn begin(&mut self, now: Time, purpose: Purpose, task: Task) -> JobId {
        let id = self.new_id();
        let job = Job {
            id,
            purpose,
            until: now + self.options.timing.retry,
            proposed: None,
        };
        self.ask(job, task);
        id
    }

    fn ask(&mut self, job: Job, task: Task) {
        self.outputs.push(Output::Task(job.id, task));
        self.jobs.push(job);
    }

    /// The decision for a requested change. With `migrates`, an added range takes its interval from `main`
    /// even if that is empty, and so continues above every revision that clients have seen there.
    fn plan(&self, change: &RangeChange, migrates: bool) -> Result<Option<Decision>, String> {
        let (view, map) = (&self.view, &self.view.map);
        if !self.options.migrates_new_ranges {
            return view.request(change);
        }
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
        let new = match decision.as_mut().map(|it| &mut it.action) {
            Some(Action::Add(new)) => Some(new),
            Some(Action::HandOverKeys(Progress::Begin(state))) => state.spare.as_mut(),
            _ => None,
        };
        if let Some(new) = new {
            new.span = Some(match change {
                // `main` spans all keys.
                RangeChange::Split { name, .. } => map
                    .named(name)
                    .map(|it| map.span_of(it))
                    .unwrap_or_default(),
                _ => [new.from.clone(), new.to.clone()],
            });
        }
        Ok(decision)
    }

    fn is_deciding(&self) -> bool {
        self.has_job(|purpose| matches!(purpose, Purpose::Decide(_) | Purpose::AddRange { .. }))
    }

    /// Begins each kind of job that has something to do and is not under way.
    fn round(&mut self, now: Time) {
        self.steer(now);
        self.ask_to_leave(now);
        self.hand_over_keys(now);
        if self.relabel().is_some() && !self.has_job(|purpose| matches!(purpose, Purpose::Label)) {
            self.begin(now, Purpose::Label, Task::Confirm);
        }
        if self.view.leader != Some(self.options.id) || self.is_deciding() {
            return;
        }
        if self.decide(now).is_some() {
            self.begin(now, Purpose::Decide(Deciding::Anything), Task::Confirm);
        }
        self.add_range(now);
    }

    fn add_range(&mut self, now: Time) {
        if !self.options.ranges.is_empty() && self.view.map.hand_over.is_none() {
            self.begin(now, Purpose::AddRange { migrates: false }, Task::Confirm);
        }
    }

    /// Continues a job after its look or its confirmation.
    fn go_on(&mut self, now: Time, mut job: Job) {
        let decided = match &mut job.purpose {
            Purpose::Round => return self.round(now),
            Purpose::Steer(generation, steps) => {
                if *generation == self.view.map.generation {
                    self.outputs.append(steps);
                }
                return;
            }
            Purpose::Label => Ok(self.relabel()),
            Purpose::Leave => Ok(self.view.leave(self.options.id, self.floor_for_leaving())),
            Purpose::Keys(_) => unreachable!("its tasks end in `after_task`"),
            Purpose::Record(position, _) if !self.is_at(*position) => Ok(None),
            Purpose::Record(_, progress) => Ok(self.view.map.record(progress.clone())),
            Purpose::Request(change) => self.plan(change, true),
            // A later round tries again.
            Purpose::AddRange { .. } if self.view.map.hand_over.is_some() => return,
            Purpose::AddRange { migrates } => self.plan(&self.options.ranges[0], *migrates),
            Purpose::Decide(Deciding::Recording(decision)) => Ok(Some(decision.clone())),
            Purpose::Decide(Deciding::RangesOnly) => Ok(self.view.place()),
            Purpose::Decide(_) => match self.decide(now) {
                Some(decision) => match change_of_main(&decision) {
                    Some(task) => {
                        job.purpose = Purpose::Decide(Deciding::ChangingMain(decision));
                        return self.ask(job, task);
                    }
                    None => Ok(Some(decision)),
                },
                None => Ok(None),
            },
        };
        match decided {
            Ok(Some(decision)) => {
                let mut map = self.view.map.clone();
                map.apply(&decision);
                let limit = self.options.max_replica_id.unwrap_or(u64::MAX);
                if let Some(range) = map.ranges.iter().find(|it| it.last_replica > limit) {
                    let why = format!("range {} has used all {limit} replica IDs", range.name);
                    return self.finish(now, job, Err(Refusal::Impossible(why)));
                }
                job.proposed = Some(decision.reason.to_string());
                self.ask(job, Task::Propose(map));
            }
            Ok(None) => self.finish(now, job, Ok(None)),
            Err(why) => self.finish(now, job, Err(Refusal::Impossible(why))),
        }
    }

    fn main_changed(&mut self, now: Time, decision: Decision, ending: Ending) {
        let next = if ending == Ending::Done {
            if self.is_disk_full && matches!(decision.action, Action::HandOver(_)) {
                self.next_hand_over = now + self.options.timing.dead_after;
            }
            Deciding::Recording(decision)
        } else {
            Deciding::RangesOnly
        };
        self.begin(now, Purpose::Decide(next), Task::Confirm);
    }

    /// `outcome`: the reason of the change that the job has made, if it had to make one.
    fn finish(&mut self, now: Time, job: Job, outcome: Result<Option<String>, Refusal>) {
        let output = match (job.purpose, outcome) {
            (Purpose::Request(_), outcome) => Output::Reply(job.id, outcome.map(drop)),
            (Purpose::AddRange { .. }, outcome @ (Ok(_) | Err(Refusal::Impossible(_)))) => {
                self.options.ranges.remove(0);
                self.add_range(now);
                let Err(Refusal::Impossible(why)) = outcome else {
                    return;
                };
                Output::RangeNotAdded(why)
            }
            (Purpose::Record(..), Ok(Some(reason))) => {
                self.next_round = now;
                Output::Info(reason)
            }
            (Purpose::Decide(_), Ok(Some(reason))) => Output::Info(reason),
            (Purpose::Leave, Ok(Some(_))) => {
                Output::Info("leaving the cluster once this node's replicas have moved".to_string())
            }
            _ => return,
        };
        self.outputs.push(output);
    }

    /// The next decision of the leader of `main`. With a full disk it cannot change the map, not even
    /// its own label, so it hands over first. Then it pauses: if all disks are full, the leadership
    /// goes round, and that must be slow. It cannot stop, since no map says when one has room again.
    fn decide(&self, now: Time) -> Option<Decision> {
        let view = &self.view;
        let is_stuck = self.is_disk_full && now >= self.next_hand_over;
        let relief = is_stuck.then(|| view.relieve(self.options.id)).flatten();
        relief.or_else(|| view.decide(self.options.floor))
    }

    /// The decision that makes the label of this node true, if it is not.
    fn relabel(&self) -> Option<Decision> {
        let (id, zone) = (self.options.id, &self.options.zone);
        let old = self.view.map.label(id);
        let new = NodeLabel {
            zone: zone.clone(),
            full: self.is_disk_full,
            leaving: old.leaving && self.leaving.is_some(),
            ..old
        };
        (new != old).then(|| Decision {
            reason: match zone.as_str() {
                _ if new.full => reason!("placement.unavailable", node = id),
                "" => reason!("placement.available", node = id),
                zone => reason!("placement.zone", node = id, zone),
            },
            action: Action::Label(new),
        })
    }
}

fn change_of_main(decision: &Decision) -> Option<Task> {
    match &decision.action {
        Action::Members(change) => Some(Task::ChangeMembers(change.clone())),
        Action::HandOver(to) => Some(Task::HandOver(*to)),
        _ => None,
    }
}
