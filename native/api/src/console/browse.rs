//! `GET /v1/browse` and `GET /v1/versions`: the key browser's view of the store.

use crate::encoding::json::encoded_json;
use crate::http::call::HttpCall;
use crate::http::kv::{limit_of, local_read_path};
use crate::http::query;
use crate::http::response::{HttpResult, with_range_header, with_read_headers};
use crate::limits::JSON_BODY_BYTES;
use crate::service::browse::pattern::folded;
use crate::service::browse::scan::{Listing, Show};
use crate::service::browse::{Search, Versions};
use crate::service::groups::GroupRouter;
use axum::body::Body;
use axum::extract::State;
use axum::http::{Request, StatusCode};
use raftwerk_kv::{Command, MAX_KEY_BYTES};
use raftwerk_net::background;
use raftwerk_net::problem::ApiError;
use raftwerk_wire::problem::ErrorKind;
use serde::Serialize;
use std::sync::Arc;

/// `GET /v1/browse?prefix=&show=&contains=&values=&limit=&next=&read=`.
pub async fn browse(State(groups): State<Arc<GroupRouter>>, request: Request<Body>) -> HttpResult {
    let call = HttpCall::read(request, JSON_BODY_BYTES).await?;
    let query = call.parameters()?;
    let path = local_read_path(&query, "browsing")?;
    let bad = |message: &str| ApiError::new(ErrorKind::BadParameter, message);
    let contains = query.bytes("contains").unwrap_or_default();
    if contains.len() > MAX_KEY_BYTES {
        return Err(bad("contains exceeds the maximum key size of 16 KiB"));
    }
    let shown = query.text("show")?;
    let show = match shown {
        None | Some("keys") => Show::Keys,
        Some("deleted") => Show::Deleted,
        Some("folders") if contains.is_empty() => Show::Folders,
        Some("size") if contains.is_empty() => Show::Keys,
        Some(name @ ("folders" | "size")) => {
            return Err(bad(&format!(
                "a search cannot be combined with show={name}"
            )));
        }
        Some(_) => return Err(bad("show must be keys, folders, deleted or size")),
    };
    let listing = Listing {
        prefix: query.bytes("prefix").unwrap_or_default().to_vec(),
        after: query::next(&query)?,
        show,
        contains: folded(contains),
        values: query.flag("values")?,
        limit: limit_of(&query)?,
        measures: shown == Some("size"),
    };
    let (_, (page, source)) = groups.request(&call, &Search { path, listing }).await?;
    let response = encode(page).await?;
    match source {
        Some((group, served)) => {
            with_range_header(&group, Ok(with_read_headers(&served, response, path)))
        }
        None => Ok(response),
    }
}

/// `GET /v1/versions?key=&revision=&limit=&whole=&read=`.
pub async fn versions(
    State(groups): State<Arc<GroupRouter>>,
    request: Request<Body>,
) -> HttpResult {
    let call = HttpCall::read(request, JSON_BODY_BYTES).await?;
    let query = call.parameters()?;
    let path = local_read_path(&query, "versions")?;
    let key = query.bytes("key").unwrap_or_default();
    // Validating a delete checks only the key.
    let valid = Command::delete(key).validate();
    valid.map_err(|error| crate::http::kv::validation_error(&error))?;
    let versions_request = Versions {
        path,
        key: key.into(),
        from: query.number("revision")?.filter(|revision| *revision > 0),
        limit: limit_of(&query)?,
        whole: query.flag("whole")?,
    };
    let (group, found) = groups.request(&call, &versions_request).await?;
    let (page, served) = found.split();
    with_range_header(
        &group,
        Ok(with_read_headers(&served, encode(page).await?, path)),
    )
}

async fn encode(page: impl Serialize + Send + 'static) -> HttpResult {
    let text = background::run_if_large(move || serde_json::to_vec(&page)).await;
    Ok(encoded_json(StatusCode::OK, text?))
}
