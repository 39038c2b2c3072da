//! The built-in certificate authority, for nodes that are not given a certificate.
//!
//! It is a directory with a certificate and a key. The first node creates it, and the operator
//! copies it to the others, so anyone who has the key is a node. A node signs two certificates for its
//! current names. It keeps the one for clients in its data directory, because a browser's exception
//! covers only one certificate. The one for peers grants full access, so it exists only in memory.
//! Nothing expires, because every node's host has the CA's key anyway.

use super::files::{Files, file_error};
use super::{Sources, TlsError, provider};
use crate::replace;

use rcgen::ExtendedKeyUsagePurpose::{self, ClientAuth, ServerAuth};
use rcgen::KeyUsagePurpose::{CrlSign, DigitalSignature, KeyCertSign};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use sha2::{Digest, Sha256};
use std::collections::BTreeSet;
use std::error::Error;
use std::fs::{DirBuilder, File};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;
use std::sync::Arc;
use tokio_rustls::rustls::client::verify_server_name;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use tokio_rustls::rustls::server::ParsedCertificate;
use tokio_rustls::rustls::sign::CertifiedKey;
use tracing::warn;

/// The CA certificate, which clients need.
pub const CERTIFICATE: &str = "ca.pem";

/// The CA key, which only nodes may have.
const KEY: &str = "ca.key";
/// The certificate and key for clients. It is hidden, so that a new data directory still counts as empty.
const NODE_FILE: &str = ".node-cert.pem";

/// Creates the CA, unless it exists.
pub fn create(dir: &Path) -> Result<(), TlsError> {
    let create = || -> Result<(), Box<dyn Error>> {
        if !dir.exists() {
            create_private_dir(dir)?;
        }
        // Nodes on one host may share the directory and start concurrently.
        let lock = File::open(dir)?;
        lock.lock()?;
        if dir.join(CERTIFICATE).exists() {
            return Ok(());
        }
        if !dir.join(KEY).exists() {
            write(dir, KEY, &new_key()?.serialize_pem())?;
        }
        let key = KeyPair::try_from(&Files::default().key(&dir.join(KEY))?)?;
        Ok(write(
            dir,
            CERTIFICATE,
            &ca_params().self_signed(&key)?.pem(),
        )?)
    };
    create().map_err(|err| file_error(dir, err))
}

/// The stored certificate for clients, or a new one if the node's names or the CA have changed.
pub fn server_identity(
    files: &mut Files,
    sources: &Sources,
) -> Result<Arc<CertifiedKey>, TlsError> {
    identity(files, sources, |ca_key| {
        load_or_sign(
            ca_key,
            &sources.hosts,
            &sources.shared_hosts,
            &sources.data_dir,
        )
    })
}

/// A new certificate for connections between nodes.
pub fn peer_identity(files: &mut Files, sources: &Sources) -> Result<Arc<CertifiedKey>, TlsError> {
    identity(files, sources, |ca_key| {
        sign(
            ca_key,
            &[&sources.hosts, &sources.shared_hosts],
            vec![ServerAuth, ClientAuth],
        )
    })
}

fn identity(
    files: &mut Files,
    sources: &Sources,
    make_pem: impl Fn(&KeyPair) -> Result<String, rcgen::Error>,
) -> Result<Arc<CertifiedKey>, TlsError> {
    let dir = &sources.ca_dir;
    let ca_key = files.key(&dir.join(KEY))?;
    let issue = || -> Result<_, Box<dyn Error>> {
        let pem = make_pem(&KeyPair::try_from(&ca_key)?)?;
        let chain = vec![CertificateDer::from_pem_slice(pem.as_bytes())?];
        let key = PrivateKeyDer::from_pem_slice(pem.as_bytes())?;
        Ok(CertifiedKey::from_der(chain, key, &provider())?)
    };
    let failed = |err: Box<dyn Error>| TlsError::Generate {
        ca_dir: dir.to_path_buf(),
        reason: err.to_string(),
    };
    issue().map(Arc::new).map_err(failed)
}

/// A certificate and its key as PEM. The file's first line ties them to the CA and the names, and
/// also detects corruption.
fn load_or_sign(
    ca_key: &KeyPair,
    hosts: &[String],
    shared_hosts: &[String],
    dir: &Path,
) -> Result<String, rcgen::Error> {
    let checksum = |pem: &str| {
        // The first part rejects the file of release 0.8.0, whose key was a peer credential too.
        let parts = ["server", &ca_key.public_key_pem(), &hosts.join(" "), pem];
        let digest = Sha256::digest(parts.concat());
        String::from_iter(digest.iter().map(|byte| format!("{byte:02x}")))
    };
    let path = dir.join(NODE_FILE);
    let stored = Files::default().read(&path).unwrap_or_default();
    if let Some((first_line, pem)) = String::from_utf8_lossy(&stored).split_once('\n')
        && first_line == checksum(pem)
        && shared_hosts.iter().all(|host| covers(pem, host))
    {
        return Ok(pem.to_string());
    }
    let pem = sign(ca_key, &[hosts, shared_hosts], vec![ServerAuth])?;
    let text = format!("{}\n{pem}", checksum(&pem));
    if let Err(err) = create_private_dir(dir).and_then(|()| write(dir, NODE_FILE, &text)) {
        warn!(
            "cannot save {}, so the certificate will change at the next start: {err}",
            path.display()
        );
    }
    Ok(pem)
}

fn covers(pem: &str, host: &str) -> bool {
    let Ok(name) = ServerName::try_from(host) else {
        // No client can ask for an invalid name.
        return true;
    };
    CertificateDer::from_pem_slice(pem.as_bytes()).is_ok_and(|certificate| {
        let parsed = ParsedCertificate::try_from(&certificate);
        parsed.is_ok_and(|parsed| verify_server_name(&parsed, &name).is_ok())
    })
}

fn sign(
    ca_key: &KeyPair,
    hosts: &[&[String]],
    usages: Vec<ExtendedKeyUsagePurpose>,
) -> Result<String, rcgen::Error> {
    let hosts = BTreeSet::from_iter(hosts.concat());
    let mut node = CertificateParams::new(Vec::from_iter(hosts))?;
    node.distinguished_name
        .push(DnType::CommonName, "Raftwerk node");
    // A host without a battery clock boots in 1970.
    node.not_before = rcgen::date_time_ymd(1970, 1, 1);
    node.key_usages = vec![DigitalSignature];
    node.extended_key_usages = usages;
    node.use_authority_key_identifier_extension = true;
    let key = new_key()?;
    let certificate = node.signed_by(&key, &Issuer::new(ca_params(), ca_key))?;
    Ok(certificate.pem() + &key.serialize_pem())
}

/// P-256, since it is the one curve that every client offers; Envoy does not offer P-384.
fn new_key() -> Result<KeyPair, rcgen::Error> {
    KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)
}

/// The CA certificate's parameters. Do not change the common name: new node certificates name it as
/// their issuer, so it must match the `ca.pem` files that already exist.
fn ca_params() -> CertificateParams {
    let mut params = CertificateParams::default();
    params
        .distinguished_name
        .push(DnType::CommonName, "Raftwerk authority");
    // The CA may sign node certificates, but no intermediate CAs.
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyCertSign, CrlSign];
    params
}

/// Creates a private directory, and syncs its parents so that it survives a power failure.
fn create_private_dir(dir: &Path) -> io::Result<()> {
    let dir = std::path::absolute(dir)?;
    let missing_count = dir
        .ancestors()
        .take_while(|ancestor| !ancestor.exists())
        .count();
    DirBuilder::new().recursive(true).mode(0o700).create(&dir)?;
    // A new directory's name is stored in its parent, so sync one parent per new directory.
    let mut parents = dir.ancestors().skip(1).take(missing_count);
    parents.try_for_each(|parent| File::open(parent)?.sync_all())
}

/// Writes a private file atomically.
fn write(dir: &Path, name: &str, text: &str) -> io::Result<()> {
    replace::replace_file(&dir.join(name), "new", 0o600, text.as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::MetadataExt;

    #[test]
    fn certificate_is_kept_until_its_ca_names_or_file_change() {
        let temp = tempfile::tempdir().unwrap();
        let dir = temp.path().join("data");
        let file = dir.join(NODE_FILE);
        let [ca, other_ca] = [new_key().unwrap(), new_key().unwrap()];
        let start = |ca, host: &str| load_or_sign(ca, &[host.to_string()], &[], &dir).unwrap();
        let mut previous = String::new();
        for (ca, host) in [(&ca, "a"), (&ca, "b"), (&other_ca, "b")] {
            let pem = start(ca, host);
            assert_ne!(pem, previous);
            assert_eq!(start(ca, host), pem);
            assert_eq!(file.metadata().unwrap().mode() & 0o777, 0o600);
            previous = pem;
        }
        std::fs::write(&file, &std::fs::read(&file).unwrap()[..200]).unwrap();
        assert!(start(&other_ca, "b").contains("PRIVATE KEY"));
        // A node that cannot save its certificate still gets one.
        std::fs::remove_file(&file).unwrap();
        std::fs::create_dir(&file).unwrap();
        assert_ne!(start(&ca, "a"), start(&ca, "a"));
    }

    #[test]
    fn certificate_is_kept_while_it_covers_the_shared_hosts() {
        let temp = tempfile::tempdir().unwrap();
        let ca = new_key().unwrap();
        let start = |shared: &[&str]| {
            let shared = Vec::from_iter(shared.iter().map(ToString::to_string));
            load_or_sign(&ca, &["own".to_string()], &shared, temp.path()).unwrap()
        };
        let first = start(&["a", "10.0.0.1"]);
        assert_eq!(start(&["10.0.0.1", "own"]), first);
        assert_eq!(start(&[]), first);
        assert!(!covers(&first, "b") && covers(&start(&["b"]), "b"));
    }
}
