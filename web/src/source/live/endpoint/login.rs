//! Whose page this is, and whether their login is valid. It does no I/O.
//!
//! A page belongs to its first user until it is reloaded, as it does to its first cluster. So nothing
//! has to be cleared piece by piece: unless the login is valid, the page sends no request, has no
//! stream and renders only the sign-in form, and anyone else gets a new page.

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LoginState {
    /// This is also the state without authentication, and during an outage.
    #[default]
    Valid,
    /// The cluster has rejected the credentials. The same user can continue.
    Ended,
    /// The user has signed out, in any tab. The next login gets a new page.
    SignedOut,
    /// Another user has signed in, or this one has lost the root role. The page must be loaded again.
    Replaced,
}

impl LoginState {
    /// Whether the page will never show its data again.
    #[must_use]
    pub fn is_final(self) -> bool {
        matches!(self, LoginState::SignedOut | LoginState::Replaced)
    }
}

#[derive(Default)]
pub struct Login {
    pub state: LoginState,
    /// The first caller that the cluster accepted, which has no name without authentication.
    owner: Option<Option<String>>,
}

impl Login {
    /// Whether `user` may see what the page holds. Without authentication, everyone may.
    pub fn admits(&self, user: &Option<String>) -> bool {
        user.is_none() || self.owner.as_ref().is_none_or(|owner| owner == user)
    }

    /// Whether the cluster is known to need no login.
    pub fn is_anonymous(&self) -> bool {
        self.state == LoginState::Valid && self.owner == Some(None)
    }

    /// Whether the page has a user, who can continue after signing in again.
    pub fn can_continue(&self) -> bool {
        !self.state.is_final() && matches!(self.owner, Some(Some(_)))
    }

    /// The cluster has accepted the page's credentials as those of `user`.
    pub fn on_accepted(&mut self, user: Option<String>) {
        self.enter(if self.admits(&user) {
            LoginState::Valid
        } else {
            LoginState::Replaced
        });
        self.owner.get_or_insert(user);
    }

    pub fn enter(&mut self, state: LoginState) {
        if !self.state.is_final() {
            self.state = state;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::LoginState::*;
    use super::*;

    #[test]
    fn a_page_without_a_user_has_nothing_to_continue() {
        for (user, can_continue) in [
            (None, false),
            (Some(None), false),
            (Some(Some("ada")), true),
        ] {
            let mut login = Login::default();
            if let Some(user) = user {
                login.on_accepted(user.map(String::from));
            }
            assert_eq!(login.is_anonymous(), user == Some(None));
            login.enter(Ended);
            assert!(!login.is_anonymous());
            assert_eq!(login.can_continue(), can_continue);
        }
    }

    #[test]
    fn only_the_same_user_continues_and_never_after_a_sign_out() {
        for (first, interruption, second, expected) in [
            (Some("root"), Ended, Some("root"), Valid),
            (Some("root"), Ended, None, Valid),
            (Some("root"), Ended, Some("ada"), Replaced),
            (Some("root"), Valid, Some("ada"), Replaced),
            (None, Ended, Some("ada"), Replaced),
            (Some("root"), SignedOut, Some("root"), SignedOut),
            (Some("root"), Replaced, Some("root"), Replaced),
        ] {
            let mut login = Login::default();
            login.on_accepted(first.map(String::from));
            login.enter(interruption);
            login.on_accepted(second.map(String::from));
            assert_eq!(login.state, expected, "{first:?}, then {second:?}");
        }
    }
}
