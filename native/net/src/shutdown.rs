//! The phases of a graceful shutdown.

use tokio::sync::watch;

/// The progress of a shutdown. Each phase includes the earlier ones.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum ShutdownPhase {
    /// Normal operation.
    #[default]
    Serving,
    /// Requests are still served, but each response closes its connection.
    Draining,
    /// No new connections are accepted; requests in progress are finished.
    Closing,
    /// Peer connections close too.
    Stopped,
}

/// Receives the current phase.
pub type ShutdownPhases = watch::Receiver<ShutdownPhase>;

/// Returns when the shutdown has reached this phase.
pub async fn reached(mut phases: ShutdownPhases, phase: ShutdownPhase) {
    // An error means that the server has already ended.
    let _ = phases.wait_for(|now| *now >= phase).await;
}
