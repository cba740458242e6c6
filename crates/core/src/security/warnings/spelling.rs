//! Valid rules, filters and topics that do not mean what they seem to mean.
//!
//! Nearly every text is a topic filter, so a list of filters, or the wildcards of another system, make a rule about one odd topic.
//! Each [`Mistake`] recognizes one such spelling and corrects it. Some spellings occur in real topics, and get only a warning. The others
//! are *certain* mistakes, which nodes refuse to store.

use super::certain;
use crate::security::{Action, ClusterRight, Effect, LITERAL, Placeholder, Rule};
use crate::topic::TopicFilter;

/// A finding about one rule, filter or topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Misspelling {
    /// What is wrong, and the right spelling.
    pub text: String,
    /// Whether the definition cannot do what its author intends.
    pub is_certain: bool,
}

impl Misspelling {
    /// A mistake that is certain.
    #[must_use]
    pub const fn certain(text: String) -> Self {
        Self { text, is_certain: true }
    }

    /// Puts `subject` in front of the text.
    #[must_use]
    pub fn about(self, subject: &str) -> Self {
        let text = format!("{subject} {}", self.text);
        Self { text, ..self }
    }
}

/// Corrects a filter; `None` if it does not have the mistake.
type Respelling = fn(&str) -> Option<Vec<String>>;

/// The correction of a mistake, the test whether it is certain in a filter that has it, and its explanation.
type Mistake = (Respelling, fn(&str) -> bool, &'static str);

const QUOTED: Mistake = (quotes, certain::quotes, "quotes and brackets are part of the filter");
const URL: Mistake = (url, certain::never, "a filter is not a URL");
const BLANKS: Mistake = (
    blanks,
    certain::blanks,
    "spaces and invisible characters are part of a level",
);
const PLACEHOLDERS: Mistake = (
    placeholders,
    certain::placeholders,
    "the placeholders are `%u`, `%c` and `%{NAME}`",
);
const UNFILLED: Mistake = (unfilled, certain::unfilled, NO_PLACEHOLDERS);
const WILDCARDS: Mistake = (
    wildcards,
    certain::wildcards,
    "the wildcards are `+` and `#`, each a whole level",
);
const LAST_SLASH: Mistake = (last_slash, certain::never, "a `/` at the end adds an empty level");
const NO_PLACEHOLDERS: &str = "placeholders are not filled here";

/// The mistakes in the filter of a rule, in the order in which they are corrected.
const OF_RULES: [Mistake; 9] = [
    (keyword, certain::keyword, "the filter is everything after the actions"),
    QUOTED,
    (list, certain::list, "a rule has one filter"),
    QUOTED,
    URL,
    BLANKS,
    PLACEHOLDERS,
    WILDCARDS,
    LAST_SLASH,
];

/// The same for a filter without placeholders.
const OF_FILTERS: [Mistake; 8] = [
    QUOTED,
    (list, certain::list, "this is one filter, not a list"),
    QUOTED,
    URL,
    BLANKS,
    UNFILLED,
    WILDCARDS,
    LAST_SLASH,
];

pub(super) const QUOTES: [char; 11] = ['"', '\'', '`', '“', '”', '„', '‘', '’', '«', '»', '´'];
pub(super) const INVISIBLE: [char; 5] = ['\u{ad}', '\u{200b}', '\u{200e}', '\u{2060}', '\u{feff}'];
pub(super) const SEPARATORS: [char; 3] = [',', ';', '|'];
/// Names of other systems for `%u` and `%c`, in lower case and without punctuation.
const USER_NAMES: [&str; 4] = ["u", "user", "username", "userid"];
const CLIENT_NAMES: [&str; 4] = ["c", "client", "clientid", "iotclientid"];
/// Most corrections of one rule that are computed and shown.
const FILTERS_MAX: usize = 16;

/// One finding for each of `rules` that probably does not do what its author intends, with the right spelling.
#[must_use]
pub fn of_rules(rules: &[Rule]) -> Vec<Misspelling> {
    let is_admin = |rule: &Rule| matches!(rule, Rule::Cluster(rights) if rights.include(ClusterRight::Admin));
    let has_admin = rules.iter().any(is_admin);
    let judge = |(at, rule): (usize, &Rule)| {
        let found = match has_admin && rule.is_denial() {
            true => Misspelling::certain(
                "denies nothing beside `allow admin`. Allow topics instead: `allow read,write #`.".to_owned(),
            ),
            false => of_rule(rule)?,
        };
        Some(found.about(&format!("Rule {} (`{rule}`)", at + 1)))
    };
    rules.iter().enumerate().filter_map(judge).collect()
}

fn of_rule(rule: &Rule) -> Option<Misspelling> {
    /// Stands for a literal level while the others are corrected. It is a character for private use.
    const MASK: char = '\u{e000}';
    let Rule::Topics {
        effect,
        actions,
        filter,
    } = rule
    else {
        return None;
    };
    let (word, verb) = match effect {
        Effect::Allow => ("allow", "allows"),
        Effect::Deny => ("deny", "denies"),
    };
    if let Some(name) = filter.impossible_attribute() {
        return Some(Misspelling::certain(format!(
            "has a placeholder that never has a value: `{name}` cannot be the name of an attribute. Use a name without `:` and a \
             leading `$`, and give it to the claim with `banyanctl issuer set --attribute NAME={name}`."
        )));
    }
    let written = filter.to_string();
    let levels = Vec::from_iter(written.split('/'));
    if rule.is_denial() && levels[0] == "$db" {
        return Some(Misspelling::certain(
            "denies nothing: a request beneath `$db` needs the rights to the topics in it, and a reply reaches only its caller. Remove \
             the rule."
                .to_owned(),
        ));
    }
    let mask = |(at, level): (usize, &&str)| match level.starts_with(LITERAL) {
        true => format!("{MASK}{at}"),
        false => (*level).to_owned(),
    };
    let masked = Vec::from_iter(levels.iter().enumerate().map(mask)).join("/");
    let (mut head, mut rest, mut found) = (format!("{word} {actions}"), masked.as_str(), Found::default());
    while let Some((action, after)) = leading_actions(rest) {
        (head, rest) = (format!("{head},{action}"), after);
        found.add("actions are separated by commas without spaces", true);
    }
    // An `allow` with this mistake is noticed at the first request.
    if let Some(after) = rest
        .strip_prefix('/')
        .filter(|after| rule.is_denial() && !after.is_empty())
    {
        rest = after;
        found.add("a `/` at the beginning adds an empty level", false);
    }
    let filters = found.respell(rest, &OF_RULES);
    let spell = |filter: &String| {
        let unmask = |level: &str| Some((*levels.get(level.strip_prefix(MASK)?.parse::<usize>().ok()?)?).to_owned());
        let filter = &respell_levels(filter, unmask).map_or_else(|| filter.clone(), |unmasked| unmasked.concat());
        let rule = filter.parse::<Rule>().or_else(|_| format!("{head} {filter}").parse());
        rule.ok().map(|rule| format!("`{rule}`"))
    };
    let mut advice = advice(filters.iter().filter_map(spell));
    if found.is_certain {
        advice += " If a level really has this spelling, put `\\` in front of it.";
    }
    found.into_misspelling(&format!("{verb} only topics with exactly this spelling"), &advice)
}

/// The finding about a filter in which no placeholders are filled, such as that of a sink.
#[must_use]
pub fn of_filter(filter: &str) -> Option<Misspelling> {
    let mut found = Found::default();
    let filters = found.respell(filter, &OF_FILTERS);
    let valid = filters.iter().filter(|filter| TopicFilter::parse(filter).is_ok());
    let advice = advice(valid.map(|filter| format!("`{filter}`")));
    found.into_misspelling(
        &format!("`{filter}` matches only topics with exactly this spelling"),
        &advice,
    )
}

/// The finding about the root of a subtree, such as that of a quota.
#[must_use]
pub fn of_subtree(root: &str) -> Option<Misspelling> {
    const MISTAKES: [Mistake; 5] = [
        (quotes, certain::quotes, "quotes are part of the topic"),
        BLANKS,
        UNFILLED,
        (
            wildcards,
            certain::wildcards,
            "a subtree is named by its root, without wildcards",
        ),
        LAST_SLASH,
    ];
    let mut found = Found::default();
    let roots = found.respell(root, &MISTAKES);
    let roots = roots.iter().map(|root| root.trim_end_matches("/#"));
    let plain = roots.filter(|root| !root.contains(['+', '#']));
    let advice = advice(plain.map(|root| format!("`{root}`")));
    found.into_misspelling(&format!("`{root}` is taken literally"), &advice)
}

/// The finding about a topic whose placeholders are filled, such as that of presence.
#[must_use]
pub fn of_template(template: &str) -> Option<Misspelling> {
    const MISTAKES: [Mistake; 4] = [
        BLANKS,
        (
            numbered,
            certain::always,
            "the levels of the message's topic are `%1`, `%2`, …",
        ),
        PLACEHOLDERS,
        (wildcards, certain::wildcards, "a topic has no wildcards"),
    ];
    let mut found = Found::default();
    let templates = found.respell(template, &MISTAKES);
    let plain = templates.iter().filter(|template| !template.contains(['+', '#']));
    let advice = advice(plain.map(|template| format!("`{template}`")));
    found.into_misspelling(&format!("`{template}` has a level that is taken literally"), &advice)
}

/// The warning about a name that is compared as it is written, such as a tenant or a client identifier.
#[must_use]
pub fn of_name(name: &str) -> Option<String> {
    let has_placeholder = name.ends_with("%u") || ["%u-", "%u_", "%u*", "%{", "${"].iter().any(|it| name.contains(it));
    (has_placeholder || name == "%c").then(|| format!("`{name}` is taken literally: {NO_PLACEHOLDERS}."))
}

/// The mistakes in one text.
#[derive(Default)]
struct Found {
    reasons: Vec<&'static str>,
    is_certain: bool,
}

impl Found {
    fn add(&mut self, reason: &'static str, is_certain: bool) {
        if !self.reasons.contains(&reason) {
            self.reasons.push(reason);
        }
        self.is_certain |= is_certain;
    }

    /// Adds those of `mistakes` that `text` has, and returns its corrections.
    fn respell(&mut self, text: &str, mistakes: &[Mistake]) -> Vec<String> {
        let mut filters = vec![text.to_owned()];
        for (respell, is_certain, reason) in mistakes {
            let mut respelled = Vec::new();
            for filter in filters {
                // The rest of a list of whole rules.
                let corrections = respell(&filter).filter(|_| filter.parse::<Rule>().is_err());
                if corrections.is_some() {
                    self.add(reason, is_certain(&filter));
                }
                respelled.extend(corrections.unwrap_or_else(|| vec![filter]));
            }
            respelled.truncate(FILTERS_MAX);
            filters = respelled;
        }
        filters
    }

    fn into_misspelling(self, effect: &str, advice: &str) -> Option<Misspelling> {
        (!self.reasons.is_empty()).then(|| Misspelling {
            text: format!("{effect}: {}.{advice}", self.reasons.join("; ")),
            is_certain: self.is_certain,
        })
    }
}

fn advice(corrections: impl Iterator<Item = String>) -> String {
    let corrections = Vec::from_iter(corrections);
    match corrections.is_empty() {
        true => String::new(),
        false => format!(" Write {}.", corrections.join(" and ")),
    }
}

/// The actions at the beginning of `put delete a/b`, and the rest.
fn leading_actions(filter: &str) -> Option<(&str, &str)> {
    let (actions, rest) = filter.split_once(' ')?;
    let actions = actions.trim_matches(',');
    let is_action = |word: &str| word == "write" || Action::ALL.iter().any(|action| action.name() == word);
    actions.split(',').all(is_action).then(|| (actions, rest.trim_start()))
}

/// `topic a/b`, `to a/b`
fn keyword(filter: &str) -> Option<Vec<String>> {
    let (word, rest) = filter.split_once(' ')?;
    let is_keyword = ["topic", "topics", "pattern", "filter", "on", "to", "in", "for", "from"].contains(&word);
    is_keyword.then(|| vec![rest.trim_start().to_owned()])
}

/// `"a/b"`, `["a/b", "a/c"]`
fn quotes(filter: &str) -> Option<Vec<String>> {
    let in_brackets = filter.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
    let inner = in_brackets.filter(|inner| inner.contains('/')).unwrap_or(filter);
    let is_quoted = |level: &str| level.len() > 1 && level.starts_with(QUOTES) && level.ends_with(QUOTES);
    let unquoted = match inner.starts_with(QUOTES) || inner.split('/').any(is_quoted) {
        true => inner.replace(QUOTES, ""),
        false => inner.to_owned(),
    };
    (unquoted != filter).then(|| vec![unquoted])
}

/// `a/b, a/c`, `a/b a/c`, `a/{b,c}/d`
fn list(filter: &str) -> Option<Vec<String>> {
    let levels: Vec<_> = filter.split('/').collect();
    for (at, level) in levels
        .iter()
        .enumerate()
        .filter(|(_, level)| level.contains(SEPARATORS))
    {
        let inner = level.trim_matches(['{', '}', '(', ')', '[', ']']);
        let alternatives: Vec<_> = inner.split(SEPARATORS).map(str::trim).collect();
        if inner.len() + 2 <= level.len() || alternatives.iter().all(|text| text.parse::<u64>().is_ok()) {
            let with = |alternative| [&levels[..at], &[alternative], &levels[at + 1..]].concat().join("/");
            return Some(alternatives.into_iter().map(with).collect());
        }
    }
    let parts = filter.split(SEPARATORS).flat_map(|part| part.split(" and "));
    let parts: Vec<_> = parts.flat_map(|part| part.split(" or ")).map(str::trim).collect();
    let is_list = filter.contains(SEPARATORS) || parts.len() > 1 && parts.iter().all(|part| part.contains('/'));
    // Levels may contain spaces, as in `home/living room/lamp`: only filters that resemble each other are a list.
    let words: Vec<_> = filter.split_whitespace().collect();
    let are_alike = |pair: &[&str]| {
        let has_levels = pair.iter().all(|word| word.trim_matches('/').contains('/'));
        has_levels
            && (pair[0].split('/').next() == pair[1].split('/').next()
                || pair[0].rsplit('/').next() == pair[1].rsplit('/').next())
    };
    let parts = match is_list {
        true => parts,
        false if words.len() > 1 && words.windows(2).all(are_alike) => words,
        false => return None,
    };
    let parts = parts.into_iter().filter(|part| !part.is_empty());
    Some(parts.map(str::to_owned).collect())
}

/// `/v1/topics/a`, `a/%2B/b`
fn url(filter: &str) -> Option<Vec<String>> {
    let path = filter.split_once("v1/topics/").map_or(filter, |(_, path)| path);
    let mut decoded = path.to_owned();
    for (encoded, plain) in [("%2B", "+"), ("%2b", "+"), ("%23", "#"), ("%2F", "/"), ("%2f", "/")] {
        decoded = decoded.replace(encoded, plain);
    }
    (decoded != filter).then(|| vec![decoded])
}

/// `a / b`, a comment after the filter, and characters that a word processor leaves behind.
fn blanks(filter: &str) -> Option<Vec<String>> {
    let before_comment = [" // ", " -- "].iter().find_map(|begin| filter.split_once(begin));
    let visible = before_comment
        .map_or(filter, |(before, _)| before)
        .replace(INVISIBLE, "");
    let trimmed = visible.split('/').map(str::trim).collect::<Vec<_>>().join("/");
    (trimmed != filter).then(|| vec![trimmed])
}

/// `${username}`, `{clientid}`, `$user`, `<site>`, `%U`
fn placeholders(filter: &str) -> Option<Vec<String>> {
    respell_levels(filter, |level| {
        if level.starts_with("%{") || matches!(level, "%u" | "%c") {
            return None;
        }
        let brackets = [("${", '}'), ("$(", ')'), ("{", '}'), ("<", '>')];
        let enclosed = brackets.iter().find_map(|(open, close)| {
            let (before, rest) = level.split_once(open)?;
            // Other brackets within a level can be part of a name.
            (before.is_empty() || *open == "${").then_some(rest.split_once(*close)?.0)
        });
        let name = enclosed.or_else(|| level.strip_prefix(['$', '%', ':', '@']))?;
        let name = name.trim_matches(['{', ' ']);
        let letters = name
            .to_lowercase()
            .replace(|character: char| !character.is_alphabetic(), "");
        if USER_NAMES.contains(&&*letters) {
            Some("%u".to_owned())
        } else if CLIENT_NAMES.contains(&&*letters) {
            Some("%c".to_owned())
        } else {
            // Without brackets, levels such as Homie's `$state` are usual.
            enclosed.map(|_| format!("%{{{name}}}"))
        }
    })
}

/// `%u`, `%{site}`, `${username}`, `%1`, where none is filled.
fn unfilled(filter: &str) -> Option<Vec<String>> {
    respell_levels(filter, |level| {
        let is_ours = Placeholder::parse(level).is_some() || level.contains("%{") || level.ends_with("%u");
        // With two digits, it may be an encoded byte.
        let is_of_keep = matches!(level.as_bytes(), [b'%', b'1'..=b'9' | b't']);
        (is_ours || is_of_keep || placeholders(level).is_some()).then(|| "+".to_owned())
    })
}

/// `$1`, `${1}`, `{1}`, `\1`
fn numbered(template: &str) -> Option<Vec<String>> {
    respell_levels(template, |level| {
        let number = level.strip_prefix(['$', '{', '\\'])?.trim_matches(['{', '}']);
        number.parse::<u8>().ok().map(|number| format!("%{number}"))
    })
}

/// `a/*/b`, `a/**`, `a.>`, `^a/.*$`
fn wildcards(filter: &str) -> Option<Vec<String>> {
    let is_wild = |level: &str| level.contains(['*', '?']) || matches!(level, ">" | "..." | "…" | "%");
    let is_dotted = !filter.contains('/') && filter.split('.').any(|level| matches!(level, "*" | "**" | ">"));
    let unanchored = filter.strip_prefix('^').map(|rest| rest.trim_end_matches('$'));
    let levels = unanchored.unwrap_or(filter).split(if is_dotted { '.' } else { '/' });
    let mut levels: Vec<_> = levels.collect();
    if unanchored.is_none() && !levels.iter().any(|level| is_wild(level)) {
        return None;
    }
    let last = levels.len() - 1;
    for (at, level) in levels.iter_mut().enumerate().filter(|(_, level)| is_wild(level)) {
        let is_rest = at == last && !level.contains(char::is_alphanumeric) && *level != "?";
        *level = if is_rest { "#" } else { "+" };
    }
    Some(vec![levels.join("/")])
}

/// `a/`
fn last_slash(filter: &str) -> Option<Vec<String>> {
    filter.ends_with('/').then(|| vec![format!("{filter}#")])
}

fn respell_levels(filter: &str, respell: impl Fn(&str) -> Option<String>) -> Option<Vec<String>> {
    let level = |level: &str| respell(level).unwrap_or_else(|| level.to_owned());
    let respelled = filter.split('/').map(level).collect::<Vec<_>>().join("/");
    (respelled != filter).then(|| vec![respelled])
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn warnings_of(texts: &[&str]) -> Vec<String> {
        findings_of(texts).into_iter().map(|found| found.text).collect()
    }

    fn findings_of(texts: &[&str]) -> Vec<Misspelling> {
        of_rules(&texts.iter().map(|text| text.parse().unwrap()).collect::<Vec<_>>())
    }

    #[test]
    fn only_spellings_that_topics_do_not_have_are_certain() {
        let certainty = |filter: &str| {
            let found = findings_of(&[&format!("deny put {filter}")]).pop();
            found.map(|found| found.is_certain)
        };
        for filter in [
            "p/*/limits",
            "p/oven-*",
            "p.>",
            "p/${username}",
            "p/{{ clientId }}",
            "p/<site>",
            "p/%U",
            "p/7/limits, p/8/limits",
            "p/7/limits p/8/limits",
            "p/{7,8}/limits",
            "\"p/7\"",
            "p/7\u{200b}",
            "topic p/7",
            "delete p/7",
            r"p/\*/*",
        ] {
            assert_eq!(certainty(filter), Some(true), "{filter}");
        }
        for filter in [
            "p/7/",
            "/p/7",
            "p/why?",
            "p/52,13",
            "p/$user",
            "p/{3f25-04e0}",
            "in box/7",
            "p /7",
        ] {
            assert_eq!(certainty(filter), Some(false), "{filter}");
        }
        for filter in [r"p/\*/limits", r"\topic p/7", r"p/\${username}/\>", r"p/\a, p/b"] {
            assert_eq!(certainty(filter), None, "{filter}");
        }
        assert!(warnings_of(&[r"deny put p/\*/*/x"])[0].contains(r"Write `deny put p/\*/+/x`."));
    }

    #[test]
    fn misspelled_filters_get_the_right_spelling() {
        for (written, right) in [
            ("p/7/limits, p/8/limits", &["p/7/limits", "p/8/limits"][..]),
            ("p/7/limits p/8/limits", &["p/7/limits", "p/8/limits"]),
            ("a/b and c/d", &["a/b", "c/d"]),
            ("a/b;", &["a/b"]),
            ("a/b; deny put c/d", &["a/b", "c/d"]),
            ("p/{7,8}/limits", &["p/7/limits", "p/8/limits"]),
            ("p/7,8/limits", &["p/7/limits", "p/8/limits"]),
            ("[\"a/b\", \"c/*\"]", &["a/b", "c/#"]),
            ("\"p/+/limits\"", &["p/+/limits"]),
            ("“p/7”", &["p/7"]),
            ("p/*/limits", &["p/+/limits"]),
            ("p/oven-*", &["p/+"]),
            ("p/**", &["p/#"]),
            ("p.*.limits", &["p/+/limits"]),
            ("p.>", &["p/#"]),
            ("^p/.*$", &["p/#"]),
            ("p/${username}/limits", &["p/%u/limits"]),
            ("p/{{ clientId }}/$user", &["p/%c/%u"]),
            ("p/%U/${site}", &["p/%u/%{site}"]),
            ("p/7/", &["p/7/#"]),
            ("/p/7", &["p/7"]),
            ("/v1/topics/p/%2B", &["p/+"]),
            ("topic p/7", &["p/7"]),
            ("p / 7\u{200b}", &["p/7"]),
            ("p/7 // the oven", &["p/7"]),
        ] {
            let right: Vec<_> = right.iter().map(|filter| format!("`deny put {filter}`")).collect();
            let found = warnings_of(&[&format!("deny put {written}")]).concat();
            assert!(
                found.contains(&format!(". Write {}.", right.join(" and "))),
                "{written}: {found}"
            );
        }
    }

    #[test]
    fn other_mistakes_are_named() {
        assert!(warnings_of(&["deny put delete a"])[0].contains("Write `deny put,delete a`."));
        assert!(warnings_of(&["allow read %{custom:tenant}/#"])[0].contains("never has a value"));
        assert!(warnings_of(&["allow admin", "deny put a"])[0].starts_with("Rule 2 (`deny put a`) denies nothing"));
    }

    #[test]
    fn usual_filters_get_no_warning() {
        for filter in [
            "#",
            "+/+",
            "/plant/#",
            "$SYS/#",
            "home/living room/lamp",
            "home/bed and breakfast",
            "homie/+/$state",
            "%{plant}/%u/%c/100%/#",
            "spBv1.0/g/DDATA/#",
            "ana's/größe (cm)/a@b.org/aa:bb:cc",
            "event",
        ] {
            assert_eq!(
                warnings_of(&[&format!("allow read {filter}"), "allow monitor"]),
                [""; 0]
            );
        }
    }

    #[test]
    fn filters_subtrees_and_templates_get_the_right_spelling() {
        type Judge = fn(&str) -> Option<Misspelling>;
        for (judge, written, end) in [
            (of_filter as Judge, "fleet/*/*/alert", "Write `fleet/+/+/alert`."),
            (of_filter, "fleet/**", "Write `fleet/#`."),
            (of_filter, "fleet.>", "Write `fleet/#`."),
            (of_filter, "fleet/%{customer}/%u/#", "Write `fleet/+/+/#`."),
            (of_filter, "fleet/{id}/%1", "Write `fleet/+/+`."),
            (of_filter, "a/b,c/d", "Write `a/b` and `c/d`."),
            (of_subtree, "acme/*", "Write `acme`."),
            (of_subtree, "acme/", "Write `acme`."),
            (of_subtree, "%{tenant}", "placeholders are not filled here."),
            (of_subtree, "fleet/*/state", "without wildcards."),
            (of_template, "twins/${username}/$2", "Write `twins/%u/%2`."),
            (of_template, "presence/*/%c", "a topic has no wildcards."),
        ] {
            let found = judge(written).unwrap().text;
            assert!(found.ends_with(end), "{written}: {found}");
        }
        for filter in [
            "#",
            "$share/g/a/+",
            "homie/+/$state",
            "home/living room/#",
            "p/%c3%a4/%25",
        ] {
            assert_eq!(of_filter(filter), None);
        }
        assert_eq!(of_subtree("fleet/a b"), None);
        assert_eq!(of_template("$births/%t/%2/%u/%c/%{site}"), None);
        assert_eq!(of_name("van-*"), None);
        assert!(of_name("%u-*").unwrap().ends_with("placeholders are not filled here."));
    }

    proptest! {
        #[test]
        fn a_rule_has_at_most_one_warning(filter in "[a7/,;| \"“{}()$%*.>^\\[\\]]{1,12}") {
            drop([of_filter, of_subtree, of_template].map(|judge| judge(&filter)));
            if let Ok(rule) = format!("deny put {filter}").parse::<Rule>() {
                prop_assert!(of_rules(&[rule]).len() <= 1);
            }
        }
    }
}
