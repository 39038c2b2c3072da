//! A connection to a node, ready for HTTP: with TLS where that is due.

use super::connect::{Patience, connect, distrust};
use super::connection::unreachable;
use super::{Client, ClientError, Limits};
use crate::tls::{ClientTlsOptions, Tls, client_config};
use futures_util::future::BoxFuture;
use raftwerk_wire::peer_url::PeerUrl;
use std::error::Error;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::rustls::{self, AlertDescription as Alert, CertificateError, ClientConfig};
use tokio_util::either::Either;

/// An outgoing connection.
pub type Stream = Either<TcpStream, Box<TlsStream<TcpStream>>>;

/// Whom a client trusts, and which certificate it shows.
#[derive(Clone, Debug, Default)]
pub(super) enum Trust {
    #[default]
    Nobody,
    Command(Arc<ClientConfig>),
    Node(Arc<Tls>),
}

impl Client {
    /// The client with which a node reaches other nodes.
    #[must_use]
    pub fn of_node(tls: Option<Arc<Tls>>) -> Client {
        let trust = tls.map_or(Trust::Nobody, Trust::Node);
        Client {
            trust,
            ..Client::default()
        }
    }

    /// The certificates of the node whose client this is.
    #[must_use]
    pub fn certificates(&self) -> Option<&Tls> {
        match &self.trust {
            Trust::Node(tls) => Some(tls),
            Trust::Nobody | Trust::Command(_) => None,
        }
    }

    /// The client of a command.
    ///
    /// # Errors
    /// Which file cannot be used, and why.
    pub fn of_command(given: &ClientTlsOptions) -> Result<Client, String> {
        let trust = client_config(given)?.map_or(Trust::Nobody, Trust::Command);
        Ok(Client {
            trust,
            ..Client::default()
        })
    }

    /// A client with the same certificates that connects only to this address.
    #[must_use]
    pub fn pinned(&self, address: SocketAddr) -> Client {
        Client {
            trust: self.trust.clone(),
            pin: Some(address),
            ..Client::default()
        }
    }

    /// Connects to a node.
    ///
    /// # Errors
    /// Why there is no connection.
    pub async fn dial(&self, url: &PeerUrl, patience: Patience) -> Result<Stream, String> {
        self.try_dial(url, patience)
            .await
            .map_err(|why| why.to_string())
    }

    /// The same within the limits of a request, with an error that names the node.
    pub(super) async fn dial_within(
        &self,
        node: &PeerUrl,
        limits: Limits,
    ) -> Result<Stream, ClientError> {
        let patience = Patience {
            name: limits.total,
            connect: limits.connect,
        };
        match timeout(limits.total, self.try_dial(node, patience)).await {
            Err(_) => Err(unreachable(node, "connection timed out")),
            Ok(Err(ClientError::Invalid(why))) => {
                Err(ClientError::Invalid(format!("cannot use {node}: {why}")))
            }
            Ok(stream) => stream.map_err(|why| unreachable(node, why)),
        }
    }

    /// Fails with [`ClientError::Invalid`] where another attempt would not help.
    fn try_dial<'a>(
        &'a self,
        url: &'a PeerUrl,
        patience: Patience,
    ) -> BoxFuture<'a, Result<Stream, ClientError>> {
        // Boxed, so that the TLS handshake is not compiled into every caller.
        Box::pin(async move {
            let not_sent = |why: io::Error| ClientError::NotSent(why.to_string());
            let config = self.config(url)?;
            let pin = self.pin.map(|address| address.to_string());
            let stream = connect(pin.as_ref().unwrap_or(&url.authority), patience).await;
            let stream = stream.map_err(ClientError::NotSent)?;
            // Somebody waits for each request: sending at once matters more than full packets.
            stream.set_nodelay(true).map_err(not_sent)?;
            let Some(config) = config else {
                return Ok(Either::Left(stream));
            };
            let place = stream.peer_addr().map_err(not_sent)?;
            let name = ServerName::try_from(url.host().trim_matches(['[', ']']).to_string());
            let name = name.map_err(|why| ClientError::Invalid(why.to_string()))?;
            let handshake = Box::pin(TlsConnector::from(config).connect(name, stream));
            let error = match timeout(patience.connect, handshake).await {
                Ok(Ok(stream)) => return Ok(Either::Right(Box::new(stream))),
                Ok(Err(why)) => match tls_error(&why) {
                    Some(why) => ClientError::Invalid(self.explain(why)),
                    None => not_sent(why),
                },
                Err(_) => ClientError::NotSent("TLS handshake timed out".to_string()),
            };
            distrust(&url.authority, place);
            Err(error)
        })
    }

    /// `None`: without TLS.
    fn config(&self, url: &PeerUrl) -> Result<Option<Arc<ClientConfig>>, ClientError> {
        let config = match &self.trust {
            Trust::Nobody => None,
            Trust::Command(config) => url.tls.then(|| Arc::clone(config)),
            // Whatever the URL says: no mistake in it may make a node send its log in the clear.
            Trust::Node(tls) => tls
                .current()
                .nodes
                .as_ref()
                .map(|nodes| Arc::clone(&nodes.dial)),
        };
        if url.tls && config.is_none() {
            let why = "https:// requires --cacert for a client, or --listen https:// for a node";
            return Err(ClientError::Invalid(why.to_string()));
        }
        Ok(config)
    }

    fn explain(&self, error: &rustls::Error) -> String {
        use CertificateError::{BadSignature, ExpiredContext, UnknownIssuer};
        match error {
            rustls::Error::InvalidCertificate(BadSignature | UnknownIssuer) => {
                let advice = match self.trust {
                    Trust::Node(_) => "give all nodes a copy of the same --tls-dir or --peer-ca",
                    _ => "check --cacert",
                };
                format!("its certificate is signed by an unknown CA: {advice}")
            }
            // Its own words have the time, so the log would take each attempt for a new problem.
            rustls::Error::InvalidCertificate(ExpiredContext { .. }) => {
                "its certificate has expired".to_string()
            }
            rustls::Error::InvalidMessage(_) => "it does not use TLS".to_string(),
            rustls::Error::AlertReceived(Alert::HandshakeFailure) => {
                "it rejected the TLS handshake. It may require a client certificate, or use an \
                 unsupported P-521 key (as `etcd --auto-tls` does); supported key types are \
                 P-256, P-384, Ed25519 and RSA"
                    .to_string()
            }
            other => other.to_string(),
        }
    }
}

/// The address to which a connection was made.
#[must_use]
pub fn address(stream: &Stream) -> Option<SocketAddr> {
    match stream {
        Either::Left(plain) => plain.peer_addr().ok(),
        Either::Right(tls) => tls.get_ref().0.peer_addr().ok(),
    }
}

/// Why the server has refused this client's certificate, if it has. In TLS 1.3 that shows only
/// after the first request was sent, although the server has not read it.
pub(super) fn refusal(error: &hyper::Error) -> Option<String> {
    let rustls::Error::AlertReceived(alert) = tls_error(error.source()?.downcast_ref()?)? else {
        return None;
    };
    let why = match alert {
        Alert::CertificateRequired => "missing",
        Alert::CertificateRevoked => "revoked",
        Alert::CertificateExpired => "out of date",
        Alert::UnknownCA | Alert::DecryptError => "signed by an unknown CA",
        Alert::BadCertificate | Alert::CertificateUnknown | Alert::UnsupportedCertificate => {
            "unsuitable"
        }
        _ => return None,
    };
    Some(format!(
        "the client certificate is {why}: check --cert and --key"
    ))
}

fn tls_error(error: &io::Error) -> Option<&rustls::Error> {
    error.get_ref()?.downcast_ref()
}
