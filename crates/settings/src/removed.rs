//! Settings of earlier versions. A node that is given one says what to write instead.

/// The error message for the setting `name`, if it was removed.
pub(crate) fn advice(name: &str) -> Option<String> {
    let remedy = match name {
        "websocket_origins" => "move its entries to `cors_origins`",
        "response_information" => "delete it, because each client gets a private reply topic",
        _ => return None,
    };
    Some(format!("`{name}` is not a setting of this version; {remedy}"))
}
