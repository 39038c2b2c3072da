//! The stages of a server's shutdown, so that every request that can still be answered is.

use tokio::sync::watch;

/// How far the shutdown has come. Each stage includes those before it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stage {
    /// Everything is served.
    #[default]
    Serving,
    /// Everything is served, but each answer is the last one on its connection.
    Leaving,
    /// No new connections are accepted; requests in progress are finished.
    Closing,
    /// Connections of peers end, too.
    Over,
}

/// Receives the current stage.
pub type Stages = watch::Receiver<Stage>;

/// Returns when the shutdown has reached this stage.
pub async fn reached(mut stages: Stages, stage: Stage) {
    // An error means that the server has already ended.
    let _ = stages.wait_for(|now| *now >= stage).await;
}
