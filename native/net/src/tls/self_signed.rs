//! Wrappers around the standard certificate verifiers.
//!
//! [`SelfSignedVerifier`] accepts a certificate that is itself in the trusted CA bundle, as etcd does.
//!
//! `openssl req -x509` marks its certificates as CAs, which webpki rejects as end entities. The owner of
//! such a key could sign any certificate, so this exception grants no additional access.

use super::reasons::webpki_error;
use std::sync::Arc;
use tokio_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use tokio_rustls::rustls::client::verify_server_name;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::ParsedCertificate;
use tokio_rustls::rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use tokio_rustls::rustls::{DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};

/// Wraps a standard verifier, and also accepts the certificates in `trusted`.
#[derive(Debug)]
pub struct SelfSignedVerifier<V: ?Sized> {
    pub inner: Arc<V>,
    pub trusted: Vec<CertificateDer<'static>>,
}

/// Whether `error` only says that a CA certificate was presented as the leaf, and that certificate
/// is itself trusted. webpki has checked the dates before it reports this error.
pub fn is_trusted_ca(
    error: &Error,
    certificate: &CertificateDer,
    trusted: &[CertificateDer],
) -> bool {
    let Error::InvalidCertificate(cause) = error else {
        return false;
    };
    webpki_error(cause) == Some(&webpki::Error::CaUsedAsEndEntity) && trusted.contains(certificate)
}

/// Both verifier traits declare these methods.
macro_rules! delegate_signatures {
    () => {
        fn verify_tls12_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            self.inner
                .verify_tls12_signature(message, certificate, signature)
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            self.inner
                .verify_tls13_signature(message, certificate, signature)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            self.inner.supported_verify_schemes()
        }
    };
}

impl<V: ServerCertVerifier> ServerCertVerifier for SelfSignedVerifier<V> {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer,
        chain: &[CertificateDer],
        name: &ServerName,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        match self
            .inner
            .verify_server_cert(certificate, chain, name, ocsp, now)
        {
            Err(err) if is_trusted_ca(&err, certificate, &self.trusted) => {
                verify_server_name(&ParsedCertificate::try_from(certificate)?, name)?;
                Ok(ServerCertVerified::assertion())
            }
            result => result,
        }
    }

    delegate_signatures!();
}

/// Accepts a server only if its certificate is also valid for client authentication, as a node's is.
#[derive(Debug)]
pub struct PeerVerifier {
    pub inner: Arc<dyn ServerCertVerifier>,
    pub as_client: Arc<dyn ClientCertVerifier>,
}

impl ServerCertVerifier for PeerVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer,
        chain: &[CertificateDer],
        name: &ServerName,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let verified = self
            .inner
            .verify_server_cert(certificate, chain, name, ocsp, now)?;
        self.as_client.verify_client_cert(certificate, chain, now)?;
        Ok(verified)
    }

    delegate_signatures!();
}

impl ClientCertVerifier for SelfSignedVerifier<dyn ClientCertVerifier> {
    fn verify_client_cert(
        &self,
        certificate: &CertificateDer,
        chain: &[CertificateDer],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        match self.inner.verify_client_cert(certificate, chain, now) {
            Err(err) if is_trusted_ca(&err, certificate, &self.trusted) => {
                Ok(ClientCertVerified::assertion())
            }
            result => result,
        }
    }

    fn client_auth_mandatory(&self) -> bool {
        self.inner.client_auth_mandatory()
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.inner.root_hint_subjects()
    }

    delegate_signatures!();
}

/// Accepts a client only if both verifiers do.
#[derive(Debug)]
pub struct BothVerifiers {
    pub inner: Arc<dyn ClientCertVerifier>,
    pub second: Arc<dyn ClientCertVerifier>,
}

impl ClientCertVerifier for BothVerifiers {
    fn verify_client_cert(
        &self,
        certificate: &CertificateDer,
        chain: &[CertificateDer],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.inner.verify_client_cert(certificate, chain, now)?;
        self.second.verify_client_cert(certificate, chain, now)
    }

    fn client_auth_mandatory(&self) -> bool {
        self.inner.client_auth_mandatory()
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.inner.root_hint_subjects()
    }

    delegate_signatures!();
}
