"""A client's pace matters only while something that it holds is short."""

import base64
import http.client
import json
import socket
import sys
import time
from contextlib import ExitStack, closing

import grpc
import pytest
from client import ALL, PATIENCE, Client, eventually, put
from programs import Program
from test_random import Comparison, events_until, watch_results
from websockets.sync.client import connect

# The nodes count a client's time tenfold, so this exceeds every timeout that applies in a shortage.
SPEEDUP, LONG_PAUSE = 10, 8
EVERYTHING = {"key": "AA==", "range_end": "AA=="}
ONLY_RAFTWERK = pytest.mark.unlike_etcd("etcd has no such limit", run=False)


def rejections(node):
    lines = metrics(node, "raftwerk_limit_rejections_total")
    return {line.split('"')[-2] for line in lines if not line.endswith(" 0")}


def metrics(node, name):
    with node.http("GET", "/metrics") as response:
        return [line for line in response.read().decode().splitlines() if line.startswith(name)]


def connection_to(node):
    return closing(http.client.HTTPConnection("127.0.0.1", node.port, PATIENCE))


def fill(node, megabytes):
    for index in range(2 * megabytes):
        node.put(b"large/%d" % index, bytes(500_000))


# Each of these clients yields wherever it may pause, and returns what it has received.


def watcher(node, revision, gateway):
    results = watch_results(Client(node.port), ALL | {"start_revision": 1}, gateway)
    assert next(results)["created"]
    yield
    return events_until(results, revision)


def lister(node):
    with node.http("POST", "/v3/kv/range", EVERYTHING) as response:
        text = b""
        while chunk := response.read(200_000):
            text += chunk
            yield
        return json.loads(text)["kvs"]


def uploader(node):
    value = base64.b64encode(bytes(500_000)).decode()
    key = base64.b64encode(b"large/0").decode()
    body = json.dumps({"compare": [{"key": key, "target": "VALUE", "value": value}]}).encode()
    with connection_to(node) as connection:
        connection.request("POST", "/v3/kv/txn", headers={"Content-Length": str(len(body))})
        for offset in range(0, len(body), 30_000):
            connection.send(body[offset : offset + 30_000])
            yield
        return json.load(connection.getresponse())["succeeded"]


def idler(node):
    with connection_to(node) as connection:
        for _ in range(3):
            connection.request(
                "POST", "/v3/kv/range", json.dumps(EVERYTHING | {"count_only": True})
            )
            count = json.load(connection.getresponse())["count"]
            yield
        return count


def snapshot_reader(node):
    for response in Client(node.port).Snapshot():
        left = response.remaining_bytes
        yield
    return left


def closer(node, ending):
    """Ends a watch and a keep-alive stream, and then uses its client again."""
    client = Client(node.port)
    watch, renewals = client.watch(), client.LeaseKeepAlive().send(ID=404)
    seen = [renewals.read().TTL]
    yield
    if ending == "half close":
        seen.append(watch.send(cancel_request={}).half_close().read().canceled)
        seen += renewals.half_close().responses
    elif ending == "reset":
        seen += [stream.responses.cancel() for stream in (watch, renewals)]
    else:
        client.reconnect()
    yield
    return seen, client.revision()


def late_caller(node):
    """Lets the deadline of a stream pass."""
    requests = node.channel.stream_stream("/etcdserverpb.Watch/Watch")
    responses = requests(iter([b"\x0a\x03\x0a\x01a"]), timeout=1)
    yield
    with pytest.raises(grpc.RpcError):
        list(responses)
    return node.revision()


def clients_of(node, revision):
    return [
        *(watcher(node, revision, gateway) for gateway in (False, True)),
        *(closer(node, ending) for ending in ("half close", "reset", "disconnect")),
        *(client(node) for client in (lister, uploader, idler, snapshot_reader, late_caller)),
    ]


def test_clients_at_a_random_pace_get_what_etcd_gives_them(start, seed):
    node, etcd = start(speedup=SPEEDUP).nodes[0], start(real=True).nodes[0]
    program = Program(seed)
    both = Comparison(program, [node], etcd)
    for _ in range(100):
        method, fields = program.request()
        if method != "Compact":
            both.ask(method, **fields)
    for server in node, etcd:
        fill(server, 4)
    ours, theirs = (clients_of(server, etcd.revision()) for server in (node, etcd))
    rejected_before = rejections(node)
    running, results = ours + theirs, {}
    for client in running:
        next(client)
    time.sleep(LONG_PAUSE)
    while running:
        time.sleep(program.choice([0, 0, 0, 0.02]))
        client = program.choice(running)
        try:
            next(client)
        except StopIteration as end:
            results[client] = end.value
            running.remove(client)
    assert [a.__name__ for a, b in zip(ours, theirs, strict=True) if results[a] != results[b]] == []
    assert rejections(node) == rejected_before


@pytest.mark.unlike_etcd("etcd keeps the stream forever", run=False)
def test_a_half_closed_stream_ends_with_its_last_watch(node):
    cancelled = node.watch().send(cancel_request={})
    compacted = node.Watch().send(create_request=ALL | {"start_revision": 1})
    for stream in cancelled, compacted:
        assert list(stream.half_close().responses)[-1].canceled
    assert list(node.Watch().half_close().responses) == []


@ONLY_RAFTWERK
def test_stalled_transfers_expire_but_quiet_clients_do_not(start):
    node = start(speedup=50).nodes[0]
    fill(node, 4)
    held = node.Lock(name=b"lock", lease=node.grant())
    waiter = node.begin("Lock", name=b"lock", lease=node.grant())
    watches = [watch_results(node, {"key": b"quiet"}, gateway) for gateway in (False, True)]
    idle, stalled = idler(node), [lister(node), uploader(node)]
    with (
        connect(f"ws://127.0.0.1:{node.port}/v3/watch", proxy=None) as websocket,
        connection_to(node) as unfinished,
    ):
        for client in *watches, idle, *stalled:
            next(client)
        unfinished.request("GET", "/version")
        unfinished.getresponse().read()
        unfinished.send(b"GET /ver")
        eventually(lambda: rejections(node) == {"handshake", "slow_reader", "slow_upload"})
        assert unfinished.sock.recv(1) == b""
        websocket.send(json.dumps({"create_request": EVERYTHING}))
        assert json.loads(websocket.recv())["result"]["created"]
    list(idle)
    revision = node.put(b"quiet")
    assert all(events_until(watch, revision) for watch in watches)
    node.Unlock(key=held.key)
    assert waiter.result().key


@ONLY_RAFTWERK
@pytest.mark.skipif(sys.platform != "linux", reason="only Linux reports open files")
def test_expired_readers_free_their_files(start):
    node = start(speedup=50).nodes[0]
    fill(node, 4)
    readers = [lister(node) for _ in range(40)]
    for reader in readers:
        next(reader)
    eventually(lambda: float(metrics(node, "process_open_fds")[0].split()[-1]) < len(readers))


@ONLY_RAFTWERK
def test_stalled_backups_make_way_for_another(start):
    node = start(speedup=2).nodes[0]
    fill(node, 12)
    with node.http("GET", "/v1/backup"), node.http("GET", "/v1/backup"):
        assert list(node.Snapshot())[-1].remaining_bytes == 0
        assert rejections(node) == {"slow_reader"}


@ONLY_RAFTWERK
def test_stalled_uploads_make_way_for_another(start):
    node = start(speedup=2).nodes[0]
    head = b"PUT /v1/kv/a HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1000000\r\n\r\nx"
    with ExitStack() as stack:
        for _ in range(55):
            stack.enter_context(socket.create_connection(("127.0.0.1", node.port))).sendall(head)
        eventually(lambda: rejections(node) == {"slow_upload"})
        node.put(b"a", bytes(1_000_000))


@ONLY_RAFTWERK
@pytest.mark.skipif(sys.platform != "linux", reason="only Linux reports memory")
@pytest.mark.parametrize("reader", [lister, snapshot_reader])
def test_a_stalled_reader_loses_its_copy_before_the_history_is_shortened(start, reader):
    node = start(memory="300MiB", speedup=4).nodes[0]
    for batch in range(12):
        node.txn(*(put(b"%d/%d" % (batch, index), bytes(8_000)) for index in range(100)))
    stalled = reader(node)
    next(stalled)
    while not rejections(node):
        assert metrics(node, "raftwerk_compactions_forced_total")[0].endswith(" 0")
        node.put(b"a", bytes(200_000))
    assert rejections(node) == {"slow_reader"}


@ONLY_RAFTWERK
def test_rejections_are_counted_and_logged_once_with_a_remedy(fresh):
    for _ in range(3):
        assert fresh.json("/v3/kv/range", EVERYTHING, Host="app.example")[0] == 403
    assert fresh.json("/v3/kv/range", EVERYTHING, Origin="http://app.example")[0] == 403
    log = fresh.data.with_suffix(".log")
    eventually(lambda: "--console-urls" in log.read_text())
    assert log.read_text().count("--allowed-hosts") == 1
    assert rejections(fresh) == {"host", "origin"}
    assert any(line.endswith('"host"} 3') for line in metrics(fresh, "raftwerk_limit"))
