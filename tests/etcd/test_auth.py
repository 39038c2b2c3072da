"""Users, roles and tokens."""

import ssl
import time
from datetime import datetime
from http.client import HTTPSConnection

import grpc
import pytest
import trustme
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization

from client import PATIENCE, Client, delete, eventually, get, nested, put, refused

DENIED = "PERMISSION_DENIED", "permission denied"
BAD_TOKEN = "UNAUTHENTICATED", "invalid auth token"


@pytest.fixture(scope="module")
def guarded(running):
    with running() as cluster:
        [node] = cluster.nodes
        node.add_user("ada")
        for kind, key, end in (
            ("READWRITE", b"a", b"b"),
            ("READWRITE", b"b", b"c"),
            ("WRITE", b"w", b""),
        ):
            node.RoleGrantPermission(name="ada", perm=dict(permType=kind, key=key, range_end=end))
        node.enable_auth()
        yield node


@pytest.fixture
def ada(guarded):
    return guarded.login("ada")


@pytest.fixture
def root(guarded):
    return guarded.login("root")


def test_U1_there_is_no_login_while_auth_is_off(node):
    with refused("FAILED_PRECONDITION", "authentication is not enabled"):
        node.login("root")


def test_U2_auth_needs_the_user_root_with_the_role_root(fresh):
    with refused("FAILED_PRECONDITION", "root user does not exist"):
        fresh.AuthEnable()
    fresh.UserAdd(name="root", password="any")
    with refused("FAILED_PRECONDITION", "root user does not have root role"):
        fresh.AuthEnable()


def test_U3_keys_need_a_token(guarded):
    for call in guarded.put, guarded.get:
        with refused("INVALID_ARGUMENT", "user name is empty"):
            call(b"a")


def test_U4_a_wrong_token_is_refused(guarded):
    with refused(*BAD_TOKEN):
        guarded.sending(token="wrong").get(b"a")


def test_U5_a_wrong_password_and_an_unknown_user_get_the_same_answer(guarded):
    for name in "ada", "nobody":
        with refused("INVALID_ARGUMENT", "authentication failed, invalid user ID or password"):
            guarded.Authenticate(name=name, password="wrong")


def test_U6_a_range_must_be_permitted_as_a_whole(ada):
    for call in ada.Range, ada.DeleteRange:
        for key, end in (b"c", b""), (b"a", b"d"), (b"a", b"\0"):
            with refused(*DENIED):
                call(key=key, range_end=end)


def test_U7_a_transaction_needs_the_rights_for_both_branches_and_its_compares(ada):
    for part in (
        {"failure": [put(b"z")]},
        {"failure": [get(b"z")]},
        {"failure": [delete(b"z")]},
        {"compare": [{"key": b"z"}]},
    ):
        with refused(*DENIED):
            ada.Txn(success=[put(b"a7")], **part)
    assert ada.get(b"a7") is None


@pytest.mark.unlike_etcd("it does not check children")
def test_U7_a_transaction_needs_the_rights_for_its_children(ada):
    with refused(*DENIED):
        ada.txn(nested(put(b"z")))


def test_U8_prev_kv_needs_the_right_to_read(ada):
    for call in ada.Put, ada.DeleteRange:
        call(key=b"w")
        with refused(*DENIED):
            call(key=b"w", prev_kv=True)


def test_U9_root_cannot_be_taken_away_while_auth_is_on(root):
    for call in (
        lambda: root.UserDelete(name="root"),
        lambda: root.RoleDelete(role="root"),
        lambda: root.UserRevokeRole(name="root", role="root"),
    ):
        with refused("INVALID_ARGUMENT", "invalid auth management"):
            call()


def test_U10_a_new_password_ends_the_tokens_of_the_user(guarded, root):
    root.add_user("bob")
    bob = guarded.login("bob")
    root.UserChangePassword(name="bob", password="new")
    with refused(*BAD_TOKEN):
        bob.get(b"a")


def test_U10_a_change_of_users_or_roles_advances_only_the_auth_revision(root):
    for change in lambda: root.RoleAdd(name="eve"), lambda: root.UserAdd(name="eve", password="x"):
        before, revision = root.AuthStatus(), root.revision()
        change()
        assert before.enabled and root.AuthStatus().authRevision > before.authRevision
        assert root.revision() == revision


def test_U11_adjacent_permissions_cover_a_range_together(ada):
    ada.put(b"b")
    assert ada.Range(key=b"a", range_end=b"c").kvs[-1].key == b"b"


def test_U12_an_old_token_is_ignored_while_auth_is_off(fresh):
    fresh.enable_auth()
    root = fresh.login("root")
    root.AuthDisable()
    assert root.put(b"a") == 2


def test_U13_a_token_works_on_every_member_and_expires_only_when_unused(start):
    nodes = start(3, token_seconds=3).nodes
    nodes[0].enable_auth()
    idle, used = nodes[0].login("root"), nodes[0].login("root")
    end = time.monotonic() + 5
    while time.monotonic() < end:
        assert [node.sending(**dict(used.metadata)).revision() for node in nodes] == [1] * 3
        time.sleep(0.1)
    with refused(*BAD_TOKEN):
        idle.revision()


def test_U14_status_and_the_member_list_need_no_token(guarded):
    assert guarded.Status().leader == guarded.MemberList().members[0].ID


@pytest.mark.unlike_etcd("only its later versions refuse")
def test_U14_a_lease_needs_a_token(guarded):
    with refused("INVALID_ARGUMENT", "user name is empty"):
        guarded.grant()


@pytest.mark.unlike_etcd("it crashes", run=False)
def test_U15_a_grant_without_a_permission_is_refused(root):
    with refused("INVALID_ARGUMENT", "permission not given"):
        root.RoleGrantPermission(name="ada")


def restart_with_tls(cluster, authority, also_trusted=b""):
    """Returns the port that requires a certificate, and the file of the authorities."""
    [node], port = cluster.nodes, cluster.free_port()
    pem, ca = cluster.folder / "pem", cluster.folder / "ca"
    ca.write_bytes(authority.cert_pem.bytes() + also_trusted)
    authority.issue_cert("127.0.0.1").private_key_and_cert_chain_pem.write_to_path(pem)
    node.kill()
    url = f"https://127.0.0.1:{port}"
    node.command += [flag.format(url=url, pem=pem, ca=ca, node=node) for flag in cluster.TLS]
    node.start()
    return port, ca


def test_a_self_signed_certificate_is_accepted_only_if_it_is_trusted_and_valid(start, tmp_path):
    def self_signed(last_year):
        pem = trustme.CA().private_key_pem.bytes()
        key = serialization.load_pem_private_key(pem, None)
        name = x509.Name.from_rfc4514_string("CN=a")
        dates = datetime(2000, 1, 1), datetime(last_year, 1, 1)
        draft = x509.CertificateBuilder(name, name, key.public_key(), 1, *dates)
        draft = draft.add_extension(x509.BasicConstraints(True, None), critical=True)
        return draft.sign(key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM), pem

    good, expired, foreign = map(self_signed, [3000, 2001, 3000])
    port, ca = restart_with_tls(start(), trustme.CA(), good[0] + expired[0])

    def status(identity):
        context = ssl.create_default_context(cafile=ca)
        if identity:
            (tmp_path / "own").write_bytes(b"".join(identity))
            context.load_cert_chain(tmp_path / "own")
        connection = HTTPSConnection("127.0.0.1", port, timeout=PATIENCE, context=context)
        connection.request("GET", "/version")
        return connection.getresponse().status

    assert eventually(lambda: status(good)) == 200
    for identity in expired, foreign, None:
        with pytest.raises((ssl.SSLError, ConnectionError)):
            status(identity)


def test_U16_the_common_name_of_a_certificate_is_the_user_but_not_in_the_gateway(start):
    cluster, authority = start(), trustme.CA()
    cluster.nodes[0].enable_auth()
    port, ca = restart_with_tls(cluster, authority)

    root = authority.issue_cert("root.invalid", common_name="root")
    pems = authority.cert_pem, root.private_key_pem, root.cert_chain_pems[0]
    client = Client(port, grpc.ssl_channel_credentials(*(each.bytes() for each in pems)))
    eventually(client.revision)
    assert client.UserList().users == ["root"]

    context = ssl.create_default_context(cafile=ca)
    root.configure_cert(context)
    gateway = HTTPSConnection("127.0.0.1", port, timeout=PATIENCE, context=context)
    gateway.request("POST", "/v3/kv/put", '{"key": "YQ=="}')
    assert (gateway.getresponse().status, client.get(b"a")) == (400, None)


def test_W33_a_watch_without_the_right_or_a_token_is_canceled_with_the_reason(guarded, ada):
    for client, reason in (
        (ada, "PermissionDenied desc = etcdserver: permission denied"),
        (guarded, "InvalidArgument desc = etcdserver: user name is empty"),
    ):
        answer = client.Watch().create(key=b"z")
        assert (answer.watch_id, answer.created, answer.canceled) == (-1, True, True)
        assert answer.cancel_reason == "rpc error: code = " + reason


def test_the_gateway_takes_the_bare_token_as_authorization_or_metadata(guarded, ada):
    token = dict(ada.metadata)["token"]
    for key, sent, status in ("YQ==", token, 200), ("eg==", token, 403), ("YQ==", "wrong", 401):
        for header in "Authorization", "Grpc-Metadata-Token", "Grpc-Metadata-Authorization":
            assert guarded.json("/v3/kv/range", {"key": key}, **{header: sent})[0] == status
    # A proxy in front of the node may use `Authorization` for its own login.
    both = {"Authorization": "Basic eDp5", "Grpc-Metadata-Token": token}
    assert guarded.json("/v3/kv/range", {"key": "YQ=="}, **both)[0] == 200
