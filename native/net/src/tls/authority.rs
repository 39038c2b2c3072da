//! The built-in certificate authority, for nodes that are not given a certificate.
//!
//! It is a directory with a certificate and a key. The first node creates it, and the operator
//! copies it to the others, so anyone who has the key is a node. At every start, a node signs a new
//! certificate for its current names and keeps it in memory. Nothing expires, because access to a
//! node's key implies access to the CA's key.

use super::files::{Files, file_error};
use super::{TlsError, provider};

use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
use rcgen::KeyUsagePurpose::{CrlSign, DigitalSignature, KeyCertSign};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use std::error::Error;
use std::fs::{DirBuilder, File};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::Path;
use std::sync::Arc;
use tokio_rustls::rustls::sign::CertifiedKey;

/// The CA certificate, which clients need.
pub const CERTIFICATE: &str = "ca.pem";

/// The CA key, which only nodes may have.
const KEY: &str = "ca.key";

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

/// Signs a new certificate for a node with these names and addresses.
pub fn issue(
    files: &mut Files,
    dir: &Path,
    hosts: &[String],
) -> Result<Arc<CertifiedKey>, TlsError> {
    let authority = files.key(&dir.join(KEY))?;
    let issue = || -> Result<_, Box<dyn Error>> {
        let issuer = Issuer::new(ca_params(), KeyPair::try_from(&authority)?);
        let mut node = CertificateParams::new(hosts)?;
        node.distinguished_name
            .push(DnType::CommonName, "Raftwerk node");
        // A host without a battery clock boots in 1970.
        node.not_before = rcgen::date_time_ymd(1970, 1, 1);
        node.key_usages = vec![DigitalSignature];
        node.extended_key_usages = vec![ServerAuth, ClientAuth];
        node.use_authority_key_identifier_extension = true;
        let key = new_key()?;
        let chain = vec![node.signed_by(&key, &issuer)?.into()];
        Ok(CertifiedKey::from_der(chain, key.into(), &provider())?)
    };
    let failed = |err: Box<dyn Error>| TlsError::Generate {
        ca_dir: dir.to_path_buf(),
        reason: err.to_string(),
    };
    issue().map(Arc::new).map_err(failed)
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
    let temp = dir.join(format!("{name}.new"));
    let mut options = File::options();
    options.write(true).create(true).truncate(true).mode(0o600);
    let mut file = options.open(&temp)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()?;
    std::fs::rename(&temp, dir.join(name))?;
    File::open(dir)?.sync_all()
}
