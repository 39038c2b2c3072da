//! Extracts a certificate's common name, which identifies a client's user.

use tokio_rustls::rustls::pki_types::CertificateDer;
use yasna::BERReader;

/// The attribute `commonName` (RFC 5280, appendix A.1).
const COMMON_NAME: [u64; 4] = [2, 5, 4, 3];

/// The subject's common name. If there are several, the last one is used, as in etcd.
#[must_use]
pub fn common_name(certificate: &CertificateDer) -> Option<String> {
    let certificate = webpki::EndEntityCert::try_from(certificate).ok()?;
    // webpki has removed the sequence around the subject.
    let subject = yasna::construct_der(|der| {
        der.write_sequence(|parts| parts.next().write_der(certificate.subject()));
    });
    // The subject is a sequence of sets of attributes, each a pair of an object ID and a value.
    let attribute = |der: BERReader| {
        der.read_sequence(|pair| Ok((pair.next().read_oid()?, pair.next().read_tagged_der()?)))
    };
    let parts = yasna::parse_der(&subject, |der| {
        der.collect_sequence_of(|part| part.collect_set_of(attribute))
    });
    let mut attributes = parts.ok()?.into_iter().flatten();
    let (_, name) = attributes.rfind(|(kind, _)| *kind.components() == COMMON_NAME)?;
    name.as_str()
        .filter(|name| !name.is_empty())
        .map(str::to_string)
}

#[cfg(test)]
mod tests {
    use super::*;
    use rcgen::{CertificateParams, DistinguishedName, DnType, KeyPair};

    #[test]
    fn only_common_name_is_extracted() {
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::default();
        params.distinguished_name = DistinguishedName::new();
        params
            .distinguished_name
            .push(DnType::OrganizationName, "CN=root");
        assert_eq!(common_name(params.self_signed(&key).unwrap().der()), None);
        params.distinguished_name.push(DnType::CommonName, "Zoë");
        let name = common_name(params.self_signed(&key).unwrap().der());
        assert_eq!(name.as_deref(), Some("Zoë"));
    }
}
