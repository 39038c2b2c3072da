//! `GET /v1/openapi.json`: the API as an OpenAPI document. Bodies come from the types, the rest
//! from here.
//!
//! docs/reference/http-api.md is generated from this document.
//!
//! Nodes also validate requests against this table: `validation` rejects whatever it does not list
//! for a route.

mod descriptions;
pub mod headers;

use crate::limits::MAX_NODE_ID;
use crate::service::browse::{BrowsePage, VersionPage};
use ValueType::{
    Any, Bytes, Cursor, ETag, EventId, Events, Flag, Id, Key, Number, OneOf, Positive, RangeName,
    Signed, SignedOr, Star, Text, Type,
};
use raftwerk_kv::MAX_KEY_BYTES;
use raftwerk_wire::access::{
    AccessChange, AccessDifferences, AccessFile, AccessList, Login, Token,
};
use raftwerk_wire::client::health::{AlarmList, Compaction};
use raftwerk_wire::client::{
    ListPage, MemberChange, MemberList, Problem, ReadMode, SessionOpened, Status, TransferTo,
    Transferred, WriteResult,
};
use raftwerk_wire::lease::{LeaseDetails, LeaseList, LeaseTime, NewLease};
use raftwerk_wire::metrics::ClusterMetrics;
use raftwerk_wire::observe::Chaos;
use raftwerk_wire::ranges::{RangeChange, RangePlan, RangesView};
use raftwerk_wire::recording::ClusterRecording;
use raftwerk_wire::routes::{RangeHeader, Route};
use raftwerk_wire::top::Top;
use raftwerk_wire::transaction::{Step, StepResult, Txn, TxnResult};
use raftwerk_wire::watch::{EVENT_STREAM, WatchUpdate};
use serde_json::{Value, json};
use utoipa::OpenApi;

/// The URL of a node: a host, and a port up to 65535.
const URL: &str = "^https?://[A-Za-z0-9.-]+:([1-9][0-9]{0,3}|[1-5][0-9]{4}|6[0-4][0-9]{3}|\
                   65[0-4][0-9]{2}|655[0-2][0-9]|6553[0-5])$";

/// OpenAPI 3.1 has no schema for the events of a stream.
const EVENTS: &str = "Unnamed events and `progress` events carry a WatchUpdate. An `end` event \
                      carries a Problem. The event ID is a revision, or one revision per range, \
                      such as main:7,users:3";

/// The pattern of a watch's event ID: a revision, or one revision per range.
const EVENT_ID: &str = "^([0-9]+|[a-z0-9-]+:[0-9]+(,[a-z0-9-]+:[0-9]+)*)$";

/// The read modes that are served from the local store.
const LOCAL_READ_MODES: ValueType = OneOf(&["follower", "quorum", "stale"]);

/// The types of all request and response bodies. Nested types are included automatically.
#[derive(OpenApi)]
#[openapi(components(schemas(
    AccessChange,
    AccessDifferences,
    AccessFile,
    AccessList,
    BrowsePage,
    AlarmList,
    Chaos,
    Compaction,
    ClusterMetrics,
    LeaseDetails,
    LeaseList,
    LeaseTime,
    ClusterRecording,
    ListPage,
    Login,
    MemberChange,
    MemberList,
    NewLease,
    Problem,
    RangeChange,
    RangePlan,
    RangesView,
    ReadMode,
    SessionOpened,
    Status,
    Step,
    StepResult,
    Token,
    Top,
    TransferTo,
    Transferred,
    Txn,
    TxnResult,
    VersionPage,
    WatchUpdate,
    WriteResult,
)))]
struct Types;

/// The schema of a parameter or body: a named API type, or a plain JSON type.
#[derive(Clone, Copy)]
enum ValueType {
    Type(&'static str),
    Bytes,
    Text,
    /// A non-empty string of at most the maximum key length.
    Key,
    /// A string of hexadecimal digits.
    Cursor,
    /// The name of a range.
    RangeName,
    /// A revision, or one for each range.
    EventId,
    /// A single ETag.
    ETag,
    /// The literal `*`.
    Star,
    Number,
    /// A number that may be negative.
    Signed,
    /// A signed integer, or this keyword.
    SignedOr(&'static str),
    /// An integer of at least 1.
    Positive,
    /// One of these keywords.
    OneOf(&'static [&'static str]),
    /// A revision for each of several ranges.
    Revisions,
    /// The server-sent events of a watch.
    Events,
    /// The ID of a node, or of a lease that the server has chosen. Both are exact as JSON numbers.
    Id,
    Flag,
    Any,
}

impl ValueType {
    fn schema(self) -> Value {
        match self {
            Type(name) => json!({"$ref": format!("#/components/schemas/{name}")}),
            Bytes => json!({"type": "string", "format": "binary"}),
            Text => json!({"type": "string"}),
            Key => json!({"type": "string", "minLength": 1, "maxLength": MAX_KEY_BYTES}),
            Cursor => json!({"type": "string", "pattern": "^([0-9a-f][0-9a-f])*$"}),
            ValueType::Revisions => {
                let pair = "[a-z0-9-]{1,32}:[1-9][0-9]{0,18}";
                json!({"type": "string", "pattern": format!("^{pair}(,{pair})*$")})
            }
            RangeName => json!({"type": "string", "pattern": "^[a-z0-9-]+$"}),
            EventId => json!({"type": "string", "pattern": EVENT_ID}),
            ETag => json!({"type": "string", "pattern": "^\"[0-9]+\"$"}),
            Star => json!({"type": "string", "enum": ["*"]}),
            Number => json!({"type": "integer", "minimum": 0, "maximum": u64::MAX}),
            Signed => json!({"type": "integer", "minimum": i64::MIN, "maximum": i64::MAX}),
            SignedOr(word) => {
                json!({"anyOf": [Signed.schema(), {"type": "string", "enum": [word]}]})
            }
            Positive => json!({"type": "integer", "minimum": 1, "maximum": u64::MAX}),
            Id => json!({"type": "integer", "minimum": 1, "maximum": MAX_NODE_ID}),
            OneOf(words) => json!({"type": "string", "enum": words}),
            Events => json!({"description": EVENTS}),
            Flag => json!({"type": "boolean"}),
            Any => json!({}),
        }
    }

    /// Generated clients encode and parse every body as JSON unless their user says otherwise.
    fn note(self) -> Option<&'static str> {
        match self {
            Bytes => Some("Raw bytes, not JSON. Turn off your client's JSON encoding and parsing"),
            Text => Some("Plain text, not JSON"),
            Events => Some("A stream of server-sent events, not JSON. Read it as it arrives"),
            _ => None,
        }
    }

    fn body(self) -> Value {
        let media = match self {
            Bytes => "application/octet-stream",
            Text => "text/plain",
            Events => EVENT_STREAM,
            _ => "application/json",
        };
        json!({media: {"schema": self.schema()}})
    }
}

/// A parameter's name, location (`path`, `query` or `header`), type and description.
type Parameter = (&'static str, &'static str, ValueType, &'static str);

const KEY: Parameter = (
    "key",
    "path",
    Key,
    "Key. Any byte may be percent-encoded; slashes need \
                                             no encoding",
);
const SESSION: Parameter = ("id", "path", Positive, "Session ID");
const LEASE: Parameter = ("id", "path", Id, "Lease ID");
const MEMBER: Parameter = ("id", "path", Id, "Node ID");
const READ: Parameter = (
    "read",
    "query",
    Type("ReadMode"),
    "Read consistency. Defaults to `leader`",
);
const LOCAL_READ: Parameter = (
    "read",
    "query",
    LOCAL_READ_MODES,
    "Read consistency. Defaults to `follower`",
);
const REVISION: Parameter = (
    "revision",
    "query",
    Number,
    "Read at this past revision, or 0 for the latest. Returns 410 if compacted",
);
const RANGE: Parameter = (
    "Raftwerk-Range",
    "header",
    RangeName,
    "Use this range, or `main`, as a standalone store instead of routing by key",
);
const TRANSFER_RANGE: Parameter = (
    "Raftwerk-Range",
    "header",
    RangeName,
    "Range whose leadership is transferred. Defaults to `main`",
);
const FORCE: Parameter = (
    "force",
    "query",
    Flag,
    "Proceed even if the change loses quorum",
);
const EVERYWHERE: Parameter = (
    "everywhere",
    "query",
    Flag,
    "Forward the fault to the other affected nodes",
);

#[rustfmt::skip]
const GET: &[Parameter] = &[
    KEY,
    READ,
    REVISION,
    ("If-Match", "header", ETag, "Return 412 unless the key has this ETag"),
];

/// Parameters of a delete: those of a put without `lease`, which must be the first in [`WRITE`].
const DELETE: &[Parameter] = WRITE.split_at(1).1;

/// Parameters of a write of a key.
#[rustfmt::skip]
const WRITE: &[Parameter] = &[
    ("lease", "query", SignedOr("keep"), "Lease to attach, or `keep` for an existing key's \
                                          current lease. If 0 or omitted, the key is detached"),
    KEY,
    ("if_revision", "query", Number, "Require this modification revision. 0 requires that the key \
                                      does not exist"),
    ("if_value", "query", Text, "Require this value (up to about 60 KB)"),
    ("prev", "query", Flag, "Return the previous value. Cannot be combined with a condition"),
    ("If-Match", "header", ETag, "Equivalent to `if_revision`, using the ETag from a read"),
    ("If-None-Match", "header", Star, "Equivalent to `if_revision=0`"),
    ("Raftwerk-Session", "header", Positive, "Session ID for exactly-once execution"),
    ("Raftwerk-Sequence", "header", Positive, "Sequence number in the session, starting at 1"),
];

#[rustfmt::skip]
const IN_SESSION: &[Parameter] = &[
    ("Raftwerk-Session", "header", Positive, "Session ID for exactly-once execution"),
    ("Raftwerk-Sequence", "header", Positive, "Sequence number in the session, starting at 1"),
];

#[rustfmt::skip]
const LIST: &[Parameter] = &[
    READ,
    REVISION,
    ("revisions", "query", ValueType::Revisions, "Read these ranges at past revisions, such as `main:5,users:9`"),
    ("prefix", "query", Text, "Include only keys with this prefix"),
    ("limit", "query", Positive, "Page size, from 1 to 1,000. Defaults to 100"),
    ("next", "query", Cursor, "The `next` cursor from the previous page"),
    ("after", "query", Text, "Start after this key"),
    ("keys_only", "query", Flag, "Leave the values empty"),
];

#[rustfmt::skip]
const BROWSE: &[Parameter] = &[
    LOCAL_READ,
    ("prefix", "query", Text, "Include only keys with this prefix"),
    ("show", "query", OneOf(&["keys", "folders", "deleted", "size"]), "Defaults to `keys`"),
    ("contains", "query", Text, "Case-insensitive substring to find in keys. Cannot be combined \
                                 with `show=folders` or `show=size`"),
    ("values", "query", Flag, "Also search values for `contains`"),
    ("limit", "query", Positive, "Page size, up to 1,000"),
    ("next", "query", Cursor, "The `next` cursor from the previous page"),
];

#[rustfmt::skip]
const VERSIONS: &[Parameter] = &[
    LOCAL_READ,
    ("key", "query", Key, "Key (required)"),
    ("revision", "query", Number, "Start at this revision, or 0 for the latest"),
    ("limit", "query", Positive, "Page size, up to 1,000"),
    ("whole", "query", Flag, "Return a single version with its full value"),
];

#[rustfmt::skip]
const BACKUP: &[Parameter] = &[
    LOCAL_READ,
    ("prefix", "query", Text, "Include only keys with this prefix"),
    ("uncommitted", "query", Flag, "With `read=stale`, include log entries that are not known to \
                                    be committed"),
    ("hand_over", "query", Positive, "With `read=stale`, back up the local source replica of this \
                                      key migration, including its sealed keys. Returns 409 if \
                                      the migration is not in progress"),
];

#[rustfmt::skip]
const RESTORE: &[Parameter] = &[
    ("do", "query", OneOf(&["begin", "add", "finish", "abort", "find", "recover", "merge"]), "Required"),
    ("id", "query", Positive, "Random ID shared by all steps of one restore"),
    ("keys", "query", Number, "For `finish`, the total number of keys in all chunks"),
    ("revision", "query", Positive, "For `finish`, the minimum revision of the restored store"),
    ("hand_over", "query", Positive, "For `begin` on the target of this key migration, confirms \
                                      that the chunks include the migrated keys"),
];

#[rustfmt::skip]
const WATCH: &[Parameter] = &[
    ("key", "query", Key, "Key to watch. Either `key` or `prefix` is required"),
    ("prefix", "query", Text, "Watch all keys with this prefix"),
    ("from", "query", Number, "Start revision. If 0 or omitted, the next revision"),
    ("Last-Event-ID", "header", EventId, "Resume after this event, on any node. Overrides `from`"),
    ("prev", "query", Flag, "Include previous values"),
    ("only", "query", OneOf(&["put", "delete"]), "Send only this type of change"),
    ("follow", "query", Flag, "If false, the stream ends at the current revision"),
    ("read", "query", LOCAL_READ_MODES, "Consistency of the start revision. `stale` needs no leader"),
];

const COMPACT: &[Parameter] = &[(
    "revision",
    "query",
    Number,
    "Oldest revision to retain. Defaults to the current revision",
)];

const DISARM: &[Parameter] = &[(
    "alarm",
    "query",
    OneOf(&["NOSPACE", "CORRUPT"]),
    "Defaults to `NOSPACE`",
)];

const LEASES: &[Parameter] = &[("after", "query", Signed, "Start after this lease ID")];

#[rustfmt::skip]
const PAST: &[Parameter] = &[
    ("own", "query", Flag, "Return only the receiving node's events"),
    ("max_age_ms", "query", Number, "Start this many milliseconds ago, and include messages"),
    ("min_age_ms", "query", Number, "End this many milliseconds ago; requires `max_age_ms`"),
];

#[rustfmt::skip]
const APPLY: &[Parameter] = &[
    ("prune", "query", Flag, "Also remove what the file lacks"),
    ("dry_run", "query", Flag, "Check the file and list the differences, but change nothing"),
];

#[rustfmt::skip]
const TOP: &[Parameter] = &[
    ("prefix", "query", Text, "List the folders inside this prefix"),
    ("limit", "query", Positive, "Rows per list, up to 100. Defaults to 20"),
];

const FIGURES: &[Parameter] = &[(
    "seconds",
    "query",
    Number,
    "Number of recent samples, up to 600",
)];

/// A route's operation ID, summary, parameters, request body, success status and response body.
/// Generated clients name their methods after the IDs, so those must not change.
type Operation = (
    &'static str,
    &'static str,
    &'static [Parameter],
    Option<ValueType>,
    u16,
    Option<ValueType>,
);

/// Describes a route, or returns `None` if the document omits it.
#[rustfmt::skip]
const fn operation(route: Route) -> Option<Operation> {
    Some(match route {
        Route::ListKeys => ("listKeys", "List keys in sorted order", LIST, None, 200, Some(Type("ListPage"))),
        Route::GetKey => ("getKey", "Read a key", GET, None, 200, Some(Bytes)),
        Route::PutKey => ("putKey", "Write a key", WRITE, Some(Bytes), 200, Some(Type("Written"))),
        Route::DeleteKey => ("deleteKey", "Delete a key", DELETE, None, 200, Some(Type("Written"))),
        Route::Browse => ("browseKeys", "List folders, search keys, or list deleted keys", BROWSE, None, 200, Some(Type("BrowsePage"))),
        Route::Versions => ("listVersions", "List the versions of a key, newest first", VERSIONS, None, 200, Some(Type("VersionPage"))),
        Route::Txn => ("runTransaction", "Run a transaction", IN_SESSION, Some(Type("Txn")), 200, Some(Type("TxnResult"))),
        Route::GrantLease => ("grantLease", "Grant a lease", &[], Some(Type("NewLease")), 201, Some(Type("LeaseTime"))),
        Route::ListLeases => ("listLeases", "List leases, 1,000 per page", LEASES, None, 200, Some(Type("LeaseList"))),
        Route::GetLease => ("getLease", "Get a lease's remaining TTL and keys", &[LEASE], None, 200, Some(Type("LeaseDetails"))),
        Route::RenewLease => ("renewLease", "Renew a lease", &[LEASE], None, 200, Some(Type("LeaseTime"))),
        Route::RevokeLease => ("revokeLease", "Revoke a lease and atomically delete its keys", &[LEASE], None, 204, None),
        Route::Watch => ("watch", "Watch a key or prefix", WATCH, None, 200, Some(Events)),
        Route::Backup => ("downloadBackup", "Download a consistent backup", BACKUP, None, 200, Some(Bytes)),
        Route::Restore => ("restoreBackup", "Run one step of a full restore", RESTORE, Some(Bytes), 204, None),
        Route::Compact => ("compact", "Discard the history before a revision", COMPACT, None, 200, Some(Type("Compaction"))),
        Route::ListAlarms => ("listAlarms", "List active alarms", &[], None, 200, Some(Type("AlarmList"))),
        Route::DisarmAlarms => ("disarmAlarms", "Disarm alarms of one type", DISARM, None, 200, Some(Type("AlarmList"))),
        Route::OpenSession => ("openSession", "Open a session", &[], None, 201, Some(Type("SessionOpened"))),
        Route::CloseSession => ("closeSession", "Close a session", &[SESSION], None, 204, None),
        Route::CreateToken => ("createToken", "Exchange a password for a token", &[], Some(Type("Login")), 200, Some(Type("Token"))),
        Route::GetAccess => ("getAccess", "List users, roles and limits", &[], None, 200, Some(Type("AccessList"))),
        Route::ChangeAccess => ("changeAccess", "Change users, roles and limits", &[], Some(Type("AccessChange")), 204, None),
        Route::ApplyAccess => ("applyAccess", "Make users, roles and limits match a file", APPLY, Some(Type("AccessFile")), 200, Some(Type("AccessDifferences"))),
        Route::Status => ("getStatus", "Get this node's view of the cluster", &[], None, 200, Some(Type("Status"))),
        Route::ListMembers => ("listMembers", "List the members", &[], None, 200, Some(Type("MemberList"))),
        Route::ChangeMembers => ("changeMembers", "Change the membership", &[], Some(Type("MemberChange")), 200, Some(Type("MemberList"))),
        Route::RemoveMember => ("removeMember", "Remove a member", &[MEMBER, FORCE], None, 200, Some(Type("MemberList"))),
        Route::Transfer => ("transferLeadership", "Transfer leadership", &[], Some(Type("TransferTo")), 200, Some(Type("Transferred"))),
        Route::ListRanges => ("listRanges", "List ranges, their leaders and recent placement decisions", &[], None, 200, Some(Type("RangesView"))),
        Route::ChangeRanges => ("changeRanges", "Add, split, merge, remove or move a range, or drain a node", &[], Some(Type("RangeChange")), 200, Some(Type("RangesView"))),
        Route::PlanRanges => ("planRangeChange", "Validate a range change without applying it", &[], Some(Type("RangeChange")), 200, Some(Type("RangePlan"))),
        Route::Recording => ("downloadRecording", "Download a recording of the last ten minutes", PAST, None, 200, Some(Type("ClusterPast"))),
        Route::Statistics => ("getStatistics", "Get the statistics shown in the console", FIGURES, None, 200, Some(Type("Figures"))),
        Route::Top => ("getTop", "List the busiest clients and the largest folders", TOP, None, 200, Some(Type("Top"))),
        Route::Chaos => ("injectFault", "Inject a fault (requires `--enable-chaos`)", &[EVERYWHERE], Some(Type("Chaos")), 204, None),
        Route::OpenApi => ("getOpenApi", "Get this API as an OpenAPI 3.1 document", &[], None, 200, Some(Any)),
        Route::Metrics => ("getMetrics", "Get Prometheus metrics", &[], None, 200, Some(Text)),
        Route::Liveness => ("checkLiveness", "Check liveness", &[], None, 200, Some(Text)),
        Route::Readiness => ("checkReadiness", "Check readiness", &[], None, 200, Some(Text)),
        // OpenAPI cannot describe WebSockets.
        Route::Observe | Route::Peer
        // Only nodes and the console call these.
        | Route::Forwarding | Route::ReserveId | Route::NodeStatistics | Route::ConsoleProbe
        // These follow etcd.
        | Route::Gateway | Route::GatewayTxn | Route::GatewayStatus | Route::GatewayLease | Route::GatewayRenewal
        | Route::EtcdHealth | Route::ReadinessCheck | Route::Version | Route::RangeVersion
        // These are pages and errors.
        | Route::Poll | Route::Page | Route::File | Route::EmptyKey | Route::Unknown => return None,
    })
}

/// Builds the OpenAPI document. A node without `--lease-reads` omits that read mode.
pub fn document(lease_reads: bool) -> Value {
    let mut document = json!(Types::openapi());
    let types = &mut document["components"]["schemas"];
    for type_name in ["Chaos", "MemberChange", "RangeChange", "TransferTo"] {
        constrain_node_fields(&mut types[type_name]);
    }
    for change in types["MemberChange"]["oneOf"]
        .as_array_mut()
        .into_iter()
        .flatten()
    {
        change["additionalProperties"] = json!(false);
        change["properties"]["force"] = Flag.schema();
        let (.., description) = FORCE;
        change["properties"]["force"]["description"] = json!(description);
    }
    for name in ["AccessChange", "Chaos", "RangeChange"] {
        for change in types[name]["oneOf"].as_array_mut().into_iter().flatten() {
            change["additionalProperties"] = json!(false);
        }
    }
    if let Some(modes) = types["ReadMode"]["enum"].as_array_mut() {
        modes.retain(|mode| lease_reads || *mode != "lease");
    }
    document["components"]["securitySchemes"] = json!({
        "token": {"type": "http", "scheme": "bearer"},
        "password": {"type": "http", "scheme": "basic"},
    });
    // Neither is needed until authentication is enabled.
    document["security"] = json!([{}, {"token": []}, {"password": []}]);
    document["info"] = json!({
        "title": "Raftwerk",
        "description": format!("{}\n\n{}", descriptions::OVERVIEW, headers::manual()),
        "version": env!("CARGO_PKG_VERSION"),
    });
    for inputs in Inputs::all() {
        let method = inputs.route.method().to_ascii_lowercase();
        let path = inputs.route.path().replace("{*", "{");
        document["paths"][&path][&method] = describe(inputs, &method, &path);
    }
    document
}

/// The parameters and body that a route accepts.
#[derive(Clone, Copy)]
pub struct Inputs {
    route: Route,
    operation: Operation,
}

impl Inputs {
    /// Returns `None` if the route is not documented.
    pub fn of(route: Route) -> Option<Inputs> {
        operation(route).map(|operation| Inputs { route, operation })
    }

    fn all() -> impl Iterator<Item = Inputs> {
        Route::ALL.iter().copied().filter_map(Inputs::of)
    }

    /// The names of the route's parameters in a location: `query` or `header`.
    pub fn names(self, location: &'static str) -> impl Iterator<Item = &'static str> {
        let matching = self.parameters().filter(move |(_, at, ..)| *at == location);
        matching.map(|(name, ..)| *name)
    }

    /// Whether the route takes a request body.
    pub fn has_body(self) -> bool {
        let (_id, _summary, _parameters, body, ..) = self.operation;
        body.is_some()
    }

    fn parameters(self) -> impl Iterator<Item = &'static Parameter> {
        let (_id, _summary, parameters, ..) = self.operation;
        parameters.iter().chain(match self.route.policy().ranges {
            RangeHeader::Store => Some(&RANGE),
            RangeHeader::Leader => Some(&TRANSFER_RANGE),
            RangeHeader::Main | RangeHeader::Reject | RangeHeader::Ignore => None,
        })
    }
}

/// The OpenAPI operation object for a route.
fn describe(inputs: Inputs, method: &str, path: &str) -> Value {
    let (id, about, _, body, status, response_body) = inputs.operation;
    let parameters = inputs
        .parameters()
        .map(|(name, location, value_type, about)| {
            json!({
                "name": name,
                "in": location,
                "description": about,
                "required": *location == "path",
                "schema": value_type.schema(),
            })
        });
    let mut success = json!({
        "description": response_body.and_then(ValueType::note).unwrap_or("Success"),
        "headers": headers::of_success(method, path),
    });
    if let Some(value_type) = response_body {
        success["content"] = value_type.body();
    }
    let problem = Type("Problem").schema();
    let mut route = json!({
        "operationId": id,
        "summary": about,
        "parameters": parameters.collect::<Vec<_>>(),
        "responses": {
            status.to_string(): success,
            "default": {
                "description": "An error. After status 500 or 504, a write's outcome is unknown",
                "headers": headers::of_error(),
                "content": {"application/problem+json": {"schema": problem}},
            },
        },
    });
    if let Some(text) = descriptions::for_route(inputs.route) {
        route["description"] = json!(text);
    }
    if let Some(value_type) = body {
        route["requestBody"] = json!({"required": true, "content": value_type.body()});
        if let Some(note) = value_type.note() {
            route["requestBody"]["description"] = json!(note);
        }
    }
    route
}

/// Adds the limits on node IDs and URLs to every such field of a schema.
fn constrain_node_fields(schema: &mut Value) {
    match schema {
        Value::Array(parts) => parts.iter_mut().for_each(constrain_node_fields),
        Value::Object(parts) => {
            for (name, part) in parts {
                match name.as_str() {
                    // In a range change, `from` and `to` can also be key bounds, which are strings.
                    "id" | "by" | "node" | "from" | "to" if part["type"] != "string" => {
                        part["minimum"] = json!(1);
                        part["maximum"] = json!(MAX_NODE_ID);
                    }
                    "url" => part["pattern"] = json!(URL),
                    _ => constrain_node_fields(part),
                }
            }
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn generated_client_has_method_names_revisions_and_raw_values() {
        let document = document(/* lease_reads */ false);
        let ids = Inputs::all().map(|inputs| inputs.operation.0);
        assert_eq!(BTreeSet::from_iter(ids).len(), Inputs::all().count());
        let key = &document["paths"]["/v1/kv/{key}"];
        let read = &key["get"]["responses"]["200"];
        assert_eq!(
            read["headers"]["Raftwerk-Revision"]["schema"]["type"],
            "integer"
        );
        assert!(read["headers"]["ETag"].is_object());
        assert!(read["headers"]["Raftwerk-Lease-Token"].is_null());
        for body in [read, &key["put"]["requestBody"]] {
            assert!(
                body["description"]
                    .as_str()
                    .unwrap()
                    .starts_with("Raw bytes")
            );
        }
    }
}
