//! Opens a TCP connection to a node, and performs the TLS handshake if required.

use super::connect::{ConnectTimeouts, connect, deprioritize};
use super::connection::unreachable;
use super::{Client, ClientError, Limits};
use crate::tls::{ClientTlsOptions, Tls, TlsError, client_config, describe};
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

/// The CAs that a client trusts, and the certificate that it presents.
#[derive(Clone, Debug, Default)]
pub(super) enum Trust {
    #[default]
    NoTls,
    Cli(Arc<ClientConfig>),
    Node(Arc<Tls>),
}

impl Client {
    /// Creates the client with which a node connects to other nodes.
    #[must_use]
    pub fn for_node(tls: Option<Arc<Tls>>) -> Client {
        let trust = tls.map_or(Trust::NoTls, Trust::Node);
        Client {
            trust,
            ..Client::default()
        }
    }

    /// The node's TLS state, if this is a node's client.
    #[must_use]
    pub fn certificates(&self) -> Option<&Tls> {
        match &self.trust {
            Trust::Node(tls) => Some(tls),
            Trust::NoTls | Trust::Cli(_) => None,
        }
    }

    /// Creates the client for a CLI command from its TLS flags.
    pub fn for_cli(options: &ClientTlsOptions) -> Result<Client, TlsError> {
        let trust = client_config(options)?.map_or(Trust::NoTls, Trust::Cli);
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
            pinned_address: Some(address),
            ..Client::default()
        }
    }

    /// Connects to a node. The error does not name the node.
    pub async fn dial(
        &self,
        url: &PeerUrl,
        timeouts: ConnectTimeouts,
    ) -> Result<Stream, ClientError> {
        self.dial_boxed(url, timeouts).await
    }

    /// Like [`Client::dial`], but within a request's limits and with an error that names the node.
    pub(super) async fn dial_within(
        &self,
        node: &PeerUrl,
        limits: Limits,
    ) -> Result<Stream, ClientError> {
        let timeouts = ConnectTimeouts {
            dns: limits.total,
            connect: limits.connect,
        };
        match timeout(limits.total, self.dial_boxed(node, timeouts)).await {
            Err(_) => Err(unreachable(node, "connection timed out")),
            Ok(Err(ClientError::Invalid(reason))) => {
                Err(ClientError::Invalid(format!("cannot use {node}: {reason}")))
            }
            Ok(stream) => stream.map_err(|err| unreachable(node, err)),
        }
    }

    /// Fails with [`ClientError::Invalid`] if a retry would not help.
    fn dial_boxed<'a>(
        &'a self,
        url: &'a PeerUrl,
        timeouts: ConnectTimeouts,
    ) -> BoxFuture<'a, Result<Stream, ClientError>> {
        // Boxed, so that the TLS handshake is not compiled into every caller.
        Box::pin(async move {
            let not_sent = |err: io::Error| ClientError::NotSent(err.to_string());
            let config = self.config(url)?;
            let pinned = self.pinned_address.map(|address| address.to_string());
            let stream = connect(pinned.as_ref().unwrap_or(&url.authority), timeouts).await;
            let stream = stream.map_err(|err| ClientError::NotSent(err.to_string()))?;
            // Latency matters more than full packets.
            stream.set_nodelay(true).map_err(not_sent)?;
            let Some(config) = config else {
                return Ok(Either::Left(stream));
            };
            let remote_address = stream.peer_addr().map_err(not_sent)?;
            let name = ServerName::try_from(url.host().trim_matches(['[', ']']).to_string());
            let name = name.map_err(|err| ClientError::Invalid(err.to_string()))?;
            let handshake = Box::pin(TlsConnector::from(config).connect(name, stream));
            let error = match timeout(timeouts.connect, handshake).await {
                Ok(Ok(stream)) => return Ok(Either::Right(Box::new(stream))),
                Ok(Err(err)) => match tls_error(&err) {
                    Some(err) => ClientError::Invalid(self.explain(err)),
                    None => not_sent(err),
                },
                Err(_) => ClientError::NotSent("TLS handshake timed out".to_string()),
            };
            // The handshake has failed, so try the host's other addresses first next time.
            deprioritize(&url.authority, remote_address);
            Err(error)
        })
    }

    /// The TLS configuration for this URL, or `None` for plain TCP.
    fn config(&self, url: &PeerUrl) -> Result<Option<Arc<ClientConfig>>, ClientError> {
        let config = match &self.trust {
            Trust::NoTls => None,
            Trust::Cli(config) => url.tls.then(|| Arc::clone(config)),
            // With `--tls-migration`, a peer that still has an http:// URL is reached without TLS.
            Trust::Node(tls) if tls.is_migrating() && !url.tls => None,
            // Ignore the URL's scheme, so that a typo cannot make a node send its log unencrypted.
            Trust::Node(tls) => tls
                .current()
                .between_nodes
                .as_ref()
                .map(|configs| Arc::clone(&configs.dial)),
        };
        if url.tls && config.is_none() {
            let reason = "https:// requires --cacert for a client, or --listen https:// for a node";
            return Err(ClientError::Invalid(reason.to_string()));
        }
        Ok(config)
    }

    /// Describes a handshake failure, with advice where the cause is a common mistake.
    fn explain(&self, error: &rustls::Error) -> String {
        use CertificateError::{BadSignature, NotValidForNameContext, UnknownIssuer};
        match error {
            rustls::Error::InvalidCertificate(BadSignature | UnknownIssuer) => {
                let advice = match self.trust {
                    Trust::Node(_) => "give all nodes a copy of the same --tls-dir or --peer-ca",
                    _ => "check --cacert",
                };
                format!("its certificate is signed by an unknown CA: {advice}")
            }
            rustls::Error::InvalidCertificate(cause @ NotValidForNameContext { .. }) => format!(
                "its certificate {}. If the node generates its certificate, add this name to its \
                 --allowed-hosts",
                describe(cause)
            ),
            rustls::Error::InvalidCertificate(cause) => {
                format!("its certificate {}", describe(cause))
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

/// The remote address of a connection.
#[must_use]
pub fn address(stream: &Stream) -> Option<SocketAddr> {
    tcp_stream(stream).peer_addr().ok()
}

/// Limits the unsent data that the kernel buffers for a connection. Only Linux applies the limit.
#[cfg_attr(not(target_os = "linux"), expect(unused_variables))]
pub fn limit_unsent(stream: &Stream, bytes: u32) {
    #[cfg(target_os = "linux")]
    let _ = socket2::SockRef::from(tcp_stream(stream)).set_tcp_notsent_lowat(bytes);
}

fn tcp_stream(stream: &Stream) -> &TcpStream {
    match stream {
        Either::Left(plain) => plain,
        Either::Right(tls) => tls.get_ref().0,
    }
}

/// Explains the error if the server rejected this client's certificate. In TLS 1.3 that shows only
/// after the first request is sent, although the server has not read it.
pub(super) fn certificate_rejection(error: &hyper::Error) -> Option<String> {
    let rustls::Error::AlertReceived(alert) = tls_error(error.source()?.downcast_ref()?)? else {
        return None;
    };
    let problem = match alert {
        Alert::CertificateRequired => "missing",
        Alert::CertificateRevoked => "revoked",
        Alert::CertificateExpired => "out of date",
        Alert::UnknownCA => "signed by an unknown CA",
        Alert::DecryptError => {
            "signed by an unknown CA, or with an unsupported algorithm (the node's log has the reason)"
        }
        Alert::BadCertificate | Alert::CertificateUnknown | Alert::UnsupportedCertificate => {
            "unsuitable (the node's log has the reason)"
        }
        _ => return None,
    };
    Some(format!(
        "the client certificate is {problem}: check --cert and --key"
    ))
}

fn tls_error(error: &io::Error) -> Option<&rustls::Error> {
    error.get_ref()?.downcast_ref()
}
