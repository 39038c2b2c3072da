//! `access apply`: makes users, roles and limits match a file. The server parses and compares it.

use super::{describe_permission, is_prefix, limits, reach};
use crate::base::encoding::escape_bytes;
use crate::base::output::{Failure, Output};
use crate::base::{hints, input};
use crate::client::credentials::ACCESS_PATH;
use crate::client::endpoints::{Endpoints, explain_missing_route, parse_json};
use hyper::body::Bytes;
use hyper::http::Method;
use raftwerk_wire::access::{
    AccessDifference, AccessDifferences, DifferenceAction, DifferenceKind, KeyPermission,
    MAX_ACCESS_FILE_BYTES,
};
use raftwerk_wire::encoding::decode_text;
use raftwerk_wire::metrics::{format_size, pluralize};
use serde_json::json;
use std::path::{Path, PathBuf};

pub const HELP: &str = "\
Examples:
  raftwerk access --json > teams.json
  raftwerk access apply teams.json --prune --dry-run

All differences are applied as one change. It never touches root, a password or `enabled`, and cannot
lock you out. New users have no password. See docs/reference/client.md for the format.";

/// Flags of `access apply`.
#[derive(Debug, clap::Args)]
pub struct ApplyFlags {
    /// JSON as `raftwerk access --json` prints it, or `-` for standard input.
    file: PathBuf,
    /// Also remove the users, roles, grants, permissions and limits that the file lacks.
    #[arg(long)]
    prune: bool,
    /// Print the differences without changing anything.
    #[arg(long)]
    pub dry_run: bool,
    /// Allow a new permission on a prefix such as `data`, which matches the folder data/ but also database/.
    #[arg(long)]
    literal_prefix: bool,
}

pub async fn run(endpoints: &Endpoints, flags: &ApplyFlags) -> Result<Output, Failure> {
    let file = read(&flags.file)?;
    let path = format!("{ACCESS_PATH}/apply?prune={}", flags.prune);
    let preview_path = format!("{path}&dry_run=true");
    let preview = post(&endpoints.read_only(), &preview_path, file.clone()).await;
    let mut result = preview.map_err(|failure| Failure {
        outcome_unknown: false,
        ..failure
    })?;
    if !flags.literal_prefix {
        let added = Vec::from_iter(result.differences.iter().filter_map(added_prefix));
        reach::check(endpoints, &added).await?;
    }
    if !flags.dry_run {
        result = post(endpoints, &path, file).await?;
    }
    Ok(report(&result, flags))
}

async fn post(
    endpoints: &Endpoints,
    path: &str,
    file: Bytes,
) -> Result<AccessDifferences, Failure> {
    let result = endpoints.request(Method::POST, path, file).await;
    parse_json(&result.map_err(explain_missing_route)?.1)
}

/// The role and the prefix, if this difference adds a permission on one.
fn added_prefix(difference: &AccessDifference) -> Option<(&str, &str)> {
    let role = difference.role.as_deref()?;
    let permission = difference.permission.as_ref()?;
    let is_added = difference.action == DifferenceAction::Add;
    (is_added && is_prefix(permission)).then_some((role, &permission.key))
}

/// Returns the file in UTF-8.
fn read(path: &Path) -> Result<Bytes, Failure> {
    let file = input::read(path, MAX_ACCESS_FILE_BYTES)?;
    let name = input::name(path);
    if file.len() > MAX_ACCESS_FILE_BYTES {
        let limit = format_size(MAX_ACCESS_FILE_BYTES as u64);
        return Err(Failure::new("too_large", format!("{name} exceeds {limit}")));
    }
    let text = decode_text(&file).map_err(|_| {
        let detail = format!("{name} is neither UTF-8 nor UTF-16; save it as UTF-8");
        Failure::new("bad_file", detail)
    })?;
    // The server's parser would report only "expected value" for an empty file, YAML or a comment.
    if !text.trim_start().starts_with('{') {
        let detail = format!(
            "{name} does not start with `{{`. It must be JSON without comments, as `raftwerk access \
             --json` prints it"
        );
        return Err(Failure::new("bad_file", detail));
    }
    Ok(text.into_owned().into())
}

fn report(result: &AccessDifferences, flags: &ApplyFlags) -> Output {
    let all = &result.differences;
    let is_kept = |difference: &&AccessDifference| difference.action == DifferenceAction::Keep;
    let kept = all.iter().filter(is_kept).count();
    // A file for one team would otherwise list everything that belongs to the others.
    let shown = all.iter().filter(|entry| flags.prune || !is_kept(entry));
    let mut lines = Vec::from_iter(shown.map(describe));
    let verb = if flags.dry_run { "would make" } else { "made" };
    lines.push(format!("{verb} {}", pluralize(all.len() - kept, "change")));

    let ignored = result.ignored.iter();
    let mut notes = Vec::from_iter(ignored.map(|note| escape_bytes(note.as_bytes())));
    if kept > 0 && !flags.prune {
        let items = pluralize(kept, "item");
        notes.push(format!(
            "the file lacks {items}, which only --prune removes; add it and --dry-run for a list"
        ));
    }
    let adds_user = |difference: &AccessDifference| {
        (difference.action, difference.kind) == (DifferenceAction::Add, DifferenceKind::User)
    };
    if !flags.dry_run && all.iter().any(adds_user) {
        notes.push("new users have no password; run `raftwerk access set-password NAME -`".into());
    }
    if let Some(key) = all.iter().find_map(doubtful_key) {
        notes.push(format!(
            "{} is taken literally. To permit a folder, use its prefix without wildcards, and \
             \"prefix\": true",
            escape_bytes(key.as_bytes())
        ));
    }
    let mut json = json!(result);
    json["dry_run"] = flags.dry_run.into();
    Output {
        note: (!notes.is_empty()).then(|| notes.join("\n")),
        ..Output::line(json, lines.join("\n"))
    }
}

/// The key of a new permission that probably covers less than intended.
fn doubtful_key(difference: &AccessDifference) -> Option<&str> {
    let KeyPermission { key, end, .. } = difference.permission.as_ref()?;
    let is_doubtful = hints::is_pattern(key.as_bytes()) || end.is_empty() && key.ends_with('/');
    (difference.action == DifferenceAction::Add && is_doubtful).then_some(key)
}

fn describe(difference: &AccessDifference) -> String {
    let action = match difference.action {
        DifferenceAction::Add => "add",
        DifferenceAction::Change => "change",
        DifferenceAction::Remove => "remove",
        DifferenceAction::Keep => "keep",
    };
    let [user, role, prefix] = [&difference.user, &difference.role, &difference.prefix]
        .map(|name| name.as_deref().unwrap_or_default());
    let limit = difference.limit.unwrap_or_default();
    let subject = match difference.kind {
        DifferenceKind::User => format!("user {user}"),
        DifferenceKind::Role => format!("role {role}"),
        DifferenceKind::Grant => format!("grant of role {role} to user {user}"),
        DifferenceKind::Permission => {
            let permission = difference.permission.as_ref().map(describe_permission);
            format!(
                "permission of role {role}: {}",
                permission.unwrap_or_default()
            )
        }
        DifferenceKind::ByteLimit => limits::describe_bytes(prefix, limit),
        DifferenceKind::WatchLimit => limits::describe_watches(role, limit),
    };
    format!("{action} {}", escape_bytes(subject.as_bytes()))
}
