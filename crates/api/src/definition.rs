//! The kinds of definitions, with their names, routes and secrets.
//!
//! A node and `banyanctl` match on [`Kind`] without a wildcard wherever a kind must state something, so a new row of the table leads
//! the compiler to all these places.

use serde::{Serialize, Serializer};

macro_rules! kinds {
    ($($kind:ident: $table:literal, $route:literal;)+) => {
        /// A kind of definition. `banyanctl apply` changes the kinds in this order: those that record messages come before those that
        /// bring them in, and the rules come last, because they can end the caller's access.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Kind {
            $(#[doc = concat!("`", $route, "`")] $kind,)+
        }

        impl Kind {
            /// All kinds, in their order.
            pub const ALL: &[Self] = &[$(Self::$kind),+];

            /// The name of its table in a file of definitions.
            #[must_use]
            pub const fn table(self) -> &'static str {
                match self {
                    $(Self::$kind => $table,)+
                }
            }

            /// The route that sets and deletes one definition, with a placeholder for its name.
            #[must_use]
            pub const fn route(self) -> &'static str {
                match self {
                    $(Self::$kind => $route,)+
                }
            }
        }
    };
}

kinds! {
    Defaults: "defaults", "/v1/defaults/{*topic}";
    Quotas: "quotas", "/v1/quotas/{*topic}";
    Histories: "histories", "/v1/histories/{name}";
    Databases: "databases", "/v1/sync/databases/{*name}";
    Views: "views", "/v1/views/{name}";
    Policies: "policies", "/v1/groups/{name}/policy";
    Sinks: "sinks", "/v1/sinks/{name}";
    Presence: "presence", "/v1/presence";
    Keeps: "keeps", "/v1/keeps/{name}";
    Sources: "sources", "/v1/sources/{name}";
    Jobs: "jobs", "/v1/sync/jobs/{name}";
    Alerts: "alerts", "/v1/alerts/{name}";
    Roles: "roles", "/v1/security/roles/{name}";
    Issuers: "issuers", "/v1/security/issuers/{name}";
    Users: "users", "/v1/security/users/{name}";
    Security: "security", "/v1/security";
}

impl Kind {
    /// The kind whose [table](Self::table) has this name.
    #[must_use]
    pub fn of_table(table: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|kind| kind.table() == table)
    }

    /// Whether a cluster has at most one, which has no name.
    #[must_use]
    pub fn is_single(self) -> bool {
        !self.route().contains('{')
    }

    /// The path that lists the definitions of this kind, or returns the single one.
    #[must_use]
    pub fn list_path(self) -> &'static str {
        self.route().split_once("/{").map_or(self.route(), |(list, _)| list)
    }

    /// The path of one definition. `segment` is its name, percent-encoded.
    #[must_use]
    pub fn path(self, segment: &str) -> String {
        match self.route().split_once('}') {
            Some((_, suffix)) => format!("{}/{segment}{suffix}", self.list_path()),
            None => self.route().to_owned(),
        }
    }

    /// Whether the cluster never shows the member to which `keys` lead.
    #[must_use]
    pub fn is_secret(self, keys: &[String]) -> bool {
        let keys = Vec::from_iter(keys.iter().map(String::as_str));
        match self {
            Self::Users => matches!(keys[..], ["password" | "password_hash"]),
            Self::Issuers => matches!(keys[..], ["login_secret"]),
            Self::Sinks => matches!(
                keys[..],
                ["secret" | "token" | "password"] | ["headers", _] | ["mqtt", "key"]
            ),
            Self::Sources => matches!(keys[..], ["password"] | ["mqtt", "key"]),
            Self::Jobs => matches!(keys[..], ["password" | "token"]),
            Self::Defaults | Self::Quotas | Self::Histories | Self::Databases | Self::Views | Self::Policies => false,
            Self::Presence | Self::Keeps | Self::Alerts | Self::Roles | Self::Security => false,
        }
    }

    /// The members that a secret is stored for, as JSON pointers. The secret must be given again if one of them changes.
    #[must_use]
    pub const fn recipient(self) -> &'static [&'static str] {
        match self {
            Self::Sinks => &["/to", "/mqtt/certificate"],
            Self::Sources => &["/from", "/mqtt/certificate"],
            Self::Jobs => &["/remote", "/user"],
            Self::Issuers => &["/login_url"],
            Self::Defaults | Self::Quotas | Self::Histories | Self::Databases | Self::Views | Self::Policies => &[],
            Self::Presence | Self::Keeps | Self::Alerts | Self::Roles | Self::Users | Self::Security => &[],
        }
    }
}

impl Serialize for Kind {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.table())
    }
}

/// The name of a policy in a file of definitions: `TENANT+GROUP/FILTER`, where tenant and filter are optional. Neither a tenant nor a
/// group contains `+` or `/`.
#[must_use]
pub fn policy_name(tenant: Option<&str>, group: &str, filter: Option<&str>) -> String {
    let tenant = tenant.map(|tenant| format!("{tenant}+")).unwrap_or_default();
    let filter = filter.map(|filter| format!("/{filter}")).unwrap_or_default();
    format!("{tenant}{group}{filter}")
}
