"""The JSON gateway: methods, names, encodings, errors and streams."""

import json

import pytest
from websockets.sync.client import connect

from client import PATIENCE, UNKNOWN_ID

A = {"key": "YQ=="}
# Raftwerk follows etcd's own builds of 3.5.
NEWER_GATEWAY = pytest.mark.unlike_etcd("Debian builds it with a newer gateway")
WATCH_A = json.dumps({"create_request": A})


def ask(node, path, body):
    """The answer without its header."""
    status, answer = node.json("/v3/" + path, body)
    assert status == 200 and answer.pop("header"), answer
    return answer


def test_the_gateway_takes_posts_of_any_content_type_and_answers_json(node):
    for kind in "application/json", "application/x-www-form-urlencoded", "text/plain":
        with node.http("POST", "/v3/kv/put", A, **{"Content-Type": kind}) as response:
            assert (response.status, response.headers["Content-Type"]) == (200, "application/json")
            assert response.headers["Grpc-Metadata-Content-Type"] == "application/grpc"


@pytest.mark.parametrize(
    "method, status",
    [pytest.param(method, 405, marks=NEWER_GATEWAY) for method in ("GET", "PUT")]
    + [("OPTIONS", 200)],
)
def test_no_method_but_post_has_an_effect(node, method, status):
    with node.http(method, "/v3/kv/put", A) as response:
        assert (response.status, node.get(b"a")) == (status, None)


def test_v3beta_is_v3_and_other_paths_are_not_found(node):
    for path, status in ("v3beta/kv/range", 200), ("v3alpha/kv/range", 404), ("v3/kv/none", 404):
        with node.http("POST", "/" + path, A) as response:
            assert response.status == status, path


@pytest.mark.unlike_etcd("it allows every origin")
def test_a_page_of_a_foreign_origin_is_refused(node):
    for origin, status in ("http://foreign.invalid", 403), (node.url, 200):
        assert node.get(b"a") is None
        with node.http("POST", "/v3/kv/put", A, Origin=origin) as response:
            assert response.status == status
            assert "Access-Control-Allow-Origin" not in response.headers


def test_answers_have_the_names_of_the_proto_files(node):
    lease = {"ID": ask(node, "lease/grant", {"TTL": 60})["ID"]}
    assert set(ask(node, "kv/lease/timetolive", lease)) == {"ID", "TTL", "grantedTTL"}
    assert ask(node, "kv/lease/revoke", lease) == {}
    assert {"dbSize", "raftTerm"} < set(ask(node, "maintenance/status", {}))
    assert {"ID", "peerURLs", "clientURLs"} < set(
        ask(node, "cluster/member/list", {})["members"][0]
    )


def test_requests_may_use_camel_case_and_unknown_names(node):
    compare = A | {"target": "MOD", "modRevision": node.put(b"a")}
    ask(node, "kv/txn", {"compare": [compare], "success": [{"requestPut": A}], "unknown": [1]})
    assert node.get(b"a").version == 2


def test_bytes_are_standard_base64_with_padding(node):
    ask(node, "kv/put", A | {"value": "+/8="})
    assert node.get(b"a").value == b"\xfb\xff"
    assert ask(node, "kv/range", A)["kvs"][0]["value"] == "+/8="


def test_64_bit_numbers_come_as_numbers_or_strings_and_leave_as_strings(node):
    for lease in 2**62 + 1, str(2**62 + 3):
        assert ask(node, "lease/grant", {"ID": lease, "TTL": 60}) == {"ID": str(lease), "TTL": "60"}


def test_32_bit_numbers_are_plain(node):
    node.put(b"a")
    assert isinstance(ask(node, "maintenance/hash", {})["hash"], int)


def test_enums_come_as_names_or_numbers(node):
    for result in "LESS", 2:
        assert ask(node, "kv/txn", {"compare": [A | {"result": result, "version": 1}]})["succeeded"]


def test_defaults_are_omitted_but_empty_messages_are_not(node):
    assert ask(node, "kv/range", A) == {}
    answer = ask(
        node, "kv/txn", {"compare": [A | {"version": 1}], "failure": [{"request_txn": {}}]}
    )
    assert answer == {"responses": [{"response_txn": {"header": {}, "succeeded": True}}]}


@pytest.mark.parametrize("key", ["YWJj\r\nZA==\r\n", "YWJjZB=="], ids=repr)
def test_base64_may_have_line_breaks_and_stray_bits(node, key):
    ask(node, "kv/txn", {"success": [{"request_put": {"key": key}, "request_range": None}]})
    assert node.get(b"abcd")


@NEWER_GATEWAY
def test_a_null_body_and_unused_operands_are_accepted(node):
    node.put(b"a", b"a")
    assert ask(node, "kv/txn", "null") == {"succeeded": True}
    operands = A | {"version": 1, "modRevision": 0, "value": "YQ=="}
    for target, holds in (None, True), ("VALUE", True), ("MOD", False), (2, False):
        response = ask(node, "kv/txn", {"compare": [operands | {"target": target}]})
        assert response.get("succeeded", False) == holds


def test_null_is_an_absent_field_and_an_empty_body_an_empty_message(node):
    assert ask(node, "kv/range", A | {"range_end": None, "limit": None, "keys_only": None}) == {}
    assert ask(node, "kv/txn", "") == ask(node, "kv/txn", {"compare": None}) == {"succeeded": True}


@pytest.mark.parametrize(
    "body",
    ["{", "[]", {"key": "!"}, A | {"limit": "x"}, A | {"limit": 2**63}],
    ids=str,
)
def test_a_malformed_request_is_an_invalid_argument(node, body):
    status, answer = node.json("/v3/kv/range", body)
    assert (status, answer["code"]) == (400, 3)


@NEWER_GATEWAY
def test_an_error_has_its_grpc_code_its_text_twice_and_a_matching_status(node):
    for path, body, expected in (
        ("kv/put", {}, (400, 3)),
        ("kv/range", A | {"revision": 1}, (400, 11)),
        ("lease/revoke", {"ID": UNKNOWN_ID}, (404, 5)),
        ("election/leader", {"name": "YQ=="}, (500, 2)),
    ):
        status, answer = node.json("/v3/" + path, body)
        assert (status, answer["code"]) == expected
        assert answer["error"] == answer["message"] != ""


@pytest.mark.unlike_etcd("its body is for either old or new clients")
def test_a_failed_precondition_is_400_in_a_body_for_old_and_new_clients(node):
    text = "etcdserver: lease already exists"
    answer = node.json("/v3/lease/grant", {"ID": node.grant()})
    assert answer == (400, {"error": text, "message": text, "code": 9, "details": []})


def chunk(response):
    """The result in the next HTTP chunk; some clients decode chunk by chunk."""
    data = response.fp.read(int(response.fp.readline(), 16) + 2)
    assert data.endswith(b"}\n\r\n")
    return json.loads(data)["result"]


def test_a_watch_outlasts_its_request_body_and_sends_each_message_as_one_chunk(node):
    with node.http("POST", "/v3/watch", WATCH_A) as response:
        assert response.status == 200 and response.chunked and chunk(response)["created"]
        node.put(b"a")
        assert set(chunk(response)["events"][0]) == {"kv"}
        node.DeleteRange(key=b"a")
        assert chunk(response)["events"][0]["type"] == "DELETE"


def test_a_watch_leaves_its_socket_to_the_client_so_that_patroni_can_interrupt_it(node):
    with node.http("POST", "/v3/watch", WATCH_A) as response:
        assert not response.will_close


def test_a_body_may_hold_several_watch_requests(node):
    with node.http("POST", "/v3/watch", WATCH_A * 2 + "\n" + WATCH_A) as response:
        assert [chunk(response).get("watch_id") for _ in range(3)] == [None, "1", "2"]


def test_renewals_end_with_their_request_body_and_a_lost_lease_has_no_ttl(node):
    body = json.dumps({"ID": node.grant()}) + json.dumps({"ID": UNKNOWN_ID})
    with node.http("POST", "/v3/lease/keepalive", body) as response:
        assert [json.loads(line)["result"].get("TTL") for line in response] == ["600", None]


@pytest.mark.unlike_etcd("with the newer gateway of Debian it never answers", run=False)
def test_a_broken_first_object_fails_a_stream_before_any_result(node):
    status, answer = node.json("/v3/watch", "{broken")
    assert (status, answer["code"]) == (500, 2)


def test_a_websocket_carries_one_request_or_result_in_each_message(node):
    with connect(f"ws://127.0.0.1:{node.port}/v3/watch", proxy=None) as socket:
        socket.send(WATCH_A)
        assert json.loads(socket.recv(PATIENCE))["result"]["created"]
        socket.send('{"progress_request": {}}')
        assert json.loads(socket.recv(PATIENCE))["result"]["watch_id"] == "-1"


def test_an_answer_may_be_larger_than_4_MiB(node):
    for number in range(5):
        node.put(b"a%d" % number, bytes(900_000))
    assert len(ask(node, "kv/range", A | {"range_end": "AA=="})["kvs"]) == 5
