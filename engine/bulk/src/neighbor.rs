//! Detects a prefix that lacks its slash, and so reaches the neighbors of its folder.
//!
//! | Prefix | Keys                        | Neighbor                         |
//! |--------|-----------------------------|----------------------------------|
//! | `data` | `data/host`, `database/dsn` | `database/dsn`                   |
//! | `data` | `data/host`, `data`         | None: that key is the prefix     |
//! | `user` | `user1`, `user2`            | None: there is no folder `user/` |

use crate::destination::ends_within_name;
use crate::{Access, Bytes, Error, Transport, browse};

/// This many keys and folders include a neighbor, because only the prefix itself and its folder are none.
const ENOUGH_NAMES: usize = 3;

/// The first of `names` that `prefix` matches outside its folder, provided that another lies inside.
pub fn among<'a, N: AsRef<[u8]> + ?Sized>(
    prefix: &[u8],
    mut names: impl Iterator<Item = &'a N> + Clone,
) -> Option<&'a N> {
    let next_byte = |name: &N| name.as_ref().strip_prefix(prefix)?.first().copied();
    let has_folder = names.clone().any(|name| next_byte(name) == Some(b'/'));
    if !ends_within_name(prefix) || !has_folder {
        return None;
    }
    names.find(|name| next_byte(name).is_some_and(|byte| byte != b'/'))
}

/// A key or folder that `prefix` matches besides the folder `prefix/`, if both exist. `reserved` names
/// count as existing keys.
///
/// # Errors
/// The keys cannot be listed, or the folder exists and the user may not read all other matches.
pub async fn find_neighbor(
    transport: &impl Transport,
    prefix: &[u8],
    reserved: &[Bytes],
) -> Result<Option<Bytes>, Error> {
    if !ends_within_name(prefix) {
        return Ok(None);
    }
    let (mut names, is_restricted) = browse::first_names(transport, prefix, ENOUGH_NAMES).await?;
    let folder = [prefix, b"/"].concat();
    if names.len() == ENOUGH_NAMES {
        // The folder may sort after those.
        names.extend(browse::first_names(transport, &folder, 1).await?.0);
    }
    let has_folder = names.iter().any(|name| name.starts_with(&folder));
    match among(prefix, names.iter().chain(reserved)) {
        None if is_restricted && has_folder => Err(Error::Denied(Access::List, prefix.into())),
        neighbor => Ok(neighbor.cloned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_prefix_that_names_a_folder_has_neighbors() {
        for (prefix, names, expected) in [
            ("data", "data/x database/x", Some("database/x")),
            ("data", "data data-eng/x data/x", Some("data-eng/x")),
            ("a/b", "a/b/ a/b2", Some("a/b2")),
            ("data", "dat data data/x data/y other/x", None),
            ("data", "data database/x data-eng/x", None),
            ("data/", "data//x data/y", None),
            ("data-", "data-/x data-y", None),
            ("", "/x y", None),
        ] {
            let found = among(prefix.as_bytes(), names.split(' '));
            assert_eq!(found, expected, "{prefix} in {names}");
        }
    }
}
