//! The requests that a lease token allows.

use crate::auth::lease_token::LeaseToken;
use crate::http::call::HttpCall;
use crate::http::query::{self, QueryParams};
use crate::service::Get;
use crate::service::errors::rejected;
use crate::service::group::RangeCheck;
use crate::service::groups::GroupRouter;
use axum::http::Uri;
use raftwerk_core::ReadPath;
use raftwerk_kv::{Keys, Range};
use raftwerk_net::problem::ApiError;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::routes::Route;

/// The maximum number of tildes in a contender's key.
///
/// Each client that holds or waits for the lock `job` (a contender) creates the key `job/LEASE`,
/// with its lease ID in hex. If the prefix `job/` is split between ranges (shards), new contenders
/// use `job/~LEASE`, `job/~~LEASE` and so on, which sort into the last of those ranges.
const MAX_TILDES: usize = 8;

/// Whether the token allows a request. A list must also pass [`check_queue`].
pub fn admits(token: LeaseToken, route: Route, uri: &Uri) -> bool {
    let lease = token.lease();
    let path = uri.path();
    let is_lease = || path.rsplit('/').next() == Some(&lease.to_string());
    // Each client that holds or waits for a lock (a contender) has a key. It consists of the
    // lock's name, `/`, optional tildes, and the lease ID in hex, such as `job/~1f`.
    let is_contender = || {
        let key = query::key(path).unwrap_or_default();
        let name = key.strip_suffix(format!("{lease:x}").as_bytes());
        matches!(name, Some([.., b'/' | b'~']))
    };
    use LeaseToken::{Holder, Renewal};
    match (token, route, uri.query()) {
        (Renewal(_) | Holder(_), Route::RenewLease, None) => is_lease(),
        (Holder(_), Route::GetLease | Route::RevokeLease, None) => is_lease(),
        (Holder(_), Route::GetKey | Route::DeleteKey, None) => is_contender(),
        // A list of the contenders.
        (Holder(_), Route::ListKeys, Some(query)) => {
            QueryParams::parse(query, &["prefix", "limit", "next"]).is_ok()
        }
        _ => false,
    }
}

/// Checks that `prefix` is the queue of a lock or election in which the lease has a key.
pub async fn check_queue(
    token: LeaseToken,
    groups: &GroupRouter,
    call: &HttpCall,
    prefix: &[u8],
) -> Result<(), ApiError> {
    let lease = token.lease();
    let is_queue = prefix.ends_with(b"/");
    // Look up the contender key for each possible number of tildes.
    for tildes in (0..=MAX_TILDES).filter(|_| is_queue) {
        let name = format!("{}{lease:x}", "~".repeat(tildes));
        let get = Get {
            path: Some(ReadPath::Leader),
            range: Range::of(Keys::One([prefix, name.as_bytes()].concat().into())),
            range_check: RangeCheck::None,
        };
        let (_, found) = groups.request(call, &get).await?;
        let items = found.result.map_err(rejected)?.items;
        if items.iter().any(|item| item.lease == lease) {
            return Ok(());
        }
    }
    let message = "the lease has no contender key with this prefix, so its token cannot list it";
    Err(ApiError::new(ErrorKind::NotFound, message))
}
