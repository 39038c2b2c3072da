//! Every HTTP route, with its policy.
//!
//! The listener finds each request's [`Route`] once. That one value selects the handler, and decides
//! everything that happens before and after it, so the two cannot disagree about a path. No column
//! has a default: a new route does not compile until its line answers every question of [`Policy`].

mod policy;

pub use policy::*;

/// Builds [`Route`] from lines of a name, a method or `ANY`, paths, and the fields of [`Policy`].
macro_rules! routes {
    ($($route:ident $method:ident $path:literal $(| $alias:literal)* $access:ident $users:ident
       $audit:ident $ports:ident $queue:ident $repeat:ident $reply:ident $node:ident $ranges:ident
       $cluster:ident $charts:ident $play:ident $pages:ident;)*) => {
        /// A method and a path.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Route {
            $(#[doc = concat!("`", stringify!($method), " ", $path, "`")] $route,)*
        }

        impl Route {
            /// All routes, in the order in which they are matched.
            pub const ALL: &[Route] = &[$(Route::$route),*];

            /// The method in upper case, or `ANY`.
            #[must_use]
            pub const fn method(self) -> &'static str {
                match self {
                    $(Route::$route => stringify!($method),)*
                }
            }

            /// The path and its aliases. `{name}` stands for one segment, and `{*name}` for the
            /// rest of the path. Neither matches an empty string.
            #[must_use]
            pub const fn paths(self) -> &'static [&'static str] {
                match self {
                    $(Route::$route => &[$path $(, $alias)*],)*
                }
            }

            /// How the route's requests are treated.
            #[must_use]
            pub const fn policy(self) -> &'static Policy {
                match self {
                    $(Route::$route => &Policy {
                        access: Access::$access,
                        users: Freshness::$users,
                        audit: Audit::$audit,
                        ports: Ports::$ports,
                        queue: Queue::$queue,
                        repeat: Repeat::$repeat,
                        reply: Reply::$reply,
                        node: NodeParameter::$node,
                        ranges: RangeHeader::$ranges,
                        cluster: ClusterId::$cluster,
                        charts: Charts::$charts,
                        play: Play::$play,
                        pages: Pages::$pages,
                    },)*
                }
            }
        }
    };
}

// The first path that matches wins, so frequent routes come first, and catch-alls last.
routes! {
//  route          method path                       access     users  audit  ports  queue    repeat  reply  node  ranges cluster charts play    pages
    // Keys
    GetKey         GET    "/v1/kv/{*key}"            User       Late   No     Client Shared   Yes     Value  Proxy Store  Check   Timed  Forward Console;
    PutKey         PUT    "/v1/kv/{*key}"            User       Late   ByKey  Client Shared   No      Value  Proxy Store  Check   Timed  Forward Console;
    DeleteKey      DELETE "/v1/kv/{*key}"            User       Late   ByKey  Client Shared   No      Value  Proxy Store  Check   Timed  Forward Console;
    Txn            POST   "/v1/txn"                  User       Late   ByKey  Client Shared   No      Whole  Check Store  Check   Timed  Forward Both;
    ListKeys       GET    "/v1/kv"                   User       Read   No     Client Shared   Yes     Whole  Check Store  Check   Timed  Forward Both;
    EmptyKey       ANY    "/v1/kv/"                  User       Late   No     Client Shared   Yes     Whole  Proxy Ignore Check   Timed  Forward Console;
    Browse         GET    "/v1/browse"               User       Read   No     Client Shared   Yes     Whole  Check Store  Check   No     Forward Console;
    Versions       GET    "/v1/versions"             User       Read   No     Client Shared   Yes     Whole  Check Store  Check   No     Forward Console;
    Watch          GET    "/v1/watch"                User       Read   No     Client Watches  Yes     Events Check Store  Return  No     Forward Poll;
    // etcd's JSON gateway, whose methods have their own table for access and auditing
    GatewayTxn     ANY    "/v3/kv/txn"               Public     Read   No     Client Own      No      Whole  Skip  Store  Check   No     No      Console;
    GatewayStatus  ANY    "/v3/maintenance/status"   Public     Read   No     Client Own      No      Whole  Skip  Store  Check   No     Forward Console;
    GatewayLease   ANY    "/v3/lease/timetolive"     Public     Read   No     Client Own      No      Whole  Skip  Store  Check   No     Forward No;
    GatewayRenewal ANY    "/v3/lease/keepalive" | "/v3/kv/lease/keepalive" | "/v3beta/lease/keepalive"
                          | "/v3beta/kv/lease/keepalive" | "/ranges/{range}/v3/lease/keepalive"
                          | "/ranges/{range}/v3/kv/lease/keepalive"
                                                     Public     Read   No     Client Own      Renewal Whole  Skip  Store  Check   No     No      No;
    Gateway        ANY    "/v3/{*method}" | "/v3beta/{*method}" | "/ranges/{range}/v3/{*method}"
                                                     Public     Read   No     Client Own      No      Whole  Skip  Store  Check   No     No      No;
    // Leases and sessions
    ListLeases     GET    "/v1/leases"               User       Read   No     Client Shared   Yes     Whole  Check Store  Return  Timed  Forward Console;
    GrantLease     POST   "/v1/leases"               User       Read   No     Client Shared   No      Whole  Check Store  Return  Timed  Forward Console;
    GetLease       GET    "/v1/leases/{id}"          User       Read   No     Client Shared   Yes     Whole  Check Store  Return  Timed  Forward Console;
    RenewLease     POST   "/v1/leases/{id}"          User       Read   No     Client Shared   Renewal Whole  Check Store  Return  Timed  Forward Console;
    RevokeLease    DELETE "/v1/leases/{id}"          User       Read   ByKey  Client Shared   No      Whole  Check Store  Return  Timed  Forward Console;
    OpenSession    POST   "/v1/sessions"             User       Read   No     Client Shared   No      Whole  Check Store  Check   No     Forward Both;
    CloseSession   DELETE "/v1/sessions/{id}"        User       Read   No     Client Shared   No      Whole  Check Store  Check   No     Forward Console;
    // Users and maintenance
    CreateToken    POST   "/v1/tokens"               Public     Read   No     Client Own      No      Whole  Check Store  Check   No     Forward Poll;
    GetAccess      GET    "/v1/access"               Root       Read   No     Client Shared   Yes     Whole  Check Reject Check   No     Forward Poll;
    ChangeAccess   POST   "/v1/access"               Root       Read   Always Client Shared   No      Whole  Check Reject Check   No     Forward Poll;
    ApplyAccess    POST   "/v1/access/apply"         Root       Read   Always Client Shared   No      Whole  Check Reject Check   No     Forward No;
    Backup         GET    "/v1/backup"               Root       Read   Always Client Shared   Yes     Stream Proxy Store  Check   No     Forward No;
    Restore        POST   "/v1/restore"              Root       Always Always Client Shared   No      Whole  Check Store  Check   No     Forward No;
    Compact        POST   "/v1/compact"              Root       Read   Always Client Shared   No      Whole  Check Store  Check   No     Forward No;
    ListAlarms     GET    "/v1/alarms"               Root       Read   No     Client Shared   Yes     Whole  Check Reject Check   No     Forward No;
    DisarmAlarms   DELETE "/v1/alarms"               Root       Read   Always Client Shared   No      Whole  Check Reject Check   No     Forward No;
    // Members and ranges
    Status         GET    "/v1/cluster"              NodeOrUser Local  No     Peer   Reserved Yes     Whole  Check Ignore Skip    No     Forward Both;
    ListMembers    GET    "/v1/cluster/members"      Membership Local  No     Client Reserved Yes     Whole  Check Main   Check   No     Forward No;
    ChangeMembers  POST   "/v1/cluster/members"      Membership Read   Always Peer   Reserved No      Whole  Check Main   Check   No     Forward No;
    RemoveMember   DELETE "/v1/cluster/members/{id}" Root       Read   Always Client Reserved No      Whole  Check Main   Check   No     Forward No;
    Transfer       POST   "/v1/cluster/transfer"     Root       Read   Always Client Reserved No      Whole  Check Leader Check   No     Forward Console;
    ListRanges     GET    "/v1/ranges"               Root       Local  No     Client Reserved Yes     Whole  Check Reject Check   No     Forward Console;
    ChangeRanges   POST   "/v1/ranges"               Root       Always Always Client Reserved No      Whole  Check Reject Check   No     Forward Console;
    PlanRanges     POST   "/v1/ranges/plan"          Root       Always No     Client Reserved No      Whole  Check Reject Check   No     Forward Console;
    // Between nodes. The handler of the statistics hides key names from anyone but root.
    Peer           GET    "/v1/peer"                 Public     Read   No     Entry  Reserved Yes     Socket Check Ignore Check   No     No      No;
    Forwarding     ANY    "/v1/propose"              Root       Read   No     Entry  Reserved No      Tunnel Check Ignore Check   No     No      No;
    ReserveId      POST   "/v1/cluster/ids"          NodeOrRoot Always Always Entry  Reserved No      Whole  Check Ignore Check   No     Forward No;
    NodeStatistics GET    "/v1/cluster/figures"      NodeOrRoot Read   No     Nodes  Reserved Yes     Whole  Check Ignore Check   No     Forward No;
    // The console. Its probe tells an unknown caller no more than etcd's public status does.
    ConsoleProbe   GET    "/v1/cluster/console"      Public     Read   No     Client Reserved Yes     Whole  Check Ignore Skip    No     Own     Console;
    Observe        GET    "/v1/observe"              Root       Local  No     Client Shared   Yes     Socket Skip  Reject Check   No     Own     Console;
    Recording      GET    "/v1/past"                 Root       Local  Always Client Shared   Yes     Whole  Check Reject Check   No     Own     Console;
    Statistics     GET    "/v1/figures"              Root       Local  No     Client Reserved Yes     Whole  Check Reject Check   No     Forward Console;
    Top            GET    "/v1/top"                  Root       Local  No     Client Reserved Yes     Whole  Check Reject Check   No     Forward Console;
    Chaos          POST   "/v1/chaos"                Root       Local  Always Client Reserved No      Whole  Check Reject Check   No     Own     Console;
    // Probes
    Metrics        GET    "/metrics"                 Public     Read   No     Probe  Reserved Yes     Whole  Skip  Ignore Check   No     Own     No;
    Liveness       GET    "/healthz" | "/livez" | "/livez/serializable_read"
                                                     Public     Read   No     Probe  Reserved Yes     Whole  Skip  Ignore Check   No     Own     No;
    Readiness      GET    "/readyz"                  Public     Read   No     Probe  Reserved Yes     Whole  Skip  Ignore Check   No     Forward No;
    ReadinessCheck GET    "/readyz/{check}"          Public     Read   No     Probe  Reserved Yes     Whole  Skip  Ignore Check   No     No      No;
    EtcdHealth     GET    "/health"                  Public     Read   No     Probe  Reserved Yes     Whole  Skip  Ignore Check   No     No      No;
    Version        GET    "/version"                 Public     Read   No     Probe  Shared   Yes     Whole  Skip  Ignore Check   No     No      No;
    RangeVersion   GET    "/ranges/{range}/version"  Public     Read   No     Client Own      Yes     Whole  Skip  Store  Check   No     No      No;
    // Documents. The page holds no secret. It requires a user because a browser prompts for a
    // password when it loads a page, but not when it opens a WebSocket.
    OpenApi        GET    "/v1/openapi.json"         Public     Read   No     Client Shared   Yes     Whole  Check Reject Check   No     Forward No;
    Poll           GET    "/poll" | "/poll/{file}"
                                                     Public     Read   No     Client Shared   Yes     Whole  Skip  Ignore Check   No     Own     No;
    Page           ANY    "/" | "/index.html"
                                                     User       Local  No     Client Shared   Yes     Whole  Skip  Ignore Check   No     Own     No;
    Unknown        ANY    "/v1/{*rest}" | "/v1/"
                                                     Root       Read   No     Client Shared   Yes     Whole  Check Ignore Check   No     No      No;
    File           ANY    "/{*path}"                 Public     Read   No     Client Shared   Yes     Whole  Skip  Ignore Check   No     Own     No;
}

impl Route {
    /// The route of a request. For a method that its path lacks, this is the path's first route,
    /// whose policy then decides who may learn that. See [`Route::allows`].
    #[must_use]
    pub fn of(method: &str, path: &str) -> Route {
        let has_path = |route: &&Route| route.paths().iter().any(|pattern| matches(pattern, path));
        // Only a target such as `*` has no leading slash.
        let first = *Route::ALL.iter().find(has_path).unwrap_or(&Route::File);
        let mut routes = first.with_same_path();
        routes.find(|route| route.allows(method)).unwrap_or(first)
    }

    /// The path, without its aliases.
    #[must_use]
    pub const fn path(self) -> &'static str {
        self.paths()[0]
    }

    /// The routes for all methods of this route's path.
    pub fn with_same_path(self) -> impl Iterator<Item = Route> {
        let all = Route::ALL.iter().copied();
        all.filter(move |route| route.path() == self.path())
    }

    /// Whether the route serves this method. Any other gets a 405.
    #[must_use]
    pub fn allows(self, method: &str) -> bool {
        let own = self.method();
        own == method || own == "ANY" || (own, method) == ("GET", "HEAD")
    }

    /// Whether it is part of Raftwerk's own API, unlike etcd's gateway, probes and pages.
    #[must_use]
    pub fn is_native(self) -> bool {
        self.path().starts_with("/v1/")
    }

    /// Whether its handler may be dropped when the client disconnects.
    ///
    /// Native handlers finish by themselves, and must not stop halfway through a change or release a
    /// permit while its work continues. Those of etcd's gateway may wait forever.
    #[must_use]
    pub fn is_cancellable(self) -> bool {
        !self.is_native()
    }
}

/// Whether a path fits a pattern of [`Route::paths`]. Nothing is decoded or normalized.
fn matches(pattern: &str, path: &str) -> bool {
    let pairs = pattern.bytes().zip(path.bytes());
    let same = pairs.take_while(|(a, b)| a == b && *a != b'{').count();
    // Patterns are ASCII, so this splits no character.
    let (pattern, path) = (&pattern[same..], &path[same..]);
    if pattern.starts_with("{*") {
        return !path.is_empty();
    }
    if !pattern.starts_with('{') {
        return pattern.is_empty() && path.is_empty();
    }
    let segment = |text: &str| text.find('/').unwrap_or(text.len());
    segment(path) > 0 && matches(&pattern[segment(pattern)..], &path[segment(path)..])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_route_hides_another() {
        for &route in Route::ALL {
            for path in route.paths() {
                assert!(path.is_ascii());
                assert_eq!(Route::of(route.method(), path), route, "{path}");
            }
        }
    }

    #[test]
    fn paths_match_literally() {
        for (method, path, route) in [
            ("HEAD", "/v1/kv/ä/{b}", Route::GetKey),
            ("PATCH", "/v1/kv/a", Route::GetKey),
            ("GET", "/v1/kvä", Route::Unknown),
            ("POST", "/v1/leases/{7/8", Route::Unknown),
            ("GET", "/ranges//version", Route::File),
            ("OPTIONS", "*", Route::File),
        ] {
            assert_eq!(Route::of(method, path), route, "{method} {path}");
        }
    }

    #[test]
    fn every_change_that_needs_root_is_audited() {
        let may_change = |route: &&Route| {
            let is_open = matches!(
                route.policy().access,
                Access::Public | Access::User | Access::NodeOrUser
            );
            route.method() != "GET" && !is_open
        };
        let changes = Route::ALL.iter().filter(may_change);
        let omitted = Vec::from_iter(changes.filter(|route| route.policy().audit != Audit::Always));
        // These change nothing.
        assert_eq!(
            omitted,
            [&Route::PlanRanges, &Route::Forwarding, &Route::Unknown]
        );
    }

    #[test]
    fn columns_agree() {
        for route in Route::ALL {
            let policy = route.policy();
            // Only permissions for keys are checked as a request executes.
            assert!(
                policy.users != Freshness::Late || policy.access == Access::User,
                "{route:?}"
            );
            // A CORS preflight does not use the route's method.
            assert!(
                route
                    .with_same_path()
                    .all(|other| other.policy().pages == policy.pages),
                "{route:?}"
            );
        }
    }
}
