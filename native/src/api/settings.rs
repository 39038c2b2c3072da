//! How routes read and change the settings of the cluster.

use super::Server;
use crate::limits::REQUEST;
use crate::problem::{ApiError, ErrorKind};
use crate::settings::Settings;
use raftwerk_kv::{Answer, Command};
use std::sync::Arc;
use tokio::time::Instant;

impl Server {
    /// The settings as they are applied on this node.
    #[must_use]
    pub fn settings(&self) -> Arc<Settings> {
        self.peers.settings.get()
    }

    /// Changes the newest settings, and starts again if another change came between. Nothing is
    /// written if they stay the same.
    ///
    /// # Errors
    /// That of `change`, or of the cluster.
    pub async fn change_settings<T, E: From<ApiError>>(
        &self,
        change: impl Fn(&mut Settings) -> Result<T, E>,
    ) -> Result<T, E> {
        let until = Instant::now() + REQUEST;
        while Instant::now() < until {
            self.store(true).await?;
            let before = self.settings();
            let mut after = Settings::clone(&before);
            let result = change(&mut after)?;
            if after == *before {
                return Ok(result);
            }
            let value = serde_json::to_vec(&after).expect("all keys are texts or numbers");
            let command = Command::SetSettings {
                expect: before.revision,
                value: value.into(),
            };
            if command.validate().is_err() {
                let why = "users, roles and other settings would exceed 1.5 MiB. Nothing was changed; \
                           delete some";
                return Err(ApiError::new(ErrorKind::TooLarge, why).into());
            }
            if let Answer::Compared {
                succeeded: true, ..
            } = self.execute(command).await?
            {
                return Ok(result);
            }
        }
        let why = "others keep changing the settings. Nothing was changed; try again shortly";
        Err(ApiError::new(ErrorKind::Overloaded, why).into())
    }
}
