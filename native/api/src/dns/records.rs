//! The DNS records that services make.

use super::service::{Directory, Service};
use hickory_proto::op::{Query, ResponseCode};
use hickory_proto::rr::rdata::{CNAME, SRV, TXT};
use hickory_proto::rr::{Name, RData, Record, RecordType};
use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::net::IpAddr;

/// The defaults of CoreDNS.
const TTL: u32 = 300;
const PRIORITY: u16 = 10;
const WEIGHT: u16 = 100;

/// A longer time to live counts as 0 (RFC 2181, section 8).
const MAX_TTL: u32 = u32::MAX / 2;

/// The longest chain of names. A longer one is probably a loop.
const CHAIN: usize = 8;

/// The longest string in a TXT record.
const STRING_BYTES: usize = 255;

/// The records for one question. The caller sets their time to live.
pub struct Lookup {
    directory: Directory,
    pub answers: Vec<Record>,
    pub additionals: Vec<Record>,
    /// The shortest time to live of the services that were used.
    pub ttl: u32,
    /// Their leases.
    pub leases: BTreeSet<i64>,
}

impl Lookup {
    /// `turn` decides which service comes first.
    pub fn run(directory: Directory, query: &Query, turn: usize) -> Result<Lookup, ResponseCode> {
        let mut lookup = Lookup {
            directory,
            answers: Vec::new(),
            additionals: Vec::new(),
            ttl: MAX_TTL,
            leases: BTreeSet::new(),
        };
        lookup.follow(query.name.clone(), query.query_type, turn)?;
        for records in [&mut lookup.answers, &mut lookup.additionals] {
            let mut seen = HashSet::new();
            records.retain(|record| seen.insert((record.name.clone(), record.data.clone())));
        }
        Ok(lookup)
    }

    fn follow(
        &mut self,
        mut name: Name,
        kind: RecordType,
        turn: usize,
    ) -> Result<(), ResponseCode> {
        for _ in 0..CHAIN {
            let mut services = self.directory.find(&name);
            match services.len() {
                0 if self.answers.is_empty() => return Err(self.directory.absence(&name)),
                // The client's resolver follows an alias that leads elsewhere.
                0 => return Ok(()),
                count => services.rotate_left(turn % count),
            }
            if kind == RecordType::SRV {
                self.add_srv(&name, &services);
                return Ok(());
            }
            let before = self.answers.len();
            for service in &services {
                let data = address(service).into_iter().chain(text(service));
                for data in
                    data.filter(|data| kind == data.record_type() || kind == RecordType::ANY)
                {
                    self.answer(&name, service, data);
                }
            }
            // A name has one alias at most, and none beside addresses.
            let is_final = self.answers.len() > before
                || services.iter().any(|service| address(service).is_some());
            let alias = services
                .iter()
                .find_map(|service| Some((service, host_name(service)?)));
            let Some((service, alias)) = alias.filter(|_| !is_final) else {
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

    fn add_srv(&mut self, name: &Name, services: &[Service]) {
        let services = || services.iter().filter(|service| !service.host.is_empty());
        let priority = |service: &Service| or_default(service.priority, PRIORITY);
        let weight = |service: &Service| u32::from(or_default(service.weight, WEIGHT));
        let mut sums = BTreeMap::<u16, u32>::new();
        for service in services() {
            *sums.entry(priority(service)).or_default() += weight(service);
        }
        for service in services() {
            let has_address = address(service).is_some();
            let target = if has_address {
                service.own_name()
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
                    self.depend_on(host);
                    self.additionals
                        .push(Record::from_rdata(target.clone(), 0, data));
                }
            }
            // CoreDNS reports weights as percentages.
            let share = (100 * weight(service) / sums[&priority(service)]).max(1) as u16;
            let srv = SRV::new(priority(service), share, service.port, target);
            self.answer(name, service, RData::SRV(srv));
        }
    }

    fn answer(&mut self, name: &Name, service: &Service, data: RData) {
        self.depend_on(service);
        self.answers.push(Record::from_rdata(name.clone(), 0, data));
    }

    fn depend_on(&mut self, service: &Service) {
        self.ttl = self.ttl.min(or_default(service.ttl, TTL));
        if service.lease != 0 {
            self.leases.insert(service.lease);
        }
    }
}

fn or_default<T: Default + PartialEq>(value: T, default: T) -> T {
    if value == T::default() {
        default
    } else {
        value
    }
}

fn address(service: &Service) -> Option<RData> {
    service.host.parse::<IpAddr>().ok().map(RData::from)
}

fn host_name(service: &Service) -> Option<Name> {
    let mut name = Name::from_ascii(&service.host).ok()?;
    name.set_fqdn(true);
    Some(name).filter(|name| !name.is_root())
}

fn text(service: &Service) -> Option<RData> {
    let txt = TXT::try_new(service.text.as_bytes().chunks(STRING_BYTES)).ok()?;
    (!service.text.is_empty()).then_some(RData::TXT(txt))
}
