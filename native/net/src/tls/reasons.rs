//! Says in plain words why a certificate is rejected, and how to reissue one of our own.
//!
//! etcd accepts several kinds of certificate that rustls does not, so people who migrate meet these
//! errors with files that have always worked.

use super::TlsError;
use super::files::file_error;
use std::path::Path;
use tokio_rustls::rustls::pki_types::{CertificateDer, TrustAnchor, alg_id};
use tokio_rustls::rustls::{CertificateError, Error, ExtendedKeyPurpose, RootCertStore};

const KEY_TYPES: &str = "RSA with 2,048, 3,072 or 4,096 bits, P-256, P-384 or Ed25519";

/// The length of the encoded OID `id-ecPublicKey`.
const EC_KEY_OID_BYTES: usize = 9;

/// The most characters of a certificate's own text that a message repeats.
const MAX_QUOTED_CHARS: usize = 500;

/// Completes the sentence "The certificate ...". The text omits timestamps, so that repeats can be
/// deduplicated.
pub fn describe(error: &CertificateError) -> String {
    use CertificateError as Cause;
    let text = match error {
        Cause::Expired | Cause::ExpiredContext { .. } => "has expired",
        Cause::NotValidYet | Cause::NotValidYetContext { .. } => "is not valid yet",
        Cause::Revoked => "is revoked",
        Cause::UnknownRevocationStatus => "is signed by a CA that has no list in --client-crl",
        Cause::UnknownIssuer => "is signed by an unknown CA",
        // ring reports a short key as a wrong signature.
        Cause::BadSignature => {
            "is signed by an unknown CA, or relies on an RSA key with fewer than 2,048 bits"
        }
        Cause::BadEncoding => "is malformed",
        Cause::UnsupportedSignatureAlgorithmContext {
            signature_algorithm_id,
            ..
        } if signature_algorithm_id == alg_id::ECDSA_SHA512.as_ref() => {
            "is signed with ECDSA and SHA-512, but ECDSA is supported only with SHA-256 or SHA-384"
        }
        Cause::UnsupportedSignatureAlgorithmContext { .. } => {
            "is signed with an unsupported algorithm, such as SHA-1 or Ed448"
        }
        Cause::UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => {
            "or its CA has an unsupported type of key, such as P-521"
        }
        Cause::InvalidPurposeContext { required, .. } => match required {
            ExtendedKeyPurpose::ServerAuth => {
                "lacks the extended key usage for server authentication (serverAuth)"
            }
            _ => "lacks the extended key usage for client authentication (clientAuth)",
        },
        Cause::NotValidForNameContext {
            expected,
            presented,
        } => {
            let text = escaped(error.to_string().trim_start_matches("certificate "));
            return match has_short_wildcard_for(&expected.to_str(), presented) {
                true => format!(
                    "is {text}. A wildcard needs at least two labels after it, so reissue the \
                     certificate with each full name"
                ),
                false => format!("is {text}"),
            };
        }
        _ => match webpki_error(error) {
            Some(webpki::Error::CaUsedAsEndEntity) => {
                "is a CA certificate (CA:TRUE), but a node or client needs one with CA:FALSE"
            }
            Some(webpki::Error::EndEntityUsedAsCa) => {
                "is signed by an intermediate certificate that lacks CA:TRUE"
            }
            Some(webpki::Error::UnsupportedCertVersion) => {
                "is not X.509 version 3, which needs an extension such as basicConstraints=CA:FALSE"
            }
            Some(webpki::Error::UnsupportedCriticalExtension) => {
                "has an unsupported critical extension, such as a critical certificatePolicies"
            }
            Some(webpki::Error::NameConstraintViolation) => {
                "has a name that its CA's name constraints do not allow"
            }
            Some(webpki::Error::PathLenConstraintViolated) => {
                "has more intermediate CAs than one of them allows"
            }
            Some(other) => return format!("is not valid ({})", escaped(&other.to_string())),
            None => return format!("is not valid ({})", escaped(&error.to_string())),
        },
    };
    text.to_string()
}

/// Whether a wildcard such as `*.etcd` was meant to cover `name`. Go accepts it, but webpki does not.
fn has_short_wildcard_for(name: &str, presented: &[String]) -> bool {
    let [_, domain] = Vec::from_iter(name.split('.'))[..] else {
        return false;
    };
    let wildcard = format!("\"*.{domain}\"");
    presented.iter().any(|name| name.contains(&wildcard))
}

pub fn webpki_error(error: &CertificateError) -> Option<&webpki::Error> {
    match error {
        CertificateError::Other(other) => other.0.downcast_ref(),
        _ => None,
    }
}

/// Keeps text from a remote certificate on one line, and away from the terminal's controls.
fn escaped(text: &str) -> String {
    let mut result = String::new();
    for ch in text.chars().take(MAX_QUOTED_CHARS) {
        match ch {
            ' '..='~' => result.push(ch),
            _ => result.extend(ch.escape_default()),
        }
    }
    result
}

/// The files of a certificate that this process presents.
#[derive(Clone, Copy)]
pub struct OwnFiles<'a> {
    pub cert: &'a Path,
    pub key: &'a Path,
}

impl OwnFiles<'_> {
    /// The error for a private key that ring cannot load.
    pub fn unsupported_key(self, der: &[u8]) -> TlsError {
        // A key names its curve with the last part of these identifiers.
        let mut curves = [alg_id::ECDSA_P256, alg_id::ECDSA_P384].into_iter();
        if curves.any(|id| contains(der, &id.as_ref()[EC_KEY_OID_BYTES..])) {
            let reason = format!(
                "its curve is supported, but it probably lacks its optional public part, as keys \
                 from Java's keytool do. Add that with: openssl ec -in {} -out complete.key",
                quoted(self.key)
            );
            return file_error(self.key, reason);
        }
        let cert = quoted(self.cert);
        // Signing the certificate with the new key replaces its public key.
        let start = format!(
            "openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out reissued.key && \
             openssl x509 -in {cert} -key reissued.key | openssl x509 -key reissued.key"
        );
        let advice = reissue(&start, "");
        file_error(self.key, format!("it must be {KEY_TYPES}. {advice}"))
    }

    /// Why the certificate file is rejected, with a command if reissuing its first certificate helps.
    pub fn reason(self, error: &Error, chain: &[CertificateDer]) -> String {
        let Error::InvalidCertificate(cause) = error else {
            return error.to_string();
        };
        let reason = describe(cause);
        let of_intermediate =
            format!("an intermediate CA in it {reason}. Reissue that CA's certificate");
        let mut extension = "";
        match cause {
            CertificateError::UnsupportedSignatureAlgorithmContext {
                signature_algorithm_id,
                ..
            } if !contains(&chain[0], signature_algorithm_id) => return of_intermediate,
            CertificateError::UnsupportedSignatureAlgorithmContext { .. } => {}
            // Only a peer certificate is checked for its purposes.
            CertificateError::InvalidPurposeContext { .. } => {
                extension = " -addext extendedKeyUsage=serverAuth,clientAuth";
            }
            _ => match webpki_error(cause) {
                Some(webpki::Error::CaUsedAsEndEntity) => {}
                Some(
                    webpki::Error::UnsupportedCertVersion
                    | webpki::Error::UnsupportedCriticalExtension,
                ) => {
                    if webpki::EndEntityCert::try_from(&chain[0]).is_ok() {
                        return of_intermediate;
                    }
                }
                _ => return format!("it {reason}"),
            },
        }
        let start = format!(
            "openssl x509 -in {} -key {}",
            quoted(self.cert),
            quoted(self.key)
        );
        format!("it {reason}. {}", reissue(&start, extension))
    }

    /// The error for a peer certificate that the CA file `ca` rejects. It names the file to change.
    pub fn rejected_by(
        self,
        ca: &Path,
        roots: &RootCertStore,
        error: &Error,
        chain: &[CertificateDer],
    ) -> TlsError {
        let cert = self.cert.display();
        let is_issuer = |root: &&TrustAnchor| {
            let mut chain = chain.iter().filter_map(|cert| cert.try_into().ok());
            chain.any(|cert: webpki::EndEntityCert| cert.issuer() == &*root.subject)
        };
        let issuers = Vec::from_iter(roots.roots.iter().filter(is_issuer));
        if !issuers.is_empty() && issuers.into_iter().all(has_unsupported_key) {
            let reason = format!(
                "the CA that signed {cert} has a P-521 key, or an RSA key with fewer than 2,048 \
                 bits. Create a new CA, and reissue the certificates: see \
                 docs/reference/security.md#certificate-requirements"
            );
            return file_error(ca, reason);
        }
        match error {
            Error::InvalidCertificate(
                CertificateError::UnknownIssuer | CertificateError::BadSignature,
            ) => file_error(
                ca,
                format!(
                    "it rejects this node's own certificate. It must hold the CA that signed \
                     {cert}, not the certificates of nodes. Intermediate CAs belong in {cert}"
                ),
            ),
            _ => file_error(self.cert, self.reason(error, chain)),
        }
    }
}

/// Completes a command that `start` begins with `openssl x509`. openssl itself copies the subject,
/// the names and the usages, so no text from the certificate enters the command.
fn reissue(start: &str, extension: &str) -> String {
    format!(
        "Reissue it with OpenSSL 3, and your CA's files for CA_CERT and CA_KEY: {start} -x509toreq \
         -copy_extensions copy -ext subjectAltName,extendedKeyUsage | openssl req -in /dev/stdin \
         -CA CA_CERT -CAkey CA_KEY -sha256 -days 365 -copy_extensions copy \
         -addext basicConstraints=CA:FALSE{extension} -out reissued.pem"
    )
}

fn has_unsupported_key(root: &TrustAnchor) -> bool {
    let key = &root.subject_public_key_info;
    contains(key, alg_id::ECDSA_P521.as_ref())
        || (contains(key, alg_id::RSA_ENCRYPTION.as_ref()) && key.len() < 2_048 / 8)
}

/// Whether DER data has this algorithm identifier. It only chooses a message, so it need not parse.
fn contains(der: &[u8], identifier: &[u8]) -> bool {
    !identifier.is_empty() && der.windows(identifier.len()).any(|part| part == identifier)
}

fn quoted(path: &Path) -> String {
    format!("'{}'", path.to_string_lossy().replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_wildcard_is_explained_only_if_it_would_match() {
        for (name, wildcard, is_explained) in [
            ("etcd-0.etcd", "*.etcd", true),
            ("etcd-0.other", "*.etcd", false),
            ("a.b.etcd", "*.etcd", false),
        ] {
            let text = describe(&CertificateError::NotValidForNameContext {
                expected: name.try_into().unwrap(),
                presented: vec![format!("DnsName({wildcard:?})")],
            });
            assert_eq!(text.contains("two labels"), is_explained, "{text}");
        }
    }

    #[test]
    fn names_from_a_certificate_are_escaped_and_shortened() {
        let text = describe(&CertificateError::NotValidForNameContext {
            expected: "node".try_into().unwrap(),
            presented: vec!["a\n\u{1b}[2J".to_string(), "b".repeat(10_000)],
        });
        assert!(text.starts_with("is not valid for name \"node\""), "{text}");
        assert!(text.contains(r"a\n\u{1b}[2J") && text.len() < 600, "{text}");
    }
}
