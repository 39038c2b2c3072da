//! Fuzz targets for text formats: API bodies, the event stream, saved runs, small files, URLs and
//! query strings.

use crate::meter::with_memory_limit;
use raftwerk_api::http::query::{self, QueryParams};
use raftwerk_api::http::reverse_proxy::take_node;
use raftwerk_cli::play::Cluster;
use raftwerk_core::Membership;
use raftwerk_disk::identity::{Addresses, Identity, Levels};
use raftwerk_net::client::events::EventReader;
use raftwerk_node::admission::UsedIds;
use raftwerk_sim::scenario::ScenarioFile;
use raftwerk_sim::{Recording, World};
use raftwerk_wire::client::{
    Item, ListPage, MemberChange, MemberList, Problem, ReadMode, SessionOpened, Status, TransferTo,
    Transferred, WriteResult,
};
use raftwerk_wire::lease::{LeaseDetails, LeaseList, LeaseTime, NewLease};
use raftwerk_wire::observe::{Chaos, Report, SupervisorEvent};
use raftwerk_wire::peer_url::PeerUrl;
use raftwerk_wire::transaction::{Txn, TxnResult};
use raftwerk_wire::watch::WatchUpdate;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt::Debug;

/// The allocation limit, as a multiple of the input size. Two bytes of JSON, `{}` or `[]`, can
/// decode to a struct of hundreds of bytes.
const MAX_EXPANSION: usize = 400;

/// The limit for URLs and query strings.
const MAX_URL_EXPANSION: usize = 64;

/// Decodes JSON as a `T`, and checks that both the value and its text round-trip.
fn json<T: Serialize + DeserializeOwned + PartialEq + Debug>(bytes: &[u8]) -> Option<T> {
    let value: T = with_memory_limit(bytes, MAX_EXPANSION, |bytes| {
        serde_json::from_slice(bytes).ok()
    })?;
    let text = serde_json::to_vec(&value).expect("what was read can be written");
    let reparsed: T = serde_json::from_slice(&text).expect("what was written can be read");
    assert_eq!(reparsed, value);
    let twice = serde_json::to_vec(&reparsed).expect("it was written before");
    assert_eq!(twice, text);
    Some(value)
}

/// The events that the web UI receives from a node, or from the process that supervises the nodes
/// of `raftwerk play`. `|` runs every decoder, where `||` would stop at the first that accepts.
pub fn observe(bytes: &[u8]) -> bool {
    json::<SupervisorEvent>(bytes).is_some() | json::<Report>(bytes).is_some()
}

/// Request and response bodies.
pub fn body(bytes: &[u8]) -> bool {
    json::<Chaos>(bytes).is_some()
        | json::<Problem>(bytes).is_some()
        | json::<Status>(bytes).is_some()
        | json::<ListPage>(bytes).is_some()
        | json::<Item>(bytes).is_some()
        | json::<WriteResult>(bytes).is_some()
        | json::<SessionOpened>(bytes).is_some()
        | json::<MemberChange>(bytes).is_some()
        | json::<MemberList>(bytes).is_some()
        | json::<TransferTo>(bytes).is_some()
        | json::<Transferred>(bytes).is_some()
        | json::<Txn>(bytes).is_some()
        | json::<NewLease>(bytes).is_some()
        | json::<LeaseDetails>(bytes).is_some()
        | json::<LeaseList>(bytes).is_some()
        | json::<LeaseTime>(bytes).is_some()
        | json::<TxnResult>(bytes).is_some()
        | json::<WatchUpdate>(bytes).is_some()
        | events(bytes)
}

/// A watch's event stream, which must parse the same however it is chunked.
fn events(bytes: &[u8]) -> bool {
    let whole = with_memory_limit(bytes, MAX_EXPANSION, |bytes| {
        EventReader::default().feed(bytes)
    });
    let mut reader = EventReader::default();
    let chunked: Result<Vec<_>, _> = bytes.chunks(7).map(|chunk| reader.feed(chunk)).collect();
    assert_eq!(chunked.map(|events| events.concat()), whole);
    whole.is_ok_and(|events| !events.is_empty())
}

/// Small files of a data directory.
pub fn file(bytes: &[u8]) -> bool {
    let cluster = with_memory_limit(bytes, MAX_EXPANSION, Cluster::read);
    if let Ok(cluster) = &cluster {
        let encoded = serde_json::to_vec(cluster).expect("what was read can be written");
        assert_eq!(Cluster::read(&encoded).ok().as_ref(), Some(cluster));
    }
    // `peers.json` has the same shape as `addresses.json`, and `removed.json` is a boolean.
    cluster.is_ok()
        | json::<Identity>(bytes).is_some()
        | json::<Addresses>(bytes).is_some()
        | json::<Membership>(bytes).is_some()
        | json::<Levels>(bytes).is_some()
        | json::<UsedIds>(bytes).is_some()
        | json::<bool>(bytes).is_some()
}

/// An advertised peer URL.
pub fn url(bytes: &[u8]) -> bool {
    let Ok(text) = std::str::from_utf8(bytes) else {
        return false;
    };
    let Ok(url) = with_memory_limit(bytes, MAX_URL_EXPANSION, |_| PeerUrl::parse(text)) else {
        return false;
    };
    assert!(!url.host().is_empty());
    assert_eq!(PeerUrl::parse(&url.to_string()), Ok(url));
    true
}

/// A request's query parameters and the key in its path.
pub fn query(bytes: &[u8]) -> bool {
    let Ok(text) = std::str::from_utf8(bytes) else {
        return false;
    };
    const NAMES: [&str; 9] = [
        "read",
        "prev",
        "if_revision",
        "if_value",
        "prefix",
        "after",
        "limit",
        "boot",
        "node",
    ];
    let (path, text) = text.split_once('?').unwrap_or((text, ""));
    let max_expansion = 16;
    let key = with_memory_limit(bytes, max_expansion, |_| query::key(path));
    // An accepted key must survive percent-encoding every byte.
    if let Ok(key) = &key {
        let encoded: String = key.iter().map(|byte| format!("%{byte:02x}")).collect();
        let reparsed = query::key(&format!("/v1/kv/{encoded}"));
        assert_eq!(reparsed.ok().as_ref(), Some(key));
    }
    // The proxy of `raftwerk play` takes the `node` parameter, which selects a node, out of the
    // query and forwards the rest. Taking it again must find nothing.
    if let Ok((node, rest)) = with_memory_limit(bytes, MAX_URL_EXPANSION, |_| take_node(text)) {
        let reparsed = take_node(rest.trim_prefix('?')).ok();
        assert_eq!(
            reparsed,
            Some((None, rest.clone())),
            "the parameter should be removed"
        );
        // Without a `node` parameter, the query may gain only its leading `?`.
        assert!(node.is_some() || rest.len() <= text.len() + 1);
    }
    let Ok(query) = with_memory_limit(bytes, MAX_URL_EXPANSION, |_| {
        QueryParams::parse(text, &NAMES)
    }) else {
        return false;
    };
    // The accessors may reject a value, but must not panic.
    for name in NAMES {
        let _ = (query.bytes(name), query.text(name).is_ok());
        let _ = (query.number(name).is_ok(), query.flag(name).is_ok());
    }
    let mode = query.text("read").ok().flatten().and_then(ReadMode::parse);
    assert!(mode.is_none_or(|mode| ReadMode::parse(mode.name()) == Some(mode)));
    key.is_ok()
}

/// A scenario file, with the commands and questions in it.
pub fn scenario(bytes: &[u8]) -> bool {
    let Ok(text) = std::str::from_utf8(bytes) else {
        return false;
    };
    // The limit is high because each error message lists the valid alternatives.
    let max_expansion = 2_000;
    with_memory_limit(bytes, max_expansion, |_| {
        ScenarioFile::read("cold-start", text)
    })
    .is_ok()
}

/// A saved run, as a file or a URL token. An accepted run must round-trip as a token and must be
/// playable.
pub fn run(bytes: &[u8]) -> bool {
    // The limit is high because a tiny input can expand to the whole default setup: a saved run
    // stores only the settings that differ from it.
    let max_expansion = 2_000;
    let Ok(recording) = with_memory_limit(bytes, max_expansion, |_| Recording::from_file(bytes))
    else {
        return false;
    };
    let reparsed = Recording::from_token(&recording.to_token());
    assert_eq!(reparsed.as_ref(), Ok(&recording));
    let run = recording.run();
    let mut world = World::new(&run.setup);
    // Play the start of the run in the simulator, with a few steps between actions.
    for timed in run.actions.iter().take(100) {
        (0..5).for_each(|_| _ = world.step());
        // An action may be rejected; it must only not panic.
        let _ = world.main_mut().act(&timed.action);
    }
    (0..300).for_each(|_| _ = world.step());
    true
}
