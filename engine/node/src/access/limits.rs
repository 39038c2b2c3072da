//! Decides whether a write exceeds the byte limit of a prefix, or a watch the limit of a role.

use super::Access;
use raftwerk_kv::{Branches, Command, Keys, SizeChanges, Store};
use raftwerk_wire::client::Problem;
use raftwerk_wire::problem::ErrorKind;
use std::collections::BTreeMap;
use std::ops::Bound;

/// The prefixes above their limits in which a write puts keys.
///
/// The value is true if the write pays for a larger key with another key, as a rename does. Every
/// concurrent write would see that other key too, and could spend or restore it. So no further put
/// may be proposed in that prefix until this write has been applied.
pub type OverfullPrefixes = BTreeMap<String, bool>;

impl Access {
    /// Checks a command against the byte limits, by the current keys of `store`. A command that
    /// does not grow a prefix passes, even if the prefix is above its limit.
    ///
    /// Concurrent writes can take a prefix above its limit, and must not repeat that. From then on,
    /// every branch of a write is checked, and some must wait: see [`OverfullPrefixes`].
    ///
    /// # Errors
    /// The message for the client.
    pub fn check_bytes(
        &self,
        command: &Command,
        store: &Store,
    ) -> Result<OverfullPrefixes, String> {
        let mut overfull = OverfullPrefixes::new();
        let mut may_exceed = false;
        for changes in store.size_changes(command, Branches::All) {
            for size in self.prefix_sizes(&changes, store) {
                if size.before > size.limit {
                    size.check()?;
                    *overfull.entry(size.prefix.to_string()).or_default() |= size.has_larger_key;
                }
                may_exceed |= size.is_rejected();
            }
        }
        if may_exceed {
            for changes in store.size_changes(command, Branches::Expected) {
                self.prefix_sizes(&changes, store)
                    .try_for_each(|size| size.check())?;
            }
        }
        Ok(overfull)
    }

    /// The limited prefixes in which one branch of a write puts keys.
    fn prefix_sizes<'a>(
        &'a self,
        changes: &'a SizeChanges,
        store: &'a Store,
    ) -> impl Iterator<Item = PrefixSize<'a>> {
        let mut growths = BTreeMap::<&str, (i64, bool)>::new();
        for &(key, growth) in &changes.puts {
            for prefix in self.limited_prefixes(key) {
                let (sum, has_larger_key) = growths.entry(prefix).or_default();
                *sum += growth;
                *has_larger_key |= growth > 0;
            }
        }
        growths
            .into_iter()
            .map(move |(prefix, (growth, has_larger_key))| {
                let keys = Keys::prefix(prefix.as_bytes());
                let before = store.bytes_in(&keys);
                let mut size = PrefixSize {
                    prefix,
                    limit: self.byte_limits[prefix],
                    before,
                    after: before.saturating_add_signed(growth),
                    has_larger_key,
                };
                if size.is_rejected() {
                    let deleted = changes
                        .deletes
                        .iter()
                        .filter_map(|deleted| deleted.overlap(&keys));
                    size.after = size.after.saturating_sub(store.bytes_in_any(deleted));
                }
                size
            })
    }

    /// The prefixes of a key that have a byte limit. It visits no unrelated limits but the nearest.
    fn limited_prefixes(&self, key: &[u8]) -> Vec<&str> {
        let mut found = Vec::new();
        // Prefixes are text, so none reaches beyond the first invalid byte.
        let mut rest = key.utf8_chunks().next().map_or("", |chunk| chunk.valid());
        // No prefix of `rest` sorts after it, so none is longer than what it shares with the
        // nearest limit before it.
        while let Some((prefix, _)) = self
            .byte_limits
            .range::<str, _>((Bound::Excluded(""), Bound::Included(rest)))
            .next_back()
        {
            let pairs = prefix.bytes().zip(rest.bytes());
            let mut shared = pairs.take_while(|(a, b)| a == b).count();
            if shared == prefix.len() {
                found.push(prefix.as_str());
                shared -= 1;
            }
            rest = &rest[..rest.floor_char_boundary(shared)];
        }
        found
    }

    /// The lowest watch limit among a user's roles, and that role.
    #[must_use]
    pub fn watch_limit(&self, user: &str) -> Option<(u64, &str)> {
        let roles = self.users.get(user)?.roles.iter();
        let limits = roles.filter_map(|role| Some((*self.watch_limits.get(role)?, role.as_str())));
        limits.min()
    }

    /// The error for a further watch of a user who has `open` watches on this node, if any.
    #[must_use]
    pub fn watch_rejection(&self, user: &str, open: u64) -> Option<Problem> {
        let (limit, role) = self.watch_limit(user).filter(|(limit, _)| open >= *limit)?;
        let message = format!(
            "user {user:?} has reached the limit of {limit} watches per node that role {role:?} \
             sets. Close a watch, or ask an administrator to raise the limit"
        );
        Some(Problem::new(ErrorKind::OverLimit, message))
    }
}

/// The bytes under a limited prefix, before and after one branch of a write.
struct PrefixSize<'a> {
    prefix: &'a str,
    limit: u64,
    before: u64,
    /// Deletes are subtracted only if the write needs them to pass.
    after: u64,
    /// The branch adds a key, or makes one larger.
    has_larger_key: bool,
}

impl PrefixSize<'_> {
    fn is_rejected(&self) -> bool {
        self.after > self.limit.max(self.before)
    }

    fn check(&self) -> Result<(), String> {
        if !self.is_rejected() {
            return Ok(());
        }
        let PrefixSize {
            prefix,
            limit,
            after,
            ..
        } = self;
        Err(format!(
            "the prefix {prefix:?} is limited to {limit} bytes, and this write would take it to \
             {after}. Nothing was done; delete keys, or ask an administrator to raise the limit"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::access::Change;
    use proptest::prelude::*;
    use raftwerk_kv::{Compare, Operation, Put, Relation, Request, Target, Transaction};

    fn limited(limits: &[(&str, u64)]) -> Access {
        let mut access = Access::default();
        for (prefix, bytes) in limits {
            access
                .change(Change::LimitBytes(prefix.to_string(), Some(*bytes)))
                .unwrap();
        }
        access
    }

    /// `a/` has 13 bytes.
    fn store() -> Store {
        let mut store = Store::new();
        store.apply(
            1,
            0,
            &Request::from(Command::put("a/1", "0123456789")).encode(),
        );
        store
    }

    fn if_exists(keys: Keys, success: Vec<Operation>, failure: Vec<Operation>) -> Command {
        let exists = Compare {
            keys,
            relation: Relation::Greater,
            target: Target::Version(0),
        };
        Command::Transaction(Transaction {
            compares: vec![exists],
            success,
            failure,
        })
    }

    #[test]
    fn prefix_may_fill_its_limit_exactly() {
        let access = limited(&[("a/", 20)]);
        assert_eq!(
            access.check_bytes(&Command::put("a/2", "0123"), &store()),
            Ok(OverfullPrefixes::new())
        );
        let message = access
            .check_bytes(&Command::put("a/2", "01234"), &store())
            .unwrap_err();
        assert!(
            message.contains(r#""a/" is limited to 20 bytes"#),
            "{message}"
        );
    }

    #[test]
    fn full_prefix_rejects_only_growth() {
        let put = |key: &str, value: &str| Operation::Put(Put::new(key, value));
        let delete = || Operation::Delete {
            keys: Keys::prefix(b"a"),
            previous: false,
        };
        let key = || Keys::One(b"a/1"[..].into());
        let run = |operations| if_exists(key(), operations, Vec::new());
        for (command, is_allowed) in [
            (Command::put("a/1", "9876543210"), true),
            (Command::put("a/1", "0123456789+"), false),
            (Command::put("a/2", ""), false),
            (Command::put("ab", "a neighbor"), true),
            (Command::delete("a/1"), true),
            (run(vec![put("a/1", ""), put("a/2", "0123456")]), true),
            (run(vec![delete(), put("a/2", "0123456789")]), true),
            (
                run(vec![delete(), delete(), put("a/2", "0123456789+")]),
                false,
            ),
            (
                if_exists(
                    Keys::all(),
                    vec![delete(), put("a/2", "")],
                    vec![put("a/1", ""), put("a/3", "")],
                ),
                true,
            ),
            (
                if_exists(Keys::all(), vec![delete()], vec![put("a/2", "")]),
                false,
            ),
            (
                if_exists(Keys::all(), Vec::new(), vec![put("a/2", "")]),
                false,
            ),
            (
                if_exists(Keys::all(), vec![put("a/1", "")], Vec::new()),
                true,
            ),
        ] {
            for limit in [5, 13] {
                let result = limited(&[("a/", limit)]).check_bytes(&command, &store());
                assert_eq!(result.is_ok(), is_allowed, "{limit}: {command:?}");
            }
        }
    }

    #[test]
    fn branch_that_is_not_taken_counts_only_above_the_limit() {
        let put = vec![Operation::Put(Put::new("a/2", ""))];
        let command = if_exists(Keys::One(b"a/1"[..].into()), Vec::new(), put);
        let nested = if_exists(
            Keys::all(),
            match &command {
                Command::Transaction(inner) => vec![Operation::Transaction(inner.clone())],
                _ => unreachable!(),
            },
            Vec::new(),
        );
        for command in [command, nested] {
            assert!(
                limited(&[("a/", 13)])
                    .check_bytes(&command, &store())
                    .is_ok()
            );
            assert!(
                limited(&[("a/", 12)])
                    .check_bytes(&command, &store())
                    .is_err()
            );
        }
    }

    #[test]
    fn lowest_watch_limit_applies_until_its_role_is_deleted() {
        let mut access = Access::default();
        access.change(Change::AddUser("ada".into(), None)).unwrap();
        for (role, limit) in [("a", 9), ("b", 2)] {
            access.change(Change::AddRole(role.into())).unwrap();
            access
                .change(Change::GrantRole("ada".into(), role.into()))
                .unwrap();
            access
                .change(Change::LimitWatches(role.into(), Some(limit)))
                .unwrap();
        }
        assert!(access.watch_rejection("ada", 1).is_none());
        assert!(
            access
                .watch_rejection("ada", 2)
                .unwrap()
                .detail
                .contains(r#"role "b""#)
        );
        access.change(Change::DeleteRole("b".into())).unwrap();
        assert_eq!(access.watch_limits, [("a".to_string(), 9)].into());
    }

    #[test]
    fn settings_without_limits_have_no_new_fields() {
        let json = serde_json::to_string(&Access::default()).unwrap();
        assert!(!json.contains("limits"), "{json}");
    }

    proptest! {
        #[test]
        fn search_finds_every_limited_prefix(
            prefixes in prop::collection::btree_set("[aäö]{1,3}", 0..12),
            text in "[aäö]{0,4}",
            tail: Vec<u8>,
        ) {
            let access = limited(&Vec::from_iter(prefixes.iter().map(|prefix| (&prefix[..], 0))));
            let key = [text.as_bytes(), &tail].concat();
            let expected = prefixes.iter().rev().filter(|prefix| key.starts_with(prefix.as_bytes()));
            prop_assert_eq!(access.limited_prefixes(&key), Vec::from_iter(expected.map(String::as_str)));
        }
    }
}
