//! Builds DNS records from services.

use super::service::{Directory, RecordError, ServiceRecord};
use hickory_proto::op::{Query, ResponseCode};
use hickory_proto::rr::rdata::{CNAME, MX, SOA, SRV, TXT};
use hickory_proto::rr::{Name, RData, Record, RecordType};
use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::net::IpAddr;

/// CoreDNS's defaults.
const TTL: u32 = 300;
const PRIORITY: u16 = 10;
const WEIGHT: u16 = 100;

/// A longer time to live counts as 0 (RFC 2181, section 8).
const MAX_TTL: u32 = u32::MAX / 2;

/// The negative caching TTL. It is short because services appear and disappear.
const NEGATIVE_TTL: u32 = 5;

/// The maximum CNAME chain length. A longer chain is probably a loop.
const MAX_CNAME_CHAIN: usize = 8;

/// The longest string in a TXT record.
const STRING_BYTES: usize = 255;

/// The records for one query. The caller sets their TTL.
pub struct Lookup {
    directory: Directory,
    pub answers: Vec<Record>,
    pub additionals: Vec<Record>,
    /// The SOA record of a negative response (RFC 2308, section 3).
    pub authority: Option<Record>,
    /// Whether the last name in the chain of aliases exists (RFC 6604).
    pub code: ResponseCode,
    /// A search limit was reached, so answers may be missing.
    pub is_truncated: bool,
    /// The shortest time to live of the services that were used.
    pub ttl: u32,
    /// The leases that the keys of those services are attached to.
    pub leases: BTreeSet<i64>,
}

impl Lookup {
    /// Resolves a query. `rotation` selects which service is listed first.
    pub fn run(
        directory: Directory,
        query: &Query,
        rotation: usize,
    ) -> Result<Lookup, ResponseCode> {
        let mut lookup = Lookup {
            directory,
            answers: Vec::new(),
            additionals: Vec::new(),
            authority: None,
            code: ResponseCode::NoError,
            is_truncated: false,
            ttl: MAX_TTL,
            leases: BTreeSet::new(),
        };
        lookup.follow(query.name.clone(), query.query_type, rotation)?;
        // Several services may yield the same record, so remove duplicates.
        for records in [&mut lookup.answers, &mut lookup.additionals] {
            let mut seen = HashSet::new();
            records.retain(|record| seen.insert((record.name.clone(), record.data.clone())));
        }
        Ok(lookup)
    }

    /// Collects the records of type `kind` for `name`, following CNAMEs within this server's
    /// domains.
    fn follow(
        &mut self,
        mut name: Name,
        kind: RecordType,
        rotation: usize,
    ) -> Result<(), ResponseCode> {
        for _ in 0..MAX_CNAME_CHAIN {
            if !self.directory.has_domain(&name) {
                // This server does not have the name's domain. Refuse if it is the queried name. If
                // it is the target of a CNAME, return the answers so far, and the resolver follows
                // the CNAME itself.
                return match self.answers.is_empty() {
                    true => Err(ResponseCode::Refused),
                    false => Ok(()),
                };
            }
            // A domain is a name with two labels, such as `shop.test`.
            let is_domain = name.iter().count() == 2;
            if kind == RecordType::SOA && is_domain {
                self.ttl = self.ttl.min(NEGATIVE_TTL);
                self.answers.push(soa(&name));
                return Ok(());
            }
            let mut services = self.directory.find(&name);
            self.is_truncated = self.directory.is_truncated;
            match services.len() {
                // A domain exists even without services of its own, so it gets no NXDOMAIN.
                0 if is_domain => {}
                0 => self.code = ResponseCode::NXDomain,
                count => services.rotate_left(rotation % count),
            }
            let before = self.answers.len();
            if kind == RecordType::SRV {
                self.add_srv(&name, &services);
            }
            for service in &services {
                let data = [address(service), text(service), mail(service)];
                let wanted = |data: &RData| kind == data.record_type() || kind == RecordType::ANY;
                for data in data.into_iter().flatten().filter(wanted) {
                    self.answer(&name, service, data);
                }
            }
            if self.answers.len() > before {
                return Ok(());
            }
            // The name has no record of the requested type. It may be an alias for another name.
            let Some((service, alias)) = alias(&name, &services) else {
                // The keys that were not read may hold the answer, so do not claim that none
                // exists.
                if self.is_truncated {
                    return Err(ResponseCode::ServFail);
                }
                self.authority = Some(soa(&name));
                return Ok(());
            };
            self.answer(&name, service, RData::CNAME(CNAME(alias.clone())));
            if kind == RecordType::CNAME {
                return Ok(());
            }
            name = alias;
        }
        Err(ResponseCode::ServFail)
    }

    /// Adds an SRV record for each service, and the targets' addresses as additional records.
    fn add_srv(&mut self, name: &Name, services: &[ServiceRecord]) {
        let services = || services.iter().filter(|service| !service.host.is_empty());
        let priority = |service: &ServiceRecord| or_default(service.priority, PRIORITY);
        let weight = |service: &ServiceRecord| u32::from(or_default(service.weight, WEIGHT));
        // The total weight of the services at each priority.
        let mut sums = BTreeMap::<u16, u32>::new();
        for service in services() {
            *sums.entry(priority(service)).or_default() += weight(service);
        }
        for service in services() {
            // The target of an SRV record must be a name. A service whose host is an IP address is
            // therefore its own target, under the name that its key spells.
            let has_address = address(service).is_some();
            let target = if has_address {
                service.target_name()
            } else {
                host_name(service)
            };
            let Some(target) = target else { continue };
            let hosts = if has_address {
                vec![service.clone()]
            } else {
                self.directory.find(&target)
            };
            for host in &hosts {
                if let Some(data) = address(host) {
                    self.limit_ttl_by(host);
                    self.additionals.push(Record::from_rdata(
                        target.clone(),
                        /* ttl */ 0,
                        data,
                    ));
                }
            }
            // Like CoreDNS, report the weight as a percentage of its priority's total.
            let share = (100 * weight(service) / sums[&priority(service)]).max(1) as u16;
            let srv = SRV::new(priority(service), share, service.port, target);
            self.answer(name, service, RData::SRV(srv));
        }
    }

    fn answer(&mut self, name: &Name, service: &ServiceRecord, data: RData) {
        self.limit_ttl_by(service);
        self.answers
            .push(Record::from_rdata(name.clone(), /* ttl */ 0, data));
    }

    /// Limits the response's TTL by the service's TTL and lease. Records are created with a TTL of
    /// 0, and get the final TTL once the whole response is known.
    fn limit_ttl_by(&mut self, service: &ServiceRecord) {
        self.ttl = self.ttl.min(or_default(service.ttl, TTL));
        if service.lease != 0 {
            self.leases.insert(service.lease);
        }
    }
}

/// Returns `default` if `value` is zero, which is how a service record leaves a field unset.
fn or_default<T: Default + PartialEq>(value: T, default: T) -> T {
    if value == T::default() {
        default
    } else {
        value
    }
}

/// The service that makes `name` an alias, and the target of its CNAME record. A name has at most
/// one CNAME, and none if it has other records (RFC 1034, section 3.6.2).
fn alias<'a>(name: &Name, services: &'a [ServiceRecord]) -> Option<(&'a ServiceRecord, Name)> {
    // A name such as `_http._tcp.example` gets no CNAME if it has SRV records. A resolver may query
    // the name's A record first (RFC 9156). It would then follow the CNAME, and miss the other SRV
    // targets.
    let is_for_srv = name
        .iter()
        .next()
        .is_some_and(|label| label.starts_with(b"_"));
    let has_record = |service: &ServiceRecord| {
        address(service).is_some() || service.mail || (is_for_srv && service.port != 0)
    };
    if services.iter().any(has_record) {
        return None;
    }
    services
        .iter()
        .find_map(|service| Some((service, host_name(service)?)))
}

/// The SOA record of a name's domain. There are no zone transfers, so only the negative TTL
/// matters.
fn soa(name: &Name) -> Record {
    // A domain is the last two labels of a name.
    let domain = name.trim_to(2);
    let soa = SOA::new(
        domain.clone(),
        // The administrator's mailbox: none.
        Name::root(),
        // The serial, refresh, retry and expire fields, which only secondary servers use.
        1,
        7_200,
        1_800,
        86_400,
        NEGATIVE_TTL,
    );
    Record::from_rdata(domain, NEGATIVE_TTL, RData::SOA(soa))
}

/// Checks that a service yields a record, and that its host is usable.
pub fn check_target(service: &ServiceRecord) -> Result<(), RecordError> {
    match service.host.as_str() {
        "" if text(service).is_none() => Err(RecordError::Empty),
        "" => Ok(()),
        _ if address(service).is_some() || host_name(service).is_some() => Ok(()),
        _ => Err(RecordError::InvalidHost),
    }
}

/// The MX record of a mail server. An MX record needs a host name, so an IP address yields none.
fn mail(service: &ServiceRecord) -> Option<RData> {
    if !service.mail || address(service).is_some() {
        return None;
    }
    let host = host_name(service)?;
    Some(RData::MX(MX::new(
        or_default(service.priority, PRIORITY),
        host,
    )))
}

fn address(service: &ServiceRecord) -> Option<RData> {
    service.host.parse::<IpAddr>().ok().map(RData::from)
}

fn host_name(service: &ServiceRecord) -> Option<Name> {
    let mut name = Name::from_ascii(&service.host).ok()?;
    name.set_fqdn(true);
    Some(name).filter(|name| !name.is_root())
}

fn text(service: &ServiceRecord) -> Option<RData> {
    let txt = TXT::try_new(service.text.as_bytes().chunks(STRING_BYTES)).ok()?;
    (!service.text.is_empty()).then_some(RData::TXT(txt))
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_kv::{Command, Request, Store};

    fn put(store: &mut Store, key: &str, host: &str) {
        let key = format!("/skydns/test/shop/{key}");
        let put = Command::put(key.as_str(), format!(r#"{{"host":"{host}"}}"#).as_str());
        store.apply(store.applied() + 1, 0, &Request::from(put).encode());
    }

    /// Resolves an A query. Returns the number of answers, and whether they are truncated.
    fn resolve(store: &Store, name: &str) -> Result<(usize, bool), ResponseCode> {
        let query = Query::query(Name::from_ascii(name).unwrap(), RecordType::A);
        let lookup = Lookup::run(
            Directory::new(store.clone(), Vec::new()),
            &query,
            /* rotation */ 0,
        )?;
        Ok((lookup.answers.len(), lookup.is_truncated))
    }

    /// A query parses at most 4,096 records and scans at most 16,384 keys. The `canary` key sorts
    /// last, so a wildcard query finds it only if the scan is complete.
    #[test]
    fn search_limit_is_reported_as_truncation() {
        let mut store = Store::new();
        // Adds the canary and one service per number, and returns a copy of the store.
        let mut fill = |numbers: std::ops::Range<u32>| {
            put(&mut store, "z/canary", "192.0.2.1");
            for n in numbers {
                put(
                    &mut store,
                    &format!("{n}/main"),
                    &format!("10.0.{}.{}", n >> 8, n & 255),
                );
            }
            store.clone()
        };
        // There are too many records to parse, but few enough keys to scan. The label `any` is a
        // wildcard, and only the keys that match it are parsed.
        let store = fill(0..5_000);
        assert_eq!(resolve(&store, "shop.test."), Ok((4_096, true)));
        assert_eq!(resolve(&store, "canary.any.shop.test."), Ok((1, false)));
        // Now the scan ends just before the canary. A query without a wildcard still finds it.
        let store = fill(5_000..16_384);
        assert_eq!(
            resolve(&store, "canary.any.shop.test."),
            Err(ResponseCode::ServFail)
        );
        assert_eq!(resolve(&store, "canary.z.shop.test."), Ok((1, false)));
    }
}
