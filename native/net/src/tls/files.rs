//! Reads certificates, keys and revocation lists, and notices when their files change.

use super::expiry::{Expiry, Validity};
use super::provider;
use sha2::{Digest, Sha256};
use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio_rustls::rustls::client::verify_server_cert_signed_by_trust_anchor as verify;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{
    CertificateDer, CertificateRevocationListDer, PrivateKeyDer, UnixTime,
};
use tokio_rustls::rustls::server::ParsedCertificate;
use tokio_rustls::rustls::sign::CertifiedKey;
use tokio_rustls::rustls::{CertificateError, Error, RootCertStore};

/// Longest file, in bytes.
const FILE_BYTES: u64 = 4 << 20;

/// The files that were read.
#[derive(Debug, Default)]
pub struct Files {
    /// Each with the hash of its content. Times of change would not do: tools that copy files keep
    /// them.
    hashes: Vec<(PathBuf, [u8; 32])>,
    /// How long those with certificates last.
    pub expiries: Vec<Expiry>,
}

impl Files {
    pub fn are_unchanged(&self) -> bool {
        let mut again = Files::default();
        self.hashes.iter().all(|(path, _)| again.read(path).is_ok()) && again.hashes == self.hashes
    }

    /// A chain of certificates with its key.
    pub fn identity(&mut self, cert: &Path, key: &Path) -> Result<Arc<CertifiedKey>, String> {
        let chain = self.certificates(cert)?;
        check_dates(&chain[0]).map_err(|why| at(cert, why))?;
        let validities = chain.iter().filter_map(Validity::of);
        self.note(cert, validities.min_by_key(|validity| validity.end));
        match CertifiedKey::from_der(chain, self.key(key)?, &provider()) {
            Ok(identity) => Ok(Arc::new(identity)),
            Err(Error::InconsistentKeys(_)) => Err(at(
                key,
                format!("the key does not match {}", cert.display()),
            )),
            Err(why) => Err(at(
                key,
                format!("it must be RSA, P-256, P-384 or Ed25519 ({why})"),
            )),
        }
    }

    pub fn key(&mut self, path: &Path) -> Result<PrivateKeyDer<'static>, String> {
        let keys = pem(&self.read(path)?);
        let key = keys.and_then(|keys| keys.into_iter().next());
        key.ok_or_else(|| at(path, "expected an unencrypted private key in PEM format"))
    }

    pub fn authorities(&mut self, path: &Path) -> Result<Arc<RootCertStore>, String> {
        let mut roots = RootCertStore::empty();
        let certificates = self.certificates(path)?;
        // While an authority is replaced, the file holds the old one beside the new one.
        let validities = certificates.iter().filter_map(Validity::of);
        self.note(path, validities.max_by_key(|validity| validity.end));
        for certificate in certificates {
            roots.add(certificate).map_err(|why| at(path, why))?;
        }
        Ok(Arc::new(roots))
    }

    pub fn revocations(
        &mut self,
        path: &Path,
    ) -> Result<Vec<CertificateRevocationListDer<'static>>, String> {
        let bytes = self.read(path)?;
        let lists: Vec<CertificateRevocationListDer> =
            pem(&bytes).unwrap_or_else(|| vec![bytes.into()]);
        for list in &lists {
            webpki::OwnedCertRevocationList::from_der(list)
                .map_err(|why| at(path, format!("expected version 2 revocation lists ({why})")))?;
        }
        Ok(lists)
    }

    pub fn certificates(&mut self, path: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
        pem(&self.read(path)?).ok_or_else(|| at(path, "expected certificates in PEM format"))
    }

    fn note(&mut self, file: &Path, validity: Option<Validity>) {
        let file = file.to_path_buf();
        let expiry = validity.map(|validity| Expiry { file, validity });
        let new = expiry.filter(|expiry| !self.expiries.contains(expiry));
        self.expiries.extend(new);
    }

    fn read(&mut self, path: &Path) -> Result<Vec<u8>, String> {
        // A pipe would block, and could not be read a second time.
        let found = path.metadata().map_err(|why| at(path, why))?;
        if !found.is_file() || found.len() > FILE_BYTES {
            return Err(at(
                path,
                format!("it must be a file of at most {FILE_BYTES} bytes"),
            ));
        }
        let bytes = std::fs::read(path).map_err(|why| at(path, why))?;
        self.hashes
            .push((path.to_path_buf(), Sha256::digest(&bytes).into()));
        Ok(bytes)
    }
}

/// An error about a file.
pub fn at(path: &Path, why: impl Display) -> String {
    format!("{} cannot be used: {why}", path.display())
}

/// All sections of one kind; `None`: there is none, or one is damaged.
fn pem<T: PemObject>(bytes: &[u8]) -> Option<Vec<T>> {
    // The parser would silently skip a section behind a byte order mark or an indentation.
    let text = String::from_utf8_lossy(bytes).replace('\u{feff}', "");
    let text = text.lines().map(str::trim).collect::<Vec<_>>().join("\n");
    let all: Result<Vec<T>, _> = T::pem_slice_iter(text.as_bytes()).collect();
    all.ok().filter(|all| !all.is_empty())
}

/// rustls checks the dates before it looks for the authority, so none is needed here.
fn check_dates(certificate: &CertificateDer) -> Result<(), String> {
    use CertificateError::{ExpiredContext, NotValidYetContext};
    let parsed = ParsedCertificate::try_from(certificate);
    let parsed =
        parsed.map_err(|why| format!("expected an X.509 version 3 certificate ({why})"))?;
    match verify(&parsed, &RootCertStore::empty(), &[], UnixTime::now(), &[]) {
        Err(Error::InvalidCertificate(ExpiredContext { .. })) => Err("it has expired".into()),
        Err(Error::InvalidCertificate(NotValidYetContext { .. })) => {
            Err("it is not valid yet".into())
        }
        _ => Ok(()),
    }
}
