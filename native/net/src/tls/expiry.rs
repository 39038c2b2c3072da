//! Warns about expiring certificates. Open connections keep working, so expiry would otherwise go
//! unnoticed until the next handshake.

use std::path::PathBuf;
use std::time::{Duration, UNIX_EPOCH};
use tokio_rustls::rustls::pki_types::{CertificateDer, UnixTime};
use yasna::tags::TAG_UTCTIME;
use yasna::{ASN1Result, BERReader, Tag};

const HOUR: i64 = 3_600;
const DAY: i64 = 24 * HOUR;

/// The earliest warning, in seconds before expiry.
const MAX_NOTICE: i64 = 30 * DAY;

/// A certificate's validity period, in Unix seconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Validity {
    pub start: i64,
    pub end: i64,
}

impl Validity {
    /// Parses the validity period (RFC 5280, section 4.1). Returns `None` for a malformed
    /// certificate.
    pub fn of(certificate: &CertificateDer) -> Option<Validity> {
        let parts = |der| {
            yasna::parse_der(der, |der| {
                der.collect_sequence_of(|element| element.read_der())
            })
        };
        // A certificate is a sequence whose first element is the sequence of signed fields.
        let outer = parts(certificate).ok()?;
        let fields = parts(outer.first()?).ok()?;
        let first = yasna::parse_der(fields.first()?, |der| der.read_tagged_der()).ok()?;
        // The dates follow the optional version, the serial number, the algorithm and the issuer.
        let has_version = first.tag() == Tag::context(0);
        let dates = fields.get(if has_version { 4 } else { 3 })?;
        let validity = yasna::parse_der(dates, |der| {
            der.read_sequence(|dates| {
                let start = time(dates.next())?;
                let end = time(dates.next())?;
                Ok(Validity { start, end })
            })
        });
        validity.ok()
    }

    /// Compares the start with the clock, if the period has not begun.
    pub fn not_yet_valid(self, now: i64) -> Option<String> {
        let date = |seconds: i64| {
            httpdate::fmt_http_date(UNIX_EPOCH + Duration::from_secs(seconds.unsigned_abs()))
        };
        (now < self.start).then(|| {
            format!(
                "it is not valid until {}, and this host's clock shows {}",
                date(self.start),
                date(now)
            )
        })
    }
}

fn time(der: BERReader) -> ASN1Result<i64> {
    Ok(if der.lookahead_tag()? == TAG_UTCTIME {
        der.read_utctime()?.datetime().unix_timestamp()
    } else {
        der.read_generalized_time()?.datetime().unix_timestamp()
    })
}

/// The current time in Unix seconds.
pub fn now() -> i64 {
    UnixTime::now().as_secs().cast_signed()
}

/// The validity period of a certificate file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Expiry {
    pub file: PathBuf,
    pub validity: Validity,
}

impl Expiry {
    /// Returns a warning once the certificate is in the last fifth of its lifetime, and also within
    /// [`MAX_NOTICE`] of its end. Automatic renewal usually happens with a third of the lifetime
    /// left, so it causes no warning.
    pub fn warning(&self, now: i64) -> Option<String> {
        let Validity { start, end } = self.validity;
        let when = match end - now {
            remaining if remaining > MAX_NOTICE.min((end - start) / 5) => return None,
            ..0 => "has expired".to_string(),
            0..HOUR => "expires within an hour".to_string(),
            HOUR..DAY => "expires within a day".to_string(),
            remaining => format!("expires within {} days", remaining / DAY + 1),
        };
        Some(format!(
            "the certificate in {} {when}: replace the file; no restart is needed",
            self.file.display()
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rcgen::{CertificateParams, KeyPair, date_time_ymd};

    #[test]
    fn utc_and_generalized_times_are_parsed() {
        let mut params = CertificateParams::default();
        params.not_before = date_time_ymd(2000, 1, 1);
        params.not_after = date_time_ymd(2100, 1, 1);
        let certificate = params.self_signed(&KeyPair::generate().unwrap()).unwrap();
        let start = 946_684_800;
        let end = 4_102_444_800;
        assert_eq!(
            Validity::of(certificate.der()),
            Some(Validity { start, end })
        );
        // An empty DER sequence is not a certificate.
        assert_eq!(Validity::of(&vec![0x30, 0].into()), None);
    }

    #[test]
    fn warning_starts_in_last_fifth_and_within_30_days() {
        for (lifetime, remaining, expected) in [
            (365 * DAY, 31 * DAY, None),
            (365 * DAY, 30 * DAY - 1, Some("within 30 days")),
            (DAY, 8 * HOUR, None),
            (DAY, 4 * HOUR, Some("within a day")),
            (DAY, 0, Some("within an hour")),
            (DAY, -1, Some("has expired")),
        ] {
            let start = 0;
            let end = lifetime;
            let file = "a.pem".into();
            let validity = Validity { start, end };
            match (
                Expiry { file, validity }.warning(lifetime - remaining),
                expected,
            ) {
                (Some(warning), Some(expected)) => assert!(warning.contains(expected), "{warning}"),
                (warning, expected) => assert_eq!(warning.as_deref(), expected),
            }
        }
    }
}
