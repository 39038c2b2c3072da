//! The operations of `bench interfaces`. Each checks its response, so a failure cannot look fast.

use std::fs;

use anyhow::{Result, ensure};
use serde_json::json;

use super::store::{Keys, MARKER, PUTS_PER_TXN, Store, base64, expect, output};
use crate::bench::cluster::System;

pub type Operation = fn(&Store) -> Result<()>;

/// How an operation is measured.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// The client's CPU time counts too.
    Cli,
    /// Like `Cli`, but the operation cannot be repeated.
    CliOnce,
    Http,
    /// etcd has no counterpart.
    Dns,
}

/// The reads come first, so that they see the store as it was filled.
#[rustfmt::skip]
pub const OPERATIONS: [(&str, Kind, Operation); 20] = [
    ("CLI: get", Kind::Cli, cli_get),
    ("CLI: list text", Kind::Cli, |store| cli_list(store, &store.text)),
    ("CLI: list binary", Kind::Cli, |store| cli_list(store, &store.binary)),
    ("CLI: export text", Kind::Cli, |store| cli_export(store, &store.text)),
    ("CLI: export binary", Kind::Cli, |store| cli_export(store, &store.binary)),
    ("CLI: backup", Kind::Cli, cli_backup),
    ("HTTP: get", Kind::Http, http_get),
    ("HTTP: list text", Kind::Http, |store| http_list(store, &store.text)),
    ("HTTP: list binary", Kind::Http, |store| http_list(store, &store.binary)),
    ("gateway: get", Kind::Http, gateway_get),
    ("gateway: list text", Kind::Http, |store| gateway_list(store, &store.text)),
    ("gateway: list binary", Kind::Http, |store| gateway_list(store, &store.binary)),
    ("DNS: 100 queries for hosts", Kind::Dns, dns_hosts),
    ("DNS: 100 queries for their parent", Kind::Dns, dns_parent),
    ("CLI: put", Kind::Cli, cli_put),
    ("CLI: delete all text", Kind::CliOnce, cli_delete),
    ("HTTP: put", Kind::Http, http_put),
    ("gateway: put", Kind::Http, gateway_put),
    ("HTTP: 128 puts in a transaction", Kind::Http, http_txn),
    ("gateway: 128 puts in a transaction", Kind::Http, gateway_txn),
];

const PAGE_KEYS: usize = 1_000;
const DNS_QUERIES: usize = 100;

fn cli_get(store: &Store) -> Result<()> {
    let get = format!("get {}", store.text.key(1));
    expect(&output(&mut store.cli(&get, &get))?, MARKER, 1)
}

fn cli_list(store: &Store, keys: &Keys) -> Result<()> {
    let mut list = store.cli("list", "get --prefix");
    expect(&output(list.arg(keys.prefix))?, MARKER, keys.count)
}

fn cli_export(store: &Store, keys: &Keys) -> Result<()> {
    let mut export = store.cli("export", "get --prefix -w json");
    let value = store.either(json_value(keys), base64(&keys.value));
    expect(&output(export.arg(keys.prefix))?, &value, keys.count)
}

fn cli_backup(store: &Store) -> Result<()> {
    output(store.cli("backup", "snapshot save").arg(&store.backup_file))?;
    let size = fs::metadata(&store.backup_file)?.len() as usize;
    let values = [&store.text, &store.binary].map(|keys| keys.count * keys.value.len());
    ensure!(
        size > values.iter().sum(),
        "the backup has only {size} bytes"
    );
    Ok(fs::remove_file(&store.backup_file)?)
}

fn cli_put(store: &Store) -> Result<()> {
    let response = output(&mut store.cli("put city Basel", "put city Basel"))?;
    expect(&response, store.either("revision", "OK"), 1)
}

fn cli_delete(store: &Store) -> Result<()> {
    let mut delete = store.cli("del --prefix --yes", "del --prefix");
    let response = output(delete.arg(store.text.prefix))?.replace(',', "");
    expect(&response, &store.text.count.to_string(), 1)
}

fn http_get(store: &Store) -> Result<()> {
    if store.system == System::Etcd {
        return gateway_get(store);
    }
    let line = format!("GET /v1/kv/{}", store.text.key(1));
    expect(&store.request(&line, "")?, MARKER, 1)
}

fn http_list(store: &Store, keys: &Keys) -> Result<()> {
    if store.system == System::Etcd {
        return gateway_list(store, keys);
    }
    let prefix = keys.prefix;
    read_pages(keys, &json_value(keys), |after| {
        let line = format!("GET /v1/kv?prefix={prefix}&after={after}&limit={PAGE_KEYS}");
        store.request(&line, "")
    })
}

fn http_put(store: &Store) -> Result<()> {
    if store.system == System::Etcd {
        return gateway_put(store);
    }
    expect(&store.request("PUT /v1/kv/city", "Basel")?, "revision", 1)
}

fn http_txn(store: &Store) -> Result<()> {
    if store.system == System::Etcd {
        return gateway_txn(store);
    }
    let value = json_value(&store.text);
    let put = |index| json!({"do": "put", "key": format!("txn/{index}"), "value": value});
    let txn = json!({"then": Vec::from_iter((0..PUTS_PER_TXN).map(put))});
    expect(
        &store.post("/v1/txn", &txn)?,
        r#""did":"put""#,
        PUTS_PER_TXN,
    )
}

fn gateway_get(store: &Store) -> Result<()> {
    let response = store.post("/v3/kv/range", &json!({"key": base64(store.text.key(1))}))?;
    expect(&response, &base64(&store.text.value), 1)
}

fn gateway_list(store: &Store, keys: &Keys) -> Result<()> {
    let end = base64(format!("{}~", keys.prefix));
    read_pages(keys, &base64(&keys.value), |after| {
        let key = base64(format!("{after}\0"));
        let range = json!({"key": key, "range_end": end, "limit": PAGE_KEYS});
        store.post("/v3/kv/range", &range)
    })
}

fn gateway_put(store: &Store) -> Result<()> {
    let put = json!({"key": base64("city"), "value": base64("Basel")});
    expect(&store.post("/v3/kv/put", &put)?, "revision", 1)
}

fn gateway_txn(store: &Store) -> Result<()> {
    store.put_all(
        PUTS_PER_TXN,
        |index| format!("txn/{index}"),
        &store.text.value,
    )
}

fn dns_hosts(store: &Store) -> Result<()> {
    let names = (0..DNS_QUERIES).map(|index| format!("h{index}.hosts.example.com"));
    let response = output(store.dig().arg("+short").args(names))?;
    expect(&response, "10.0.0.1\n", DNS_QUERIES)
}

fn dns_parent(store: &Store) -> Result<()> {
    let queries = ["hosts.example.com", "SRV"].repeat(DNS_QUERIES);
    // `+ignore` accepts a truncated response, instead of asking again over TCP.
    let response = output(store.dig().arg("+ignore").args(queries))?;
    expect(&response, "ANSWER SECTION", DNS_QUERIES)
}

/// The value as Raftwerk's own JSON has it: text if possible, and otherwise base64.
fn json_value(keys: &Keys) -> String {
    String::from_utf8(keys.value.clone()).unwrap_or_else(|_| base64(&keys.value))
}

/// Lists all keys, and counts their `value`. `page_after` requests the page that follows a key.
fn read_pages(keys: &Keys, value: &str, page_after: impl Fn(&str) -> Result<String>) -> Result<()> {
    let mut after = keys.prefix.to_owned();
    let mut count = 0;
    while count < keys.count {
        let page = page_after(&after)?;
        let found = page.matches(value).count();
        ensure!(found > 0, "no values after {after}: {page:.300}");
        count += found;
        after = keys.key(count - 1);
    }
    ensure!(count == keys.count, "listed {count} of {} keys", keys.count);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn list_must_have_each_value_once() {
        let keys = Keys {
            prefix: "k/",
            count: 3,
            value: Vec::new(),
        };
        for (last_page, is_complete) in [("v", true), ("", false), ("v v", false)] {
            let page_after = |key: &str| Ok(if key == "k/" { "v v" } else { last_page }.to_owned());
            assert_eq!(read_pages(&keys, "v", page_after).is_ok(), is_complete);
        }
    }
}
