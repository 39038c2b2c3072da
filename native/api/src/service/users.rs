//! Identifies the sender of a request by the users and roles in the settings.

use super::group::GroupHandle;
use super::local_node::LocalNode;
use crate::auth::login::{Authenticator, Credentials};
use raftwerk_node::access::Caller;
use raftwerk_wire::access::AccessError;
use std::net::IpAddr;
use std::sync::Arc;

/// Whom a route or a method admits.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum RequiredAccess {
    Public,
    /// Any authenticated user. The handler checks permissions for individual keys.
    User,
    Root,
}

/// Identifies the sender of a request.
pub(crate) struct Users {
    pub node: Arc<LocalNode>,
    pub main: Arc<GroupHandle>,
    pub logins: Authenticator,
}

impl Users {
    pub fn new(main: &Arc<GroupHandle>, token_seconds: Option<u64>) -> Users {
        Users {
            node: Arc::clone(&main.node),
            main: Arc::clone(main),
            logins: Authenticator::new(token_seconds),
        }
    }

    /// A token for a name and a password.
    pub async fn log_in(
        &self,
        user: String,
        password: String,
        from: Option<IpAddr>,
    ) -> Result<String, AccessError> {
        let caller = self
            .identify(
                Credentials::Password(user, password, from),
                RequiredAccess::User,
            )
            .await?;
        self.logins.token(&self.node.settings().access, &caller)
    }

    /// Identifies a caller without waiting: by this node's copy of the settings, and without
    /// hashing a password. Also returns the revision of that copy. If the result is `None`, update
    /// the settings and use [`Users::identify`].
    pub(crate) fn recognize(&self, presented: Credentials) -> Option<(Caller, u64)> {
        let settings = self.node.settings();
        if !settings.access.enabled || self.node.local_settings.is_behind() {
            return None;
        }
        Some((
            self.logins.recognize(&settings.access, presented).ok()?,
            settings.revision,
        ))
    }

    /// Identifies the caller, and checks that it has the required access.
    pub(crate) async fn identify(
        &self,
        presented: Credentials,
        required_access: RequiredAccess,
    ) -> Result<Caller, AccessError> {
        let caller = self
            .logins
            .identify(&self.node.settings().access, presented)
            .await?;
        if required_access == RequiredAccess::Root {
            self.node
                .authorize(&caller, |permissions| permissions.root())?;
        }
        Ok(caller)
    }
}
