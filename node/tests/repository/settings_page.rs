//! Generates `docs/reference/settings.md` from the declarations of the settings.
//!
//! ```sh
//! BANYAN_WRITE=1 cargo test --workspace --test repository settings_page
//! ```

use banyan_settings::flags::COMMON;
use banyan_settings::keys::{KEYS, Key, Kind};
use banyan_testing::page;

const INTRODUCTION: &str = r#"# Settings

Each setting can be given in three ways. A flag overrides an environment variable, and a variable overrides the file.

| | example |
|---|---|
| flag | `--write-timeout-ms 5000` |
| environment variable | `BANYAN_WRITE_TIMEOUT_MS=5000` |
| TOML file, named with `--config` | `write_timeout_ms = 5000` |

In the file, write a list as an array. In a flag or variable, separate its items with commas.
A size is a number of bytes, or text such as `"64 MiB"`.
A node reads its settings when it starts. `banyan config check FILE` reports the mistakes in a file without starting a node.

A usual production cluster needs only the settings in bold, which `banyan -h` shows too.
"#;

fn row(key: &Key) -> String {
    let values = match key.kind {
        Kind::Switch { .. } => "`true`, `false`".to_owned(),
        Kind::Number { min, max, .. } => [min, max].map(|bound| key.kind.number_text(bound)).join(" to "),
        Kind::Text { choices, .. } if !choices.is_empty() => format!("`{}`", choices.join("`, `")),
        Kind::Text { .. } | Kind::List { .. } => {
            let (_, example) = key.example.split_once(" = ").expect("a line of TOML");
            format!("such as `{example}`")
        }
    };
    let default = key
        .kind
        .default_text()
        .map_or("not set".to_owned(), |default| format!("`{default}`"));
    let stress = if COMMON.iter().any(|common| common.name == key.name) {
        "**"
    } else {
        ""
    };
    format!(
        "| {stress}`{}`{stress} | {} | {default} | {values} |\n",
        key.name, key.help
    )
}

#[test]
fn page_lists_every_setting() {
    let mut text = INTRODUCTION.to_owned();
    for keys in KEYS.chunk_by(|one, other| one.group == other.group) {
        text += &format!(
            "\n## {}\n\n| setting | meaning | default | values |\n|---|---|---|---|\n",
            keys[0].group
        );
        text.extend(keys.iter().copied().map(row));
    }
    page::assert_current("reference/settings.md", &text);
}
