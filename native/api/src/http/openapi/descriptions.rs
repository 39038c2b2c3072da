//! Long-form Markdown descriptions for the OpenAPI document.

use raftwerk_wire::routes::Route;

/// Details about a route, if its summary and parameters are not enough.
pub fn for_route(route: Route) -> Option<&'static str> {
    Some(match route {
        Route::ListKeys => LIST,
        Route::GetKey => GET,
        Route::PutKey | Route::DeleteKey => WRITE,
        Route::Browse => BROWSE,
        Route::Versions => VERSIONS,
        Route::Txn => TXN,
        Route::RenewLease => RENEW,
        Route::Watch => WATCH,
        Route::Backup => BACKUP,
        Route::Restore => RESTORE,
        Route::OpenSession => SESSIONS,
        Route::CreateToken => TOKENS,
        Route::ChangeAccess => ACCESS,
        Route::ApplyAccess => APPLY,
        Route::Top => TOP,
        Route::ChangeMembers => MEMBERS,
        Route::ChangeRanges => RANGES,
        Route::Recording => PAST,
        Route::Statistics => FIGURES,
        Route::Liveness => LIVENESS,
        Route::Readiness => READINESS,
        Route::Compact => COMPACT,
        _ => return None,
    })
}

pub const OVERVIEW: &str = "\
Any node accepts any request and forwards it to the leader if necessary. Routes, parameters,
headers, fields and error kinds are stable across releases, except for `/v1/observe`, `/v1/chaos` and
the internal routes. New ones may be added, so ignore unknown
fields.

## Conventions

- **Protocols.** Every route supports HTTP/1.1 and HTTP/2, except that WebSockets require HTTP/1.1.
  With TLS, HTTP/2 is preferred. Without TLS, it requires prior knowledge.
- **Authentication.** When it is enabled, send `Authorization: Basic`, or `Bearer` with a token from
  `POST /v1/tokens`.
- **Validation.** Routes under `/v1/` return 400 for any unsupported parameter, field, `Raftwerk-`
  header, condition or body. An empty `{}` counts as no body. Reads may ignore `If-None-Match`,
  `If-Modified-Since` and `If-Range`. Probes ignore parameters.
- **Binary data.** If a key or value is not valid text, JSON responses set `lossy` and carry the
  bytes in `key_base64` or `value_base64`.
- **Selecting a range.** Cluster-wide routes reject `Raftwerk-Range`, except that routes under
  `/v1/cluster/` accept `main`. Probes and `GET /v1/cluster` accept any range.
- **Selecting a node.** `?node=3` directs a request to node 3. Other nodes forward single-key
  requests and backups, and reject the rest with `wrong_node`. `raftwerk play` forwards all of them, but rejects
  the parameter for `/v1/chaos` and `/v1/past`.
- **Host names.** Browsers must use an IP address, `localhost`, a member's host name or a name in
  `--allowed-hosts`. On loopback listeners this applies to all clients. Cross-origin writes are
  rejected, except that a page in `--console-urls`, or one served by another member, may call the
  routes of the console and the poll app, which include keys, transactions, leases and watches.
- **Proxies.** A proxy must preserve `Host` (nginx: `proxy_set_header Host $http_host`). Watch
  responses disable nginx buffering. A proxy that connects to loopback may send `X-Forwarded-Host`
  instead.
- **Event stream.** `GET /v1/observe` is a WebSocket that streams Raft events. `node` and `range`
  select the source; `boot` and `after` resume it. See docs/internals/protocols.md.
- **Internal use.** `/v1/peer`, `/v1/propose`, `/v1/cluster/ids`, `/v1/cluster/figures` and the
  `Raftwerk-Forwarded` header are reserved for nodes and may change.

## Read consistency

| `read` | Served by | Guarantee |
|---|---|---|
| `leader` | The leader, after contacting a quorum | Linearizable |
| `lease` | The leader alone; requires `--lease-reads` | Linearizable if clock drift is bounded |
| `follower` | The receiving node, after contacting the leader | Linearizable |
| `quorum` | The receiving node, after contacting a quorum | Linearizable, even without a leader |
| `stale` | The receiving node, immediately | May be out of date |";

const LIST: &str = "\
A page is also limited to 4 MiB. While `more` is true, pass `next` unchanged to get the next page.

With the header `Accept: application/json; binary=base64`, an item that has `value_base64` has an
empty `value`. Such a page is smaller and faster.";

const GET: &str = "\
Returns the raw value, or 304 if `If-None-Match` matches the current ETag.";

const WRITE: &str = "\
If the condition is not met, nothing changes and the response is 412 with the key's revision.
Multiple conditions, multiple ETags, `If-Match: *`, `If-Unmodified-Since` and `Content-Range` return
400.";

const BROWSE: &str = "\
Reads a snapshot of the store, so it does not block writes. Results span ranges and include only
keys that the user can read.

- `show=folders` groups keys by the first `/` after the prefix. A folder has `bytes` if the user can
  read all of it.
- `show=deleted` lists keys that were deleted since the last compaction and not recreated.
- `show=size` lists nothing, and reports `size`.
- A search scans up to 32 MiB per range, so even an empty page can have a `next` cursor.
- A node runs two scans at a time. A request that is queued for 30 seconds returns 503.
- Ranges without a local replica are read from their leader.";

const VERSIONS: &str = "\
Deletions appear as entries with `deleted`. History ends at the `compacted` revision. Concurrency
limits and forwarding are the same as for `/v1/browse`.";

const TXN: &str = "\
Runs the `then` operations if all `if` conditions hold, and the `else` operations otherwise.
Conditions see the state before the transaction.

- A transaction can modify each key only once.
- The limits are 128 conditions, 128 operations per branch and a 3 MiB body. Raising
  `--max-request-bytes` raises the body limit to twice that size.
- Reads are truncated, with `more` set, once the response reaches 4 MiB.
- A base64 field overrides its text counterpart. An empty one alongside non-empty text is rejected.
- `delete_prefix` blocks other requests to its range until it completes. To delete many keys
  incrementally, use `raftwerk del --prefix`.";

const RENEW: &str = "\
Restarts the TTL. A lease can outlive its TTL, but never expires early. During a leader change, the
request waits or returns 503 or 504. Renewals are always safe to retry.";

const WATCH: &str = "\
Streams server-sent events, one per revision, in order and without duplicates. To mirror keys, list
them and then watch from the next revision. Discard an incomplete event when resuming.

- An unnamed event carries a `WatchUpdate`. Its ID is a revision, or one revision per range, such as
  `main:7,users:3`.
- A `progress` event advances the ID at the start and after 3 idle seconds.
- An `end` event carries a `Problem`: the node is stopping, was removed or has no leader (except
  with `read=stale`), or the next revision was compacted.
- With `Accept: text/event-stream`, which an `EventSource` sends, a temporary failure to open the
  watch is also an `end` event, with status 200. A browser would give up after any other status.
- A client that half-closes its connection receives two empty comments (`:`) and keeps its watch.";

const BACKUP: &str = "\
The backup has the keys, leases and users of all ranges. `prefix` and `Raftwerk-Range` select a part,
and `read=stale` can read only one group. Returns 503 `restoring` during a restore.";

const RESTORE: &str = "\
`raftwerk restore` uses this route to upload a backup to an empty cluster in chunks. Every step is
safe to retry. See docs/internals/protocols.md for the steps.";

const SESSIONS: &str = "\
A session makes key writes and transactions safe to retry after a 504: a repeated sequence number
returns the original response without executing again. Send one write at a time, because a session
retains only its latest response.";

const TOKENS: &str = "\
The token is valid on all nodes and ranges. Returns 409 if authentication is disabled.";

const ACCESS: &str = "\
To grant a permission on all keys, use an empty `key` and set `prefix`. Concurrent changes are queued,
and each succeeds or fails alone.

A limit cannot be set while a member runs 0.11.0. See docs/reference/limits.md for what limits count.";

const APPLY: &str = "\
Makes one atomic change. The body may have up to 8 MiB.

- Without `prune`, it only adds, and replaces permission types and limits.
- New users have no password. Passwords, `enabled`, the user `root` and the role `root` never change.
- A role that the user `root` has is not removed.
- Returns 409 if the caller would lose the `root` role.";

const TOP: &str = "\
Counts the HTTP, etcd and DNS requests of all nodes. Works without a leader, so sizes may be slightly
stale. See docs/reference/limits.md for what is counted.";

const MEMBERS: &str = "\
A change that would lose quorum is rejected unless `force` is true.";

const RANGES: &str = "\
Returns once the change has started. `map.hand_over` reports the progress of a key migration, and
`map.decisions` gives the reason if it is aborted.";

const PAST: &str = "\
Contains notable events and node states. Nodes that do not respond within 2 seconds are omitted.";

const FIGURES: &str = "\
Returns one cluster-wide sample per second, and up to 50 leases, watch targets and users. Works
without a leader. Nodes that do not respond within a second are omitted.";

const LIVENESS: &str = "\
Returns 200 while the node is alive, with or without a leader.";

const READINESS: &str = "\
Returns 200 if the node has a leader and has caught up. Returns 503 otherwise, while the CORRUPT
alarm is active, while an fsync is overdue or has failed, and if one of the node's replicas differs from
the majority.";

const COMPACT: &str = "\
Compacts every group, or only the one in `Raftwerk-Range`. With ranges, `revision` requires that
header. If a group is unavailable, the others are compacted, and a 504 names it. Succeeds if the
revision is already compacted.";
