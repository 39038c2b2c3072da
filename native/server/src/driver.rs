//! Drives the machine `raftwerk_node::node::Node`, which has all rules about replicas, placement and
//! leaving. Each of its tasks becomes a task of the runtime, and `replicas` carries out its steps.

use crate::replicas::{Host, Replicas};
use raftwerk_api::Ranges;
use raftwerk_channels::inbox::{Request, Urgent};
use raftwerk_channels::node::SharedNode;
use raftwerk_net::problem::ApiError;
use raftwerk_net::shutdown::ShutdownPhases;
use raftwerk_node::AdminRequest;
use raftwerk_node::node::{Ending, JobId, Output, Refusal};
use raftwerk_peers::Peers;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::Step;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tokio::time::sleep;
use tracing::{Instrument, info, warn};

/// Runs until the node stops. If a replica cannot go on, neither does the node.
pub async fn run(host: Host, ranges: Arc<Ranges>, phases: ShutdownPhases) {
    let main = Arc::clone(&host.main);
    let mut driver = Driver {
        machine: Arc::clone(&host.node),
        peers: Arc::clone(&host.peers),
        ranges,
        tasks: JoinSet::new(),
    };
    let mut replicas = Replicas::new(host);
    let ended = tokio::select! {
        followed = replicas.follow_map(phases) => followed,
        () = driver.run() => Err(crate::start::bug()),
    };
    if let Err(why) = ended {
        main.urgent(Urgent::Fail(why));
    }
    driver.tasks.shutdown().await;
    replicas.stop_all().await;
}

struct Driver {
    machine: Arc<SharedNode>,
    peers: Arc<Peers>,
    ranges: Arc<Ranges>,
    tasks: JoinSet<(JobId, Result<Ending, ApiError>)>,
}

impl Driver {
    /// Returns only if a task has panicked.
    async fn run(&mut self) {
        let machine = Arc::clone(&self.machine);
        let mut failure = None;
        loop {
            machine.with(|node, now| node.advance(now));
            while let Some(output) = machine.with(|node, _| node.poll()) {
                self.output(output, &mut failure);
            }
            let pause = machine.with(|node, now| node.deadline().since(now));
            tokio::select! {
                Some(ended) = self.tasks.join_next() => {
                    let Ok((job, result)) = ended else { return };
                    failure = result.as_ref().err().cloned();
                    machine.with(|node, now| node.ended(now, job, result.unwrap_or(Ending::Failed)));
                }
                () = machine.due() => {}
                () = sleep(Duration::from_micros(pause.0)) => {}
            }
        }
    }

    /// `failure`: the error of the task that has just ended.
    fn output(&mut self, output: Output, failure: &mut Option<ApiError>) {
        match output {
            Output::Task(job, task) => {
                let ranges = Arc::clone(&self.ranges);
                let work = async move { (job, ranges.perform(task).await) };
                self.tasks.spawn(work.in_current_span());
            }
            Output::Steer {
                group,
                replica,
                step,
            } => self.steer(group, replica, step),
            Output::Campaign(group) => {
                let own = self.peers.groups.get(group).replica();
                if let Some(own) = own.filter(|own| own.inbox.progress().term() == 0) {
                    own.inbox.urgent(Urgent::TimeOut);
                }
            }
            Output::Reports(reports) => self.peers.links.send_reports(&reports),
            Output::Reply(job, outcome) => {
                let outcome = outcome.map_err(|refusal| match refusal {
                    Refusal::Impossible(why) => {
                        let detail = format!("{why}. Nothing was changed");
                        ApiError::new(ErrorKind::NotPossible, detail)
                    }
                    Refusal::OldMap => raftwerk_api::old_map(),
                    Refusal::Failed => failure.take().expect("it follows the end of its task"),
                });
                self.machine.reply(job, outcome);
            }
            Output::CannotLeave(job, why) => {
                warn!("stops without leaving the cluster: {why}");
                self.machine.reply(job, Ok(()));
            }
            Output::Info(line) => info!("{line}"),
            Output::RangeNotAdded(why) => warn!("--ranges: {why}. Nothing was changed"),
        }
    }

    fn steer(&self, group: u32, replica: u64, step: Step) {
        let own = self.peers.groups.get(group).replica();
        let Some(own) = own.filter(|own| own.id == replica) else {
            return;
        };
        let what = match step {
            Step::Reconfigure(members) => AdminRequest::Reconfigure(Box::new(members)),
            Step::Transfer(to) => AdminRequest::Transfer(Some(to)),
        };
        let reply = oneshot::channel().0;
        let _ = own.inbox.request(Request::Admin { what, reply });
    }
}
