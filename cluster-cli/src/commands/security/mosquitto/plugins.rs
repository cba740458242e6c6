//! Replaces Mosquitto's own plugins by the options that name their files. Since version 2.1, plugins also read the files of passwords and
//! ACLs, and each listener can choose its plugins.

use std::collections::BTreeMap;

use super::config::{Config, Line, first_word};
use crate::error::CliError;

pub(super) const PASSWORD_FILE: &str = "plugin_opt_password_file";
pub(super) const ACL_FILE: &str = "plugin_opt_acl_file";
pub(super) const DYNAMIC_FILE: &str = "plugin_opt_config_file";

/// The plugins that can be imported: a part of the file name, and the option that names its users or rights.
const KNOWN: [(&str, Option<&str>); 4] = [
    ("mosquitto_password_file", Some(PASSWORD_FILE)),
    ("mosquitto_acl_file", Some(ACL_FILE)),
    ("dynamic_security", Some(DYNAMIC_FILE)),
    ("mosquitto_persist_sqlite", None),
];
/// Options that apply to all listeners, unless `per_listener_settings` is set.
const COMMON: [&str; 3] = ["password_file", "acl_file", "allow_anonymous"];

/// Afterwards only unknown plugins have a line `plugin`.
pub(super) fn resolve(config: &mut Config) -> Result<(), CliError> {
    let all = config.all();
    let is_per_listener = all.is_true("per_listener_settings");
    let chooses = |line: &&Line| matches!(line.name(), "plugin_use" | "listener_allow_anonymous");
    let is_chosen = all.0.iter().any(chooses);
    let mut loaded = BTreeMap::new();
    let (mut global, mut sections) = (Vec::new(), Vec::new());
    let mut at = 0;
    for section in &config.sections {
        let mut own = Vec::new();
        for line in section {
            at += 1;
            let source = || source_of(line, &all.0[at..]);
            match line.name() {
                "plugin_load" => drop(loaded.insert(first_word(line.value()).0, source()?)),
                "plugin_use" => {
                    let source = loaded.get(line.value());
                    own.extend(
                        source
                            .ok_or_else(|| line.error("no earlier plugin_load has this name"))?
                            .clone(),
                    );
                }
                "plugin" if is_per_listener => own.extend(source()?),
                "plugin" | "global_plugin" => global.extend(source()?),
                "listener_allow_anonymous" => own.push(line.renamed("allow_anonymous")),
                name if COMMON.contains(&name) && !is_per_listener => global.push(line.clone()),
                name if name.starts_with("plugin_opt_") => {}
                _ => own.push(line.clone()),
            }
        }
        sections.push(own);
    }
    (config.global, config.sections, config.is_per_listener) = (global, sections, is_per_listener || is_chosen);
    Ok(())
}

/// The line that stands for `plugin`, if it concerns users or rights. Its options are among `later`, before the next plugin.
fn source_of(plugin: &Line, later: &[&Line]) -> Result<Option<Line>, CliError> {
    let file = plugin.value().rsplit(['/', '\\', ' ', '\t']).next().unwrap_or_default();
    let Some((_, option)) = KNOWN.iter().find(|(part, _)| file.contains(part)) else {
        return Ok(Some(plugin.renamed("plugin")));
    };
    let options = later
        .iter()
        .take_while(|line| !matches!(line.name(), "plugin" | "global_plugin" | "plugin_load"));
    let named = |option| {
        let line = options.filter(|line| line.name() == option).last();
        line.map(|line| Line::clone(line))
            .ok_or_else(|| plugin.error(format_args!("{option} is missing")))
    };
    option.map(named).transpose()
}
