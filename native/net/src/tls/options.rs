//! The TLS flags of a node and of CLI commands.

use clap::Args;
use std::path::PathBuf;

// The flags of a node. clap would show a doc comment as the description of the command.
#[expect(missing_docs)]
#[derive(Clone, Debug, Default, PartialEq, Eq, Args)]
pub struct TlsOptions {
    /// Directory of the CA that signs this node's certificate when none is provided. Created on
    /// first start; every node needs a copy of the same CA [default: DATA/tls].
    #[arg(long, value_name = "DIR")]
    pub tls_dir: Option<PathBuf>,
    /// PEM certificate presented to clients on https:// addresses [default: --peer-cert, or a generated one].
    #[arg(long, value_name = "FILE", requires = "tls_key")]
    pub tls_cert: Option<PathBuf>,
    /// Private key for --tls-cert.
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    pub tls_key: Option<PathBuf>,
    /// CA bundle for verifying client certificates.
    #[arg(long, value_name = "FILE")]
    pub client_ca: Option<PathBuf>,
    /// Require a client certificate on https:// addresses. An http:// --listen address then serves
    /// only nodes, probes and metrics.
    #[arg(long, requires = "client_ca")]
    pub require_client_cert: bool,
    /// Certificate revocation lists (PEM or DER), one for each CA that issues client certificates.
    #[arg(long, value_name = "FILE", requires = "client_ca")]
    pub client_crl: Option<PathBuf>,
    /// Certificate presented to other nodes. Must be valid for both server and client
    /// authentication.
    #[arg(long, value_name = "FILE", requires_all = ["peer_key", "peer_ca"])]
    pub peer_cert: Option<PathBuf>,
    /// Private key for --peer-cert.
    #[arg(long, value_name = "FILE", requires = "peer_cert")]
    pub peer_key: Option<PathBuf>,
    /// CA bundle for verifying peer certificates. A peer certificate grants full access.
    #[arg(long, value_name = "FILE", requires = "peer_cert")]
    pub peer_ca: Option<PathBuf>,
    /// Require a certificate on the --listen address. Does not affect --etcd-listen.
    #[arg(long)]
    pub require_peer_cert: bool,
    /// Accept TLS as well as plaintext on an http:// --listen address, and use TLS to reach peers
    /// that listen on https://. Set it on all nodes, then switch them to https:// one at a time.
    #[arg(long)]
    pub tls_migration: bool,
    #[command(flatten)]
    pub protocols: super::Protocols,
}

impl TlsOptions {
    /// Whether the node must generate a certificate, because it needs one that no flag provides.
    /// Connections between nodes need `--peer-cert`. Those from clients can use either that or
    /// `--tls-cert`.
    #[must_use]
    pub fn needs_built_in_ca(&self, nodes_use_tls: bool) -> bool {
        self.peer_cert.is_none() && (nodes_use_tls || self.tls_cert.is_none())
    }
}

// The flags of a command that talks to nodes.
#[expect(missing_docs)]
#[derive(Clone, Debug, Default, Args)]
pub struct ClientTlsOptions {
    /// CA bundle for verifying https:// endpoints, such as tls/ca.pem in a node's data directory.
    #[arg(long, value_name = "FILE", env = "RAFTWERK_CACERT")]
    pub cacert: Option<PathBuf>,
    /// Client certificate in PEM format.
    #[arg(long, value_name = "FILE", env = "RAFTWERK_CERT", requires_all = ["cert_key", "cacert"])]
    pub cert: Option<PathBuf>,
    /// Private key for --cert.
    #[arg(
        long = "key",
        value_name = "FILE",
        env = "RAFTWERK_CERT_KEY",
        requires = "cert"
    )]
    pub cert_key: Option<PathBuf>,
}
