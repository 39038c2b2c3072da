//! `GET /v1/kv`: keys with a prefix, page by page. `merged` joins the pages of several ranges.

use super::{Binary, item_as, large_page, limit_of, merged, read_path};
use crate::auth::lease_token::LeaseToken;
use crate::encoding::bytes;
use crate::encoding::json::json;
use crate::http::call::HttpCall;
use crate::http::lease_token::check_queue;
use crate::http::query::{self, QueryParams};
use crate::http::response::{HttpResult, with_range_header, with_read_headers};
use crate::limits::JSON_BODY_BYTES;
use crate::service::errors::rejected;
use crate::service::group::{GroupHandle, RequestContext, Served};
use crate::service::groups::{GroupRouter, across_ranges};
use crate::service::{Context, Lookup, Operation, json_bound};
use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderMap, Request, StatusCode, header};
use raftwerk_core::ReadPath;
use raftwerk_kv::{Keys, Page, Payload, Range};
use raftwerk_net::limits::BUDGET_MEDIUM;
use raftwerk_net::problem::ApiError;
use raftwerk_wire::client::{JSON_WITH_BASE64, ListPage, RangeRevision};
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::{MAIN, check_name};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The parameters of a list.
#[derive(Clone)]
pub struct Listing {
    /// The read consistency, or `None` for a stale read.
    path: Option<ReadPath>,
    prefix: Payload,
    after: Option<Payload>,
    at_revision: Option<u64>,
    /// The revisions of individual groups, by name.
    revisions: BTreeMap<String, u64>,
    pub limit: usize,
    keys_only: bool,
    lease_token: Option<LeaseToken>,
}

impl Listing {
    /// The keys from this page onward.
    pub fn remaining(&self) -> Keys {
        Keys::prefix(&self.prefix).after(self.after.as_deref())
    }
}

/// `GET /v1/kv?prefix=&limit=&next=&revision=&revisions=&keys_only=`.
pub async fn list(State(groups): State<Arc<GroupRouter>>, request: Request<Body>) -> HttpResult {
    let call = HttpCall::read(request, JSON_BODY_BYTES).await?;
    let query = call.parameters()?;
    let path = read_path(&query)?;
    let limit = limit_of(&query)?;
    let prefix: Payload = query.bytes("prefix").unwrap_or_default().into();
    let after = after(&query)?;
    let at_revision = query.number("revision")?.filter(|revision| *revision > 0);
    // A lease token may list only the keys of a lock or election that its lease takes part in.
    if let Some(token) = call.lease_token {
        Box::pin(check_queue(token, &groups, &call, &prefix)).await?;
    }
    let listing = Listing {
        path,
        prefix,
        after,
        at_revision,
        revisions: revisions(&query)?,
        limit,
        keys_only: query.flag("keys_only")?,
        lease_token: call.lease_token,
    };
    let (_, listed) = groups.request(&call, &listing).await?;
    let binary = binary_form(&call.headers);
    match listed {
        Listed::Merged(merged) => respond(merged.page, merged.revisions, binary).await,
        Listed::Single(group, found) => {
            let (page, served) = found.split();
            let response = respond(page, Vec::new(), binary).await?;
            with_range_header(&group, Ok(with_read_headers(&served, response, path)))
        }
    }
}

/// The form of binary values that the `Accept` header selects.
fn binary_form(headers: &HeaderMap) -> Binary {
    let wanted = || JSON_WITH_BASE64.split(';').map(str::trim);
    let is_wanted = |media_type: &str| media_type.split(';').map(str::trim).eq(wanted());
    let values = headers.get_all(header::ACCEPT).iter();
    let mut types = values.flat_map(|value| value.to_str().unwrap_or_default().split(','));
    match types.any(is_wanted) {
        true => Binary::Base64Only,
        false => Binary::WithText,
    }
}

/// Sends as much of a page as fits in a response.
async fn respond(page: Page, revisions: Vec<RangeRevision>, binary: Binary) -> HttpResult {
    if json_bound(&page.items) > BUDGET_MEDIUM {
        return large_page::respond(page, revisions, binary).await;
    }
    let page = ListPage {
        items: Vec::from_iter(page.items.iter().map(|kv| item_as(kv, binary))),
        revisions,
        ..without_items(&page, page.items.len())
    };
    Ok(json(StatusCode::OK, &page))
}

/// A page from one group, or from several.
pub enum Listed {
    Single(Arc<GroupHandle>, Served<Page>),
    Merged(merged::Merged),
}

impl Operation for Listing {
    type Reply = Listed;

    async fn execute(&self, cx: &Context<'_>) -> Result<Self::Reply, ApiError> {
        let keys = Keys::prefix(&self.prefix);
        // Choose the groups by this node's range map, even if it is outdated. A merged page is
        // checked against the map again below, once it has been read.
        match &cx.groups_to_merge(&keys, /* linearizable */ false).await?[..] {
            // Each Raft group counts its own revisions, so one revision cannot apply to several
            // groups.
            [first, second, ..] if self.at_revision.is_some() => Err(across_ranges(first, second)),
            group_names @ [_, _, ..] => {
                let page = merged::page(cx, self, group_names).await;
                // Check the range map even if the read has failed, so that a change of the map reroutes
                // the request instead of failing it.
                let linearizable = self.path.is_some();
                cx.check_same_groups(&keys, linearizable, group_names)
                    .await?;
                page.map(Listed::Merged)
            }
            _ => {
                let group = cx.sole_group(&keys)?;
                let page = read(&group, cx.origin, self).await?;
                Ok(Listed::Single(group, page))
            }
        }
    }

    fn response_bytes(reply: &Listed) -> usize {
        let (page, is_local) = match reply {
            Listed::Merged(merged) => (&merged.page, false),
            Listed::Single(group, found) => (&found.result, found.node == group.node.id),
        };
        match json_bound(&page.items) {
            bytes @ ..=BUDGET_MEDIUM => bytes,
            // A large page is streamed, so only values copied from another node take memory.
            _ if is_local => 0,
            _ => page
                .items
                .iter()
                .map(|kv| kv.key.len() + kv.value.len())
                .sum(),
        }
    }
}

/// The page of one group.
pub async fn read(
    group: &GroupHandle,
    origin: RequestContext<'_>,
    listing: &Listing,
) -> Result<Served<Page>, ApiError> {
    let name = group.range.as_ref().map_or(MAIN, |range| &range.name);
    let at_revision = listing.revisions.get(name).copied().or(listing.at_revision);
    let range = Range {
        // Revision 0 selects the latest.
        revision: at_revision.unwrap_or(0),
        limit: listing.limit as u64,
        keys_only: listing.keys_only,
        ..Range::of(group.visible_keys(origin, listing.remaining()))
    };
    let (found, mut served) = Lookup::page(listing.path, range)
        .run_in(group, origin)
        .await?
        .split();
    let mut found = found.map_err(rejected)?;
    if let Some(token) = listing.lease_token {
        for item in found.items.iter_mut().filter(|item| !token.may_read(item)) {
            item.value = Payload::default();
        }
    }
    let page = Page {
        items: found.items,
        more: found.more,
        revision: at_revision.unwrap_or(served.revision),
    };
    served.revision = page.revision;
    Ok(served.with(page))
}

/// The JSON page without its items. `more` and `next` assume that the first `count` items are sent.
pub fn without_items(page: &Page, count: usize) -> ListPage {
    let more = page.more || count < page.items.len();
    let last = page.items[..count].last();
    ListPage {
        next: last.filter(|_| more).map(|last| bytes::cursor(&last.key)),
        items: Vec::new(),
        more,
        revision: page.revision,
        revisions: Vec::new(),
    }
}

/// Parses `revisions=main:5,users:9`.
fn revisions(query: &QueryParams) -> Result<BTreeMap<String, u64>, ApiError> {
    let pairs = query
        .text("revisions")?
        .into_iter()
        .flat_map(|list| list.split(','));
    let parsed = pairs.map(|pair| {
        let (name, revision) = pair.split_once(':')?;
        check_name(name).ok()?;
        Some((
            name.to_string(),
            revision.parse().ok().filter(|revision| *revision > 0)?,
        ))
    });
    parsed.collect::<Option<_>>().ok_or_else(|| {
        ApiError::new(
            ErrorKind::BadParameter,
            "revisions must have the form main:5,users:9",
        )
    })
}

/// The key after which the page starts. If both `after` and `next` are given, the later key wins.
fn after(query: &QueryParams) -> Result<Option<Payload>, ApiError> {
    let named = query
        .bytes("after")
        .map(|text| bytes::key_of(text).into_owned());
    Ok(named.max(query::next(query)?).map(Payload::from))
}
