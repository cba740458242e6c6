//! Sinks and sources as clients of another broker. A broker admits one connection for each client identifier, so links with the same
//! identifier run on one node, and share a connection if their logins agree.

use banyan_api::link::LinkSettings;
use banyan_api::url::BrokerUrl;
use banyan_core::command::{JobChange, Operation};
use banyan_core::keyspace::job::Job;
use banyan_core::state::Definitions;

use crate::jobs::JobKind;
pub use crate::jobs::link_name::LinkName;
use crate::jobs::sinks::{SinkDefinition, SinkKind};
use crate::jobs::sources::{SourceDefinition, SourceKind};

/// The Keep Alive of a new link that names none, seconds. A Mosquitto bridge has the same.
pub const KEEP_ALIVE_S: u16 = 60;
/// The Keep Alive of such a link that version 0.5 has added.
const KEEP_ALIVE_OF_0_5_S: u16 = 30;

/// A client identifier of 22 letters and digits, which every broker must accept [MQTT-3.1.3-5]. `hex` is random.
#[must_use]
pub fn client_id_of(hex: &str) -> String {
    "banyan".chars().chain(hex.chars().take(16)).collect()
}

/// The facts about a link that concern its connection.
#[derive(Debug, Clone)]
pub struct Link {
    /// The kind and the name of the link.
    pub name: LinkName,
    /// The other broker.
    pub url: BrokerUrl,
    /// The client identifier at that broker.
    pub client_id: String,
    /// The settings of the connection.
    pub settings: LinkSettings,
    /// The Keep Alive if no link of its connection names one, seconds.
    pub default_keep_alive_s: u16,
    /// The node to which it is assigned, or 0.
    pub node_id: u64,
    /// Whether it is paused.
    pub is_paused: bool,
}

impl Link {
    /// `None` unless the sink publishes to a broker.
    #[must_use]
    pub fn of_sink(name: &str, definition: &SinkDefinition) -> Option<Self> {
        let url = BrokerUrl::parse(&definition.settings.to).ok()?;
        let settings = definition.settings.mqtt.clone().unwrap_or_default();
        let client_id = settings.client_id.clone();
        Some(Self {
            name: LinkName::Sink(name.to_owned()),
            url,
            client_id: client_id.unwrap_or_else(|| client_id_of(&definition.id)),
            settings,
            default_keep_alive_s: definition.default_keep_alive_s.unwrap_or(KEEP_ALIVE_OF_0_5_S),
            node_id: 0,
            is_paused: false,
        })
    }

    /// `None` if the URL is invalid.
    #[must_use]
    pub fn of_source(name: &str, definition: &SourceDefinition) -> Option<Self> {
        Some(Self {
            name: LinkName::Source(name.to_owned()),
            url: BrokerUrl::parse(&definition.settings.from).ok()?,
            client_id: definition.client_id.clone(),
            settings: definition.settings.mqtt.clone(),
            default_keep_alive_s: definition.default_keep_alive_s.unwrap_or(KEEP_ALIVE_OF_0_5_S),
            node_id: 0,
            is_paused: false,
        })
    }

    const fn in_row<I>(mut self, row: &Job<I>) -> Self {
        self.node_id = row.node_id;
        self.is_paused = row.is_paused;
        self
    }

    /// Whether both use one client identifier at one broker.
    #[must_use]
    pub fn has_identifier_of(&self, other: &Self) -> bool {
        self.client_id == other.client_id && self.url.is_same(&other.url)
    }

    /// The setting that keeps two links with one identifier from sharing a connection.
    fn obstacle(&self, other: &Self) -> Option<&'static str> {
        let (own, theirs) = (&self.settings, &other.settings);
        let differences = [
            (self.url.has_tls != other.url.has_tls, "scheme in its URL"),
            (own.user != theirs.user, "user"),
            (own.certificate != theirs.certificate, "certificate"),
            (differ(own.version, theirs.version), "version"),
        ];
        differences
            .into_iter()
            .find_map(|(differs, name)| differs.then_some(name))
    }

    fn assignment(&self, definitions: &Definitions, node_id: u64) -> Option<Operation> {
        let change = JobChange::Assign(node_id);
        Some(match &self.name {
            LinkName::Source(name) => SourceKind::command(name, definitions.sources.get(name)?, change).into(),
            LinkName::Sink(name) => SinkKind::command(name, definitions.sinks.get(name)?, change).into(),
        })
    }
}

/// Whether both are named, and differ.
fn differ<T: PartialEq>(one: Option<T>, other: Option<T>) -> bool {
    one.zip(other).is_some_and(|(one, other)| one != other)
}

/// The links of a cluster, by name.
pub struct Links(Vec<Link>);

impl Links {
    /// The links among `definitions`.
    #[must_use]
    pub fn of(definitions: &Definitions) -> Self {
        let sources = definitions.sources.iter();
        let sources = sources
            .filter_map(|(name, row)| Some(Link::of_source(name, &SourceKind::definition(row).ok()?)?.in_row(row)));
        let sinks = definitions.sinks.iter();
        let sinks =
            sinks.filter_map(|(name, row)| Some(Link::of_sink(name, &SinkKind::definition(row).ok()?)?.in_row(row)));
        Self(sources.chain(sinks).collect())
    }

    /// The links once `link` is set.
    #[must_use]
    pub fn with(mut self, link: &Link) -> Self {
        self.0.retain(|other| other.name != link.name);
        self.0.push(link.clone());
        self.0.sort_by(|one, other| one.name.cmp(&other.name));
        self
    }

    /// The link with this name.
    #[must_use]
    pub fn get(&self, name: &LinkName) -> Option<&Link> {
        self.0.iter().find(|link| link.name == *name)
    }

    /// The links that have the identifier of `link`, including itself.
    pub fn with_identifier_of<'a>(&'a self, link: &'a Link) -> impl Iterator<Item = &'a Link> {
        self.0.iter().filter(|other| other.has_identifier_of(link))
    }

    /// The links that use the connection of `link`, including itself.
    #[must_use]
    pub fn sharing<'a>(&'a self, link: &'a Link) -> Vec<&'a Link> {
        let mut groups = Vec::<Vec<&Link>>::new();
        for next in self.with_identifier_of(link) {
            let fits = |group: &&mut Vec<&Link>| group.iter().all(|partner| partner.obstacle(next).is_none());
            match groups.iter_mut().find(fits) {
                Some(group) => group.push(next),
                None => groups.push(vec![next]),
            }
        }
        let is_own = |group: &Vec<&Link>| group.iter().any(|partner| partner.name == link.name);
        groups.into_iter().find(is_own).unwrap_or_default()
    }

    /// The other links that use the connection of the link `name`, as the API shows them.
    #[must_use]
    pub fn partners(&self, name: &LinkName) -> Vec<String> {
        let sharing = self.get(name).into_iter().flat_map(|link| self.sharing(link));
        let others = sharing.filter(|other| other.name != *name);
        others.map(|other| other.name.to_string()).collect()
    }

    /// # Errors
    /// `link` names a setting of its connection that another link names differently.
    pub fn refuse_conflicts(&self, link: &Link) -> Result<(), String> {
        for other in self.sharing(link) {
            let (own, theirs) = (&link.settings, &other.settings);
            let conflicts = [
                (differ(own.keep_alive_s, theirs.keep_alive_s), "keep_alive_s"),
                (differ(own.alpn.as_ref(), theirs.alpn.as_ref()), "alpn"),
                (differ(own.will.as_ref(), theirs.will.as_ref()), "will"),
            ];
            if let Some((_, setting)) = conflicts.iter().find(|(differs, _)| *differs) {
                return Err(format!(
                    "{setting}: the {} uses the same connection, and has another value; set it in only one of the two",
                    other.name
                ));
            }
        }
        Ok(())
    }

    /// The warnings about links that have the identifier of the link `name`, and cannot share its connection.
    pub(crate) fn warnings(&self, name: &LinkName) -> Vec<String> {
        let Some(link) = self.get(name) else {
            return Vec::new();
        };
        let sharing = self.sharing(link);
        let warning = |other: &Link| {
            let setting = sharing.iter().find_map(|partner| partner.obstacle(other))?;
            Some(format!(
                "the {} has the same client identifier at this broker, but another {setting}, so the two cannot share a \
                 connection, and may displace each other. Make them agree, or change one identifier.",
                other.name
            ))
        };
        self.with_identifier_of(link).filter_map(warning).collect()
    }

    /// Whether the link `name` must run on the node of another one.
    pub(crate) fn is_bound(&self, name: &LinkName) -> bool {
        self.get(name)
            .is_some_and(|link| self.with_identifier_of(link).count() > 1)
    }

    /// Brings the links with one identifier together on a node that is `ready`.
    pub(crate) fn assignments(&self, definitions: &Definitions, ready: &[u64]) -> Vec<Operation> {
        let mut changes = Vec::new();
        let mut placed = Vec::from_iter(self.0.iter().map(|link| link.node_id));
        for link in &self.0 {
            // A paused link follows, so that it resumes on the right node. One that has never run keeps that mark.
            let mut group = Vec::from_iter(self.with_identifier_of(link));
            if group.len() == 1 || group[0].name != link.name || group.iter().all(|partner| partner.is_paused) {
                continue;
            }
            group.retain(|partner| !partner.is_paused || partner.node_id != 0);
            group.sort_by_key(|partner| partner.is_paused);
            let current = group
                .iter()
                .map(|partner| partner.node_id)
                .find(|id| ready.contains(id));
            let load = |id: &u64| placed.iter().filter(|other| *other == id).count();
            let Some(node_id) = current.or_else(|| ready.iter().copied().min_by_key(load)) else {
                break;
            };
            for partner in group.iter().filter(|partner| partner.node_id != node_id) {
                changes.extend(partner.assignment(definitions, node_id));
                placed.push(node_id);
            }
        }
        changes
    }
}
