//! A test CA that writes its certificates and keys to a directory.

use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, CertifiedIssuer, DnType,
    IsCa, KeyIdMethod, KeyPair, RevokedCertParams, SerialNumber, date_time_ymd,
};
use std::path::{Path, PathBuf};

pub struct Authority {
    dir: PathBuf,
    issuer: CertifiedIssuer<'static, KeyPair>,
}

impl Authority {
    /// Creates a root CA and writes `NAME.pem` and `NAME.key`.
    pub fn new(dir: &Path, name: &str) -> Authority {
        Authority::issued_by(None, dir, name)
    }

    /// An intermediate CA, or a root if there is no parent.
    pub fn issued_by(parent: Option<&Authority>, dir: &Path, name: &str) -> Authority {
        let mut params = params(name);
        let key = KeyPair::generate().unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let issuer = match parent {
            Some(parent) => CertifiedIssuer::signed_by(params, key, &parent.issuer).unwrap(),
            None => CertifiedIssuer::self_signed(params, key).unwrap(),
        };
        let authority = Authority {
            dir: dir.into(),
            issuer,
        };
        authority.write(name, "pem", authority.issuer.pem());
        authority.write(name, "key", authority.issuer.key().serialize_pem());
        authority
    }

    /// Issues a certificate and writes `NAME.pem` and `NAME.key`.
    pub fn sign(&self, name: &str) {
        self.sign_until_year(name, 4000);
    }

    pub fn sign_until_year(&self, name: &str, year: i32) {
        self.sign_with(name, |params| params.not_after = date_time_ymd(year, 1, 1));
    }

    pub fn sign_with(&self, name: &str, change: impl FnOnce(&mut CertificateParams)) {
        let mut params = params(name);
        let key = KeyPair::generate().unwrap();
        change(&mut params);
        self.write(
            name,
            "pem",
            params.signed_by(&key, &self.issuer).unwrap().pem(),
        );
        self.write(name, "key", key.serialize_pem());
    }

    /// Writes `revoked.pem`, a CRL that revokes only this certificate.
    pub fn revoke(&self, name: &str) {
        let list = CertificateRevocationListParams {
            this_update: date_time_ymd(2000, 1, 1),
            next_update: date_time_ymd(4000, 1, 1),
            crl_number: 1.into(),
            issuing_distribution_point: None,
            revoked_certs: vec![RevokedCertParams {
                serial_number: SerialNumber::from_slice(name.as_bytes()),
                revocation_time: date_time_ymd(2000, 1, 1),
                reason_code: None,
                invalidity_date: None,
            }],
            key_identifier_method: KeyIdMethod::Sha256,
        };
        self.write(
            "revoked",
            "pem",
            list.signed_by(&self.issuer).unwrap().pem().unwrap(),
        );
    }

    fn write(&self, name: &str, kind: &str, text: String) {
        std::fs::write(self.dir.join(format!("{name}.{kind}")), text).unwrap();
    }
}

fn params(name: &str) -> CertificateParams {
    let mut params = CertificateParams::new(["127.0.0.1".to_string()]).unwrap();
    params.distinguished_name.push(DnType::CommonName, name);
    params.serial_number = Some(SerialNumber::from_slice(name.as_bytes()));
    if name == "client" {
        params.extended_key_usages = vec![rcgen::ExtendedKeyUsagePurpose::ClientAuth];
    }
    params
}
