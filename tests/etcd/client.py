"""A client for gRPC and the JSON gateway, made from native/api/proto, and the words that tests share."""

import copy
import http.client
import json
import queue
import tempfile
import time
from contextlib import closing, contextmanager
from pathlib import Path

import grpc
import pytest
from google.protobuf import descriptor_pb2, json_format, message_factory
from grpc_tools import protoc

ROOT = Path(__file__).resolve().parents[2]
# Seconds until a test gives up. Only a failing test waits so long, but it also limits the whole
# life of a stream, however busy the machine is.
PATIENCE = 180
ALL = dict(key=b"\0", range_end=b"\0")
UNKNOWN_ID = 404
PASSWORD = "only for tests"

COMPACTED = "OUT_OF_RANGE", "mvcc: required revision has been compacted"
FUTURE = "OUT_OF_RANGE", "mvcc: required revision is a future revision"
KEY_NOT_FOUND = "INVALID_ARGUMENT", "key not found"
LEASE_NOT_FOUND = "NOT_FOUND", "requested lease not found"


def compile_protos():
    """The class of each message by its full name; path and description of each method."""
    folder = ROOT / "native/api/proto"
    with tempfile.NamedTemporaryFile() as output:
        sources = map(str, folder.glob("*.proto"))
        assert protoc.main(["protoc", f"-I{folder}", f"-o{output.name}", *sources]) == 0
        files = descriptor_pb2.FileDescriptorSet.FromString(output.read()).file
    methods = {}
    for file in files:
        for service in file.service:
            for method in service.method:
                # Two services have a method named Watch.
                name = ("Health" if service.name == "Health" else "") + method.name
                methods[name] = f"/{file.package}.{service.name}/{method.name}", method
    return message_factory.GetMessages(files), methods


MESSAGES, METHODS = compile_protos()
KeyValue = MESSAGES["mvccpb.KeyValue"]


def request_of(name, fields):
    return MESSAGES[METHODS[name][1].input_type[1:]](**fields)


def as_json(message):
    return json_format.MessageToDict(message, preserving_proto_field_name=True)


class Client:
    """Each gRPC method is an attribute that takes the fields of its request: `Put(key=b"a")`."""

    def __init__(self, port, tls=None):
        self.port, self.tls, self.metadata, self.channel = port, tls, (), None
        self.reconnect()

    def reconnect(self):
        """Ends all streams, and forgets that the node was down."""
        if self.channel:
            self.channel.close()
        address = f"127.0.0.1:{self.port}"
        options = [
            ("grpc.max_receive_message_length", -1),
            ("grpc.enable_http_proxy", 0),
            ("grpc.use_local_subchannel_pool", 1),
            # A window that grows by itself would hide a slow reader from the server.
            ("grpc.http2.bdp_probe", 0),
        ]
        if self.tls:
            self.channel = grpc.secure_channel(address, self.tls, options)
        else:
            self.channel = grpc.insecure_channel(address, options)

    def sending(self, **metadata):
        client = copy.copy(self)
        client.metadata = tuple(metadata.items())
        return client

    def begin(self, name, /, **fields):
        """Starts a call. Returns a future, an iterator of responses, or a Stream."""
        path, method = METHODS[name]
        response = MESSAGES[method.output_type[1:]]
        how = path, lambda request: request.SerializeToString(), response.FromString
        options = dict(timeout=PATIENCE, metadata=self.metadata)
        if method.client_streaming:
            return Stream(name, self.channel.stream_stream(*how), options)
        if method.server_streaming:
            return self.channel.unary_stream(*how)(request_of(name, fields), **options)
        return self.channel.unary_unary(*how).future(request_of(name, fields), **options)

    def __getattr__(self, name):
        if name not in METHODS:
            raise AttributeError(name)
        if METHODS[name][1].server_streaming:
            return lambda **fields: self.begin(name, **fields)
        return lambda **fields: self.begin(name, **fields).result()

    def put(self, key, value=b"v", **fields):
        return self.Put(key=key, value=value, **fields).header.revision

    def get(self, key, **fields):
        return next(iter(self.Range(key=key, **fields).kvs), None)

    def txn(self, *operations):
        return self.Txn(success=operations)

    def revision(self):
        return self.Range(key=b"any").header.revision

    def grant(self, seconds=600):
        return self.LeaseGrant(TTL=seconds).ID

    def renew(self, lease):
        return self.LeaseKeepAlive().send(ID=lease).half_close().read().TTL

    def add_user(self, name):
        """Adds a user, with a role of the same name."""
        self.UserAdd(name=name, password=PASSWORD)
        self.RoleAdd(name=name)
        self.UserGrantRole(user=name, role=name)

    def enable_auth(self):
        self.add_user("root")
        self.AuthEnable()

    def login(self, name):
        return self.sending(token=self.Authenticate(name=name, password=PASSWORD).token)

    def watch(self, **fields):
        """A new stream with one watcher, by default of all keys."""
        stream = self.Watch()
        answer = stream.create(**(fields if "key" in fields else ALL | fields))
        assert answer.created and not answer.canceled
        return stream

    @contextmanager
    def http(self, method, path, body=None, **headers):
        with closing(http.client.HTTPConnection("127.0.0.1", self.port, PATIENCE)) as connection:
            body = json.dumps(body) if isinstance(body, dict) else body
            connection.request(method, path, body, headers)
            yield connection.getresponse()

    def json(self, path, body=None, method="POST", **headers):
        with self.http(method, path, body, **headers) as response:
            return response.status, json.load(response)


class Stream:
    """A call with many requests and many responses."""

    def __init__(self, name, call, options):
        self.name, self.requests = name, queue.SimpleQueue()
        self.responses = call(iter(self.requests.get, None), **options)
        self.responses.add_done_callback(lambda _: self.half_close())

    def send(self, **fields):
        self.requests.put(request_of(self.name, fields))
        return self

    def half_close(self):
        self.requests.put(None)
        return self

    def read(self):
        return next(self.responses)

    def create(self, **fields):
        return self.send(create_request=fields).read()

    def events_until(self, revision):
        events = []
        while not events or events[-1].kv.mod_revision < revision:
            answer = self.read()
            assert not answer.canceled
            events += answer.events
        return events


def put(key, value=b"v", **fields):
    return dict(request_put=dict(key=key, value=value, **fields))


def get(key, **fields):
    return dict(request_range=dict(key=key, **fields))


def delete(key, **fields):
    return dict(request_delete_range=dict(key=key, **fields))


def nested(*success, **fields):
    return dict(request_txn=dict(success=success, **fields))


def keys(items):
    """The keys of key-values or of events, joined by blanks."""
    return b" ".join(getattr(item, "kv", item).key for item in items)


def revisions(events):
    return [event.kv.mod_revision for event in events]


@contextmanager
def refused(code, text=None, prefix="etcdserver: "):
    """Clients look errors up by their text, so it must match byte for byte."""
    with pytest.raises(grpc.RpcError) as caught:
        yield
    details = caught.value.details()
    assert (caught.value.code().name, details) == (code, prefix + text if text else details)


def eventually(attempt):
    """The first result of `attempt` that is true; a failed call is repeated, too."""
    deadline = time.monotonic() + PATIENCE
    while time.monotonic() < deadline:
        try:
            if result := attempt():
                return result
        except (grpc.RpcError, ConnectionError) as error:
            result = error
        time.sleep(0.03)
    pytest.fail(f"gave up waiting; the last result: {result!r}")
