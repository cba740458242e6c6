//! An OpenAPI document as one HTML page.
#![allow(clippy::indexing_slicing, reason = "a missing member of a JSON value reads as null")]

use serde_json::Value;

use super::Description;
use crate::http::routes;

/// The whole page. Its order and examples come from the table of routes, because the document sorts the members of objects.
pub(super) fn render(document: &Value) -> String {
    let (mut index, mut sections) = (String::new(), String::new());
    for (name, routes) in routes::table() {
        index += &format!("<h2>{name}</h2>");
        sections += &format!("<h2>{name}</h2>");
        for route in routes {
            let Some(Description {
                id, summary, example, ..
            }) = route.description
            else {
                continue;
            };
            let (method, path) = (route.method.as_str(), route.path.replace("{*", "{"));
            let call = call(method, &path, example, &document["paths"][&path][method.to_lowercase()]);
            index += &format!("<a href='#{id}'>{summary}</a>");
            sections += &format!("<section id='{id}'><h3>{summary}</h3>{call}</section>");
        }
    }
    format!(
        include_str!("page.html"),
        style = include_str!("page.css"),
        version = text(&document["info"]["version"]),
        introduction = paragraphs(&document["info"]["description"]),
        index = index,
        sections = sections,
        types = members(&document["components"]["schemas"])
            .map(definition)
            .collect::<String>(),
    )
}

fn call(method: &str, path: &str, example: Option<&str>, operation: &Value) -> String {
    let mut html = format!(
        "<pre><b>{method}</b> {path}</pre>{}",
        paragraphs(&operation["description"])
    );
    let parameters = elements(&operation["parameters"]).map(|parameter| {
        let kind = format!("{}: {}", text(&parameter["in"]), type_of(&parameter["schema"]));
        row(
            &text(&parameter["name"]),
            parameter["required"] == true,
            &kind,
            parameter,
        )
    });
    html += &table("Parameters", parameters);
    let body = &operation["requestBody"];
    if let Some(example) = example {
        let example = Vec::from_iter(example.lines().map(str::trim)).join("\n ");
        html += &format!("<h4>Body</h4><p>{}</p><pre>{}</pre>", forms(body), escaped(&example));
    }
    let (successes, problems): (Vec<_>, Vec<_>) =
        members(&operation["responses"]).partition(|(status, _)| status.as_str() < "400");
    html += &table(
        "Responses",
        successes
            .iter()
            .map(|(status, response)| row(status, false, &forms(response), response)),
    );
    let headers = members(&operation["responses"]["200"]["headers"]);
    html += &table(
        "Response headers",
        headers.map(|(name, header)| row(name, false, &type_of(&header["schema"]), header)),
    );
    if !problems.is_empty() {
        let statuses = Vec::from_iter(problems.iter().map(|(status, _)| status.as_str())).join(", ");
        let rows: String = problems
            .iter()
            .map(|(status, response)| row(status, false, &forms(response), response))
            .collect();
        html += &format!("<details><summary>Errors: {statuses}</summary><table>{rows}</table></details>");
    }
    html
}

fn definition((name, schema): (&String, &Value)) -> String {
    let fields = members(&schema["properties"]).map(|(name, field)| {
        let is_required = elements(&schema["required"]).any(|required| required == name);
        row(name, is_required, &type_of(field), field)
    });
    let choices = alternatives(schema).map(|choice| row("", false, &type_of(choice), choice));
    let tables = table("Members", fields) + &table("One of", choices);
    format!(
        "<section id='{name}'><h3>{name}</h3>{}{tables}</section>",
        paragraphs(&schema["description"])
    )
}

/// The media types of a request or response, each with its schema.
fn forms(message: &Value) -> String {
    let forms = members(&message["content"])
        .map(|(media_type, form)| format!("{} <small>{media_type}</small>", type_of(&form["schema"])));
    Vec::from_iter(forms).join("<br>")
}

/// A schema in a few words, with links to named types.
fn type_of(schema: &Value) -> String {
    if let Some((_, name)) = schema["$ref"].as_str().and_then(|reference| reference.rsplit_once('/')) {
        return link(name);
    }
    let words = elements(&schema["enum"])
        .chain(schema.get("const"))
        .map(|word| format!("<code>{}</code>", text(word)));
    let mut choices: Vec<_> = words.chain(alternatives(schema).map(type_of)).collect();
    if choices.is_empty() {
        let kinds = elements(&schema["type"])
            .chain([&schema["type"]])
            .filter_map(Value::as_str);
        choices.extend(kinds.map(|kind| plain_type(kind, schema)));
    }
    match choices.is_empty() {
        true => "any".to_owned(),
        false => choices.join(" or "),
    }
}

fn plain_type(kind: &str, schema: &Value) -> String {
    match (kind, members(&schema["properties"]).next()) {
        ("array", _) if schema["items"].is_null() => format!(
            "[{}]",
            Vec::from_iter(elements(&schema["prefixItems"]).map(type_of)).join(", ")
        ),
        ("array", _) => format!("array of {}", type_of(&schema["items"])),
        ("object", Some((name, field))) => format!("{{\"{name}\": {}}}", type_of(field)),
        ("integer", _) if schema["maximum"].is_number() => format!("{} to {}", schema["minimum"], schema["maximum"]),
        ("string", _) if schema["format"] == "binary" => "bytes".to_owned(),
        _ => kind.to_owned(),
    }
}

fn link(name: &str) -> String {
    format!("<a href='#{name}'>{name}</a>")
}

fn table(title: &str, rows: impl Iterator<Item = String>) -> String {
    match rows.collect::<String>() {
        rows if rows.is_empty() => rows,
        rows => format!("<h4>{title}</h4><table>{rows}</table>"),
    }
}

fn row(name: &str, is_required: bool, kind: &str, described: &Value) -> String {
    let required = if is_required { " <small>required</small>" } else { "" };
    format!(
        "<tr><th>{name}{required}</th><td>{kind}</td><td>{}</td></tr>",
        paragraphs(&described["description"])
    )
}

/// The Markdown that descriptions use: paragraphs and `code`.
fn paragraphs(markdown: &Value) -> String {
    let text = text(markdown).replace("\n\n", "</p><p>");
    let parts = text
        .split('`')
        .zip([("", ""), ("<code>", "</code>")].into_iter().cycle());
    format!(
        "<p>{}</p>",
        parts
            .flat_map(|(part, (open, close))| [open, part, close])
            .collect::<String>()
    )
}

fn text(value: &Value) -> String {
    escaped(value.as_str().unwrap_or_default())
}

fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;")
}

fn alternatives(schema: &Value) -> impl Iterator<Item = &Value> {
    elements(&schema["oneOf"]).chain(elements(&schema["anyOf"]))
}

fn elements(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

fn members(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object.as_object().into_iter().flatten()
}
