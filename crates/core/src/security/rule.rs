//! One rule: effect, actions and topic filter, written as one line of text.

use std::fmt;
use std::str::FromStr;

use super::FilterPattern;
use crate::topic::TopicFilterError;

/// What a client does with a topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Action {
    /// Read it, or subscribe to it.
    Read,
    /// Write its value.
    Put,
    /// Delete its value.
    Delete,
    /// Publish a message that is not stored.
    Event,
    /// Receive it as a member of a shared subscription, which takes it from the other members. The client must also be allowed to read it.
    Join,
}

/// A set of actions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Actions(u8);

/// A right that concerns no topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ClusterRight {
    /// Read metrics, the status of the cluster and the topics below `$SYS`.
    Monitor,
    /// Change members and sessions. Includes [`Monitor`](Self::Monitor).
    Operate,
    /// Create tokens for one's own user.
    Mint,
    /// Everything, on every topic.
    Admin,
}

/// A set of rights over the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ClusterRights(u8);

/// Whether a rule permits or refuses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Effect {
    /// It permits.
    Allow,
    /// It refuses, whatever other rules permit.
    Deny,
}

/// A rule. Its text is the same in requests, on the command line and in logs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Rule {
    /// `allow read,write plant/#`
    Topics {
        /// Whether it permits or refuses.
        effect: Effect,
        /// What it permits or refuses.
        actions: Actions,
        /// The topics.
        filter: FilterPattern,
    },
    /// `allow monitor`
    Cluster(ClusterRights),
}

impl Rule {
    /// Whether it permits nothing but to receive topics.
    #[must_use]
    pub fn only_reads(&self) -> bool {
        match self {
            Self::Topics { actions, .. } => self.is_denial() || actions.and(Actions::WRITE).is_empty(),
            Self::Cluster(_) => false,
        }
    }

    /// Its filter, if it has `effect` and names `action`.
    #[must_use]
    pub fn filter_of(&self, effect: Effect, action: Action) -> Option<&FilterPattern> {
        match self {
            Self::Topics {
                effect: own,
                actions,
                filter,
            } if *own == effect && actions.contains(action) => Some(filter),
            _ => None,
        }
    }

    /// Whether it takes something away.
    #[must_use]
    pub const fn is_denial(&self) -> bool {
        matches!(
            self,
            Self::Topics {
                effect: Effect::Deny,
                ..
            }
        )
    }
}

/// The text is no rule.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RuleError {
    /// The first word is neither `allow` nor `deny`.
    #[error("a rule begins with `allow` or `deny`, not with `{0}`")]
    Effect(String),
    /// The actions are missing.
    #[error("write what the rule is about: `allow read plant/#`")]
    NoAction,
    /// An unknown action.
    #[error(
        "`{0}` is no action; there are read, write, put, delete, event and join, and without a topic monitor, operate, mint and admin"
    )]
    Action(String),
    /// Actions on topics together with rights over the cluster.
    #[error("`{0}` takes no topic: give it a rule of its own")]
    Mixed(ClusterRight),
    /// A denied right to read.
    #[error("`deny` is for put, delete, event and join; to keep topics from being read, allow only the others")]
    DenyRead,
    /// A denied right over the cluster.
    #[error("`deny` is for topics; leave out the rule that allows `{0}`")]
    DenyCluster(ClusterRight),
    /// The topic filter is missing.
    #[error("name the topics: `allow read plant/#`")]
    NoFilter,
    /// A topic filter where none belongs.
    #[error("`{0}` takes no topic: remove it")]
    NeedlessFilter(ClusterRight),
    /// The topic filter is invalid.
    #[error(transparent)]
    Filter(#[from] TopicFilterError),
    /// A placeholder that is not a whole level.
    #[error("`{0}` mixes a placeholder with other text: `%u`, `%c` and `%{{NAME}}` fill a whole level")]
    Placeholder(String),
}

impl Action {
    /// All actions, in the order of texts.
    pub const ALL: [Self; 5] = [Self::Read, Self::Put, Self::Delete, Self::Event, Self::Join];

    /// The action with this name in rules.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|action| action.name() == name)
    }

    /// Its name in rules.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Put => "put",
            Self::Delete => "delete",
            Self::Event => "event",
            Self::Join => "join",
        }
    }
}

impl Actions {
    /// `write`: put, delete and event.
    pub const WRITE: Self = Self(0b1110);
    /// Every action.
    pub const ALL: Self = Self(0b1_1111);

    /// Whether `action` is among them.
    #[must_use]
    pub const fn contains(self, action: Action) -> bool {
        self.0 & 1 << action as u8 != 0
    }

    pub(super) const fn with(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    pub(super) const fn without(self, other: Self) -> Self {
        Self(self.0 & !other.0)
    }

    pub(super) const fn and(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }

    pub(super) const fn is_empty(self) -> bool {
        self.0 == 0
    }
}

impl From<Action> for Actions {
    fn from(action: Action) -> Self {
        Self(1 << action as u8)
    }
}

impl ClusterRight {
    /// All rights, in the order of texts.
    pub const ALL: [Self; 4] = [Self::Monitor, Self::Operate, Self::Mint, Self::Admin];

    /// Its name in rules.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Monitor => "monitor",
            Self::Operate => "operate",
            Self::Mint => "mint",
            Self::Admin => "admin",
        }
    }
}

impl fmt::Display for ClusterRight {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl ClusterRights {
    /// Whether they include `right`: `admin` includes all, `operate` includes `monitor`.
    #[must_use]
    pub const fn include(self, right: ClusterRight) -> bool {
        let by = match right {
            ClusterRight::Monitor => 0b1011,
            right => 0b1000 | 1 << right as u8,
        };
        self.0 & by != 0
    }

    /// These and `other`.
    #[must_use]
    pub const fn with(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    fn first(self) -> Option<ClusterRight> {
        ClusterRight::ALL
            .into_iter()
            .find(|right| self.0 & 1 << *right as u8 != 0)
    }
}

impl From<ClusterRight> for ClusterRights {
    fn from(right: ClusterRight) -> Self {
        Self(1 << right as u8)
    }
}

impl FromStr for Rule {
    type Err = RuleError;

    fn from_str(text: &str) -> Result<Self, RuleError> {
        let next_word = |text: &'_ str| -> (usize, usize) {
            let end = text.find(char::is_whitespace).unwrap_or(text.len());
            (end, text.len() - text[end..].trim_start().len())
        };
        let text = text.trim();
        let (end, rest) = next_word(text);
        let effect = match &text[..end] {
            "allow" => Effect::Allow,
            "deny" => Effect::Deny,
            other => return Err(RuleError::Effect(other.to_owned())),
        };
        let text = &text[rest..];
        let (end, rest) = next_word(text);
        let (actions, rights) = parse_actions(&text[..end])?;
        // A topic may contain spaces.
        let filter = &text[rest..];
        match (rights.first(), effect) {
            (Some(right), _) if !actions.is_empty() => Err(RuleError::Mixed(right)),
            (Some(right), Effect::Deny) => Err(RuleError::DenyCluster(right)),
            (Some(right), Effect::Allow) if !filter.is_empty() => Err(RuleError::NeedlessFilter(right)),
            (Some(_), Effect::Allow) => Ok(Self::Cluster(rights)),
            (None, Effect::Deny) if actions.contains(Action::Read) => Err(RuleError::DenyRead),
            (None, _) if filter.is_empty() => Err(RuleError::NoFilter),
            (None, _) => Ok(Self::Topics {
                effect,
                actions,
                filter: FilterPattern::parse(filter)?,
            }),
        }
    }
}

fn parse_actions(text: &str) -> Result<(Actions, ClusterRights), RuleError> {
    if text.is_empty() {
        return Err(RuleError::NoAction);
    }
    let (mut actions, mut rights) = (Actions::default(), ClusterRights::default());
    for word in text.split(',') {
        if word == "write" {
            actions = actions.with(Actions::WRITE);
        } else if let Some(action) = Action::named(word) {
            actions = actions.with(action.into());
        } else if let Some(right) = ClusterRight::ALL.into_iter().find(|right| right.name() == word) {
            rights = rights.with(right.into());
        } else {
            return Err(RuleError::Action(word.to_owned()));
        }
    }
    Ok((actions, rights))
}

impl fmt::Display for Actions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let is_write = self.0 & Self::WRITE.0 == Self::WRITE.0;
        let names = Action::ALL
            .into_iter()
            .filter(|action| self.contains(*action) && !(is_write && Self::WRITE.contains(*action)))
            .map(Action::name);
        let names: Vec<_> = names.chain(is_write.then_some("write")).collect();
        f.write_str(&names.join(","))
    }
}

impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Topics {
                effect,
                actions,
                filter,
            } => {
                let effect = match effect {
                    Effect::Allow => "allow",
                    Effect::Deny => "deny",
                };
                write!(f, "{effect} {actions} {filter}")
            }
            Self::Cluster(rights) => {
                let rights = ClusterRight::ALL
                    .iter()
                    .filter(|right| rights.0 & 1 << **right as u8 != 0);
                let names: Vec<_> = rights.map(|right| right.name()).collect();
                write!(f, "allow {}", names.join(","))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_are_kept_in_one_form() {
        for (text, kept) in [
            ("allow read plant/#", "allow read plant/#"),
            ("allow write plant/%u/#", "allow write plant/%u/#"),
            ("deny put,delete plant/+/limits", "deny put,delete plant/+/limits"),
            ("deny write,join a", "deny join,write a"),
            ("allow join,read a/\\*", "allow read,join a/\\*"),
            ("allow monitor", "allow monitor"),
            ("allow mint,monitor", "allow monitor,mint"),
            ("  allow  event,delete,put,read   a b/c  \r\n", "allow read,write a b/c"),
        ] {
            let rule: Rule = text.parse().unwrap();
            assert_eq!(rule.to_string(), kept);
            assert_eq!(kept.parse(), Ok(rule));
        }
    }

    #[test]
    fn wrong_texts_are_explained() {
        for (text, error) in [
            ("", RuleError::Effect(String::new())),
            ("Allow read a", RuleError::Effect("Allow".to_owned())),
            ("allow", RuleError::NoAction),
            ("allow read, a", RuleError::Action(String::new())),
            ("allow reed a", RuleError::Action("reed".to_owned())),
            ("allow read,monitor a", RuleError::Mixed(ClusterRight::Monitor)),
            ("deny read a", RuleError::DenyRead),
            ("deny write,read a", RuleError::DenyRead),
            ("deny admin", RuleError::DenyCluster(ClusterRight::Admin)),
            ("allow read", RuleError::NoFilter),
            ("allow admin #", RuleError::NeedlessFilter(ClusterRight::Admin)),
            (
                "allow read a/#/b",
                RuleError::Filter(TopicFilterError::MultiLevelNotLast),
            ),
            ("allow read a/%u-1", RuleError::Placeholder("%u-1".to_owned())),
        ] {
            assert_eq!(text.parse::<Rule>(), Err(error), "{text}");
        }
    }

    #[test]
    fn rights_include_others() {
        let includes = |held: ClusterRight| ClusterRight::ALL.map(|right| ClusterRights::from(held).include(right));
        assert_eq!(includes(ClusterRight::Monitor), [true, false, false, false]);
        assert_eq!(includes(ClusterRight::Operate), [true, true, false, false]);
        assert_eq!(includes(ClusterRight::Mint), [false, false, true, false]);
        assert_eq!(includes(ClusterRight::Admin), [true; 4]);
    }
}
