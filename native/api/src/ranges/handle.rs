//! The handle through which the routes reach the machine `Node`, and that machine the group `main`.

use crate::group::{Group, Origin};
use crate::groups::{Groups, old_map};
use crate::limits::{HAND_OVER_PIECE_BYTES, REQUEST};
use crate::local_node::LocalNode;
use crate::members::{change_members, transfer_to};
use raftwerk_kv::{Answer, Command, HandOverStep, REQUEST_VERSION, Request, StoreError};
use raftwerk_net::problem::ApiError;
use raftwerk_node::node::{Ending, MemberState, Task};
use raftwerk_node::settings::{Settings, hides_keys};
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::{RangeChange, RangeMap, RangesView};
use std::sync::Arc;

/// See the module.
pub struct Ranges {
    pub(super) node: Arc<LocalNode>,
    main: Arc<Group>,
    pub(super) groups: Arc<Groups>,
}

impl Ranges {
    pub(crate) fn new(groups: &Arc<Groups>) -> Ranges {
        Ranges {
            node: Arc::clone(&groups.node),
            main: Arc::clone(&groups.main),
            groups: Arc::clone(groups),
        }
    }

    /// The cluster as this node sees it now.
    pub(crate) async fn view(&self) -> Result<RangesView, ApiError> {
        self.look().await?;
        Ok(self.node.machine.with(|node, _| node.view().clone()))
    }

    /// Makes a change that an operator has asked for.
    pub(crate) async fn change(&self, change: RangeChange) -> Result<(), ApiError> {
        let shared = &self.node.machine;
        shared.ask(|node, now| node.request(now, change)).await
    }

    /// Gives a hand-over of few keys the time to end.
    pub(crate) async fn await_hand_over(&self) {
        let mut changes = self.node.local_settings.changes();
        let ended = changes.wait_for(|settings| settings.ranges.hand_over.is_none());
        let _ = tokio::time::timeout(REQUEST / 2, ended).await;
    }

    /// Whether the replicas of this node have caught up since its start.
    pub(crate) fn replicas_have_caught_up(&self) -> bool {
        let settings = self.node.settings();
        self.node.machine.with(|node, now| {
            node.set_map(&settings.ranges);
            node.has_caught_up(now)
        })
    }

    /// Carries out a task of the machine.
    ///
    /// # Errors
    /// Why it has failed.
    pub async fn perform(&self, task: Task) -> Result<Ending, ApiError> {
        match task {
            Task::Look => self.look().await?,
            Task::Confirm => {
                self.main.refresh_settings(true).await?;
                self.look().await?;
            }
            Task::Propose(map) => return self.propose(&map).await,
            Task::ChangeMembers(change) => _ = change_members(&self.main, change).await?,
            Task::HandOver(to) => _ = transfer_to(&self.main, to).await?,
            Task::Write(group, command) => return self.write(group, command).await,
            Task::ReadPiece { group, id, from } => {
                let own = match group {
                    0 => Some(Arc::clone(&self.main)),
                    _ => self.groups.with_replica(group),
                };
                let store = own.ok_or_else(old_map)?.store(false).await?;
                let piece = store.piece(id, from, HAND_OVER_PIECE_BYTES);
                return piece.map(Ending::Piece).ok_or_else(old_map);
            }
        }
        Ok(Ending::Done)
    }

    async fn write(&self, number: u32, command: Command) -> Result<Ending, ApiError> {
        let group = self.groups.numbered(&self.node.settings().ranges, number);
        if group.number() != number {
            return Err(old_map());
        }
        let entry = Request::from(command).encode().into();
        match group.submit(Origin::NODE, entry).await {
            Ok(applied) => Ok(Ending::Answered(applied.answer)),
            Err(error) if error.kind() == ErrorKind::Restoring => {
                Ok(Ending::Answered(Answer::Refused(StoreError::Importing)))
            }
            Err(error) => Err(error),
        }
    }

    async fn look(&self) -> Result<(), ApiError> {
        let (settings, peers) = (self.node.settings(), &self.node.peers);
        let status = self.main.status_with_members().await?;
        let members = status.members.iter().map(|member| MemberState {
            id: member.id,
            voter: member.kind == "voter",
            answers: member.connected,
        });
        let members: Vec<MemberState> = members.collect();
        let is_full = self.main.local().inbox.progress().is_disk_full()
            || peers
                .groups
                .replicas()
                .any(|own| own.inbox.progress().is_disk_full());
        self.node.machine.with(|node, now| {
            node.set_map(&settings.ranges);
            node.set_members(now, settings.ranges.generation, status.leader, &members);
            node.set_disk_full(is_full);
        });
        Ok(())
    }

    /// Makes this the map of the cluster, if it is the next generation.
    pub(crate) async fn propose(&self, next: &RangeMap) -> Result<Ending, ApiError> {
        let known = self.node.settings();
        if next.ranges.len() > known.ranges.ranges.len()
            && hides_keys(&known.ranges, next, &self.main.store(true).await?)
        {
            return Ok(Ending::KeysExist);
        }
        if next.hand_overs > 0 && self.main.store(false).await?.request_version() < REQUEST_VERSION
        {
            // This changes nothing but the feature level: an older member would misread the new map.
            let step = HandOverStep::Drop { fence: false };
            self.main.execute(Command::HandOver { id: 0, step }).await?;
        }
        let entered = self.main.change_settings(|settings: &mut Settings| {
            if !next.follows(&settings.ranges) {
                return Ok::<_, ApiError>(Ending::OldMap);
            }
            settings.ranges = next.clone();
            Ok(Ending::Done)
        });
        match entered.await {
            Err(error) if error.kind() == ErrorKind::OldMap => Ok(Ending::OldMap),
            ended => ended,
        }
    }
}
