//! The commands in groups, for the help of `banyanctl`. clap has headings only for options.

use clap::Subcommand;

use crate::commands::Command;

/// Headings, each with the names of its commands.
const GROUPS: [(&str, &str); 7] = [
    ("Topics", "get put patch delete list children query watch txn"),
    (
        "Definitions",
        "apply dump alert history presence keep view defaults quota group",
    ),
    ("In and out", "import export sink source sync"),
    ("Access", "security user role token tenant issuer acl cert"),
    ("Monitoring", "status health top session"),
    ("Cluster", "member leader node time snapshot recover"),
    ("Installation", "completion man"),
];

const CONVENTION: &str = "Every kind of definition takes `set`, `list` and `delete`.";

fn commands() -> clap::Command {
    Command::augment_subcommands(clap::Command::new("banyanctl"))
}

/// The template of the program's help, in which [`names`] or [`descriptions`] stands for the commands.
pub(crate) fn template() -> String {
    let header = *clap::builder::Styles::default().get_header();
    format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{{before-help}}{header}Options:{header:#}\n{{options}}"
    )
}

/// The commands for `-h`, which must fit one screen.
pub(crate) fn names() -> String {
    let header = *clap::builder::Styles::default().get_header();
    let lines = GROUPS.map(|(heading, names)| {
        let gap = " ".repeat(13 - heading.len());
        format!("{header}{heading}:{header:#}{gap}{names}\n")
    });
    lines.concat()
        + &format!("\n{CONVENTION}\n`--help` describes all commands and options, and `help COMMAND` explains one.")
}

/// The commands for `--help`.
pub(crate) fn descriptions() -> String {
    let commands = commands();
    let (header, literal) = (commands.get_styles().get_header(), commands.get_styles().get_literal());
    let mut text = String::new();
    for (heading, names) in GROUPS {
        text += &format!("{header}{heading}:{header:#}\n");
        for name in names.split(' ') {
            let about = commands.find_subcommand(name).and_then(clap::Command::get_about);
            text.extend(about.map(|about| format!("  {literal}{name:<10}{literal:#}  {about}\n")));
        }
        text += "\n";
    }
    text + &format!("{CONVENTION} `banyanctl help COMMAND` explains a command.")
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;
    use crate::Arguments;

    #[test]
    fn help_lists_each_command_once() {
        let help = Arguments::command().render_long_help().to_string();
        for name in commands().get_subcommands().map(clap::Command::get_name) {
            assert_eq!(help.matches(&format!("\n  {name} ")).count(), 1, "{name} in {help}");
        }
        assert!(help.contains("--client-cert"), "{help}");
    }

    #[test]
    fn short_help_fits_a_screen_of_80_by_24() {
        let help = Arguments::command().render_help().to_string();
        let rows: usize = help.lines().map(|line| line.len().div_ceil(80).max(1)).sum();
        assert!(rows <= 24, "{rows} rows: {help}");
        for name in commands().get_subcommands().map(clap::Command::get_name) {
            assert!(help.split_whitespace().any(|word| word == name), "{name} in {help}");
        }
        assert!(help.contains("--endpoint"), "{help}");
    }

    #[test]
    fn every_kind_of_definition_takes_the_same_verbs() {
        let kinds = "alert,defaults,group,history,issuer,keep,presence,quota,role,sink,source,sync,sync job,user,view";
        let all = commands();
        for kind in kinds.split(',') {
            let command = kind.split(' ').try_fold(&all, clap::Command::find_subcommand).unwrap();
            let verbs = Vec::from_iter(command.get_subcommands().map(clap::Command::get_name));
            for verb in ["set", "list", "delete"] {
                assert!(verbs.contains(&verb), "{kind} lacks {verb}");
            }
            for verb in ["add", "create", "put", "on", "get", "remove", "drop", "reset", "off"] {
                assert!(!verbs.contains(&verb), "{kind} has {verb}");
            }
        }
    }

    #[test]
    fn help_shows_every_spelling_of_a_command_or_option() {
        let mut unvisited = vec![Arguments::command()];
        while let Some(command) = unvisited.pop() {
            let name = command.get_name();
            assert!(!command.is_hide_set(), "{name} is hidden");
            assert_eq!(command.get_all_aliases().next(), None, "{name} has an alias");
            for option in command.get_arguments() {
                let id = option.get_id();
                assert!(!option.is_hide_set(), "{id} of {name} is hidden");
                assert_eq!(option.get_all_aliases(), None, "{id} of {name} has an alias");
            }
            unvisited.extend(command.get_subcommands().cloned());
        }
    }
}
