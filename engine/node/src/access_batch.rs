//! Applies the access changes that wait on a node to one copy of the settings, so that they take one
//! log entry.
//!
//! Each request is checked against the result of those before it. One that is rejected leaves no
//! trace, and does not affect the others.

use crate::access::{Access, Caller, Change, Desired, Difference, ROOT};
use crate::settings::Settings;
use raftwerk_kv::MAX_LARGE_VALUE_BYTES;
use raftwerk_wire::access::AccessError;
use std::sync::Arc;

/// Users, roles and limits must leave this much of the settings for members, ranges and alarms.
pub const RESERVED_BYTES: usize = 64 << 10;

/// What a bcrypt hash adds to the JSON of a user without a password.
const PASSWORD_BYTES: usize = 58;

/// What the first password change adds, which records when the user was added.
const FIRST_SINCE_BYTES: usize = 24;

/// A request to change users, roles or limits.
#[derive(Clone, Debug)]
pub struct AccessRequest {
    /// It must have the `root` role when its turn comes.
    pub caller: Caller,
    /// What it asks for.
    pub edit: Edit,
}

/// What a request changes.
#[derive(Clone, Debug)]
pub enum Edit {
    /// One thing.
    Change(Change),
    /// Everything that differs from a file.
    File(Arc<Desired>),
}

/// Why a request is not applied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Rejection {
    /// The caller lacks permission, or the change is invalid.
    Invalid(AccessError),
    /// The file is invalid, for this reason.
    InvalidFile(String),
    /// Nobody could log in with the `root` role.
    Lockout,
    /// The file would take the `root` role from the caller.
    CallerLockout,
    /// The settings would be too large.
    TooLarge,
}

impl From<AccessError> for Rejection {
    fn from(error: AccessError) -> Rejection {
        Rejection::Invalid(error)
    }
}

/// The result of one request. Only a file has differences.
pub type AccessResult = Result<Vec<Difference>, Rejection>;

/// Applies requests in order. Returns the new settings, and the result of each request.
/// `accepts_certs` says whether a user can log in with a client certificate.
#[must_use]
pub fn apply(
    settings: &Settings,
    requests: &[AccessRequest],
    accepts_certs: bool,
) -> (Settings, Vec<AccessResult>) {
    // Copying and measuring the settings costs far more than a change, so try to do it only once.
    let mut after = settings.clone();
    let results = requests
        .iter()
        .map(|request| execute(&mut after.access, request, accepts_certs));
    let results = Vec::from_iter(results);
    let is_clean = |result: &AccessResult| matches!(result, Ok(_) | Err(Rejection::Invalid(_)));
    if results.iter().all(is_clean) && Size::of(&after).leaves_reserve() {
        return (after, results);
    }
    let mut after = settings.clone();
    let mut size = Size::of(&after);
    let results = requests.iter().map(|request| {
        let mut next = after.clone();
        let differences = execute(&mut next.access, request, accepts_certs)?;
        let next_size = Size::of(&next);
        // Settings that are already too full must still be able to shrink.
        let is_allowed = next_size.leaves_reserve()
            || next_size.with_passwords <= size.with_passwords
            || request.edit.may_use_reserve();
        if !is_allowed || next_size.stored > MAX_LARGE_VALUE_BYTES {
            return Err(Rejection::TooLarge);
        }
        after = next;
        size = next_size;
        Ok(differences)
    });
    let results = Vec::from_iter(results);
    (after, results)
}

/// After any error but [`Rejection::Invalid`], `access` may have changed.
fn execute(access: &mut Access, request: &AccessRequest, accepts_certs: bool) -> AccessResult {
    let check_root = |access: &Access| access.permissions(&request.caller)?.root();
    check_root(access)?;
    let may_need_cert = accepts_certs || root_needs_cert(access);
    let mut differences = Vec::new();
    match &request.edit {
        Edit::Change(change) => access.change(change.clone())?,
        Edit::File(file) => {
            differences = access.match_file(file).map_err(Rejection::InvalidFile)?;
            check_root(access).map_err(|_| Rejection::CallerLockout)?;
        }
    }
    if !may_need_cert && root_needs_cert(access) {
        return Err(Rejection::Lockout);
    }
    Ok(differences)
}

/// Whether a client certificate is the only way to act with the root role.
fn root_needs_cert(access: &Access) -> bool {
    let mut administrators = access
        .users
        .values()
        .filter(|user| user.roles.contains(ROOT));
    access.enabled && administrators.all(|user| user.password.is_none())
}

impl Edit {
    /// Whether it sets a limit that `access` does not have, which 0.11.0 would drop.
    #[must_use]
    pub fn sets_limit(&self, access: &Access) -> bool {
        match self {
            Edit::Change(Change::LimitBytes(_, limit) | Change::LimitWatches(_, limit)) => {
                limit.is_some()
            }
            Edit::Change(_) => false,
            Edit::File(file) => [
                (&file.byte_limits, &access.byte_limits),
                (&file.watch_limits, &access.watch_limits),
            ]
            .iter()
            .any(|(new, old)| new.iter().any(|(name, limit)| old.get(name) != Some(limit))),
        }
    }

    fn may_use_reserve(&self) -> bool {
        matches!(
            self,
            Edit::Change(Change::SetPassword(..) | Change::Enable(_) | Change::Disable)
        )
    }
}

/// The size of the settings' JSON.
struct Size {
    stored: usize,
    /// The size once every user's password has been changed.
    with_passwords: usize,
}

impl Size {
    fn of(settings: &Settings) -> Size {
        let stored = settings.to_json().len();
        let growths = settings.access.users.values().map(|user| {
            usize::from(user.password.is_none()) * PASSWORD_BYTES
                + usize::from(user.first_since.is_none()) * FIRST_SINCE_BYTES
        });
        Size {
            stored,
            with_passwords: stored + growths.sum::<usize>(),
        }
    }

    fn leaves_reserve(&self) -> bool {
        self.with_passwords + RESERVED_BYTES <= MAX_LARGE_VALUE_BYTES
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::access::{Password, Permission, Secret};
    use raftwerk_wire::access::PermissionType;

    fn request(caller: &Caller, edit: Edit) -> AccessRequest {
        let caller = caller.clone();
        AccessRequest { caller, edit }
    }

    /// Applies changes in one batch, and returns their errors.
    fn run(settings: &mut Settings, changes: Vec<Change>) -> Vec<Option<Rejection>> {
        let requests = changes
            .into_iter()
            .map(|change| request(&Caller::Supervisor, Edit::Change(change)));
        let (after, results) = apply(settings, &Vec::from_iter(requests), false);
        *settings = after;
        results.into_iter().map(Result::err).collect()
    }

    fn password() -> Password {
        Password::Bcrypt("x".repeat(60))
    }

    /// Each byte of the key takes two in JSON.
    fn permit(key_bytes: usize) -> Change {
        let permission = Permission {
            key: vec![1; key_bytes],
            end: Vec::new(),
            right: PermissionType::Read,
        };
        Change::GrantPermission("app".into(), permission)
    }

    #[test]
    fn rejected_change_fails_alone_and_leaves_no_trace() {
        let good = vec![
            Change::AddUser(ROOT.into(), None),
            Change::GrantRole(ROOT.into(), ROOT.into()),
            Change::AddRole("app".into()),
            permit(1),
        ];
        let mut expected = Settings::default();
        assert_eq!(run(&mut expected, good.clone()), [None, None, None, None]);
        for (bad, rejection) in [
            (
                Change::AddRole("app".into()),
                AccessError::RoleExists.into(),
            ),
            (Change::Enable(Secret([7; 32])), Rejection::Lockout),
            (permit(MAX_LARGE_VALUE_BYTES / 2), Rejection::TooLarge),
        ] {
            let mut changes = good.clone();
            changes.insert(3, bad);
            let mut settings = Settings::default();
            assert_eq!(
                run(&mut settings, changes),
                [None, None, None, Some(rejection), None]
            );
            assert_eq!(settings, expected);
        }
    }

    #[test]
    fn caller_is_checked_against_earlier_changes_and_a_file_cannot_lock_it_out() {
        let mut settings = Settings::default();
        for user in ["ada", ROOT] {
            let add = Change::AddUser(user.into(), Some(password()));
            run(
                &mut settings,
                vec![add, Change::GrantRole(user.into(), ROOT.into())],
            );
        }
        run(&mut settings, vec![Change::Enable(Secret::default())]);
        let ada = Caller::with_password("ada".into(), 1);
        let empty_file = Edit::File(Arc::new(Desired {
            prunes: true,
            ..Desired::default()
        }));
        let requests = [
            request(&ada, empty_file.clone()),
            request(&ada, Edit::Change(Change::AddRole("first".into()))),
            request(&settings.access.root(), empty_file),
            request(&ada, Edit::Change(Change::AddRole("second".into()))),
        ];
        let (after, results) = apply(&settings, &requests, false);
        let errors = Vec::from_iter(results.into_iter().map(Result::err));
        let deleted = Some(AccessError::BadToken.into());
        assert_eq!(
            errors,
            [Some(Rejection::CallerLockout), None, None, deleted]
        );
        assert!(after.access.enabled && after.access.roles.is_empty());
    }

    #[test]
    fn full_settings_leave_space_for_every_password_and_can_shrink() {
        let mut settings = Settings::default();
        let users = || (0..2_000).map(|number| format!("user{number}"));
        run(
            &mut settings,
            users().map(|user| Change::AddUser(user, None)).collect(),
        );
        run(&mut settings, vec![Change::AddRole("app".into())]);
        run(
            &mut settings,
            (4..20).rev().map(|power| permit(1 << power)).collect(),
        );
        assert_eq!(
            run(&mut settings, vec![permit(99)]),
            [Some(Rejection::TooLarge)]
        );
        for user in users() {
            settings
                .access
                .change(Change::SetPassword(user, password()))
                .unwrap();
        }
        assert!(settings.to_json().len() + RESERVED_BYTES <= MAX_LARGE_VALUE_BYTES);

        // The cluster's own records take part of the reserve.
        settings.member_urls.insert(
            raftwerk_wire::ids::NodeId(1),
            "x".repeat(RESERVED_BYTES / 2),
        );
        let changes = vec![
            Change::SetPassword("user1".into(), password()),
            Change::DeleteUser("user2".into()),
            Change::AddRole("more".into()),
        ];
        assert_eq!(
            run(&mut settings, changes),
            [None, None, Some(Rejection::TooLarge)]
        );
    }
}
