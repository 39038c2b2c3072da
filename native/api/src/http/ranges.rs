//! `/v1/ranges`: reads and changes the range map.

use super::audit::Audit;
use super::body;
use super::call::HttpCall;
use super::response::HttpResult;
use crate::auth::audit::Action;
use crate::encoding::json::json;
use crate::limits::JSON_BODY_BYTES;
use crate::service::ranges::{ChangeRanges, PlanChange, Ranges};
use axum::body::Body;
use axum::extract::State;
use axum::http::{Request, StatusCode};
use raftwerk_net::problem::ApiError;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::RangeChange;
use std::sync::Arc;

/// `GET /v1/ranges`.
pub async fn list(State(ranges): State<Arc<Ranges>>) -> HttpResult {
    Ok(json(StatusCode::OK, &ranges.view().await?))
}

fn parse(call: &HttpCall) -> Result<RangeChange, ApiError> {
    let change = body::read(&call.body).map_err(|error| {
        let example = r#"{"do":"add","name":"users","from":"u","to":"v"}"#;
        ApiError::new(
            ErrorKind::BadChange,
            format!("invalid range change: {error}. Example: {example}"),
        )
    })?;
    if let RangeChange::Move { from, .. } = change
        && !(1..=crate::limits::MAX_NODE_ID).contains(&from.0)
    {
        return Err(ApiError::new(ErrorKind::BadNode, "from must be a node ID"));
    }
    Ok(change)
}

/// `POST /v1/ranges/plan`.
pub async fn preview(State(ranges): State<Arc<Ranges>>, request: Request<Body>) -> HttpResult {
    let call = HttpCall::read(request, JSON_BODY_BYTES).await?;
    let (_, plan) = ranges
        .groups
        .request(&call, &PlanChange(&ranges, parse(&call)?))
        .await?;
    Ok(json(StatusCode::OK, &plan))
}

/// `POST /v1/ranges`.
pub async fn change(
    State(ranges): State<Arc<Ranges>>,
    audit: Audit,
    request: Request<Body>,
) -> HttpResult {
    let call = HttpCall::read(request, JSON_BODY_BYTES).await?;
    let change = parse(&call)?;
    if let Some(entry) = &audit {
        entry.set_actions(vec![Action::ranges(&change)]);
    }
    let (_, view) = ranges
        .groups
        .request(&call, &ChangeRanges(&ranges, change))
        .await?;
    Ok(json(StatusCode::OK, &view))
}
