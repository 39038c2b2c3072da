//! Opens TCP and TLS connections to one peer, however distant it is.
//!
//! After a partition, only a new attempt connects at once, because TCP repeats its SYN seconds
//! apart. Attempts are therefore short. A distant peer needs longer, so once an attempt has timed
//! out, a long one runs beside the short ones.

use crate::keepalive::max_setup_timeout;
use crate::limits::PEER_CONNECT;
use futures_util::future::BoxFuture;
use raftwerk_core::Timing;
use raftwerk_net::client::connect::ConnectTimeouts;
use raftwerk_net::client::{Client, ClientError, Stream};
use raftwerk_wire::peer_url::PeerUrl;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// An attempt that yields a connection, and how long it took to open.
type Attempt<S> = BoxFuture<'static, Result<(S, Duration), ClientError>>;

pub(crate) struct Connector<S = Stream> {
    pub short_timeout: Duration,
    long_timeout: Duration,
    /// The long attempt at each address, and when it was created.
    long_attempts: BTreeMap<PeerUrl, (Instant, Attempt<S>)>,
}

impl<S> Connector<S> {
    pub fn new(timing: &Timing) -> Connector<S> {
        // A short attempt should not outlast an election timeout. The lower bound leaves it enough
        // time if that timeout is very short.
        let election_min = Duration::from_micros(timing.election_min.0);
        Connector {
            short_timeout: election_min.clamp(PEER_CONNECT / 4, PEER_CONNECT),
            long_timeout: max_setup_timeout(timing.election_max),
            long_attempts: BTreeMap::new(),
        }
    }

    /// Makes one short attempt, which also succeeds if the long one does meanwhile. `attempt` takes a
    /// timeout.
    pub async fn connect(
        &mut self,
        url: &PeerUrl,
        attempt: impl Fn(Duration) -> Attempt<S>,
    ) -> Result<(S, Duration), ClientError> {
        let started_at = Instant::now();
        // The long timeout applies to TCP and to TLS separately.
        let lifetime = 2 * self.long_timeout;
        self.long_attempts
            .retain(|_, (created_at, _)| started_at - *created_at < lifetime);
        let short = attempt(self.short_timeout);
        let result = match self.long_attempts.get_mut(url) {
            None => short.await,
            Some((_, long)) => tokio::select! {
                biased;
                result = long => {
                    self.long_attempts.remove(url);
                    result
                }
                result = short => result,
            },
        };
        if result.is_ok() {
            self.long_attempts.clear();
        } else if started_at.elapsed() >= self.short_timeout {
            let long = (Instant::now(), attempt(self.long_timeout));
            self.long_attempts.entry(url.clone()).or_insert(long);
        }
        result
    }
}

pub(crate) fn attempt(client: &Client, url: &PeerUrl, connect: Duration) -> Attempt<Stream> {
    let client = client.clone();
    let url = url.clone();
    Box::pin(async move {
        let started_at = Instant::now();
        // A DNS lookup that exceeds this timeout continues in the background, and the next attempt
        // uses its result.
        let dns = PEER_CONNECT;
        let stream = client.dial(&url, ConnectTimeouts { dns, connect }).await?;
        Ok((stream, started_at.elapsed()))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::{sleep, timeout};

    const SHORT: Duration = Duration::from_millis(10);

    fn connector() -> (Connector<()>, PeerUrl) {
        let connector = Connector {
            short_timeout: SHORT,
            long_timeout: Duration::from_mins(10),
            long_attempts: BTreeMap::new(),
        };
        (connector, PeerUrl::parse("http://127.0.0.1:1").unwrap())
    }

    fn network(round_trip: Duration) -> impl Fn(Duration) -> Attempt<()> {
        move |limit| {
            Box::pin(async move {
                sleep(limit.min(round_trip)).await;
                let timed_out = ClientError::NotSent("connection timed out".to_string());
                (round_trip < limit)
                    .then_some(((), round_trip))
                    .ok_or(timed_out)
            })
        }
    }

    #[tokio::test]
    async fn peer_beyond_the_short_timeout_is_reached() {
        let (mut connector, url) = connector();
        let connected =
            async { while connector.connect(&url, network(SHORT * 5)).await.is_err() {} };
        assert!(timeout(Duration::from_secs(60), connected).await.is_ok());
    }

    #[tokio::test]
    async fn long_attempt_does_not_delay_the_recovery_from_a_partition() {
        let (mut connector, url) = connector();
        for _ in 0..3 {
            let partitioned = network(Duration::MAX);
            assert!(connector.connect(&url, partitioned).await.is_err());
        }
        assert_eq!(connector.long_attempts.len(), 1);
        let healed = network(Duration::ZERO);
        assert!(connector.connect(&url, healed).await.is_ok());
        assert!(connector.long_attempts.is_empty());
    }
}
