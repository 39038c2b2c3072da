//! Parses a DNS query and encodes its response.

use super::expiry::Expiries;
use super::records::Lookup;
use super::service::Directory;
use super::{DnsSource, cluster};
use hickory_proto::op::{
    Edns, Header, Message, MessageType, Metadata, OpCode, Query, ResponseCode,
};
use hickory_proto::rr::{DNSClass, RecordType};
use hickory_proto::serialize::binary::{BinDecodable, BinEncodable, BinEncoder};
use raftwerk_net::dns::UDP_BYTES;
use std::sync::Arc;

/// The transport on which a query arrived.
#[derive(Clone, Copy)]
pub enum Transport {
    Udp,
    Tcp,
}

/// Answers DNS queries from one node's data.
pub struct Responder<S> {
    source: Arc<S>,
    expiries: Expiries,
}

impl<S: DnsSource> Responder<S> {
    pub fn new(source: Arc<S>) -> Self {
        Responder {
            source,
            expiries: Expiries::default(),
        }
    }

    /// Returns `None` if the message is not a query, so that two servers cannot reply to each other
    /// forever.
    pub async fn reply(&self, bytes: &[u8], transport: Transport) -> Option<Vec<u8>> {
        let header = Header::from_bytes(bytes)
            .ok()
            .filter(|header| header.message_type == MessageType::Query)?;
        let mut reply = Message::response(header.id, header.op_code);
        reply.metadata = Metadata::response_from_request(&header);
        let Some(question) = Message::from_vec(bytes)
            .ok()
            .filter(|question| question.queries.len() == 1)
        else {
            reply.metadata.response_code = ResponseCode::FormErr;
            return reply.to_vec().ok();
        };
        let query = question.queries.first()?;
        reply.add_query(query.clone());
        if let Some(request_edns) = &question.edns {
            let edns = reply.edns.insert(Edns::new()).set_max_payload(UDP_BYTES);
            // The "DNSSEC OK" bit must be copied to the response (RFC 3225, section 3).
            edns.set_dnssec_ok(request_edns.flags().dnssec_ok);
        }
        let is_transfer = matches!(query.query_type, RecordType::AXFR | RecordType::IXFR);
        // Only EDNS version 0 exists.
        let code = if question.version() > 0 {
            ResponseCode::BADVERS
        } else if question.op_code != OpCode::Query {
            ResponseCode::NotImp
        } else if query.query_class != DNSClass::IN || is_transfer {
            ResponseCode::Refused
        } else {
            let (Ok(code) | Err(code)) = self.fill(query, &mut reply).await;
            code
        };
        reply.metadata.response_code = code;
        reply.metadata.authoritative =
            matches!(code, ResponseCode::NoError | ResponseCode::NXDomain);
        let limit = match transport {
            Transport::Udp => question.max_payload().min(UDP_BYTES),
            Transport::Tcp => u16::MAX,
        };
        let bytes = encode(&reply, limit)?;
        if reply.additionals.is_empty() || !Header::from_bytes(&bytes).ok()?.truncation {
            return Some(bytes);
        }
        // The answers may fit without the additional records, which saves the client a retry over
        // TCP (RFC 2181, section 9).
        reply.additionals.clear();
        encode(&reply, limit)
    }

    /// Adds the records for `query` to `reply`, and returns the response code. `Err` holds the code
    /// of a query that failed without any records.
    async fn fill(&self, query: &Query, reply: &mut Message) -> Result<ResponseCode, ResponseCode> {
        let store = self
            .source
            .local_store()
            .await
            .ok_or(ResponseCode::ServFail)?;
        let nodes = self
            .source
            .node_urls()
            .await
            .ok_or(ResponseCode::ServFail)?;
        let directory = Directory::new(store, cluster::services(&nodes));
        // Rotate by the query ID, to spread clients that always use the first address.
        let lookup = Lookup::run(directory, query, reply.id.into())?;
        // A resolver must not cache a record for longer than the lease of its key lasts.
        let ttl = lookup
            .ttl
            .min(self.expiries.shortest(&*self.source, &lookup.leases).await);
        reply.answers = lookup.answers;
        reply.additionals = lookup.additionals;
        // All records in a set must have the same TTL (RFC 2181, section 5.2).
        for record in reply.answers.iter_mut().chain(&mut reply.additionals) {
            record.ttl = ttl;
        }
        reply.authorities.extend(lookup.authority);
        reply.metadata.truncation = lookup.is_truncated;
        Ok(lookup.code)
    }
}

/// The encoder leaves out the records that do not fit, and sets the truncation bit.
fn encode(reply: &Message, limit: u16) -> Option<Vec<u8>> {
    let mut bytes = Vec::new();
    let mut encoder = BinEncoder::new(&mut bytes);
    encoder.set_max_size(limit);
    reply.emit(&mut encoder).ok()?;
    // Remove any partially written record.
    encoder.trim();
    Some(bytes)
}
