//! `POST /v1/security/check`: which rule decides about an action.

use axum::Json;
use axum::response::IntoResponse;
use banyan_api::security::{Check, Checked};
use banyan_core::authorize::Permit;
use banyan_core::keep::KeepRules;
use banyan_core::security::{
    Action, COMMON_NAME, Claims, ClusterRight, Credential, Directory, Rights, Rule, Subject, deciding_rule,
};
use banyan_core::topic::{TopicName, is_reply};
use banyan_mqtt::connection::is_request;

use super::me::rules_by_role;
use super::{invalid, not_found};
use crate::http::access::Caller;
use crate::http::extract::json::JsonBody;
use crate::http::respond::problem::{Answer, Failure};

pub(in crate::http) async fn post(caller: Caller, body: JsonBody<Check>) -> Answer {
    let check = body.read().await?;
    let directory = caller.service.authenticator().rules().directory();
    let token = match &check.token {
        Some(id) => Some((id, directory.token(id).ok_or_else(not_found)?)),
        None => None,
    };
    let user = match (&check.user, token) {
        (Some(user), Some((id, token))) if *token.user != **user => {
            return Err(invalid(&format!("Token {id} belongs to {}.", token.user)));
        }
        (user, token) => user.as_deref().or(token.map(|(_, token)| &*token.user)),
    };
    let own = caller.access.credential();
    let is_own = user == own.as_ref().map(|credential| &*credential.user);
    if !is_own {
        let required = caller.access.require(ClusterRight::Admin);
        required.map_err(|refused| Failure::refused(&caller.access, &refused))?;
    }
    let action = Action::named(&check.action);
    let action = action.ok_or_else(|| invalid("action: write read, put, delete, event or join."))?;
    let topic = TopicName::parse(&check.topic)?;
    let client_id = check.client_id.clone().unwrap_or_default();
    let mut note = None;
    let credential = match user {
        None => None,
        Some(user) => {
            let stored = directory.credential(user, token.map(|(id, _)| id.as_str()));
            // The caller's own JSON Web Token has its claims.
            let known = stored.or(own.filter(|_| is_own));
            let vouched = || vouched(&directory, user, &check, &mut note);
            Some(known.or_else(vouched).ok_or_else(not_found)?)
        }
    };
    if credential
        .as_ref()
        .is_some_and(|credential| directory.roles_of(credential).is_none())
    {
        note = Some("the user is disabled, or its issuer denies it");
    }
    let suspended = credential
        .as_ref()
        .filter(|credential| directory.tenant_of(credential).is_suspended);
    let suspension = suspended.and_then(|credential| {
        Some(format!(
            "the tenant {} is suspended",
            directory.tenant_name_of(credential)?
        ))
    });
    let note = suspension.as_deref().or(note);
    let is_named = credential
        .as_ref()
        .is_some_and(|credential| directory.names_client(credential, &client_id));
    let subject = Subject {
        user: user.map(str::to_owned),
        client_id: is_named.then(|| client_id.clone()),
        attributes: credential
            .as_ref()
            .and_then(|credential| directory.attributes_of(credential))
            .unwrap_or_default(),
    };
    let by_role = rules_by_role(&directory, credential.as_ref());
    let rules: Vec<Rule> = by_role.iter().flat_map(|(_, rules)| rules.iter().cloned()).collect();
    let rule = deciding_rule(&rules, &subject, action, &topic);
    // Of several tokens, the one that refuses decides.
    let token_rules = directory.with_parent(token.map(|(_, token)| token));
    let token_rules = token_rules.map(|token| deciding_rule(&token.rules, &subject, action, &topic));
    let token_rules: Vec<_> = token_rules.collect();
    let refuses = |rule: &&Option<&Rule>| rule.is_none_or(Rule::is_denial);
    let token_rule = token_rules
        .iter()
        .find(refuses)
        .or(token_rules.first())
        .copied()
        .flatten();
    let rights = directory.rights(credential.as_ref(), &client_id);
    let role = rule.and_then(|rule| by_role.iter().find(|(_, rules)| rules.contains(rule)));
    let keeping = rights
        .as_ref()
        .zip(caller.service.keeps().rules())
        .and_then(|(rights, keeps)| keeping(rights, &keeps, &subject, action, &topic));
    let needs_no_rule = action == Action::Event && (is_request(&topic) || is_reply(topic.as_str()) && user.is_some());
    let note = note.or(needs_no_rule.then_some("requests to the node and replies need no rule of their own"));
    let notes = Vec::from_iter(note.map(str::to_owned).into_iter().chain(keeping));
    let checked = Checked {
        allowed: rights.is_some_and(|rights| needs_no_rule || rights.permit(action, &topic)),
        role: role.map(|(name, _)| name.to_string()),
        rule: rule.map(ToString::to_string),
        token_rule: token_rule.map(ToString::to_string),
        note: (!notes.is_empty()).then(|| notes.join("; ")),
    };
    Ok(Json(checked).into_response())
}

/// What a keep rule does with the client's events of `topic`, if the answer about `action` depends on that.
fn keeping(rights: &Rights, keeps: &KeepRules, subject: &Subject, action: Action, topic: &TopicName) -> Option<String> {
    let (name, _) = keeps
        .matching(topic)
        .find(|(_, rule)| rule.stores_under(topic, subject))?;
    let permit = rights.authorize_event(topic).ok()?;
    Some(match (action, permit) {
        (Action::Event, Permit::EventOnly) => {
            format!("the keep rule {name} does not store it, because a rule denies put")
        }
        (Action::Event, _) => format!("the keep rule {name} stores it as the value"),
        (Action::Put, Permit::Full) if !rights.permit(action, topic) => {
            format!("but the keep rule {name} stores the user's events as the value, unless a rule denies put")
        }
        _ => return None,
    })
}

/// The credential that `user` would get from its issuer now. Sets `note` if it may lack claims.
fn vouched(directory: &Directory, user: &str, check: &Check, note: &mut Option<&str>) -> Option<Credential> {
    let (name, subject) = user.split_once(':')?;
    let mut claims = Claims {
        issued_at_us: u64::MAX,
        expires_at_us: u64::MAX,
        ..Claims::default()
    };
    if directory.issuer(name)?.ca.is_some() {
        claims.attributes.insert(COMMON_NAME.to_owned(), subject.to_owned());
    } else if check.roles.is_empty() && check.attributes.is_empty() {
        *note = Some("its token may claim further roles and attributes; `banyanctl issuer check TOKEN` shows them");
    } else {
        claims.roles = check.roles.iter().map(|role| role.as_str().into()).collect();
        claims.attributes = check.attributes.clone();
    }
    let issuer = directory.issuer(name)?;
    let tenant = check.attributes.get("tenant").map(String::as_str);
    // No rule matches an empty name.
    let tenant = tenant
        .filter(|_| issuer.login.is_some())
        .or(issuer.tenant_claim().map(|_| tenant.unwrap_or_default()));
    Some(directory.vouched(name, subject, claims)?.claiming(tenant))
}
