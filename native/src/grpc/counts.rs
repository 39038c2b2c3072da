//! How many calls have ended, under the name by which gRPC servers report that to Prometheus.

use super::Code;
use std::collections::BTreeMap;
use std::fmt::Write;
use std::sync::{Mutex, PoisonError};

/// Calls by path and code; no code means success.
#[derive(Debug, Default)]
pub struct CallCounts(Mutex<BTreeMap<(&'static str, Option<Code>), u64>>);

impl CallCounts {
    /// Counts one.
    pub fn count(&self, path: &'static str, code: Option<Code>) {
        let mut counts = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        *counts.entry((path, code)).or_default() += 1;
    }

    /// Appends the metric to a text.
    pub fn render(&self, text: &mut String) {
        const NAME: &str = "grpc_server_handled_total";
        let _ = writeln!(text, "# HELP {NAME} Calls of the etcd API that have ended.");
        let _ = writeln!(text, "# TYPE {NAME} counter");
        for ((path, code), count) in &*self.0.lock().unwrap_or_else(PoisonError::into_inner) {
            let (service, method) = path[1..].split_once('/').unwrap_or_default();
            let code = code.map_or("OK".to_string(), |code| format!("{code:?}"));
            let form = match (service, method) {
                ("etcdserverpb.Watch", _) | (_, "LeaseKeepAlive") => "bidi_stream",
                (_, "Observe" | "Snapshot" | "Watch") => "server_stream",
                _ => "unary",
            };
            let _ = writeln!(
                text,
                "{NAME}{{grpc_code={code:?},grpc_method={method:?},grpc_service={service:?},\
                 grpc_type={form:?}}} {count}"
            );
        }
    }
}
