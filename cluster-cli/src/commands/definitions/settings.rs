//! Brings the settings of a definition into the form in which the cluster shows them, so that equal ones are equal as JSON. Also finds
//! the mistakes that need no node to be found.

use std::fmt::Display;

use banyan_api::alert::AlertSettings;
use banyan_api::defaults::Defaults;
use banyan_api::group::GroupPolicy;
use banyan_api::job::JobSettings;
use banyan_api::keep::KeepSettings;
use banyan_api::past::HistorySettings;
use banyan_api::presence::PresenceSettings;
use banyan_api::quota::Quota;
use banyan_api::security::{IssuerSettings, Jwks, LOGIN_GRACE_S_DEFAULT, RoleSettings, SetMode, UserSettings};
use banyan_api::sink::{SinkMode, SinkSettings};
use banyan_api::source::SourceSettings;
use banyan_api::sync::DatabaseSettings;
use banyan_api::url::{BrokerUrl, RemoteUrl};
use banyan_api::view::ViewDefinition;
use banyan_core::command::Presence;
use banyan_core::keep::TopicTemplate;
use banyan_core::limits::SINK_FILTERS_MAX;
use banyan_core::security::{Mode, Rule, is_name, meet};
use banyan_core::topic::{TopicFilter, TopicName};
use banyan_core::{spelling, sync};
use banyan_runtime::net::network::Network;
use banyan_security::{usable_authorities, usable_keys};
use schemars::JsonSchema;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_path_to_error::Segment;

use super::kind::{Kind, Member};
use super::upgraded::without_meaning;

/// A wrong member, and what to do about it.
pub(super) struct Mistake(pub(super) Member, pub(super) String);

type Checked = Result<(), Mistake>;

/// The conversions of one kind. Both return all members, also those that have their default.
pub(super) struct Form {
    /// From what a user has written.
    pub(super) given: fn(&Value) -> Result<Value, Mistake>,
    /// From an answer, whose other members it drops.
    pub(super) stored: fn(&Value) -> serde_json::Result<Value>,
    /// For the page that lists the keys.
    #[cfg(test)]
    pub(super) schema: fn() -> schemars::Schema,
}

impl Form {
    pub(super) fn of(kind: Kind) -> Self {
        match kind {
            Kind::Defaults => Self::with::<Defaults>(),
            Kind::Quotas => Self::with::<Quota>(),
            Kind::Histories => Self::with::<HistorySettings>(),
            Kind::Databases => Self::with::<DatabaseSettings>(),
            Kind::Views => Self::with::<ViewDefinition>(),
            Kind::Policies => Self::with::<GroupPolicy>(),
            Kind::Sinks => Self::with::<SinkSettings>(),
            Kind::Presence => Self::with::<PresenceSettings>(),
            Kind::Keeps => Self::with::<KeepSettings>(),
            Kind::Sources => Self::with::<SourceSettings>(),
            Kind::Jobs => Self::with::<JobSettings>(),
            Kind::Alerts => Self::with::<AlertSettings>(),
            Kind::Roles => Self::with::<RoleSettings>(),
            Kind::Issuers => Self::with::<IssuerSettings>(),
            Kind::Users => Self::with::<UserSettings>(),
            Kind::Security => Self::with::<SetMode>(),
        }
    }

    fn with<T: Settings>() -> Self {
        #[derive(Deserialize)]
        struct Answer<T> {
            #[serde(flatten)]
            settings: T,
        }
        Self {
            given: |json| {
                if let (Some(value), Some(instead)) = (json.get("meaning"), T::MEANING_0_4) {
                    return Err(Mistake(vec!["meaning".to_owned()], without_meaning(value, instead)));
                }
                let settings: T = serde_path_to_error::deserialize(json).map_err(|error| of_serde(&error))?;
                settings.check()?;
                serde_json::to_value(settings.normalized()).map_err(|error| Mistake(Vec::new(), error.to_string()))
            },
            stored: |json| serde_json::to_value(Answer::<T>::deserialize(json)?.settings.normalized()),
            #[cfg(test)]
            schema: || schemars::schema_for!(T),
        }
    }
}

fn of_serde(error: &serde_path_to_error::Error<serde_json::Error>) -> Mistake {
    let keys = error.path().iter().filter_map(|segment| match segment {
        Segment::Map { key } => Some(key.clone()),
        Segment::Seq { index } => Some(index.to_string()),
        Segment::Enum { .. } | Segment::Unknown => None,
    });
    let (member, text) = (Vec::from_iter(keys), error.inner().to_string());
    // serde quotes the given name, and then the known ones.
    let mut names = text.split('`').skip(1).step_by(2);
    let advice = match names.next() {
        Some(name) if text.starts_with("unknown field") => unknown("key", name, names),
        Some(name) if text.starts_with("unknown variant") => unknown("value", name, names),
        Some(name) if text.starts_with("missing field") => format!("add the key `{name}`"),
        // The text quotes the value.
        _ if member == ["headers"] => r#"write a table such as { X-Key = { file = "PATH" } }"#.to_owned(),
        _ => text.clone(),
    };
    Mistake(member, advice)
}

/// The text for a `name` that is none of the `known` ones.
pub(super) fn unknown<'a>(noun: &str, name: &str, known: impl IntoIterator<Item = &'a str>) -> String {
    let known = Vec::from_iter(known);
    let begins = |known: &&str| known.starts_with(name) || name.starts_with(*known);
    match spelling::meant(name, known.iter().copied()).or_else(|| known.iter().copied().find(begins)) {
        Some(meant) => format!("unknown {noun} `{name}`; did you mean `{meant}`?"),
        None if known.is_empty() => format!("unknown {noun} `{name}`; define it"),
        None => format!("unknown {noun} `{name}`; write one of {}", known.join(", ")),
    }
}

/// The body of a `PUT`.
trait Settings: Serialize + DeserializeOwned + JsonSchema {
    /// The settings to write in place of `meaning = "0.4"`, if version 0.6 had that key.
    const MEANING_0_4: Option<&str> = None;

    fn check(&self) -> Checked {
        Ok(())
    }

    /// Also spells out what the API would otherwise keep as it is.
    fn normalized(self) -> Self {
        self
    }
}

fn check<T, E: Display>(key: &str, parsed: Result<T, E>) -> Result<T, Mistake> {
    parsed.map_err(|error| Mistake(key.split('/').map(str::to_owned).collect(), error.to_string()))
}

fn require(key: &str, holds: bool, advice: &str) -> Checked {
    check(key, holds.then_some(()).ok_or(advice))
}

fn check_each<T, E: Display>(key: &str, texts: &[String], parse: impl Fn(&str) -> Result<T, E>) -> Checked {
    let mut texts = texts.iter().enumerate();
    texts.try_for_each(|(at, text)| check(&format!("{key}/{at}"), parse(text)).map(drop))
}

fn check_filter_and_skip(filter: &str, skip: &[String]) -> Checked {
    let filter = check("filter", TopicFilter::parse(filter))?;
    check_each("skip", skip, |text| match TopicFilter::parse(text) {
        Ok(skipped) => meet(&skipped, &filter)
            .ok_or_else(|| format!("it matches no topic of `{filter}`; write it from the first level on")),
        Err(error) => Err(error.to_string()),
    })
}

fn check_filters(filters: &[String]) -> Checked {
    let advice = format!("write 1 to {SINK_FILTERS_MAX}");
    require("filters", (1..=SINK_FILTERS_MAX).contains(&filters.len()), &advice)?;
    check_each("filters", filters, TopicFilter::parse)
}

fn sorted(mut names: Vec<String>) -> Vec<String> {
    names.sort();
    names.dedup();
    names
}

impl Settings for GroupPolicy {
    const MEANING_0_4: Option<&str> = Some("write `shared = true`, and `idle_timeout_s = 0` unless it has a timeout");
}

impl Settings for Defaults {
    fn check(&self) -> Checked {
        require(
            "expiry_s",
            self.expiry_s != Some(0),
            r#"write 1 or more, or "unlimited""#,
        )
    }
}

impl Settings for Quota {
    fn check(&self) -> Checked {
        require("bytes", *self != Self::default(), "write this limit, or `topics`")
    }
}

impl Settings for HistorySettings {
    fn check(&self) -> Checked {
        require("keep_s", self.keep_s != Some(0), r#"write 1 or more, or "unlimited""#)?;
        require("keep_changes", self.keep_changes != Some(0), "write 1 or more")?;
        require("keep_bytes", self.keep_bytes != 0, "write 1 or more")?;
        check_filter_and_skip(&self.filter, &self.skip)
    }
}

impl Settings for DatabaseSettings {
    fn check(&self) -> Checked {
        require("keep_deletions", self.keep_deletions != Some(0), "write 1 or more")?;
        check_each("skip", self.skip.as_deref().unwrap_or_default(), TopicFilter::parse)
    }

    fn normalized(self) -> Self {
        let defaults = sync::DatabaseSettings::default();
        Self {
            skip: Some(self.skip.unwrap_or_default()),
            pace: self.pace.or(Some(defaults.pace_s)),
            keep_deletions: self.keep_deletions.or(Some(defaults.keep_deletions_s)),
            shared_local: self.shared_local.or(Some(defaults.shares_locals)),
        }
    }
}

impl Settings for ViewDefinition {
    fn normalized(mut self) -> Self {
        if let Some(database) = self.database.as_ref().filter(|_| self.filter.is_empty()) {
            self.filter = format!("{database}/#");
        }
        self
    }
}

impl Settings for SinkSettings {
    const MEANING_0_4: Option<&str> = Some(
        "write `sslmode=verify-full` in place of `require` or `verify-ca`. A skipped message becomes a dead letter",
    );

    fn check(&self) -> Checked {
        match self.to.as_str() {
            // A node has the parser of libpq.
            to if to.starts_with("postgres") => {
                let login = to
                    .split_once("://")
                    .and_then(|(_, rest)| rest.split('?').next()?.rsplit_once('@'));
                let has_password = login.is_some_and(|(login, _)| login.contains(':')) || to.contains("password=");
                require(
                    "to",
                    !has_password,
                    "the URL is shown to others, so give `password` apart from it",
                )?;
                require("table", self.table.is_some(), "name the table")?;
            }
            to if BrokerUrl::is_meant(to) => drop(check("to", BrokerUrl::parse(to))?),
            to => drop(check("to", RemoteUrl::parse_webhook(to))?),
        }
        let is_in_bounds = self.batch_items.is_none_or(|items| items.get() <= 500 && !self.single);
        require(
            "batch_items",
            is_in_bounds,
            "write 1 to 500, and not together with `single`",
        )?;
        let advice = "a late write is never the state of its topic; omit this key, or use the mode messages";
        require(
            "send_late",
            self.send_late != Some(true) || self.mode != SinkMode::State,
            advice,
        )?;
        check_filters(&self.filters)
    }
}

impl Settings for PresenceSettings {
    fn check(&self) -> Checked {
        let is_template = Presence::is_template(&check("topic", TopicName::parse(&self.topic))?);
        let advice =
            "write a topic in which whole levels after the first are %c, %u or %{NAME}; the first can be %{tenant}";
        require("topic", is_template, advice)?;
        require("keep_s", self.keep_s > 0, "write 1 or more")
    }
}

impl Settings for KeepSettings {
    fn check(&self) -> Checked {
        check("to", self.to.as_deref().map(TopicTemplate::parse).transpose())?;
        let advice = "events have no value to merge with; omit one of them";
        require("merge", !(self.merge && self.events), advice)?;
        check_filter_and_skip(&self.filter, &self.skip)
    }

    fn normalized(mut self) -> Self {
        // The cluster shows the key only where it is a choice.
        self.replay
            .take_if(|replay| self.events || *replay && self.to.is_some());
        self
    }
}

impl Settings for SourceSettings {
    fn check(&self) -> Checked {
        check("from", BrokerUrl::parse(&self.from))?;
        check_filters(&self.filters)
    }
}

impl Settings for JobSettings {
    fn check(&self) -> Checked {
        check("remote", RemoteUrl::parse(&self.remote))?;
        check("filter", self.filter.as_deref().map(TopicFilter::parse).transpose()).map(drop)
    }
}

impl Settings for AlertSettings {
    fn check(&self) -> Checked {
        check("filter", TopicFilter::parse(&self.filter))?;
        let advice = "write the roots of the objects without `#`, such as fleet/+/+";
        require("filter", !self.filter.ends_with('#'), advice)
    }
}

impl Settings for RoleSettings {
    fn check(&self) -> Checked {
        check_each("rules", &self.rules, str::parse::<Rule>)
    }

    fn normalized(self) -> Self {
        let spelled = |text: String| text.parse::<Rule>().map_or(text, |rule| rule.to_string());
        Self {
            rules: self.rules.into_iter().map(spelled).collect(),
            limits: Some(self.limits.unwrap_or_default()),
        }
    }
}

impl Settings for IssuerSettings {
    fn check(&self) -> Checked {
        for (key, url) in [("keys_url", &self.keys_url), ("login_url", &self.login_url)] {
            check(key, url.as_deref().map(RemoteUrl::parse_document).transpose())?;
        }
        if let Some(ca) = &self.ca {
            check("ca", usable_authorities(ca.as_bytes()))?;
        } else if self.login_url.is_none() {
            let advice = "write the claims `iss` and `aud` of the tokens as `issuer` and `audience`, or give `ca` or `login_url`";
            require("issuer", !self.issuer.is_empty() && !self.audience.is_empty(), advice)?;
            check(
                "keys",
                self.keys_url.is_none().then(|| usable_keys(&self.keys)).transpose(),
            )?;
        }
        Ok(())
    }

    fn normalized(self) -> Self {
        // Keys from a URL are state of the cluster.
        let keys = usable_keys(&self.keys).ok().filter(|_| self.keys_url.is_none());
        let is_exposed = |url| RemoteUrl::parse_document(url).is_ok_and(|url| url.is_exposed());
        let grace_s = self.login_url.as_ref().map(|_| LOGIN_GRACE_S_DEFAULT);
        Self {
            keys: keys.map_or_else(Jwks::default, |keys| serde_json::from_str(&keys).unwrap_or_default()),
            ca: self.ca.map(|ca| usable_authorities(ca.as_bytes()).unwrap_or(ca)),
            login_grace_s: self.login_grace_s.or(grace_s),
            login_insecure: self.login_insecure && self.login_url.as_deref().is_some_and(is_exposed),
            tenant: self.tenant.or_else(|| self.tenant_from.is_none().then(String::new)),
            deny: self.deny.map(sorted),
            roles: sorted(self.roles),
            claim_roles: sorted(self.claim_roles),
            ..self
        }
    }
}

impl Settings for UserSettings {
    fn check(&self) -> Checked {
        let advice = "a name has 1 to 128 bytes without / + # : and control characters, and no $ in front";
        require("attributes", self.attributes.keys().all(|name| is_name(name)), advice)?;
        require("tenant", self.tenant.iter().flatten().all(|name| is_name(name)), advice)?;
        check_each(
            "networks",
            self.networks.as_deref().unwrap_or_default(),
            str::parse::<Network>,
        )
    }

    fn normalized(self) -> Self {
        Self {
            roles: sorted(self.roles),
            tenant: Some(self.tenant.flatten()),
            ..self
        }
    }
}

impl Settings for SetMode {
    fn check(&self) -> Checked {
        let known = Mode::ALL.map(Mode::name);
        require(
            "mode",
            known.contains(&&*self.mode),
            &unknown("mode", &self.mode, known),
        )
    }
}
