//! A second, simple implementation of the rules in `docs/operate/security.md`. The tests compare the answers of nodes with it.

/// The rules of a client: those of its user, and those of its token.
#[derive(Debug, Clone, Default)]
pub(crate) struct Shadow {
    sets: Vec<Vec<String>>,
}

impl Shadow {
    /// `sets` contain rules as text. Each of them must permit an action.
    pub(crate) fn new(user: &str, sets: &[&[String]]) -> Self {
        let fill = |rule: &String| rule.replace("%u", user);
        Self {
            sets: sets.iter().map(|rules| rules.iter().map(fill).collect()).collect(),
        }
    }

    /// Whether the client may do `action` (`read`, `put`, `delete` or `event`) with `topic`.
    pub(crate) fn permits(&self, action: &str, topic: &str) -> bool {
        self.sets.iter().all(|rules| {
            let any = |effect| rules.iter().any(|rule| decides(rule, effect, action, topic));
            any("allow") && !any("deny")
        })
    }

    /// Whether the client has the right `operate`.
    pub(crate) fn operates(&self) -> bool {
        self.sets
            .iter()
            .all(|rules| rules.iter().any(|rule| rule == "allow operate"))
    }
}

fn decides(rule: &str, effect: &str, action: &str, topic: &str) -> bool {
    let words: Vec<_> = rule.split(' ').collect();
    let (actions, filter) = match words[..] {
        [_, "monitor" | "operate"] => ("read", "$SYS/#"),
        [_, actions, filter] => (actions, filter),
        _ => panic!("{rule}"),
    };
    let is_named = |name| name == action || name == "write" && action != "read";
    words[0] == effect && actions.split(',').any(is_named) && matches(filter, topic)
}

/// Whether `filter` matches `topic`, as in MQTT.
fn matches(filter: &str, topic: &str) -> bool {
    if topic.starts_with('$') != filter.starts_with('$') {
        return false;
    }
    let mut levels = topic.split('/');
    for part in filter.split('/') {
        match (part, levels.next()) {
            ("#", _) => return true,
            ("+", Some(_)) => {}
            (part, Some(level)) if part == level => {}
            _ => return false,
        }
    }
    levels.next().is_none()
}

#[test]
fn filters_match_as_in_mqtt() {
    for (filter, topic) in [("#", "a/b"), ("a/#", "a"), ("a/+/c", "a/b/c"), ("$SYS/#", "$SYS/x")] {
        assert!(matches(filter, topic), "{filter} {topic}");
    }
    for (filter, topic) in [
        ("#", "$SYS/x"),
        ("a/+", "a"),
        ("a/b", "a/b/c"),
        ("a/b/c", "a/b"),
        ("+/#", "$SYS/x"),
    ] {
        assert!(!matches(filter, topic), "{filter} {topic}");
    }
}
