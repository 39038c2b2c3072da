//! The handle through which routes reach range placement.

use crate::forwarding::errors::RequestKind;
use crate::limits::{HEALTH_TIMEOUT, REQUEST_TIMEOUT};
use crate::problems;
use crate::service::group::{GroupHandle, unresponsive};
use crate::service::groups::{GroupRouter, old_map};
use crate::service::local_node::LocalNode;
use raftwerk_channels::node::{NodeInput, ReplyChannel};
use raftwerk_net::problem::ApiError;
use raftwerk_net::rejections::Limit;
use raftwerk_node::node::ChangeError;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::{RangeChange, RangeMap, RangesView};
use std::sync::Arc;
use tokio::time::timeout;

const BUSY: &str = "too many pending range or settings changes. Nothing was changed; try again \
                    shortly";
const STOPPED: &str = "outcome unknown: this node stopped, so the change may or may not happen. \
                       `raftwerk range list` shows the result";

/// Lets routes read and change the range map, which says how the keys are divided into ranges
/// (shards) and where their replicas are.
pub struct Ranges {
    pub(super) node: Arc<LocalNode>,
    main: Arc<GroupHandle>,
    pub(crate) groups: Arc<GroupRouter>,
}

impl Ranges {
    pub(crate) fn new(groups: &Arc<GroupRouter>) -> Ranges {
        Ranges {
            node: Arc::clone(&groups.node),
            main: Arc::clone(&groups.main),
            groups: Arc::clone(groups),
        }
    }

    /// This node's current view of the cluster.
    pub(crate) async fn view(&self) -> Result<RangesView, ApiError> {
        // Fail if this node does not know the cluster's members, because its view would be wrong.
        self.main.status_with_members().await?;
        let refresh = self
            .node
            .handle
            .request(|reply| NodeInput::RefreshView(ReplyChannel::Done(reply)));
        timeout(HEALTH_TIMEOUT, refresh)
            .await
            .ok()
            .flatten()
            .ok_or_else(unresponsive)?;
        Ok(RangesView::clone(&self.node.handle.view()))
    }

    /// Applies an operator's range change.
    pub(crate) async fn change(&self, change: RangeChange) -> Result<(), ApiError> {
        self.send_and_wait(|reply| NodeInput::ChangeRanges(Box::new(change), reply))
            .await
    }

    /// Proposes a new range map. Fails with [`old_map`] unless it is the next generation.
    pub(crate) async fn propose(&self, next: RangeMap) -> Result<(), ApiError> {
        self.send_and_wait(|reply| NodeInput::ProposeMap(Box::new(next), reply))
            .await
    }

    /// Waits until no key migration is running, or for half the request timeout.
    pub(crate) async fn wait_briefly_for_migration(&self) {
        let mut changes = self.node.local_settings.subscribe();
        let ended = changes.wait_for(|settings| settings.ranges.migration.is_none());
        let _ = timeout(REQUEST_TIMEOUT / 2, ended).await;
    }

    async fn send_and_wait(
        &self,
        input: impl FnOnce(ReplyChannel) -> NodeInput,
    ) -> Result<(), ApiError> {
        let outcome = self
            .node
            .handle
            .request(|reply| input(ReplyChannel::Ranges(reply)))
            .await;
        let stopped = || ApiError::new(ErrorKind::OutcomeUnknown, STOPPED);
        outcome
            .ok_or_else(stopped)?
            .map_err(|err| self.explain(err))
    }

    fn explain(&self, error: ChangeError) -> ApiError {
        match error {
            ChangeError::Impossible(reason) => ApiError::new(
                ErrorKind::NotPossible,
                format!("{reason}. Nothing was changed"),
            ),
            ChangeError::StaleMap => old_map(),
            ChangeError::Overloaded => Limit::Requests.overloaded(BUSY),
            ChangeError::TooLarge => crate::service::group::settings_too_large(),
            ChangeError::ReadFailed(end) => match self.main.explain(RequestKind::Read, end) {
                // A 504 would suggest an unknown outcome, but the change never started.
                error if error.kind() == ErrorKind::Timeout => problems::no_leader(),
                error => error,
            },
            ChangeError::WriteFailed(end) => self.main.explain(RequestKind::Write, end),
        }
    }
}
