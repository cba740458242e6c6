//! The settings, one entry per key. Everything about a key is written here alone: the file reader, the flags, the
//! environment variables, the help, `docs/reference/settings.md` and the fields of [`Settings`] are generated from its entry.

use std::path::PathBuf;

use banyan_core::control::ControlNames;
use banyan_core::feature::FeatureLevel;
use banyan_core::limits;
use banyan_core::topic::OrdinaryRoots;
use banyan_runtime::net::entrance::ProxyCertificates;
use banyan_runtime::net::network::Network;
use banyan_runtime::net::tls::TlsFiles;

use crate::field::Field;
pub use crate::key::{Key, Kind};
use crate::key::{bytes, list, number, one_of, switch, text};
use crate::node_list::JoinSecret;
use crate::value::Values;
use crate::{Address, ClientListener, Entry, LogFormat, PageOrigin, Remotes, TlsSettings};

const KIB: u64 = 1024;
pub(crate) const MIB: u64 = 1024 * KIB;
const GIB: u64 = 1024 * MIB;
const TIB: u64 = 1024 * GIB;

/// Generates the keys, their list, and the settings.
///
/// An entry of a `group` is `CONSTANT = name: Type, kind, example value, "help";`. The kind contains the default and the
/// range. A key with a type has a field of that type, which holds its value. A key without one only contributes to a
/// field of `derived`, which the checks in `validate` compute.
macro_rules! settings {
    (
        $(group $group:literal {
            $($constant:ident = $name:ident $(: $type:ty)?, $kind:expr, example $example:tt, $help:literal;)+
        })+
        derived {
            $($(#[doc = $doc:literal])+ $field:ident: $field_type:ty,)+
        }
    ) => {
        $($(
            #[doc = concat!("`", stringify!($name), "`")]
            pub static $constant: Key = Key {
                name: stringify!($name),
                kind: $kind,
                example: concat!(stringify!($name), " = ", stringify!($example)),
                help: $help,
                group: $group,
            };
        )+)+

        /// All settings, in the order of `--help`.
        pub static KEYS: &[&Key] = &[$($(&$constant,)+)+];

        // The range of a key must fit the type of its field.
        $($($(const _: () = assert!($kind.number_max() <= <$type as Field>::NUMBER_MAX);)?)+)+

        /// The settings of one node, valid by themselves and together. Field names are the keys of the settings file.
        #[derive(Debug, Clone, PartialEq, Eq)]
        pub struct Settings {
            $($($(#[doc = $help] pub $name: $type,)?)+)+
            $($(#[doc = $doc])+ pub $field: $field_type,)+
        }

        /// The fields of [`Settings`] that the checks compute.
        pub(crate) struct Derived {
            $(pub(crate) $field: $field_type,)+
        }

        impl Settings {
            /// Adds the fields that hold the value of one key to `derived`.
            pub(crate) fn new(values: &Values, derived: Derived) -> Self {
                Self {
                    $($($($name: <$type as Field>::read(values, &$constant),)?)+)+
                    $($field: derived.$field,)+
                }
            }
        }
    };
}

settings! {
    group "Node" {
        DATA_DIR = data_dir, text(None), example "/var/lib/banyan",
            "Directory for all data of this node";
        MEMORY_BYTES = memory_bytes: Option<u64>,
            Kind::Number { default: None, min: 32 * MIB, max: 64 * TIB, bytes: true }, example "512 MiB",
            "Most memory that the node uses, with the processes of its functions; the defaults of its caches are parts of it. If \
             not set, the limit of its container or service, or else the memory of the machine";
        // TOML integers end at 2^63 - 1, so this is also the largest id.
        NODE_ID = node_id, Kind::Number { default: None, min: 1, max: i64::MAX as u64, bytes: false }, example 1,
            "Id of this node, unique in the cluster; if not set, the first start takes it from `members`, or gets the \
             lowest unused one from the cluster that it joins";
        FEATURE_LEVEL_MAX = feature_level_max: FeatureLevel,
            number(FeatureLevel::KNOWN.number() as u64, FeatureLevel::FLOOR.number() as u64..=FeatureLevel::KNOWN.number() as u64),
            example 7,
            "Highest feature level that this node allows the cluster; set the current one before an upgrade to keep a \
             downgrade possible";
    }
    group "Listeners" {
        MQTT = mqtt, list(&["127.0.0.1:1883"]), example ["127.0.0.1:1883"],
            "Addresses to listen on for MQTT";
        MQTTS = mqtts, list(&[]), example ["127.0.0.1:8883"],
            "Addresses to listen on for MQTT over TLS";
        HTTP = http, list(&["127.0.0.1:8080"]), example ["127.0.0.1:8080"],
            "Addresses to listen on for HTTP and MQTT over WebSocket";
        HTTPS = https, list(&[]), example ["127.0.0.1:8443"],
            "Addresses to listen on for HTTPS and MQTT over WebSocket with TLS";
        TLS_CERTIFICATE = tls_certificate, text(None), example "/etc/banyan/server.crt",
            "Certificate file for `mqtts` and `https` (PEM, followed by intermediate certificates); reloaded when it \
             changes";
        TLS_KEY = tls_key, text(None), example "/etc/banyan/server.key",
            "Private key file for `tls_certificate` (PEM)";
        TLS_CLIENT_CERTIFICATES = tls_client_certificates, one_of("off", &["off", "optional", "required"]),
            example "required",
            "Client certificates on `mqtts` and `https`: off (not requested), optional or required";
        TLS_CLIENT_CA = tls_client_ca, text(None), example "/etc/banyan/clients-ca.crt",
            "File with the CA certificates that client certificates are verified against (PEM)";
        PROXY_PROTOCOL = proxy_protocol, list(&[]), example ["mqtt"],
            "Listeners behind a load balancer that sends a PROXY protocol version 2 header: mqtt, mqtts, http, https";
        TRUSTED_PROXIES = trusted_proxies, list(&[]), example ["10.0.0.0/24"],
            "Addresses or networks of reverse proxies whose `X-Forwarded-For` or `Forwarded` names the client, on `http` and \
             `https`";
        PROXY_CERTIFICATES = proxy_certificates, text(None), example "users",
            "Accepts the names of client certificates in the PROXY headers of `trusted_proxies`: `users` as stored users, \
             `issuer:NAME` as users of this issuer";
        MQTT_ADVERTISE = mqtt_advertise, text(None), example "node1.example.org:1883",
            "Address of this node for MQTT clients that another node redirects here while it drains; if not set, the \
             first of `mqtt`";
        MQTTS_ADVERTISE = mqtts_advertise, text(None), example "node1.example.org:8883",
            "Same as `mqtt_advertise`, for MQTT over TLS; if not set, the first of `mqtts`";
        HTTP_ADVERTISE = http_advertise, text(None), example "https://node1.example.org:8443",
            "Origin at which browsers reach this node; all members treat it as one of `cors_origins`. If not set, the \
             first of `https`, or of `http`";
        DRAIN_RATE = drain_rate: u32, number(500, 0..=1_000_000), example 500,
            "MQTT clients redirected to other nodes per second while this node drains, unless the drain command sets a \
             rate; 0: all at once";
        DRAIN_ON_STOP_S = drain_on_stop_s: u32, number(0, 0..=3_600), example 30,
            "Longest time for a drain after SIGTERM, seconds; exceeds `drain_rate` if necessary. 0: all clients are \
             disconnected at once";
        DRAIN_WILL_DELAY_S = drain_will_delay_s: u16, number(0, 0..=3_600), example 30,
            "Time in which a client of a draining or stopping node can reconnect without causing its will, seconds; 0: \
             wills are published as MQTT specifies";
        SERVER_REFERENCE = server_reference: Option<String>, text(None),
            example "node2.example.org:1883 node3.example.org:1883",
            "Server Reference for MQTT 5.0 clients when this node stops: the server to use instead; if not set, they \
             get 0x8B (Server shutting down)";
    }
    group "Access" {
        ALLOW_ANONYMOUS = allow_anonymous: bool, switch(), example true,
            "Clients without credentials: true accepts them, false accepts valid credentials only; required for listeners \
             that other machines can reach";
        IGNORE_WRONG_LOGINS = ignore_wrong_logins: bool, switch(), example true,
            "An MQTT client with a wrong user name or password counts as one that has sent neither: it is the user of its \
             certificate, or anonymous";
        IGNORE_FORBIDDEN_WILLS = ignore_forbidden_wills: bool, switch(), example true,
            "An MQTT client that may not publish its will connects without the will, and is not refused";
        ADMIN_PASSWORD_FILE = admin_password_file, text(None), example "/run/secrets/banyan-admin",
            "First start only, with `bootstrap` or `nodes`: file with the password of the user `admin`; the rules then apply from the \
             beginning: reads and writes require credentials";
        PASSWORD_CHECKS_MAX = password_checks_max: usize, number(0, 0..=1_024), example 2,
            "Number of passwords checked at a time, each with 19 MiB of memory; 0: half the processors that it uses";
        PASSWORD_CACHE_KEY_FILE = password_cache_key_file, text(None), example "/etc/banyan/password-cache.key",
            "File outside `data_dir` with at least 16 random characters. With this key, successful checks of chosen passwords are \
             stored, so logins after a restart of all nodes need no slow hash";
        CORS_ORIGINS = cors_origins, list(&[]), example ["https://app.example.org"],
            "Origins of web pages that may use HTTP, and WebSocket without credentials, as SCHEME://HOST[:PORT], \
             PORT * for any; empty: only the node's own";
        CONSOLE = console: bool, Kind::Switch { default: true }, example false,
            "Serve the web console at /console/; it has only the rights of its user";
    }
    group "Members" {
        NODES = nodes, list(&[]), example ["node1.example.org:7400", "node2.example.org:7400", "node3.example.org:7400"],
            "Peer addresses of all nodes that the cluster should have, the same on every node: they create, join and \
             leave it by this list. Replaces `node_id`, `bootstrap`, `members` and `join`";
        NODES_FILE = nodes_file, text(None), example "/etc/banyan/nodes",
            "Same as `nodes`, from a file with one address on each line; reloaded when it changes";
        JOIN_SECRET = join_secret, text(None), example "at least 16 random characters",
            "Secret that the nodes prove to each other, the same on all. If not set, nodes on loopback without `peer_certificate` \
             share a private file of their Unix user; other `nodes` need one of the two";
        FORMER_JOIN_SECRET = former_join_secret, text(None), example "none",
            "The previous `join_secret`, or `none`, which is also accepted while the nodes restart with a new one. Remove it afterwards";
        BOOTSTRAP = bootstrap, switch(), example true,
            "Create a new cluster from `members` if `data_dir` is empty, once all of them have answered that they have none";
        BOOTSTRAP_MAJORITY = bootstrap_majority: bool, switch(), example true,
            "Create a new or restored cluster although a minority of its members does not answer. Remove it afterwards: \
             nodes that lose their data would create a second, empty cluster";
        BOOTSTRAP_WAIT_MS = bootstrap_wait_ms: u64, number(1_000, 0..=600_000), example 1000,
            "Time before a new cluster is created, in which running nodes of a former one can connect and prevent it, \
             milliseconds";
        MEMBERS = members, list(&[]), example ["1@node1.example.org:7400", "2@node2.example.org:7400"],
            "First start only: all members of the new cluster including this node, as ID@HOST:PORT; set the same list \
             on every node";
        JOIN = join, list(&[]), example ["node1.example.org:7400"],
            "First start only: addresses of members of an existing cluster to join, with `join_token`; ignored on \
             later starts";
        JOIN_TOKEN = join_token, text(None), example "banyan-0123456789abcdef-00112233445566778899aabbccddeeff-0123",
            "First start only: token for `join`, created by `banyanctl member add`; valid for one node and a short \
             time";
    }
    group "Between nodes" {
        PEER = peer, text(Some("127.0.0.1:7400")), example "127.0.0.1:7400",
            "Address to listen on for other nodes of the cluster";
        PEER_ADVERTISE = peer_advertise, text(None), example "node1.example.org:7400",
            "Address that other nodes use to connect to this node; if not set, `peer`. Required if `peer` listens on \
             all interfaces";
        PEER_CERTIFICATE = peer_certificate, text(None), example "/etc/banyan/node.crt",
            "Certificate file that this node presents to other nodes (PEM, followed by intermediate certificates); \
             reloaded when it changes";
        PEER_KEY = peer_key, text(None), example "/etc/banyan/node.key",
            "Private key file for `peer_certificate` (PEM)";
        PEER_CA = peer_ca, text(None), example "/etc/banyan/nodes-ca.crt",
            "CA certificate file for the certificates of all nodes (PEM); use a CA that signs nothing else";
        INSECURE_PEERS = insecure_peers: bool, switch(), example true,
            "Accept peers without TLS on non-loopback addresses";
        WRITE_TIMEOUT_MS = write_timeout_ms: u64, number(10_000, 100..=600_000), example 10000,
            "Longest time that a write waits for its result, milliseconds";
        HEARTBEAT_MS = heartbeat_ms: u64, number(100, 5..=60_000), example 100,
            "Interval of the leader's heartbeats, milliseconds; unless this or an election timeout is set, all of them \
             grow with the round trip between the nodes";
        ELECTION_TIMEOUT_MIN_MS = election_timeout_min_ms: u64, number(200, 10..=600_000), example 200,
            "Shortest random delay before a follower starts an election once the leader's lease has ended, \
             milliseconds";
        // Each election draws a new delay. A follower that has received a heartbeat within the lease votes for no other
        // node, so a failed leader is replaced after the lease and one delay: 600 to 800 ms with the defaults.
        ELECTION_TIMEOUT_MAX_MS = election_timeout_max_ms: u64, number(400, 11..=600_000), example 400,
            "Longest such delay; also the leader's lease, during which followers vote for no other node, milliseconds";
        CATCH_UP_RATE_MAX = catch_up_rate_max: u64, bytes(32 * MIB, 0..=TIB), example "32 MiB",
            "Snapshot bytes loaded per second while this node catches up, to leave disk and CPU for clients; 0: no \
             limit";
    }
    group "Connections" {
        PACKET_BYTES_MAX = packet_bytes_max: u32,
            bytes(limits::PACKET_BYTES_MAX as u64, limits::CONNECT_BYTES_MAX as u64..=limits::PACKET_BYTES_LIMIT as u64),
            example "4 MiB",
            "Largest MQTT packet, HTTP request body beneath /v1, or document beneath /couch";
        RECEIVE_MAXIMUM = receive_maximum: u16, number(limits::RECEIVE_MAXIMUM as u64, 1..=65_535), example 1024,
            "Receive Maximum: unacknowledged QoS 1 and 2 messages accepted from one client";
        TOPIC_ALIAS_MAXIMUM = topic_alias_maximum: u16,
            number(limits::TOPIC_ALIAS_MAXIMUM as u64, 0..=65_535), example 16,
            "Topic Alias Maximum: topic aliases per connection and direction";
        KEEP_ALIVE_MAX_S = keep_alive_max_s: u16, number(65_535, 5..=65_535), example 300,
            "Longest Keep Alive granted to clients, seconds";
        CONNECT_TIMEOUT_MS = connect_timeout_ms: u64, number(limits::CONNECT_TIMEOUT_MS, 100..=600_000), example 5000,
            "Time that a client has to complete CONNECT, milliseconds. Its TLS handshake has the same time, at least 5 s";
        CONNECTIONS_MAX = connections_max: usize, number(0, 0..=10_000_000), example 100000,
            "Largest number of open MQTT connections on this node; 0: limited only by file descriptors";
        CONNECTS_PENDING_MAX = connects_pending_max: usize, number(1024, 1..=1_000_000), example 256,
            "Largest number of MQTT CONNECTs that this node commits at a time; others wait up to 5 seconds, and are then \
             closed without a CONNACK";
        CONNECTIONS_PER_ADDRESS_MAX = connections_per_address_max: usize, number(0, 0..=10_000_000), example 1000,
            "Largest number of open MQTT connections from one IP address on this node; 0: no limit";
        CONNECTION_RATE_PER_ADDRESS_MAX = connection_rate_per_address_max: u32, number(0, 0..=1_000_000), example 20,
            "New MQTT connections per second from one IP address, with bursts of up to 5 seconds' worth; 0: no limit";
        PUBLISH_RATE_MAX = publish_rate_max: u32, number(0, 0..=1_000_000), example 1000,
            "Messages per second accepted from one MQTT client; the node reads from faster clients more slowly; 0: no \
             limit";
        PLAIN_USER_PROPERTIES = plain_user_properties, list(&[]), example ["timestamp"],
            "Which of timestamp, if-revision, if-absent and if-present clients use for data of their own; \
             set the same value on every node";
        ORDINARY_ROOTS = ordinary_roots, list(&[]), example ["$aws", "$sparkplug"],
            "First levels with $ whose topics clients may write like any other, or * for all that the cluster does not use \
             itself; set the same value on every node";
    }
    group "Subscriptions" {
        FILTERS_PER_SUBSCRIBE_MAX = filters_per_subscribe_max: usize,
            number(limits::FILTERS_PER_PACKET_MAX as u64, 1..=limits::FILTERS_PER_PACKET_MAX as u64),
            example 65535,
            "Largest number of topic filters in one SUBSCRIBE or UNSUBSCRIBE";
        SUBSCRIPTIONS_PER_SESSION_MAX = subscriptions_per_session_max: usize,
            number(limits::SUBSCRIPTIONS_PER_SESSION_MAX as u64, 1..=1_000_000), example 20000,
            "Largest number of subscriptions of one session";
        WILDCARD_SUBSCRIPTIONS_PER_SESSION_MAX = wildcard_subscriptions_per_session_max: usize,
            number(0, 0..=1_000_000), example 100,
            "Largest number of topic filters with wildcards in one session; 0: limited only by \
             `subscriptions_per_session_max`";
        REFUSE_WILDCARD_SUBSCRIPTIONS = refuse_wildcard_subscriptions: bool, switch(), example true,
            "Refuse subscriptions to topic filters with wildcards";
        REFUSE_ROOT_WILDCARD = refuse_root_wildcard: bool, switch(), example true,
            "Refuse subscriptions to the topic filter #, which matches all topics";
        REFUSE_SHARED_SUBSCRIPTIONS = refuse_shared_subscriptions: bool, switch(), example true,
            "Refuse shared subscriptions";
        REPLAY_RATE_MAX = replay_rate_max: u64, bytes(0, 0..=GIB), example "1 MiB",
            "Bytes of retained messages sent per second to one MQTT client after it subscribes; 0: as fast as the \
             client reads";
        // Beyond it the client is served from storage: the latest values, or everything if its session is persistent.
        OUTBOUND_BYTES_MAX = outbound_bytes_max: usize,
            bytes(limits::PACKET_BYTES_MAX as u64, 64 * KIB..=GIB), example "4 MiB",
            "Largest total size of the messages queued for one client; one message may exceed it";
        CHANGE_RING_BYTES = change_ring_bytes: usize, bytes(64 * MIB, MIB..=64 * GIB), example "64 MiB",
            "Memory for applied changes that are not yet dispatched to subscribers; if it overflows, clean sessions \
             are disconnected. The default shrinks if `memory_bytes` is below 1 GiB";
        VIEW_LEASE_S = view_lease_s: u64, number(60, 1..=86_400), example 60,
            "Time that an unused list cursor or a stalled delivery of retained messages keeps its snapshot of the \
             data, seconds";
    }
    group "Sessions" {
        SESSION_EXPIRY_MAX_S = session_expiry_max_s: u32,
            number(limits::SESSION_EXPIRY_MAX_S as u64, 0..=u32::MAX as u64), example 604800,
            "Longest Session Expiry Interval granted to clients, seconds; 4294967295: sessions may never expire";
        // Of this and the next two, the largest value among the voters applies to the whole cluster.
        MESSAGE_KEEP_BYTES = message_keep_bytes: u64, bytes(GIB, MIB..=TIB), example "1 GiB",
            "Storage for messages that sessions have not received yet; if it is full, the user with the most loses \
             the oldest of its largest filters, and their sessions are notified; set the same value on every node";
        MESSAGE_KEEP_S = message_keep_s: u64, number(7 * 24 * 60 * 60, 1..=10 * 365 * 24 * 60 * 60), example 604800,
            "Age at which undelivered messages are dropped and their sessions notified, seconds; set the same value on \
             every node";
        NODE_LOST_S = node_lost_s: u64, number(10, 1..=86_400), example 10,
            "Time without contact to the leader after which the clients of a node count as disconnected, and the node \
             ends its subscribers and feeds, seconds; set the same value on every node";
        CLOCK_JUMP_WAIT_S = clock_jump_wait_s: u64, number(300, 0..=86_400), example 300,
            "Longest time for which sessions, values and messages do not expire after the clocks have jumped forward, seconds";
    }
    group "Sync" {
        SYNC_REMOTES = sync_remotes, list(&[]), example ["*.example.org", "10.0.0.0/8"],
            "Host names and networks that sync jobs, sinks and sources may connect to; empty: all but link-local addresses";
        SYNC_CA = sync_ca: Option<String>, text(None), example "/etc/banyan/sites-ca.crt",
            "File with the CA certificates that sync jobs and sinks trust (PEM); if not set, those of the system";
        ATTACHMENT_BYTES_MAX = attachment_bytes_max: usize,
            bytes(limits::ATTACHMENT_BYTES_MAX as u64, KIB..=256 * MIB), example "16 MiB",
            "Largest attachment of a document";
    }
    group "Storage" {
        LOG_SEGMENT_BYTES = log_segment_bytes: u64, bytes(16 * MIB, MIB..=GIB), example "16 MiB",
            "Size of each segment file of the Raft log";
        LOG_KEEP_BYTES = log_keep_bytes: u64, bytes(256 * MIB, 0..=TIB), example "256 MiB",
            "Raft log kept after a checkpoint for nodes that lag behind; a checkpoint starts when the log has grown by \
             half of this";
        CHECKPOINT_BYTES = checkpoint_bytes: usize, bytes(64 * MIB, MIB..=GIB), example "64 MiB",
            "Amount of changed data in memory that starts a checkpoint. The default shrinks if `memory_bytes` is below 1 GiB. \
             With more than 2 GiB it is a thirty-second of that, up to 128 MiB";
        BLOCK_CACHE_BYTES = block_cache_bytes: u64, bytes(64 * MIB, MIB..=64 * GIB), example "64 MiB",
            "Memory for recently read parts of the stored state. Its write buffers take at most as much again, and the \
             cache of all views half as much. The default shrinks if `memory_bytes` is below 1 GiB. With \
             more than 2 GiB it is a thirty-second of that, up to 4 GiB";
        TOPIC_CACHE_BYTES = topic_cache_bytes: Option<usize>,
            Kind::Number { default: None, min: 0, max: 64 * GIB, bytes: true }, example "128 MiB",
            "Most memory for writes to replace values without reading them from storage; a topic takes 80 bytes and its \
             name. If not set, an eighth of `memory_bytes`";
        DISK_FREE_MIN_BYTES = disk_free_min_bytes: u64, bytes(2 * GIB, 0..=TIB), example "2 GiB",
            "Free disk space below which this node raises an alarm; the cluster refuses writes while fewer than a \
             quorum of voters have more; 0: off";
        DISK_FREE_MIN_PERCENT = disk_free_min_percent: u64, number(5, 1..=100), example 5,
            "Lowers `disk_free_min_bytes` on small disks: the smaller of it and this share of the disk applies, \
             percent";
        DISK_RESERVE_BYTES = disk_reserve_bytes: u64, bytes(256 * MIB, 0..=TIB), example "256 MiB",
            "Disk space reserved in the data directory and released when the disk is almost full; 0: none";
        DISK_SLOW_MS = disk_slow_ms: u64, number(100, 1..=60_000), example 100,
            "Median time to flush the Raft log from which the disk counts as slow, milliseconds; a slow leader hands \
             over to a node with a faster disk";
        SCRUB_S = scrub_s: u64, number(86_400, 0..=31_536_000), example 86400,
            "Time within which this node finds damage in its files, by slowly reading all of them twice, seconds; 0: only when it \
             needs the damaged bytes";
    }
    group "Monitoring" {
        LOG_FORMAT = log_format: LogFormat, one_of("text", &["text", "json"]), example "text",
            "Format of log lines: text or json";
        LOG_FILTER = log_filter: String, text(Some("info,openraft=error")), example "info,openraft=error",
            "Log levels by module, as `tracing` directives";
        SYS_INTERVAL_S = sys_interval_s: u64, number(10, 0..=86_400), example 10,
            "Interval between updates of the topics below $SYS/broker, seconds; 0: no such topics";
        SLOW_OPERATION_MS = slow_operation_ms: u64, number(500, 0..=3_600_000), example 500,
            "Log operations that take at least this long, milliseconds, at most one line in 10 s; 0: off";
        OTLP_ENDPOINT = otlp_endpoint: Option<String>, text(None), example "http://127.0.0.1:4318",
            "OpenTelemetry collector that receives request traces (OTLP over HTTP with JSON); if not set, tracing is \
             off";
        TRACE_ONE_IN = trace_one_in: u64, number(1_000, 1..=1_000_000_000), example 1000,
            "Trace one in this many requests, if `otlp_endpoint` is set; 1: all requests";
    }
    derived {
        /// Directory for all data of this node.
        data_dir: PathBuf,
        /// This node's id; [`NO_NODE_ID`](Self::NO_NODE_ID) until it has joined. Never changes for a data directory.
        node_id: u64,
        /// MQTT listeners.
        mqtt: Vec<Address>,
        /// MQTT listeners with TLS.
        mqtts: Vec<Address>,
        /// HTTP listeners; MQTT over WebSocket is served there at `/mqtt`.
        http: Vec<Address>,
        /// HTTP listeners with TLS.
        https: Vec<Address>,
        /// Certificate of the listeners with TLS (`tls_…`); set if there are such listeners.
        tls: Option<TlsSettings>,
        /// Whether `allow_anonymous = false` is written out: only valid credentials are accepted, whatever the rules.
        requires_credentials: bool,
        /// File with the password of the first administrator of a new cluster.
        admin_password_file: Option<PathBuf>,
        /// File with the key under which successful password checks are stored.
        password_cache_key_file: Option<PathBuf>,
        /// Kinds of listeners whose connections begin with a PROXY protocol header.
        proxy_protocol: Vec<ClientListener>,
        /// Accepts the client certificates that such headers name.
        proxy_certificates: Option<ProxyCertificates>,
        /// Reverse proxies whose headers name the client.
        trusted_proxies: Vec<Network>,
        /// Origins whose pages may use HTTP, and WebSocket without credentials. Empty: only this node's own.
        cors_origins: Vec<PageOrigin>,
        /// The names in `plain_user_properties`.
        control_names: ControlNames,
        /// The roots with `$` that clients may write.
        ordinary_roots: OrdinaryRoots,
        /// Hosts that jobs may connect to.
        sync_remotes: Remotes,
        /// Address to listen on for other nodes.
        peer: Address,
        /// Address that other nodes use to connect to this node. Never port 0 or an unspecified host, unless `peer`
        /// itself has port 0.
        peer_advertise: Address,
        /// Address to which other nodes redirect MQTT clients. Never port 0 or an unspecified host.
        mqtt_advertise: Option<Address>,
        /// The same, with TLS.
        mqtts_advertise: Option<Address>,
        /// Origin at which browsers reach this node. Never with a wildcard.
        http_advertise: Option<PageOrigin>,
        /// Certificates with which nodes authenticate each other: `peer_certificate`, `peer_key`, `peer_ca`.
        peer_tls: Option<TlsFiles>,
        /// The secret that this node proves to its peers. Empty if it has none.
        join_secret: JoinSecret,
        /// The secret that it accepts too. Empty stands for `none`.
        former_join_secret: Option<JoinSecret>,
        /// How the node enters a cluster.
        entry: Entry,
        /// Whether `heartbeat_ms` or an election timeout was set. If so, none of them grows with the round trip to the
        /// other members.
        timings_are_fixed: bool,
        /// Whether `memory_bytes` was set. If not, it follows the limit of the container or service.
        memory_is_fixed: bool,
    }
}

impl Settings {
    /// The id of a node that gets one from the cluster that it joins.
    pub const NO_NODE_ID: u64 = 0;
}

/// The setting named `name` in a settings file.
pub(crate) fn find(name: &str) -> Option<&'static Key> {
    KEYS.iter().copied().find(|key| key.name == name)
}
