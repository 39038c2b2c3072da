//! Reads certificates, keys and revocation lists, and notices when their files change.

use super::expiry::{self, Expiry, Validity};
use super::reasons::OwnFiles;
use super::{TlsError, describe, provider};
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

/// The maximum file size.
const FILE_BYTES: u64 = 4 << 20;

/// Reads TLS files, and remembers them for change detection.
#[derive(Debug, Default)]
pub struct Files {
    /// Each file's content hash. Modification times are unreliable, because copying tools preserve
    /// them.
    hashes: Vec<(PathBuf, [u8; 32])>,
    /// The validity period of each certificate file.
    pub expiries: Vec<Expiry>,
}

impl Files {
    /// Reads all files again, and returns whether each still has the same content.
    pub fn are_unchanged(&self) -> bool {
        let mut current = Files::default();
        self.hashes
            .iter()
            .all(|(path, _)| current.read(path).is_ok())
            && current.hashes == self.hashes
    }

    /// Reads a certificate chain and its key.
    pub fn identity(&mut self, cert: &Path, key: &Path) -> Result<Arc<CertifiedKey>, TlsError> {
        let chain = self.certificates(cert)?;
        let own = OwnFiles { cert, key };
        let parsed = ParsedCertificate::try_from(&chain[0]);
        let parsed = parsed.map_err(|err| file_error(cert, own.reason(&err, &chain)))?;
        check_end(cert, &parsed)?;
        check_start(cert, &chain[0])?;
        let validities = chain.iter().filter_map(Validity::of);
        self.record_expiry(cert, validities.min_by_key(|validity| validity.end));
        let private = self.key(key)?;
        match CertifiedKey::from_der(chain, private.clone_key(), &provider()) {
            Ok(identity) => Ok(Arc::new(identity)),
            Err(Error::InconsistentKeys(_)) => Err(file_error(
                key,
                format!("the key does not match {}", cert.display()),
            )),
            Err(_) => Err(own.unsupported_key(private.secret_der())),
        }
    }

    pub fn key(&mut self, path: &Path) -> Result<PrivateKeyDer<'static>, TlsError> {
        let keys = pem(&self.read(path)?);
        let key = keys.and_then(|keys| keys.into_iter().next());
        key.ok_or_else(|| file_error(path, "expected an unencrypted private key in PEM format"))
    }

    /// Reads a bundle of CA certificates.
    pub fn authorities(&mut self, path: &Path) -> Result<Arc<RootCertStore>, TlsError> {
        let mut roots = RootCertStore::empty();
        let certificates = self.certificates(path)?;
        // During CA rotation the file holds both the old and the new CA, so the later expiry
        // counts.
        let validities = certificates.iter().filter_map(Validity::of);
        self.record_expiry(path, validities.max_by_key(|validity| validity.end));
        for certificate in certificates {
            roots.add(certificate).map_err(|err| match err {
                Error::InvalidCertificate(cause) => {
                    file_error(path, format!("a certificate in it {}", describe(&cause)))
                }
                other => file_error(path, other),
            })?;
        }
        Ok(Arc::new(roots))
    }

    /// Reads certificate revocation lists: several in PEM format, or a single one in DER format.
    pub fn revocations(
        &mut self,
        path: &Path,
    ) -> Result<Vec<CertificateRevocationListDer<'static>>, TlsError> {
        let bytes = self.read(path)?;
        let lists: Vec<CertificateRevocationListDer> =
            pem(&bytes).unwrap_or_else(|| vec![bytes.into()]);
        for list in &lists {
            webpki::OwnedCertRevocationList::from_der(list).map_err(|err| {
                file_error(path, format!("expected version 2 revocation lists ({err})"))
            })?;
        }
        Ok(lists)
    }

    pub fn certificates(&mut self, path: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
        pem(&self.read(path)?)
            .ok_or_else(|| file_error(path, "expected certificates in PEM format"))
    }

    /// Remembers when a file expires. A file that is read several times is recorded only once.
    fn record_expiry(&mut self, file: &Path, validity: Option<Validity>) {
        let file = file.to_path_buf();
        let expiry = validity.map(|validity| Expiry { file, validity });
        let new = expiry.filter(|expiry| !self.expiries.contains(expiry));
        self.expiries.extend(new);
    }

    pub fn read(&mut self, path: &Path) -> Result<Vec<u8>, TlsError> {
        // A pipe would block, and could not be read a second time.
        let metadata = path.metadata().map_err(|err| file_error(path, err))?;
        if !metadata.is_file() || metadata.len() > FILE_BYTES {
            return Err(file_error(
                path,
                format!("it must be a file of at most {FILE_BYTES} bytes"),
            ));
        }
        let bytes = std::fs::read(path).map_err(|err| file_error(path, err))?;
        self.hashes
            .push((path.to_path_buf(), Sha256::digest(&bytes).into()));
        Ok(bytes)
    }
}

/// Builds the error for an unusable file.
pub fn file_error(path: &Path, reason: impl Display) -> TlsError {
    TlsError::File {
        path: path.to_path_buf(),
        reason: reason.to_string(),
    }
}

/// Parses all PEM sections of one kind. Returns `None` if there are none, or one is malformed.
fn pem<T: PemObject>(bytes: &[u8]) -> Option<Vec<T>> {
    // The parser would silently skip a section after a byte order mark or indentation.
    let text = String::from_utf8_lossy(bytes).replace('\u{feff}', "");
    let text = text.lines().map(str::trim).collect::<Vec<_>>().join("\n");
    let all: Result<Vec<T>, _> = T::pem_slice_iter(text.as_bytes()).collect();
    all.ok().filter(|all| !all.is_empty())
}

/// Fails if a certificate has expired. rustls checks that before it looks for the issuer, so an
/// empty root store is enough.
fn check_end(path: &Path, parsed: &ParsedCertificate) -> Result<(), TlsError> {
    use CertificateError::ExpiredContext;
    let no_roots = RootCertStore::empty();
    let no_intermediates = &[];
    let no_algorithms = &[];
    let now = UnixTime::now();
    match verify(parsed, &no_roots, no_intermediates, now, no_algorithms) {
        Err(Error::InvalidCertificate(ExpiredContext { .. })) => {
            Err(file_error(path, "it has expired"))
        }
        _ => Ok(()),
    }
}

/// Fails if the certificate's validity period has not begun.
pub fn check_start(path: &Path, certificate: &CertificateDer) -> Result<(), TlsError> {
    let reason = Validity::of(certificate).and_then(|dates| dates.not_yet_valid(expiry::now()));
    reason.map_or(Ok(()), |reason| Err(file_error(path, reason)))
}
