//! The commands in groups, for `banyanctl --help`. clap has headings only for options.

use clap::Subcommand;

use crate::commands::Command;

/// Headings, each with the names of its commands.
const GROUPS: [(&str, &str); 6] = [
    (
        "Topics",
        "get put patch delete list children query alert watch txn history keep defaults quota",
    ),
    ("Views and copies", "view sync sink source export import"),
    ("Monitoring", "status health top session group presence"),
    ("Cluster", "apply dump member leader node time snapshot recover"),
    ("Security", "security user role token tenant issuer acl cert"),
    ("Installation", "completion man"),
];

fn commands() -> clap::Command {
    Command::augment_subcommands(clap::Command::new("banyanctl"))
}

/// The template of the program's help.
pub(crate) fn template() -> String {
    let commands = commands();
    let (header, literal) = (commands.get_styles().get_header(), commands.get_styles().get_literal());
    let mut text = "{about-with-newline}\n{usage-heading} {usage}\n".to_owned();
    for (heading, names) in GROUPS {
        text += &format!("\n{header}{heading}:{header:#}\n");
        for name in names.split(' ') {
            let about = commands.find_subcommand(name).and_then(clap::Command::get_about);
            text.extend(about.map(|about| format!("  {literal}{name:<10}{literal:#}  {about}\n")));
        }
    }
    text + &format!("\n`banyanctl help COMMAND` explains a command.\n\n{header}Options:{header:#}\n{{options}}")
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn help_lists_each_command_once() {
        let help = crate::Arguments::command().render_help().to_string();
        for name in commands().get_subcommands().map(clap::Command::get_name) {
            assert_eq!(help.matches(&format!("\n  {name} ")).count(), 1, "{name} in {help}");
        }
        assert!(help.contains("--endpoint"), "{help}");
    }
}
