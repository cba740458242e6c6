//! Turns the pages of the manual that Help shows into JSON, which `console/shell/help.js` draws.
//!
//! An element is `[TAG, ATTRIBUTES, CHILD…]`, and a text is a string. The console thus parses neither Markdown nor HTML.

use std::collections::BTreeSet;
use std::fmt::Write;
use std::fs;

use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd};

/// The pages for each screen, as paths beneath `docs` without `.md`. Help offers those of `all` on every screen.
const PAGES: [(&str, &[&str]); 16] = [
    ("all", &["operate/console"]),
    ("topics", &["start/overview"]),
    ("search", &["develop/reading"]),
    ("watch", &["develop/mqtt"]),
    ("table", &["develop/queries"]),
    ("alerts", &["develop/alerts"]),
    ("history", &["develop/history"]),
    ("sessions", &["operate/diagnose-a-device"]),
    ("groups", &["develop/workers"]),
    ("keep", &["develop/keep-rules"]),
    ("views", &["develop/views"]),
    ("sources", &["develop/links"]),
    ("sinks", &["develop/sinks"]),
    ("sync", &["sync/databases", "sync/jobs"]),
    ("security", &["operate/security"]),
    ("cluster", &["operate/monitor", "operate/members"]),
];

/// Name and content of a file for each page, and of `manual/index.json` with their titles and screens.
///
/// # Panics
///
/// If a page is missing, or does not begin with its title.
pub fn files() -> Vec<(String, String)> {
    let included: BTreeSet<_> = PAGES.iter().flat_map(|(_, pages)| pages.iter().copied()).collect();
    let mut files = Vec::new();
    let mut titles = Vec::new();
    for page in &included {
        let path = format!("../docs/{page}.md");
        println!("cargo::rerun-if-changed={path}");
        let text = fs::read_to_string(&path)
            .unwrap_or_else(|error| panic!("docs/{page}.md: {error}. If it has moved, correct node/build/manual.rs."));
        let title = text.lines().next().and_then(|line| line.strip_prefix("# "));
        let title = title.unwrap_or_else(|| panic!("docs/{page}.md does not begin with its title"));
        titles.push(format!("{}:{}", quoted(page), quoted(&title.replace('`', ""))));
        files.push((format!("manual/{page}.json"), render(page, &text, &included)));
    }
    let screens = PAGES.map(|(screen, pages)| format!("{screen:?}:{pages:?}"));
    let (titles, screens) = (titles.join(","), screens.join(","));
    let index = format!(r#"{{"titles":{{{titles}}},"screens":{{{screens}}}}}"#);
    files.push(("manual/index.json".to_owned(), index));
    files
}

/// Pictures and HTML, such as comments, are left out.
fn render(page: &str, text: &str, included: &BTreeSet<&str>) -> String {
    let mut json = String::from(r#"["article",{}"#);
    let mut is_head = false;
    let mut events = Parser::new_ext(text, Options::ENABLE_TABLES);
    while let Some(event) = events.next() {
        match event {
            Event::Start(Tag::Image { .. }) => _ = events.find(|event| *event == Event::End(TagEnd::Image)),
            Event::Start(Tag::HtmlBlock) | Event::End(TagEnd::HtmlBlock) => {}
            Event::Start(tag) => {
                is_head |= tag == Tag::TableHead;
                let (name, attributes) = match tag {
                    Tag::Link { dest_url, .. } => link(page, &dest_url, included),
                    Tag::List(Some(start)) => ("ol", format!(r#""start":{start}"#)),
                    Tag::TableCell if is_head => ("th", String::new()),
                    _ => (name_of(&tag), String::new()),
                };
                _ = write!(json, r#",["{name}",{{{attributes}}}"#);
            }
            Event::End(tag) => {
                is_head &= tag != TagEnd::TableHead;
                json.push(']');
            }
            Event::Text(text) => _ = write!(json, ",{}", quoted(&text)),
            Event::Code(text) => _ = write!(json, r#",["code",{{}},{}]"#, quoted(&text)),
            Event::SoftBreak | Event::HardBreak => json.push_str(r#"," ""#),
            _ => {}
        }
    }
    json + "]"
}

fn name_of(tag: &Tag) -> &'static str {
    match tag {
        Tag::Heading { level, .. } => ["h1", "h2", "h3", "h4", "h5", "h6"][*level as usize - 1],
        Tag::Paragraph => "p",
        Tag::BlockQuote(_) => "blockquote",
        Tag::CodeBlock(_) => "pre",
        Tag::List(_) => "ul",
        Tag::Item => "li",
        Tag::Table(_) => "table",
        Tag::TableHead | Tag::TableRow => "tr",
        Tag::TableCell => "td",
        Tag::Emphasis => "em",
        Tag::Strong => "strong",
        _ => "span",
    }
}

/// The name and attributes of the element for a link on `page`. A link to a file that the console lacks is plain text.
fn link(page: &str, target: &str, included: &BTreeSet<&str>) -> (&'static str, String) {
    if target.starts_with("https://") {
        return ("a", format!(r#""href":{}"#, quoted(target)));
    }
    let (file, section) = target.split_once('#').unwrap_or((target, ""));
    let mut levels: Vec<_> = ["docs"].into_iter().chain(page.split('/')).collect();
    if !file.is_empty() {
        levels.pop();
        for level in file.trim_end_matches(".md").split('/') {
            match level {
                ".." => _ = levels.pop(),
                _ => levels.push(level),
            }
        }
    }
    match levels.join("/").strip_prefix("docs/") {
        Some(page) if included.contains(page) => {
            let (page, section) = (quoted(page), quoted(section));
            ("a", format!(r#""page":{page},"section":{section}"#))
        }
        _ => ("span", String::new()),
    }
}

/// A string of JSON. As a build dependency, `serde_json` would be compiled a second time.
fn quoted(text: &str) -> String {
    let mut json = String::from('"');
    for character in text.chars() {
        match character {
            '"' | '\\' => json.extend(['\\', character]),
            '\n' => json.push_str("\\n"),
            ..' ' => _ = write!(json, "\\u{:04x}", u32::from(character)),
            _ => json.push(character),
        }
    }
    json + "\""
}
