//! The phases of a server's shutdown, so that every request that can still be answered is.

use tokio::sync::watch;

/// How far the shutdown has come. Each phase includes those before it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum ShutdownPhase {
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

/// Receives the current phase.
pub type ShutdownPhases = watch::Receiver<ShutdownPhase>;

/// Returns when the shutdown has reached this phase.
pub async fn reached(mut phases: ShutdownPhases, phase: ShutdownPhase) {
    // An error means that the server has already ended.
    let _ = phases.wait_for(|now| *now >= phase).await;
}
