//! Removes tokens from text that operators read. Clients put them into any field: with `Bearer` before them, in quotes, or as an identifier.

use std::borrow::Cow;

/// The beginnings of tokens, each with the separator after which the rest is secret, and the number of those separators.
const FORMS: [(&str, char, usize); 3] = [
    // `bnyn_ID_SECRET`: the identifier names the token to revoke.
    ("bnyn_", '_', 2),
    // An invitation to sync.
    ("bnyn-sync-", '-', 2),
    // A JSON Web Token is of no use without its signature.
    ("eyJ", '.', 2),
];
/// Shorter rests are names that happen to begin like a token, or were hidden before.
const SECRET_BYTES_MIN: usize = 16;

/// `text` with `…` in place of the secret part of each token.
#[must_use]
pub fn hide(text: &str) -> Cow<'_, str> {
    FORMS.into_iter().fold(Cow::Borrowed(text), |text, form| {
        hide_form(&text, form).map_or(text, Cow::Owned)
    })
}

/// Whether `text` contains a token of Banyan.
#[must_use]
pub fn has_own_token(text: &str) -> bool {
    FORMS[..2].iter().any(|form| hide_form(text, *form).is_some())
}

/// `None` if `text` has no token of this form.
fn hide_form(text: &str, (prefix, separator, separator_count): (&str, char, usize)) -> Option<String> {
    let is_of_token = |one: char| one.is_ascii_alphanumeric() || matches!(one, '_' | '-') || one == separator;
    let (mut hidden, mut copied, mut searched) = (String::new(), 0, 0);
    while let Some(start) = text[searched..].find(prefix).map(|at| searched + at) {
        searched = text[start..]
            .find(|one| !is_of_token(one))
            .map_or(text.len(), |at| start + at);
        let secret = text[start..searched]
            .splitn(separator_count + 1, separator)
            .nth(separator_count);
        if let Some(secret) = secret.filter(|secret| secret.len() >= SECRET_BYTES_MIN) {
            hidden.extend([&text[copied..searched - secret.len()], "…"]);
            copied = searched;
        }
    }
    (copied > 0).then(|| hidden + &text[copied..])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_secret_parts_are_hidden() {
        for (text, expected) in [
            ("Bearer bnyn_ab_SECRET", "Bearer bnyn_ab_…"),
            (
                "\"bnyn_ab_SECRET\" and ä/bnyn_c_SECRET/x",
                "\"bnyn_ab_…\" and ä/bnyn_c_…/x",
            ),
            ("bnyn_bnyn_ab_SECRET", "bnyn_bnyn_…"),
            ("token=eyJa.eyJb.SECRET-_x;", "token=eyJa.eyJb.…;"),
            ("bnyn-sync-SECRET", "bnyn-sync-…"),
            ("bnyn_ bnyn_a_b eyJ.x keyJSECRET", "bnyn_ bnyn_a_b eyJ.x keyJSECRET"),
        ] {
            let fill = |text: &str| text.replace("SECRET", "0123456789abcdefXYZ");
            assert_eq!(hide(&fill(text)), fill(expected));
        }
    }
}
