//! The certificate that etcd and Raftwerk both use, for clients and for mutual TLS between peers.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Result;

use super::cluster::System;
use crate::workspace::run_checked;

/// A directory with a CA and a P-256 certificate for 127.0.0.1.
pub struct Certificates(PathBuf);

impl Certificates {
    pub fn generate(directory: &Path) -> Result<Certificates> {
        let common = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2";
        for specific in [
            "-subj /CN=ca -keyout ca.key -out ca.pem",
            "-subj /CN=node -keyout node.key -out node.pem -CA ca.pem -CAkey ca.key \
             -addext basicConstraints=CA:FALSE -addext subjectAltName=IP:127.0.0.1 \
             -addext extendedKeyUsage=serverAuth,clientAuth",
        ] {
            let args = common.split(' ').chain(specific.split(' '));
            run_checked(Command::new("openssl").current_dir(directory).args(args))?;
        }
        Ok(Certificates(directory.to_owned()))
    }

    pub fn ca(&self) -> PathBuf {
        self.0.join("ca.pem")
    }

    /// The flags that configure a node with these certificates.
    pub fn flags(&self, system: System) -> Vec<String> {
        let file = |flag, name| format!("--{flag}={}", self.0.join(name).display());
        match system {
            System::Etcd => vec![
                file("cert-file", "node.pem"),
                file("key-file", "node.key"),
                file("peer-cert-file", "node.pem"),
                file("peer-key-file", "node.key"),
                file("peer-trusted-ca-file", "ca.pem"),
                "--peer-client-cert-auth".into(),
            ],
            System::Raftwerk | System::Baseline => vec![
                file("peer-cert", "node.pem"),
                file("peer-key", "node.key"),
                file("peer-ca", "ca.pem"),
            ],
        }
    }
}
