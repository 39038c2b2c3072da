//! Checks the writes of every API by the rules of [`raftwerk_node::alarms`].

use super::GroupHandle;
use crate::service::versions::WITHOUT_LIMITS;
use raftwerk_net::problem::ApiError;
use raftwerk_net::rejections::Limit;
use raftwerk_node::alarms::{self, SpaceStatus, WriteRejection};
use raftwerk_node::settings::{Alarm, Settings};
use raftwerk_wire::problem::ErrorKind;

const FULL: &str = "the store has reached --quota-bytes, or a node is near its memory limit. \
                    Nothing was done. Find the largest folders with `raftwerk top`, delete keys, \
                    then run `raftwerk compact` and `raftwerk alarm disarm`";

const CORRUPT: &str = "the CORRUPT alarm is active. Nothing was done. Replace any node with \
                       corrupt data, then run `raftwerk alarm disarm CORRUPT`";

impl GroupHandle {
    /// Checks that no alarm forbids the encoded write `request`. Without ranges, raises the NOSPACE
    /// alarm if the write would take the store above its quota.
    ///
    /// # Errors
    /// An alarm forbids the write, or the node has lost files or reached its quota or memory limit.
    pub async fn check_alarms(&self, request: &[u8]) -> Result<(), ApiError> {
        if let Some(lost) = self.node.handle.inbox.progress().lost_files() {
            let message = format!(
                "node {} accepts no writes: {lost}. Nothing was done. Try another node, and see \
                 `raftwerk status` before you stop this one",
                self.node.id
            );
            return Err(ApiError::new(ErrorKind::NotReady, message));
        }
        let used = || {
            self.replica
                .as_ref()
                .map_or(0, |replica| replica.inbox.progress().bytes())
        };
        let exceeds = |quota| used() + request.len() as u64 > quota;
        let is_above_quota = self.node.quota_bytes.is_some_and(exceeds);
        let has_old_leader = || {
            let leader = self.leader.borrow().leader;
            let version = leader.and_then(|id| self.node.peers.levels.version_of(id));
            version.is_some_and(|version| version == WITHOUT_LIMITS)
        };
        let space = SpaceStatus {
            is_above_quota,
            leader_skips_quota: is_above_quota && has_old_leader(),
            is_memory_full: self.node.is_memory_full(),
        };
        let must_raise = match alarms::check(&self.node.settings(), space, request) {
            Ok(()) => return Ok(()),
            Err(WriteRejection::Corrupt) => return Err(ApiError::new(ErrorKind::Corrupt, CORRUPT)),
            Err(WriteRejection::NoSpace { must_raise }) => must_raise,
            Err(WriteRejection::GroupFull) => {
                let problem = alarms::full_group(&self.node.settings(), self.number());
                return Err(Limit::Space.reject(ApiError::from_problem(problem)));
            }
        };
        if must_raise {
            // If this fails, the next write tries again. Boxed to keep the future of a write small.
            let _ = Box::pin(self.main().set_no_space(true)).await;
        }
        Limit::Space.record();
        Err(ApiError::new(ErrorKind::NoSpace, FULL))
    }

    /// Raises or disarms this node's NOSPACE alarm.
    pub(crate) async fn set_no_space(&self, is_raised: bool) -> Result<(), ApiError> {
        let alarm = (self.node.id, Alarm::NoSpace);
        self.change_settings(|settings: &mut Settings| {
            match is_raised {
                true => settings.alarms.insert(alarm),
                false => settings.alarms.remove(&alarm),
            };
            Ok(())
        })
        .await
    }
}
