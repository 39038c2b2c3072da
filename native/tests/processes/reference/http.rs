//! Renders the OpenAPI document as Markdown.

use super::table;
use serde_json::Value;

pub fn page(document: &Value) -> String {
    let mut index = Vec::new();
    let mut routes = String::new();
    for (path, methods) in entries(&document["paths"]) {
        for (method, operation) in entries(methods) {
            let title = format!("{} {path}", method.to_uppercase());
            let anchor = path.replace(['/', '{', '}', '.'], "");
            let summary = text(&operation["summary"]);
            routes += &format!("### {title}\n\n{summary}.\n\n{}", route(operation));
            index.push([format!("[`{title}`](#{method}-{anchor})"), summary]);
        }
    }
    let mut page = paragraph(&document["info"]);
    page += "## Routes\n\nFor failures, see the [error reference](errors.md).\n\n";
    page += &table(["Route", "Purpose"], index.into_iter());
    page += &format!("{routes}## Schemas\n\n");
    for (name, schema) in entries(&document["components"]["schemas"]) {
        page += &format!("### {name}\n\n{}", definition(schema));
    }
    page.replace(
        "docs/internals/protocols.md",
        "[Protocols](../internals/protocols.md)",
    )
}

fn route(operation: &Value) -> String {
    let parameters = items(&operation["parameters"]).map(|parameter| {
        [
            format!("`{}`", text(&parameter["name"])),
            text(&parameter["in"]),
            type_of(&parameter["schema"]),
            text(&parameter["description"]),
        ]
    });
    let mut section = paragraph(operation);
    section += &table(["Parameter", "In", "Type", "Description"], parameters);
    if let Some(request) = operation.get("requestBody") {
        section += &format!("Request body: {}. ", body(request));
    }
    for (status, response) in entries(&operation["responses"]) {
        if status != "default" {
            section += &format!("Response: {status}, {}.\n\n", body(response));
        }
    }
    section
}

fn body(message: &Value) -> String {
    match entries(&message["content"]).next() {
        Some((_, content)) if content["schema"]["$ref"].is_string() => type_of(&content["schema"]),
        Some((media_type, _)) => format!("`{media_type}`"),
        None => "no body".to_string(),
    }
}

fn definition(schema: &Value) -> String {
    let mut section = paragraph(schema);
    if schema["enum"].is_array() || schema["$ref"].is_string() {
        section += &format!("Type: {}.\n\n", type_of(schema));
    }
    let fields = entries(&schema["properties"]).map(|(name, field)| {
        let is_required = items(&schema["required"]).any(|required| required == name);
        let optional = if is_required { "" } else { " (optional)" };
        // The description of a nullable reference is on one of its alternatives.
        let parts = items(&field["oneOf"]).chain([field]);
        let description = parts.map(|part| text(&part["description"])).collect();
        [format!("`{name}`{optional}"), type_of(field), description]
    });
    section += &table(["Field", "Type", "Description"], fields);
    section.extend(
        items(&schema["oneOf"])
            .chain(items(&schema["allOf"]))
            // The parts of a flattened variant repeat its description.
            .map(|part| {
                definition(part)
                    .trim_start_matches(&paragraph(schema))
                    .to_string()
            }),
    );
    section
}

/// Describes a JSON schema's type in Markdown, with links to the schemas that it refers to.
fn type_of(schema: &Value) -> String {
    if let Some((_, name)) = text(&schema["$ref"]).rsplit_once('/') {
        return format!("[{name}](#{})", name.to_lowercase());
    }
    if schema["items"].is_object() {
        return format!("array of {}", type_of(&schema["items"]));
    }
    let mut choices =
        Vec::from_iter(items(&schema["enum"]).map(|word| format!("`{}`", text(word))));
    choices.extend(
        items(&schema["oneOf"])
            .chain(items(&schema["anyOf"]))
            .map(type_of),
    );
    choices.extend(items(&schema["type"]).map(text));
    if choices.is_empty() {
        text(&schema["type"])
    } else {
        choices.join(" or ")
    }
}

fn paragraph(described: &Value) -> String {
    let description = described["description"].as_str();
    description.map_or(String::new(), |text| format!("{text}\n\n"))
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_string()
}

fn items(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

fn entries(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object.as_object().into_iter().flatten()
}
