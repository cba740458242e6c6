//! The connection that the links with one identifier need together.

use std::collections::{BTreeMap, BTreeSet};

use banyan_api::link::{LinkWill, MqttVersion};
use banyan_core::state::Definitions;
use banyan_service::jobs::JobKind;
use banyan_service::jobs::links::{Link, LinkName, Links};
use banyan_service::jobs::sources::SourceKind;

/// The settings of a connection. If they change, it is replaced.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Terms {
    client_id: String,
    address: (bool, u16),
    login: (Option<String>, Option<String>),
    pub(super) version: Option<MqttVersion>,
    pub(super) keep_alive_s: u16,
    pub(super) alpn: Option<String>,
    pub(super) will: Option<LinkWill>,
    /// Whether a source of this cluster has the identifier, also a paused one. Its session must then last.
    pub(super) is_persistent: bool,
}

#[derive(Clone)]
pub(super) struct Plan {
    pub(super) terms: Terms,
    pub(super) members: BTreeSet<LinkName>,
    /// The subscriptions of each source that has the identifier, also if it cannot share the connection.
    pub(super) sources: BTreeMap<LinkName, Vec<String>>,
}

impl Plan {
    /// The plan for the connection of `link`, which is one of `links`. A setting that one link names applies to all.
    pub(super) fn of(definitions: &Definitions, links: &Links, link: &Link) -> Self {
        let members = links.sharing(link);
        let settings = || members.iter().map(|member| &member.settings);
        let subscriptions = |source: &Link| {
            let LinkName::Source(name) = &source.name else {
                return None;
            };
            let shown = definitions.sources.get(name).map(SourceKind::shown);
            let filters = shown.map(|(definition, report)| [definition.settings.filters, report.filters].concat());
            Some((source.name.clone(), filters.unwrap_or_default()))
        };
        let sources = BTreeMap::from_iter(links.with_identifier_of(link).filter_map(subscriptions));
        let defaults = members.iter().map(|member| member.default_keep_alive_s);
        let keep_alive_s = settings().find_map(|one| one.keep_alive_s).or_else(|| defaults.min());
        Self {
            terms: Terms {
                client_id: link.client_id.clone(),
                address: (link.url.has_tls, link.url.port),
                login: (link.settings.user.clone(), link.settings.certificate.clone()),
                version: settings().find_map(|one| one.version),
                keep_alive_s: keep_alive_s.unwrap_or(link.default_keep_alive_s),
                alpn: settings().find_map(|one| one.alpn.clone()),
                will: settings().find_map(|one| one.will.clone()),
                is_persistent: !sources.is_empty(),
            },
            members: members.iter().map(|member| member.name.clone()).collect(),
            sources,
        }
    }
}
