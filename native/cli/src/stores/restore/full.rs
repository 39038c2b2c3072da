//! A full restore to an empty cluster, through the steps of `POST /v1/restore`.
//!
//! Each step is idempotent, and no data is visible before the last one. A rerun starts from the
//! beginning and discards what was sent before. The exception is when some ranges have already
//! activated their keys: the rerun then repeats all steps under the earlier ID, and those ranges
//! skip them.

use crate::base::output::{Failure, Output};
use crate::base::progress::Progress;
use crate::client::backup_file::BackupFile;
use crate::client::endpoints::{Endpoints, invalid_response, parse_json};
use crate::client::ranges::{fetch_ranges, with_range};
use hyper::body::Bytes;
use hyper::http::Method;
use raftwerk_api::{BackupSchedule, HEADER_REVISION_LEAD};
use raftwerk_disk::backup::{
    BackupError, BackupHeader, Preamble, RevisionClock, SavedRange, import_chunks,
};
use raftwerk_disk::identity::generate_id;
use raftwerk_wire::client::{HEADER_RESTORE, HEADER_REVISION, ListPage, Status};
use raftwerk_wire::metrics::pluralize;
use raftwerk_wire::problem::ErrorKind;
use serde_json::json;
use std::collections::BTreeSet;
use std::path::Path;

/// The target size of one chunk of keys or leases. A node applies each chunk atomically.
const CHUNK_BYTES: u64 = 512 << 10;

/// What to do after an interruption.
const RERUN_ADVICE: &str =
    "To complete it, run the command again; to cancel it, run `raftwerk restore --abort`";

const LONG_REVISIONS: &str = "warning: revisions continue above 10^14, because an older version may \
    already have restored this data at such a revision. Lua clients round these numbers; see \
    --revision in `raftwerk restore --help`";

const AHEAD_OF_CLOCK: &str = "warning: the revisions are ahead of this host's clock, so a later restore \
    from an existing backup could reuse them. Take a new backup now";

/// Where the revisions of a restored store continue.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum NextRevision {
    /// Above any revision that the lost cluster can have reached.
    Clock,
    /// Directly after the backup.
    Seamless,
    /// At `--revision`.
    Chosen(u64),
}

/// A full restore in progress.
pub struct Restore {
    endpoints: Endpoints,
    id: u64,
    /// A restored store continues at a revision that is derived from the wall clock. An earlier
    /// restore may have put the target cluster's revisions ahead of that clock, by this much.
    target_lead: u64,
}

impl Restore {
    /// Starts a full restore, and creates the ranges that the cluster lacks. Returns `None`, with
    /// nothing changed, if the cluster has keys or ranges that the backup lacks.
    ///
    /// `migration_id` is set only by `range recover`, if keys were migrating into the range and
    /// `file` already includes them.
    pub async fn begin(
        endpoints: &Endpoints,
        file: &BackupFile,
        migration_id: Option<u64>,
    ) -> Result<Option<Restore>, Failure> {
        let random = generate_id().map_err(|err| Failure::new("runtime", err.to_string()))?;
        let endpoints = endpoints.idempotent();
        let header = &file.preamble.header;
        let id = header.restore_id(random);
        let mut restore = Restore {
            endpoints,
            id,
            target_lead: 0,
        };
        // The `begin` step creates the ranges, and checks that all members can keep the users'
        // limits. `hand_over` is the API's name for a key migration.
        let users = file.preamble.users.clone();
        let no_lead = 0;
        let ranges_chunk = metadata_chunk(header.ranges.clone(), users, no_lead);
        let begin = migration_id.map_or("begin".to_string(), |id| format!("begin&hand_over={id}"));
        let Err(failure) = restore.step(&begin, ranges_chunk).await else {
            return Ok(Some(restore));
        };
        match failure.server_error {
            Some(ErrorKind::NotEmpty) => Ok(None),
            // An interrupted restore has already made the keys of some ranges visible. Continue
            // under its ID if it used the same backup, and fail otherwise.
            Some(ErrorKind::NotPossible) => {
                // The upper half of a restore ID is a hash of the backup's header. `restore_id`
                // overwrites that half, so it leaves only the IDs of this backup unchanged.
                let is_for_this_backup = |id: &u64| *id == header.restore_id(*id);
                let earlier_id = unfinished_restore_id(&restore.endpoints).await?;
                let matching_id = earlier_id.filter(is_for_this_backup);
                restore.id = matching_id.ok_or(failure)?;
                Ok(Some(restore))
            }
            // The `begin` step creates the backup's ranges one by one, so after a server error
            // some of them may exist.
            Some(kind) if kind.status() >= 500 && !header.ranges.is_empty() => {
                let state = "Some ranges may have been created";
                Err(interrupted(failure, state, RERUN_ADVICE))
            }
            _ => Err(failure),
        }
    }

    /// Uploads the backup, chooses the revisions at which its stores continue, and makes the data
    /// visible.
    pub async fn complete(
        mut self,
        file: &BackupFile,
        start: NextRevision,
    ) -> Result<Output, Failure> {
        let prepared = async {
            self.upload_all(file).await?;
            self.highest_known_revision(file).await
        };
        let highest_revision = prepared.await.map_err(|failure| {
            interrupted(
                failure,
                "The cluster appears empty and rejects writes",
                RERUN_ADVICE,
            )
        })?;
        // The lost cluster may have accepted writes after the backup, and their revisions must not
        // be reused. So by default the new revision is computed from the current time, by a
        // `RevisionClock` that counts faster than a cluster can write. A cluster's revision can
        // still be ahead of that clock, as after an earlier restore. The distance is its `lead`.
        // The lead of the backup or of the target cluster, whichever is larger, is added.
        let header = &BackupHeader {
            lead: file.preamble.header.lead.max(self.target_lead),
            ..file.preamble.header.clone()
        };
        // There are two clocks. `LuaSafe` stays below 10^14, above which Lua clients round numbers.
        // `UnixMicros` gives larger revisions, and wins the `max`. It is needed if the backup is from
        // version 0.1, which used that clock, or if a known revision has reached 10^14.
        let clock =
            RevisionClock::for_backup(header).max(RevisionClock::covering(highest_revision));
        let now = std::time::UNIX_EPOCH.elapsed().unwrap_or_default();
        let clock_revision = clock.after_restore(header, highest_revision, now);
        let next_revision = |revision: u64| match start {
            NextRevision::Clock => clock_revision,
            NextRevision::Seamless => revision.saturating_add(1),
            NextRevision::Chosen(chosen) => chosen,
        };
        let main_revision = next_revision(header.revision);
        let mut ranges = header.ranges.clone();
        for range in &mut ranges {
            range.revision = next_revision(range.revision);
        }
        // The final step carries the ranges' revisions and the users, and makes the data visible.
        let final_chunk =
            metadata_chunk(ranges, file.preamble.users.clone(), clock.lead_of(header));
        let finish = format!("finish&keys={}&revision={main_revision}", header.keys);
        let finished = self.step(&finish, final_chunk).await;
        let revision = finished.map_err(|failure| {
            let state = "It may have completed anyway; check whether the cluster has keys. You \
                         may need credentials from the backup";
            interrupted(failure, state, RERUN_ADVICE)
        })?;
        let users = file.users.as_ref().map_or(0, |access| access.users.len());
        let leases = count_leases(file);
        let keys = header.total_keys();
        let subject = match header.ranges.len() {
            0 if header.range.is_empty() => "the cluster".to_string(),
            0 => "the store".to_string(),
            ranges => format!("ranges: {ranges}; main"),
        };
        let output = Output::line(
            json!({ "written": keys, "kept": 0, "replaced": 0, "whole": true, "leases": leases,
                "users": users, "ranges": header.ranges.len(), "new_revision": revision }),
            format!(
                "wrote {keys} of {keys} keys (revision {}) with {} and {}; \
                 {subject} goes on at revision {revision}",
                header.revision,
                pluralize(leases, "lease"),
                pluralize(users, "user")
            ),
        );
        // The clock's current reading plus the lead. Passing revision 0 keeps `after_loss` from
        // raising the result above a known revision.
        let clock_reading = clock.after_loss(/* revision */ 0, header.lead);
        let smallest_sufficient_clock = RevisionClock::covering(header.revision);
        let warning = match start {
            // Known revisions had overtaken the clock, so the new revision had to be raised above
            // them. A later restore from an older backup would not know that, and could reuse
            // revisions.
            NextRevision::Clock if clock_revision > clock_reading => Some(AHEAD_OF_CLOCK),
            // The backup's revision is below 10^14, but the restore had to use the `UnixMicros`
            // clock, whose revisions are above 10^14. Lua clients round such numbers.
            NextRevision::Clock if clock > smallest_sufficient_clock => Some(LONG_REVISIONS),
            _ => None,
        };
        let notes = Vec::from_iter(users_note(file).into_iter().chain(warning));
        let note = (!notes.is_empty()).then(|| notes.join("\n"));
        Ok(Output { note, ..output })
    }

    /// The highest revision that is known to have been used. The file may not be the latest backup,
    /// so the scheduled backups in its directory count too. If only one range is restored, the
    /// cluster's other Raft groups also count, because migrating keys carry revisions between groups.
    async fn highest_known_revision(&self, file: &BackupFile) -> Result<u64, Failure> {
        let header = &file.preamble.header;
        let path = Path::new(&file.name).canonicalize().ok();
        let dir = path.as_deref().and_then(Path::parent);
        let highest_in_backups = dir
            .map_or(0, BackupSchedule::highest_revision_in)
            .max(header.highest_revision());
        if header.range.is_empty() {
            return Ok(highest_in_backups);
        }
        let main = self.endpoints.in_range(None);
        let (_, response) = main
            .request(Method::GET, "/v1/cluster", Bytes::new())
            .await?;
        let status: Status = parse_json(&response)?;
        let reports = fetch_ranges(&main).await?.reports;
        let range_revisions = reports.iter().map(|report| report.revision);
        Ok(range_revisions.fold(highest_in_backups.max(status.revision), u64::max))
    }

    /// Uploads the store of each range, and then that of `main`. All ranges get their `begin` step,
    /// which makes them reject writes, before the first key is sent.
    async fn upload_all(&mut self, file: &BackupFile) -> Result<(), Failure> {
        let mut ranges = Vec::new();
        for store in &file.ranges {
            let endpoints = with_range(&self.endpoints, &store.preamble.header.range)?;
            let mut restore = Restore { endpoints, ..*self };
            restore.step("begin", Vec::new()).await?;
            ranges.push((restore, store));
        }
        for (mut restore, store) in ranges {
            restore.add(store).await?;
        }
        self.add(file).await
    }

    /// Uploads the leases and keys. Each chunk is encoded as a small backup.
    async fn add(&mut self, file: &BackupFile) -> Result<(), Failure> {
        let read_error = |err: BackupError| Failure::new("backup", format!("{}: {err}", file.name));
        let mut progress = Progress::new("restore", "keys", file.preamble.header.keys);
        let mut reader = file.read().map_err(read_error)?;
        let mut sent = 0;
        let items = std::iter::from_fn(|| reader.next_key().transpose());
        for chunk in import_chunks(&file.preamble.leases, items, CHUNK_BYTES) {
            let (leases, items) = chunk.map_err(read_error)?;
            let preamble = Preamble {
                leases,
                ..Preamble::default()
            };
            self.step("add", preamble.with_keys(&items)).await?;
            sent += items.len() as u64;
            progress.update(sent);
        }
        Ok(())
    }

    /// Sends one step of the restore protocol (`begin`, `add` or `finish`), and returns the cluster's
    /// revision. Also records how far the cluster's revisions are ahead of the wall clock, which
    /// is needed to choose the revision for `finish`.
    async fn step(&mut self, step: &str, body: Vec<u8>) -> Result<u64, Failure> {
        let path = format!("/v1/restore?id={}&do={step}", self.id);
        let (url, response) = self
            .endpoints
            .request(Method::POST, &path, body.into())
            .await?;
        self.endpoints = self.endpoints.preferring(url);
        let number = |name: &str| {
            response
                .headers
                .get(name)?
                .to_str()
                .ok()?
                .parse::<u64>()
                .ok()
        };
        self.target_lead = self
            .target_lead
            .max(number(HEADER_REVISION_LEAD).unwrap_or(0));
        number(HEADER_REVISION).ok_or_else(|| invalid_response("it has no revision"))
    }
}

/// Counts the leases in a backup. A lease with keys in several Raft groups has a copy in each, and
/// counts only once.
fn count_leases(file: &BackupFile) -> usize {
    let leases = || file.stores().flat_map(|store| &store.preamble.leases);
    // Unrelated leases in different groups can have the same ID, so the copies of one lease also
    // share a second ID, the `mark`. A lease without copies has no mark.
    let shared = leases().filter_map(|lease| Some((lease.id, lease.mark()?)));
    let unshared = leases().filter(|lease| lease.copies.is_none());
    BTreeSet::from_iter(shared).len() + unshared.count()
}

/// Encodes a request body for a restore step, as a backup without keys or leases. `lead` is how far
/// the restored revisions are ahead of the wall clock.
fn metadata_chunk(ranges: Vec<SavedRange>, users: Vec<u8>, lead: u64) -> Vec<u8> {
    let header = BackupHeader {
        lead,
        ranges,
        ..BackupHeader::default()
    };
    let preamble = Preamble {
        header,
        users,
        leases: Vec::new(),
    };
    preamble.with_keys(&[])
}

/// `restore --abort`.
pub async fn abort(endpoints: &Endpoints) -> Result<Output, Failure> {
    let endpoints = endpoints.idempotent();
    let path = "/v1/restore?do=abort";
    if let Err(mut failure) = endpoints.request(Method::POST, path, Bytes::new()).await {
        // The server aborts the restore in one range (shard) after another. A 5xx error may come
        // partway through, so the outcome is unknown unless the cluster is known to have no ranges.
        if failure
            .server_error
            .is_some_and(|kind| kind.status() >= 500)
        {
            failure.outcome_unknown |= !fetch_ranges(&endpoints)
                .await
                .is_ok_and(|view| view.map.ranges.is_empty());
        }
        return Err(failure);
    }
    let line = "no restore is in progress any more".to_string();
    Ok(Output::line(json!({ "restoring": false }), line))
}

/// The id of the restore that was interrupted, if there is one.
pub async fn unfinished_restore_id(endpoints: &Endpoints) -> Result<Option<u64>, Failure> {
    let (_, response) = endpoints
        .request(Method::POST, "/v1/restore?do=find", Bytes::new())
        .await?;
    let id = response.headers.get(HEADER_RESTORE);
    Ok(id.and_then(|text| text.to_str().ok()?.parse().ok()))
}

/// The first key that a list returns, for messages.
pub async fn first_key(endpoints: &Endpoints) -> Result<Option<String>, Failure> {
    let (_, response) = endpoints
        .request(Method::GET, "/v1/kv?limit=1&keys_only=true", Bytes::new())
        .await?;
    let first = parse_json::<ListPage>(&response)?.items.into_iter().next();
    Ok(first.map(|item| item.key))
}

/// The error for a partly completed restore: the cause, the cluster's state and what to do next.
fn interrupted(failure: Failure, state: &str, remedy: &str) -> Failure {
    let message = format!(
        "{}\nThe restore was interrupted. {state}. {remedy}",
        failure.detail
    );
    Failure {
        outcome_unknown: true,
        ..Failure::new("partly_restored", message)
    }
}

/// What the user must know about the users that a full restore brings back.
fn users_note(file: &BackupFile) -> Option<&'static str> {
    match &file.users {
        Some(access) if access.enabled => Some(
            "authentication is now enabled, with the backup's users and passwords. Repeat any \
             password change or user deletion that is newer than the backup",
        ),
        Some(access) if !access.users.is_empty() => Some(
            "the backup's users and passwords are restored, unless this cluster has authentication \
             enabled and so keeps its own",
        ),
        _ => None,
    }
}
