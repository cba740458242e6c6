//! The checks that sinks and sources share.

use banyan_api::link::LinkSettings;

use crate::http::respond::problem::Failure;

/// Refuses a private key among certificates, which `name` stands for.
pub(super) fn refuse_key_in(name: &str, certificates: Option<&String>) -> Result<(), Failure> {
    match certificates.is_some_and(|pem| pem.contains("PRIVATE KEY")) {
        true => Err(Failure::body(format!(
            "{name}: it is shown to others, so remove the private key from it."
        ))),
        false => Ok(()),
    }
}

/// Removes the private key from `link`. Without one, the key that is `stored` for the `former` certificate stays.
pub(super) fn take_key(
    link: &mut LinkSettings,
    former: Option<&LinkSettings>,
    stored: Option<String>,
) -> Result<Option<String>, Failure> {
    refuse_key_in("certificate", link.certificate.as_ref())?;
    let is_same = former.is_some_and(|former| former.certificate == link.certificate);
    let key = link.key.take().or(stored.filter(|_| is_same));
    match key.is_some() == link.certificate.is_some() {
        true => Ok(key),
        false => Err(Failure::body("mqtt: give both certificate and key, or neither.")),
    }
}
