//! The flags that name certificates: those of a node, and those of the commands that talk to one.

use clap::Args;
use std::path::PathBuf;

// The flags of a node. clap would show a doc comment as the description of the command.
#[expect(missing_docs)]
#[derive(Clone, Debug, Default, PartialEq, Eq, Args)]
pub struct TlsOptions {
    /// Folder of the authority that signs this node's certificate if none is given. It is made at
    /// the first start; all nodes of a cluster need a copy of the same [default: tls in --data].
    #[arg(long, value_name = "DIR")]
    pub tls_dir: Option<PathBuf>,
    /// Certificate that clients see at https:// addresses, as PEM [default: the one that nodes see].
    #[arg(long, value_name = "FILE", requires = "tls_key")]
    pub tls_cert: Option<PathBuf>,
    /// Private key of --tls-cert.
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    pub tls_key: Option<PathBuf>,
    /// Authorities that sign the certificates of clients.
    #[arg(long, value_name = "FILE")]
    pub client_ca: Option<PathBuf>,
    /// Refuse clients without a certificate at https:// addresses.
    #[arg(long, requires = "client_ca")]
    pub require_client_cert: bool,
    /// Lists of revoked certificates, one for each authority of the clients, as PEM or DER.
    #[arg(long, value_name = "FILE", requires = "client_ca")]
    pub client_crl: Option<PathBuf>,
    /// Certificate that other nodes see, valid for a server and for a client.
    #[arg(long, value_name = "FILE", requires_all = ["peer_key", "peer_ca"])]
    pub peer_cert: Option<PathBuf>,
    /// Private key of --peer-cert.
    #[arg(long, value_name = "FILE", requires = "peer_cert")]
    pub peer_key: Option<PathBuf>,
    /// Authorities that sign the certificates of nodes. Whoever has such a certificate has all
    /// rights.
    #[arg(long, value_name = "FILE", requires = "peer_cert")]
    pub peer_ca: Option<PathBuf>,
    /// Refuse whoever has no certificate at --listen, but not at the addresses of --etcd-listen.
    #[arg(long)]
    pub require_peer_cert: bool,
}

impl TlsOptions {
    /// Whether the node has to make itself a certificate. `nodes`: they use TLS among themselves.
    #[must_use]
    pub fn need_authority(&self, nodes: bool) -> bool {
        self.peer_cert.is_none() && (nodes || self.tls_cert.is_none())
    }
}

// The flags of a command that talks to nodes.
#[expect(missing_docs)]
#[derive(Clone, Debug, Default, Args)]
pub struct ClientTlsOptions {
    /// Authorities to trust at https:// endpoints, such as tls/ca.pem in a node's data directory.
    #[arg(long, value_name = "FILE", env = "RAFTWERK_CACERT")]
    pub cacert: Option<PathBuf>,
    /// Certificate of this client, as PEM.
    #[arg(long, value_name = "FILE", env = "RAFTWERK_CERT", requires_all = ["cert_key", "cacert"])]
    pub cert: Option<PathBuf>,
    /// Private key of --cert.
    #[arg(
        long = "key",
        value_name = "FILE",
        env = "RAFTWERK_CERT_KEY",
        requires = "cert"
    )]
    pub cert_key: Option<PathBuf>,
}
