//! The cluster's own certificate authority, for nodes that are given no certificate.
//!
//! It is a folder with two files. The first node makes it, and the operator copies it to the others:
//! whoever has its key is a node. Each node signs a certificate for itself at every start and keeps
//! it in memory, so it always has the names of the current flags. Nothing here expires, since whoever
//! gets at a node's key also gets at the authority's.

use super::files::{Files, at};
use super::provider;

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

/// The file that clients need.
pub const CERTIFICATE: &str = "ca.pem";

/// The file that only nodes may have.
const KEY: &str = "ca.key";

/// Makes the authority, unless it exists.
pub fn create(folder: &Path) -> Result<(), String> {
    let create = || -> Result<(), Box<dyn Error>> {
        if !folder.exists() {
            make_folder(folder)?;
        }
        // Nodes on one machine may share the folder, and start at the same moment.
        let lock = File::open(folder)?;
        lock.lock()?;
        if folder.join(CERTIFICATE).exists() {
            return Ok(());
        }
        if !folder.join(KEY).exists() {
            write(folder, KEY, &new_key()?.serialize_pem())?;
        }
        let key = KeyPair::try_from(&Files::default().key(&folder.join(KEY))?)?;
        Ok(write(
            folder,
            CERTIFICATE,
            &params().self_signed(&key)?.pem(),
        )?)
    };
    create().map_err(|why| at(folder, why))
}

/// Signs a new certificate for a node with these names and addresses.
pub fn issue(
    files: &mut Files,
    folder: &Path,
    hosts: &[String],
) -> Result<Arc<CertifiedKey>, String> {
    let authority = files.key(&folder.join(KEY))?;
    let issue = || -> Result<_, Box<dyn Error>> {
        let issuer = Issuer::new(params(), KeyPair::try_from(&authority)?);
        let mut node = CertificateParams::new(hosts)?;
        node.distinguished_name
            .push(DnType::CommonName, "Raftwerk node");
        node.key_usages = vec![DigitalSignature];
        node.extended_key_usages = vec![ServerAuth, ClientAuth];
        node.use_authority_key_identifier_extension = true;
        let key = new_key()?;
        let chain = vec![node.signed_by(&key, &issuer)?.into()];
        Ok(CertifiedKey::from_der(chain, key.into(), &provider())?)
    };
    let failed = |why| {
        format!(
            "cannot generate a certificate with {}: {why}",
            folder.display()
        )
    };
    issue().map(Arc::new).map_err(failed)
}

/// P-256, since it is the one curve that every client offers; Envoy does not offer P-384.
fn new_key() -> Result<KeyPair, rcgen::Error> {
    KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)
}

/// What the authority says about itself. Existing folders depend on this name.
fn params() -> CertificateParams {
    let mut params = CertificateParams::default();
    params
        .distinguished_name
        .push(DnType::CommonName, "Raftwerk authority");
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyCertSign, CrlSign];
    params
}

/// Makes a private folder. After a power failure it is there only if those that hold it were synced.
fn make_folder(folder: &Path) -> io::Result<()> {
    let folder = std::path::absolute(folder)?;
    let missing = folder.ancestors().take_while(|at| !at.exists()).count();
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(&folder)?;
    let mut parents = folder.ancestors().skip(1).take(missing);
    parents.try_for_each(|parent| File::open(parent)?.sync_all())
}

/// Writes a private file, as a whole or not at all.
fn write(folder: &Path, name: &str, text: &str) -> io::Result<()> {
    let draft = folder.join(format!("{name}.new"));
    let mut options = File::options();
    options.write(true).create(true).truncate(true).mode(0o600);
    let mut file = options.open(&draft)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()?;
    std::fs::rename(&draft, folder.join(name))?;
    File::open(folder)?.sync_all()
}
