//! Builds DNS records from services.

use super::service::{Directory, MAX_RECORDS, RecordError, ServiceRecord};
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

/// The types that a key can hold, apart from CNAME.
const STORED_TYPES: [RecordType; 6] = [
    RecordType::A,
    RecordType::AAAA,
    RecordType::ANY,
    RecordType::MX,
    RecordType::SRV,
    RecordType::TXT,
];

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
    /// The answer is empty, whatever the keys beyond the search limit hold.
    is_known_empty: bool,
    /// The shortest time to live of the services that were used.
    pub ttl: u32,
    /// The leases that the keys of those services are attached to.
    pub leases: BTreeSet<i64>,
}

impl Lookup {
    /// Resolves a query. One that fails or is refused has no records.
    pub fn run(directory: Directory, query: &Query) -> Lookup {
        let mut lookup = Lookup {
            directory,
            answers: Vec::new(),
            additionals: Vec::new(),
            authority: None,
            code: ResponseCode::NoError,
            is_truncated: false,
            is_known_empty: false,
            ttl: MAX_TTL,
            leases: BTreeSet::new(),
        };
        if let Err(code) = lookup.follow(query.name.clone(), query.query_type) {
            lookup.code = code;
            lookup.answers.clear();
            lookup.additionals.clear();
        }
        // Several services may yield the same record, so remove duplicates.
        for records in [&mut lookup.answers, &mut lookup.additionals] {
            let mut seen = HashSet::new();
            records.retain(|record| seen.insert((record.name.clone(), record.data.clone())));
        }
        lookup
    }

    /// Whether a search with a higher limit would add nothing to a response that holds at most
    /// `capacity` records.
    pub fn is_sufficient(&self, capacity: usize) -> bool {
        let directory = &self.directory;
        let has_enough = self.answers.len() >= capacity || self.is_known_empty;
        !directory.is_truncated
            || directory.max_records >= MAX_RECORDS
            || has_enough && !directory.has_groups
    }

    /// Collects the records of type `kind` for `name`, following CNAMEs within this server's
    /// domains.
    fn follow(&mut self, mut name: Name, kind: RecordType) -> Result<(), ResponseCode> {
        for _ in 0..MAX_CNAME_CHAIN {
            let is_target = !self.answers.is_empty();
            let domain = match self.directory.domain_of(&name) {
                None if !is_target => return Err(ResponseCode::Refused),
                // The resolver follows a CNAME to another server's domain itself. That may lie
                // below a private top-level domain, as `ec2.internal` does.
                None => return Ok(()),
                Some(domain) if is_target && domain.iter().count() == 1 => return Ok(()),
                Some(domain) => domain,
            };
            let is_domain = name.iter().count() == domain.iter().count();
            if kind == RecordType::SOA && is_domain {
                self.ttl = self.ttl.min(NEGATIVE_TTL);
                self.answers.push(soa(domain));
                return Ok(());
            }
            let services = self.directory.find(&name);
            let is_partial = self.directory.is_truncated;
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
                self.is_truncated = is_partial;
                return Ok(());
            }
            // The name has no record of the requested type. It may be an alias for another name.
            let Some((service, alias)) = alias(&name, &services) else {
                // A domain exists even without services of its own.
                let exists = is_domain || !services.is_empty();
                // The keys that were not read may hold the answer, so do not claim that none
                // exists.
                if is_partial && (STORED_TYPES.contains(&kind) || !exists) {
                    return Err(ResponseCode::ServFail);
                }
                if !exists {
                    self.code = ResponseCode::NXDomain;
                }
                self.is_known_empty = excludes_alias(&name, &services);
                self.authority = Some(soa(domain));
                return Ok(());
            };
            if is_partial {
                // One address among the other keys would exclude the alias, so read all that a
                // query may.
                if self.directory.max_records < MAX_RECORDS {
                    return Err(ResponseCode::ServFail);
                }
                self.directory.reset_limit(MAX_RECORDS);
            }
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
/// one CNAME.
fn alias<'a>(name: &Name, services: &'a [ServiceRecord]) -> Option<(&'a ServiceRecord, Name)> {
    if excludes_alias(name, services) {
        return None;
    }
    services
        .iter()
        .find_map(|service| Some((service, host_name(service)?)))
}

/// Whether a name has other records, and therefore no CNAME (RFC 1034, section 3.6.2).
fn excludes_alias(name: &Name, services: &[ServiceRecord]) -> bool {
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
    services.iter().any(has_record)
}

/// The SOA record of a domain. There are no zone transfers, so only the negative TTL matters.
fn soa(domain: Name) -> Record {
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
