//! Issuers whose service checks passwords: their settings, and `POST /v1/security/check-login`.

use std::net::{IpAddr, Ipv4Addr};

use axum::Json;
use axum::response::IntoResponse;
use banyan_api::security::{CheckLogin, CheckedLogin, IssuerSettings};
use banyan_api::url::RemoteUrl;
use banyan_core::security::{Directory, Issuer, LoginService, Tenancy};
use banyan_outbound::signature::SigningKey;
use banyan_security::{Credentials, Login};

use super::invalid;
use crate::http::access::Caller;
use crate::http::extract::json::JsonBody;
use crate::http::respond::problem::{Answer, Failure};

/// The service that `settings` give to an issuer.
pub(super) fn service_of(settings: &IssuerSettings, former: Option<&Issuer>) -> Result<Option<LoginService>, Failure> {
    let Some(url) = &settings.login_url else {
        let has_flag = settings.login_insecure || settings.login_default == Some(true);
        return match settings.login_secret.is_some() || settings.login_grace_s.is_some() || has_flag {
            true => Err(invalid("login_url: the other settings of a login service need it.")),
            false => Ok(None),
        };
    };
    let parsed = RemoteUrl::parse_document(url);
    let parsed = parsed.map_err(|_| {
        invalid("login_url: write a URL such as https://app.example/mqtt-login, without user and password.")
    })?;
    if parsed.is_exposed() && !settings.login_insecure {
        return Err(invalid(
            "login_url: without TLS, the network can read the passwords and forge any user. Use https, or insist with `login_insecure` \
             (--login-insecure).",
        ));
    }
    if let Some(secret) = &settings.login_secret {
        SigningKey::parse(secret).map_err(|advice| invalid(&format!("login_secret: {advice}.")))?;
    } else if former.is_none_or(|former| former.login.is_none()) {
        return Err(invalid(
            "login_secret: requests to the service are signed, so give a secret (--secret-file).",
        ));
    }
    Ok(Some(LoginService {
        url: url.clone(),
        grace_us: settings
            .login_grace_s
            .unwrap_or(banyan_api::security::LOGIN_GRACE_S_DEFAULT)
            .saturating_mul(1_000_000),
    }))
}

/// Whether the service of the issuer `name` is to be the default; `None` if it stays the default, or is no service.
///
/// The default gets the password of every name that is no stored user. So it is chosen explicitly, and is never a customer's.
pub(super) fn default_of(
    name: &str,
    settings: &IssuerSettings,
    tenancy: Option<&Tenancy>,
    directory: &Directory,
) -> Result<Option<bool>, Failure> {
    if settings.login_url.is_none() {
        return Ok(None);
    }
    let current = directory.default_login_service();
    let current = current.filter(|(default, _)| ***default == *name);
    let is_default = settings.login_default.unwrap_or(current.is_some());
    // A choice of an earlier version has an alarm, and must not prevent that users are denied or the secret is changed.
    let is_unchanged = current.is_some_and(|(_, issuer)| issuer.tenancy.as_ref() == tenancy);
    if is_default && tenancy.is_some() && !is_unchanged {
        return Err(invalid(&format!(
            "login_default: the service of a tenant cannot be the default, because it would get the passwords of other users. Set \
             it to false (--login-default false), and let its users log in as `{name}/USER`."
        )));
    }
    // Apply would make the first service of a cluster the default, unless the command says otherwise.
    Ok(settings.login_default.or((!is_default).then_some(false)))
}

/// The advice for a new service that is not the default.
pub(super) fn lacks_default(caller: &Caller, name: &str) -> Option<String> {
    let directory = caller.service.authenticator().rules().directory();
    let remedy = match directory.issuer(name)?.tenancy {
        Some(_) => "",
        None => " To change that, set `login_default` (--login-default).",
    };
    let others = match directory.default_login_service() {
        Some((default, _)) if **default == *name => return None,
        Some((default, _)) => format!("go to the issuer {default}"),
        None => "are refused".to_owned(),
    };
    Some(format!(
        "Its users need the prefix `{name}:` or `{name}/`; names without a prefix {others}.{remedy}"
    ))
}

/// Tries an invented login at the service of the issuer `name`, and returns warnings. The issuer stays if its service is down: users
/// must be denied during an outage too.
pub(super) async fn try_service(caller: &Caller, name: &str) -> Vec<String> {
    let check = CheckLogin {
        user: format!("{name}:banyan-test"),
        password: format!("{:016x}", caller.service.random()),
        client_id: None,
    };
    match explain(caller, check).await {
        CheckedLogin { user: Some(_), .. } => {
            vec![
                "The service has accepted an invented password, so anybody can log in. It must refuse with 401 or 403."
                    .to_owned(),
            ]
        }
        CheckedLogin { refused: true, .. } => Vec::new(),
        CheckedLogin { cause, .. } => {
            Vec::from_iter(cause.map(|cause| format!("A test login was not decided: {cause}.")))
        }
    }
}

/// `POST /v1/security/check-login`
pub(in crate::http) async fn check_login(caller: Caller, body: JsonBody<CheckLogin>) -> Answer {
    Ok(Json(explain(&caller, body.read().await?).await).into_response())
}

async fn explain(caller: &Caller, check: CheckLogin) -> CheckedLogin {
    let login = Login {
        credentials: Credentials {
            user: Some(check.user),
            password: Some(check.password.into()),
        },
        client_id: check.client_id,
        address: caller.access.address().unwrap_or(IpAddr::V4(Ipv4Addr::UNSPECIFIED)),
        certificate: None,
        is_exposed: false,
        page: None,
    };
    caller.service.authenticator().explain_login(&login).await
}
