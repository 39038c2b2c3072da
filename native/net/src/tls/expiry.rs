//! When certificates expire. Only a handshake needs them, so nothing else would show it in time.

use std::path::PathBuf;
use tokio_rustls::rustls::pki_types::{CertificateDer, UnixTime};
use yasna::tags::TAG_UTCTIME;
use yasna::{ASN1Result, BERReader, Tag};

const HOUR: i64 = 3_600;
const DAY: i64 = 24 * HOUR;

/// The earliest warning, in seconds before the end.
const NOTICE: i64 = 30 * DAY;

/// The time in which a certificate is valid, in seconds since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Validity {
    pub start: i64,
    pub end: i64,
}

impl Validity {
    /// `None`: it is not a certificate (RFC 5280, section 4.1).
    pub fn of(certificate: &CertificateDer) -> Option<Validity> {
        let parts =
            |der| yasna::parse_der(der, |der| der.collect_sequence_of(|one| one.read_der()));
        let outer = parts(certificate).ok()?;
        let fields = parts(outer.first()?).ok()?;
        let first = yasna::parse_der(fields.first()?, |der| der.read_tagged_der()).ok()?;
        // The dates follow the optional version, the serial number, the algorithm and the issuer.
        let dates = fields.get(3 + usize::from(first.tag() == Tag::context(0)))?;
        let validity = yasna::parse_der(dates, |der| {
            der.read_sequence(|dates| {
                let (start, end) = (time(dates.next())?, time(dates.next())?);
                Ok(Validity { start, end })
            })
        });
        validity.ok()
    }
}

fn time(der: BERReader) -> ASN1Result<i64> {
    Ok(if der.lookahead_tag()? == TAG_UTCTIME {
        der.read_utctime()?.datetime().unix_timestamp()
    } else {
        der.read_generalized_time()?.datetime().unix_timestamp()
    })
}

/// The present, in seconds since 1970.
pub fn now() -> i64 {
    UnixTime::now().as_secs().cast_signed()
}

/// How long a file of certificates lasts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Expiry {
    pub file: PathBuf,
    pub validity: Validity,
}

impl Expiry {
    /// Says that it is time to renew the file. That is in the last fifth of its life: tools renew
    /// when a third is left, also certificates that last only a day.
    pub fn warning(&self, now: i64) -> Option<String> {
        let Validity { start, end } = self.validity;
        let when = match end - now {
            left if left > NOTICE.min((end - start) / 5) => return None,
            ..0 => "has expired".to_string(),
            0..HOUR => "expires within an hour".to_string(),
            HOUR..DAY => "expires within a day".to_string(),
            left => format!("expires within {} days", left / DAY + 1),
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
    fn both_forms_of_dates_are_read() {
        let mut params = CertificateParams::default();
        params.not_before = date_time_ymd(2000, 1, 1);
        params.not_after = date_time_ymd(2100, 1, 1);
        let certificate = params.self_signed(&KeyPair::generate().unwrap()).unwrap();
        let (start, end) = (946_684_800, 4_102_444_800);
        assert_eq!(
            Validity::of(certificate.der()),
            Some(Validity { start, end })
        );
        assert_eq!(Validity::of(&vec![0x30, 0].into()), None);
    }

    #[test]
    fn the_warning_begins_in_the_last_fifth_and_at_most_30_days_ahead() {
        for (life, left, words) in [
            (365 * DAY, 31 * DAY, None),
            (365 * DAY, 30 * DAY - 1, Some("within 30 days")),
            (DAY, 8 * HOUR, None),
            (DAY, 4 * HOUR, Some("within a day")),
            (DAY, 0, Some("within an hour")),
            (DAY, -1, Some("has expired")),
        ] {
            let (start, end) = (0, life);
            let (file, validity) = ("a.pem".into(), Validity { start, end });
            match (Expiry { file, validity }.warning(life - left), words) {
                (Some(warning), Some(words)) => assert!(warning.contains(words), "{warning}"),
                (warning, words) => assert_eq!(warning.as_deref(), words),
            }
        }
    }
}
