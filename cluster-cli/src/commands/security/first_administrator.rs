//! The first administrator, whose creation makes an open cluster enforce its rules.

use banyan_api::cluster::ClusterStatus;
use banyan_api::security::{Me, SecurityChanged, SecurityStatus, UserSettings};
use banyan_core::security::{ADMIN, Mode};
use banyan_runtime::random::SystemRandom;
use banyan_security::generate_password;
use ureq::http::Method;

use super::path;
use crate::client::{Call, Client};
use crate::error::CliError;
use crate::output::counted;
use crate::{ask, complain};

/// A cluster that has no administrator.
pub(super) struct Unadministered {
    /// Whether no mode was chosen, so that the first administrator makes the rules apply.
    will_enforce: bool,
}

impl Unadministered {
    /// `None` if the cluster has an administrator, or does not show that to this client.
    pub(super) fn find(client: &Client) -> Option<Self> {
        let status: SecurityStatus = client.fetch(&Call::get("/v1/security")).ok()?;
        status.administrators.is_empty().then(|| Self {
            will_enforce: status.provisional || status.mode == Mode::Open.name(),
        })
    }

    /// Asks before connected clients lose their access, unless `is_confirmed`.
    pub(super) fn confirm(&self, client: &Client, is_confirmed: bool) -> Result<(), CliError> {
        if is_confirmed || !self.will_enforce {
            return Ok(());
        }
        let status: ClusterStatus = client.fetch(&Call::get("/v1/cluster"))?;
        let count = status.members.iter().filter_map(|member| member.client_count).sum();
        if count == 0 {
            return Ok(());
        }
        complain(&format_args!(
            "The cluster has {}. The first administrator makes it enforce its rules, which disconnects clients without \
             credentials. To let them continue while you give them credentials, run `banyanctl security observe` first.",
            counted(count, "connected client")
        ));
        ask::to_confirm("Type enforce to continue:", "enforce")
    }

    /// Creates the administrator `name`, and returns its generated password.
    pub(super) fn create(client: &Client, name: &str) -> Result<String, CliError> {
        let password = generate_password(&SystemRandom);
        let user = UserSettings {
            roles: vec![ADMIN.to_owned()],
            password: Some(Some(password.clone())),
            ..UserSettings::default()
        };
        client.fetch::<SecurityChanged>(&Call {
            method: Method::PUT,
            path: &path("users", name),
            headers: vec![("If-None-Match", Some("*".to_owned()))],
            body: serde_json::to_vec(&user)?,
            ..Call::default()
        })?;
        Ok(password)
    }

    /// Says what has changed now that `name` is the first administrator.
    pub(super) fn report(client: &Client, name: &str) {
        let me = client.fetch::<Me>(&Call::get("/v1/security/me"));
        let effect = match me.is_ok_and(|me| me.mode != Mode::Enforce.name()) {
            true => "the cluster only observes its rules until you run `banyanctl security enforce`",
            false => "the rules apply, and clients need credentials",
        };
        complain(&format_args!(
            "{name} is the first administrator: {effect}. Add `--login {name}` to further commands"
        ));
    }
}
