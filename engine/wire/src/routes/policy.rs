//! The questions that every route answers, and their possible answers.

/// How a route's requests are treated. It has no default, because no answer is safe for every route.
#[expect(missing_docs, reason = "each field's type explains it")]
pub struct Policy {
    pub access: Access,
    pub users: Freshness,
    pub audit: Audit,
    pub ports: Ports,
    pub queue: Queue,
    pub repeat: Repeat,
    pub reply: Reply,
    pub node: NodeParameter,
    pub ranges: RangeHeader,
    pub cluster: ClusterId,
    pub charts: Charts,
    pub play: Play,
    pub pages: Pages,
}

/// Who may call it while authentication is enabled?
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// Anyone.
    Public,
    /// Any user. The handler checks permissions for individual keys.
    User,
    /// Users with the `root` role.
    Root,
    /// Any user, and any request that the peer port admits: see [`Ports`].
    NodeOrUser,
    /// `root`, and any request that the peer port admits.
    NodeOrRoot,
    /// `root`, and a node's certificate, with which it joins. On other routes a node acts for its
    /// clients, and they must not become root.
    Membership,
}

/// How current must the node's copy of the users and roles be?
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Freshness {
    /// The copy decides if `main` is unreachable, because the route must work on an isolated node.
    Local,
    /// A read of `main` updates it first, unless the request asks for a stale read.
    Read,
    /// Like `Read`, but usually without that wait: executing the request reveals an outdated copy.
    Late,
    /// Like `Read`, even if the copy says that authentication is disabled. The handler acts with
    /// the node's own permissions, so nothing checks the client later.
    Always,
}

/// Is it in the audit log?
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Audit {
    /// Never.
    No,
    /// If it may write a key below `--audit-prefixes`.
    ByKey,
    /// Always.
    Always,
}

/// Which ports serve it?
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ports {
    /// Those with the client API.
    Client,
    /// Also a plaintext peer port, while clients need a certificate.
    Peer,
    /// All, including a port that is only for probes.
    Probe,
    /// Only the peer port, and only to other nodes.
    Nodes,
    /// The same, but a plaintext request needs no proof. It gets nothing secret, or its connection
    /// goes on to carry one.
    Entry,
}

/// Which limit on concurrent requests applies?
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Queue {
    /// The limit for all clients.
    Shared,
    /// The reserve for peers, probes and operators, which is served even if clients hold all
    /// connections.
    Reserved,
    /// The limit on watches that are being opened.
    Watches,
    /// Only the handler's. It may wait for a lock or a password hash, and holding a permit could
    /// block the very requests that it waits for.
    Own,
}

/// May a proxy send it twice?
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Repeat {
    /// Only in a client session.
    No,
    /// Yes, because it changes nothing.
    Yes,
    /// Yes, because it renews a lease. It also passes the requests that wait on its connection.
    Renewal,
}

/// Does its response stream?
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reply {
    /// No, a proxy may buffer it.
    Whole,
    /// No, but it may hold a value of the maximum size.
    Value,
    /// Yes, it has any length.
    Stream,
    /// Yes, as server-sent events.
    Events,
    /// The connection becomes a WebSocket.
    Socket,
    /// The connection goes on to carry another node's forwarded requests.
    Tunnel,
}

/// What happens if `?node=` names another node?
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeParameter {
    /// The request is proxied to that node.
    Proxy,
    /// It is rejected, because its response may be unbounded.
    Check,
    /// That is left to the handler.
    Skip,
}

/// What does `Raftwerk-Range` do?
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RangeHeader {
    /// It selects the group that serves as the whole store.
    Store,
    /// It selects the group whose leadership changes.
    Leader,
    /// It may name only `main`.
    Main,
    /// It is an error, because the route concerns the whole cluster.
    Reject,
    /// Nothing. A probe may carry the headers of the request that follows it.
    Ignore,
}

/// What happens to `Raftwerk-Cluster`?
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClusterId {
    /// A request for another cluster is rejected.
    Check,
    /// The response also has the ID, because clients reconnect and must notice a replaced cluster.
    Return,
    /// Nothing. Clients use the route to find a live endpoint, and after a rejection they would
    /// only report that none responds.
    Skip,
}

/// Does it count as a client request in the console's charts?
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Charts {
    /// No.
    No,
    /// Yes, with its latency.
    Timed,
}

/// What does the port of `raftwerk play` do with it?
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Play {
    /// It forwards the request to a node.
    Forward,
    /// The supervisor responds itself.
    Own,
    /// It responds with 404.
    No,
}

/// Which of our pages call it? They may do so from another member's origin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pages {
    /// None.
    No,
    /// The console.
    Console,
    /// The poll app, for which `raftwerk play --share` also forwards it.
    Poll,
    /// The console and the poll app.
    Both,
}
