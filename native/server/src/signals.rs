//! Termination signals.

use std::future::poll_fn;
use std::task::Poll;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tracing::info;

/// A signal handler cannot be installed.
#[derive(Debug, thiserror::Error)]
#[error("cannot listen for signals: {0}")]
pub struct SignalError(std::io::Error);

/// Signals that are caught instead of ending the process.
///
/// PID 1 of a container receives only the signals that it handles, so install the handlers before
/// any slow startup work.
#[derive(Debug)]
pub struct Signals(Vec<(&'static str, Signal)>);

impl Signals {
    /// Catches SIGTERM and Ctrl-C.
    ///
    /// # Errors
    /// A signal handler cannot be installed.
    pub fn catch() -> Result<Signals, SignalError> {
        let mut signals = Signals(Vec::new());
        signals.add("SIGTERM", SignalKind::terminate())?;
        signals.add("SIGINT", SignalKind::interrupt())?;
        Ok(signals)
    }

    /// Also catches SIGHUP, which is sent when the terminal closes.
    pub fn catch_hangup(mut self) -> Result<Signals, SignalError> {
        self.add("SIGHUP", SignalKind::hangup())?;
        Ok(self)
    }

    fn add(&mut self, name: &'static str, kind: SignalKind) -> Result<(), SignalError> {
        self.0.push((name, listen(kind)?));
        Ok(())
    }

    /// Waits for the next signal and returns its name.
    pub async fn next(&mut self) -> &'static str {
        poll_fn(|context| {
            for (name, signal) in &mut self.0 {
                if signal.poll_recv(context).is_ready() {
                    return Poll::Ready(*name);
                }
            }
            Poll::Pending
        })
        .await
    }
}

/// Keeps SIGHUP from terminating a node. Tools send it after renewing a certificate, but the node
/// watches those files anyway.
///
/// # Errors
/// A signal handler cannot be installed.
pub fn ignore_hangup() -> Result<(), SignalError> {
    let mut hangups = listen(SignalKind::hangup())?;
    tokio::spawn(async move {
        while hangups.recv().await.is_some() {
            info!(
                "received SIGHUP; changed certificates apply within a second, other settings at the next start"
            );
        }
    });
    Ok(())
}

fn listen(kind: SignalKind) -> Result<Signal, SignalError> {
    signal(kind).map_err(SignalError)
}
