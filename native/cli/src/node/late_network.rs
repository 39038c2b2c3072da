//! Waits for a node's listen addresses. After a power cut, a host may boot long before its router,
//! its name server or its VPN.
//!
//! Only a node that has run before waits. A first start fails at once, so that a typo shows.

use super::listen::Listen;
use raftwerk_server::has_been_member;
use std::path::Path;
use std::time::Duration;
use tokio::task::{JoinError, spawn_blocking};
use tokio::time::sleep;
use tracing::warn;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
const CHECKS_PER_WARNING: u64 = 600;

/// Returns once this host has all the addresses, each of which is given with its flag.
pub async fn wait(data: &Path, listeners: Vec<(&str, &mut Listen)>) -> Result<(), JoinError> {
    if !has_been_member(data) {
        return Ok(());
    }
    for (flag, listen) in listeners {
        for checks in 0_u64.. {
            let unresolved = listen.clone();
            match spawn_blocking(|| unresolved.into_available()).await? {
                Ok(resolved) => {
                    *listen = resolved;
                    break;
                }
                Err(reason) if checks % CHECKS_PER_WARNING == 0 => warn!(
                    "{flag} {listen}: {reason}. Waiting for the network; if the address has \
                     changed, correct {flag}"
                ),
                Err(_) => {}
            }
            sleep(CHECK_INTERVAL).await;
        }
    }
    Ok(())
}
