//! Changes that this node requests itself, for the etcd API. They take the way of an HTTP request,
//! so the leader checks them alike.

use crate::access::Logins;
use crate::api::{Answer, ApiCall, Server};
use crate::budget::Part;
use crate::limits::LIST_BYTES;
use crate::problem::ApiError;
use axum::http::{HeaderMap, Method, header::AUTHORIZATION};
use raftwerk_wire::client::ChangeRequest;
use raftwerk_wire::client::{MemberChange, MemberList, TransferTo, Transferred};
use serde::Serialize;
use serde::de::DeserializeOwned;

impl Server {
    /// Returns the members after the change.
    pub(in crate::api) async fn change_members(
        &self,
        change: MemberChange,
    ) -> Result<MemberList, ApiError> {
        let wish = ChangeRequest {
            change,
            force: false,
        };
        read(
            self.change(&self.post("/v1/cluster/members", &wish), wish)
                .await,
        )
        .await
    }

    /// Makes this voter the leader.
    pub(in crate::api) async fn transfer_to(&self, id: u64) -> Result<Transferred, ApiError> {
        let call = self.post("/v1/cluster/transfer", &TransferTo { to: Some(id) });
        read(self.transfer(&call, Some(id)).await).await
    }

    /// The leader does not see the client, whom this node has admitted as root.
    fn post(&self, path: &str, body: &impl Serialize) -> ApiCall {
        let access = &self.settings().access;
        let caller = access.root();
        let token = Logins::proxy_token(access, &caller).ok();
        let token = token.and_then(|token| Some((AUTHORIZATION, token.try_into().ok()?)));
        ApiCall {
            caller,
            method: Method::POST,
            target: path.to_string(),
            headers: HeaderMap::from_iter(token),
            body: serde_json::to_vec(body).expect("numbers and texts").into(),
            room: Part::default(),
        }
    }
}

async fn read<T: DeserializeOwned>(answer: Answer) -> Result<T, ApiError> {
    let (head, body) = answer?.into_parts();
    let body = axum::body::to_bytes(body, LIST_BYTES)
        .await
        .unwrap_or_default();
    let unreadable = |_| ApiError::change_unknown("the answer of the leader cannot be read");
    if head.status.is_success() {
        return serde_json::from_slice(&body).map_err(unreadable);
    }
    Err(serde_json::from_slice(&body).map_or_else(unreadable, ApiError::from_problem))
}
