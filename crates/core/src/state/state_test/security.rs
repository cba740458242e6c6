//! Users, roles and tokens, and what follows from them in `apply`.

use std::assert_matches;

use super::*;
use crate::command::{ChangeSecurity, Connect, Rehash, SecurityChange};
use crate::feature::FeatureLevel;
use crate::security::{Action, Bounds, Claims, Credential, Issuer, LoginService, Mode, Token, User};
use crate::state::former;

impl Harness {
    fn change_security(&mut self, change: SecurityChange) -> Outcome {
        let condition = Condition::None;
        let operation = Operation::Security(Box::new(ChangeSecurity { condition, change }));
        let before = self.state.revision();
        let outcome = self.batch(&[operation]).0.remove(0);
        let took = matches!(outcome, Outcome::SecurityChanged { .. });
        assert_eq!(self.state.revision(), before + u64::from(took), "{outcome:?}");
        outcome
    }

    /// Changes security, which must succeed. Returns whether it took rights away.
    fn secure(&mut self, change: SecurityChange) -> bool {
        match self.change_security(change) {
            Outcome::SecurityChanged { revokes, .. } => revokes,
            other => panic!("{other:?}"),
        }
    }

    fn login_as(&mut self, user: &str, will: Option<Will>) -> Outcome {
        let credential = self.named(user);
        assert!(credential.is_some(), "{user} exists");
        self.login("x", credential, will)
    }

    fn login(&mut self, client: &str, credential: Option<Credential>, will: Option<Will>) -> Outcome {
        let connect = Connect {
            client_id: Bytes::copy_from_slice(client.as_bytes()),
            clean_start: false,
            expiry_s: 60,
            will,
            credential,
            reads: 0,
        };
        self.batch(&[connect.into()]).0.remove(0)
    }

    fn named(&self, user: &str) -> Option<Credential> {
        self.state.definitions().directory.credential(user, None)
    }

    fn put_authorized_by(&mut self, rules: u64, payload: &str) -> Outcome {
        let command = Command::from(Operation::from(put("a", payload)));
        self.commands_authorized_by(rules, u64::MAX, &[command]).0.remove(0)
    }
}

fn user(name: &str, roles: &[&str], password: Option<&str>) -> SecurityChange {
    let user = User {
        roles: roles.iter().map(|role| (*role).into()).collect(),
        password: password.map(Into::into),
        ..User::default()
    };
    SecurityChange::PutUser {
        name: name.into(),
        user,
        keeps_password: password.is_none(),
    }
}

fn role(name: &str, rules: &[&str]) -> SecurityChange {
    SecurityChange::PutRole {
        limits: None,
        name: name.into(),
        rules: rules.iter().map(|rule| rule.parse().unwrap()).collect(),
    }
}

/// A cluster that enforces rules, with the administrator `root`.
pub(super) fn secured() -> Harness {
    let mut node = Harness::new();
    assert!(node.secure(user("root", &["admin"], Some("hash"))));
    node
}

#[test]
fn an_administrator_always_remains() {
    let last = Outcome::SecurityRefused(SecurityRefusal::LastAdministrator);
    let mut node = Harness::new();
    assert_eq!(node.change_security(SecurityChange::SetMode(Mode::Enforce)), last);
    assert_eq!(
        node.change_security(user("ann", &["admin"], None)),
        Outcome::SecurityRefused(SecurityRefusal::NoAdministrator),
        "ann cannot log in"
    );
    let mut node = secured();
    for change in [
        SecurityChange::DeleteUser("root".into()),
        user("root", &[], None),
        user("root", &["everyone"], Some("hash")),
    ] {
        assert_eq!(node.change_security(change.clone()), last, "{change:?}");
    }
    node.secure(user("ann", &["admin"], Some("hash")));
    node.secure(SecurityChange::DeleteUser("root".into()));
}

#[test]
fn converted_rules_are_stored_and_decide_as_before() {
    let may = |node: &Harness, action, name: &str| {
        let ann = node.named("ann");
        node.state.directory().permits(ann.as_ref(), "", action, &topic(name))
    };
    let decisions = |node: &Harness| {
        let puts = [r"a/\b", "a/b"].map(|name| may(node, Action::Put, name));
        (may(node, Action::Join, "jobs/1"), puts)
    };
    let mut node = Harness::at(FeatureLevel::FLOOR);
    node.secure(role("worker", &["allow read jobs/#", r"allow put a/\b"]));
    node.secure(user("ann", &["worker"], None));
    assert_eq!(decisions(&node), (true, [true, false]));
    node.items(&[Item::RaiseLevel(FeatureLevel::KNOWN)]);
    assert_eq!(decisions(&node), (true, [true, false]));
    node.restore();
    assert_eq!(decisions(&node), (true, [true, false]));
}

#[test]
fn impossible_changes_are_explained() {
    let mut node = secured();
    node.secure(role("plant", &["allow read plant/#"]));
    node.secure(user("ann", &["plant"], None));
    for (change, refusal) in [
        (role("admin", &[]), SecurityRefusal::FixedRole),
        (role("everyone", &["deny put a"]), SecurityRefusal::Everyone),
        (role("everyone", &["allow operate"]), SecurityRefusal::Everyone),
        (user("bob", &["plants"], None), SecurityRefusal::UnknownRole),
        (SecurityChange::DeleteRole("plant".into()), SecurityRefusal::RoleInUse),
        (
            SecurityChange::DeleteRole("everyone".into()),
            SecurityRefusal::FixedRole,
        ),
        (token("t", "bob"), SecurityRefusal::UnknownUser),
        (user(&"u".repeat(2_000), &[], None), SecurityRefusal::TooLong),
    ] {
        let refused = Outcome::SecurityRefused(refusal);
        assert_eq!(node.change_security(change.clone()), refused, "{change:?}");
    }
    assert_eq!(
        node.change_security(SecurityChange::DeleteToken("t".into())),
        Outcome::NotFound
    );
}

fn token(id: &str, user: &str) -> SecurityChange {
    let token = Token {
        hash: [1; 32],
        user: user.into(),
        is_minted: false,
        parent: None,
        rules: vec!["allow admin".parse().unwrap()],
        bounds: Bounds::default(),
        expires_at_us: None,
        idle_us: None,
        last_used_us: None,
        note: String::new(),
        created_at_us: 0,
        revision: 0,
    };
    SecurityChange::AddToken { id: id.into(), token }
}

#[test]
fn what_takes_rights_away_is_known() {
    let mut node = secured();
    assert!(!node.secure(role("plant", &["allow read plant/#"])));
    assert!(!node.secure(role("plant", &["allow read plant/#", "allow put plant/#"])));
    assert!(node.secure(role(
        "plant",
        &["allow read plant/#", "allow put plant/#", "deny put plant/1"]
    )));
    assert!(node.secure(role("plant", &["allow read plant/#"])));
    assert!(!node.secure(user("ann", &["plant"], None)));
    assert!(!node.secure(user("ann", &["plant", "everyone"], None)));
    assert!(node.secure(user("ann", &["plant"], None)));
    node.secure(role("limits", &["deny put plant/1"]));
    assert!(node.secure(user("ann", &["plant", "limits"], None)));
    let rights = node.state.definitions().directory.rights_changes().latest();
    assert!(!node.secure(token("t", "ann")));
    assert!(!node.secure(user("bob", &["plant"], None)));
    assert_eq!(
        node.state.definitions().directory.rights_changes().latest(),
        rights,
        "existing rights are unchanged"
    );
    assert!(node.secure(SecurityChange::DeleteUser("ann".into())));
    assert!(
        node.state.definitions().directory.token("t").is_none(),
        "deleted with its user"
    );
    node.secure(SecurityChange::SetMode(Mode::Observe));
    assert!(
        !node.secure(SecurityChange::DeleteRole("limits".into())),
        "no rights apply"
    );
}

#[test]
fn a_new_password_takes_rights_away_from_its_level_on() {
    use crate::state::former::ENDS_LOGINS;
    let with_salt = |salt: &str| user("root", &["admin"], Some(&format!("$argon2id$v=19$m=1${salt}$hash")));
    for (level, ends) in [(former::level(3), false), (ENDS_LOGINS, true)] {
        let mut node = Harness::at(level);
        node.secure(with_salt("seriesAAAAAA1"));
        node.secure(token("plain", "root"));
        let mut sign_in = token("sign-in", "root");
        if let SecurityChange::AddToken { token, .. } = &mut sign_in {
            (token.is_minted, token.note) = (true, Token::SIGN_IN_NOTE.to_owned());
        }
        node.secure(sign_in);
        assert!(!node.secure(with_salt("seriesAAAAAA2")), "only rotated");
        assert_eq!(node.secure(with_salt("seriesBBBBBB1")), ends);
        let exists = |id| node.state.definitions().directory.token(id).is_some();
        assert_eq!((exists("plain"), exists("sign-in")), (true, !ends));
    }
}

#[test]
fn the_use_of_a_token_is_recorded_without_a_revision() {
    let mut node = secured();
    node.secure(token("t", "root"));
    let directory = Arc::clone(&node.state.definitions().directory);
    assert_eq!(directory.token("t").unwrap().last_used_us, None);
    let condition = Condition::None;
    let change = SecurityChange::UseTokens(vec!["gone".into(), "t".into()]);
    node.batch(&[Operation::Security(Box::new(ChangeSecurity { condition, change }))]);
    let used = node.state.definitions().directory.token("t").unwrap().last_used_us;
    assert_eq!(used, Some(node.state.log_time_us()));
    assert_eq!(node.state.definitions().directory.revision(), directory.revision());
}

#[test]
fn an_issuer_keeps_its_denied_names_unless_they_are_replaced_or_cleared() {
    let mut node = secured();
    let mut denied_after = |names: &[&str], clears_denied| {
        node.secure(SecurityChange::PutIssuer {
            name: "idp".into(),
            issuer: Issuer {
                denied: names.iter().map(|name| (*name).into()).collect(),
                ..Issuer::default()
            },
            clears_denied,
            login_secret: String::new(),
            login_default: None,
        });
        let denied = &node.state.directory().issuer("idp").unwrap().denied;
        denied.iter().map(ToString::to_string).collect::<Vec<_>>()
    };
    assert_eq!(denied_after(&["a"], false), ["a"]);
    assert_eq!(denied_after(&[], false), ["a"]);
    assert_eq!(denied_after(&["b"], false), ["b"]);
    assert!(denied_after(&[], true).is_empty());
}

/// A state from below the floor names no default.
#[test]
fn the_oldest_login_service_stays_the_default_after_the_raise() {
    let add = |node: &mut Harness, name: &str| {
        let login = LoginService {
            url: format!("https://{name}.example"),
            grace_us: 0,
        };
        node.secure(SecurityChange::PutIssuer {
            name: name.into(),
            issuer: Issuer {
                login: Some(login),
                ..Issuer::default()
            },
            clears_denied: false,
            login_secret: "secret".to_owned(),
            login_default: None,
        });
    };
    let default = |node: &Harness| Some(node.state.directory().default_login_service()?.0.to_string());
    let mut node = Harness::at(former::level(6));
    add(&mut node, "z");
    add(&mut node, "a");
    node.items(&[Item::RaiseLevel(FeatureLevel::FLOOR)]);
    assert_eq!(default(&node).as_deref(), Some("z"));
    add(&mut node, "b");
    assert_eq!(default(&node).as_deref(), Some("z"));
    node.secure(SecurityChange::DeleteIssuer("z".into()));
    assert_eq!(default(&node), None, "no service inherits the passwords");
}

#[test]
fn an_issuer_gives_existing_roles() {
    let mut node = secured();
    let put = |role: &str| SecurityChange::PutIssuer {
        name: "idp".into(),
        issuer: Issuer {
            claim_roles: [role.into()].into(),
            ..Issuer::default()
        },
        clears_denied: false,
        login_secret: String::new(),
        login_default: None,
    };
    let refused = |refusal| Outcome::SecurityRefused(refusal);
    assert_eq!(
        node.change_security(put("plant")),
        refused(SecurityRefusal::UnknownRole)
    );
    node.secure(role("plant", &["allow put a"]));
    assert!(!node.secure(put("plant")));
    assert_eq!(
        node.change_security(SecurityChange::DeleteRole("plant".into())),
        refused(SecurityRefusal::RoleInUse)
    );
    let claims = Claims {
        roles: ["plant".into()].into(),
        ..Claims::default()
    };
    let ann = node.state.definitions().directory.vouched("idp", "ann", claims);
    assert_matches!(node.login("x", ann.clone(), None), Outcome::Connected { .. });
    let stored = node.session("x").unwrap().credential.clone().unwrap();
    assert_eq!(Some(&stored.user), ann.as_ref().map(|ann| &ann.user));
    assert!(
        stored.claims.unwrap().roles.is_empty(),
        "there is no will that needs them"
    );
    assert!(node.secure(put("everyone")), "a change can take rights away");
    assert!(node.secure(SecurityChange::DeleteIssuer("idp".into())));
    assert!(!node.state.definitions().directory.knows(&ann.unwrap()));
}

#[test]
fn a_batch_authorized_by_older_rules_goes_back() {
    let mut node = secured();
    let former = node.state.definitions().directory.revoked();
    node.secure(role("plant", &["allow put a"]));
    assert_matches!(node.put_authorized_by(former, "1"), Outcome::Applied { .. });
    node.secure(role("plant", &[]));
    for rules in [former, 0] {
        assert_eq!(node.put_authorized_by(rules, "2"), Outcome::Reauthorize);
    }
    assert_eq!(node.get("a").unwrap().payload(), "1");
    assert_matches!(node.run(put("a", "2")), Outcome::Applied { .. });
}

#[test]
fn a_writer_who_may_not_read_learns_nothing() {
    let mut node = Harness::new();
    node.run(put_at("a", "1", 5));
    let write_only = |operation: Operation| Operation::WriteOnly(Box::new(operation));
    for operation in [
        write_only(put_at("a", "0", 4).into()),
        write_only(put_at("a", "1", 5).into()),
        write_only(delete("b").into()),
        write_only(put("b", "1").into()),
        write_only(delete("b").into()),
    ] {
        let revision = node.state.revision() + 1;
        let outcomes = node.batch(std::slice::from_ref(&operation)).0;
        assert_eq!(outcomes, [Outcome::Published { revision }], "{operation:?}");
        assert_eq!(node.state.revision(), revision);
    }
}

#[test]
fn a_session_belongs_to_its_user() {
    let mut node = secured();
    let connected = |outcome| matches!(outcome, Outcome::Connected { .. });
    assert!(connected(node.login("x", None, None)));
    assert!(connected(node.login_as("root", None)), "it had no owner");
    assert!(connected(node.login_as("root", None)));
    node.secure(user("ann", &[], None));
    assert_eq!(node.login_as("ann", None), Outcome::NotOwner);
    assert_eq!(node.login("x", None, None), Outcome::NotOwner);
    let prescribed = User {
        bounds: Bounds {
            client_ids: Some(vec!["x".to_owned()]),
            networks: None,
        },
        ..User::default()
    };
    node.secure(SecurityChange::PutUser {
        name: "ann".into(),
        user: prescribed,
        keeps_password: true,
    });
    let Outcome::Connected { session_present, .. } = node.login_as("ann", None) else {
        panic!("not connected")
    };
    assert!(!session_present, "the messages of another user");
    assert_eq!(node.session("x").unwrap().credential, node.named("ann"));
}

#[test]
fn a_new_user_does_not_inherit_a_session() {
    let mut node = secured();
    node.secure(user("ann", &[], None));
    let former = node.named("ann");
    node.login_as("ann", None);
    node.secure(SecurityChange::DeleteUser("ann".into()));
    node.secure(user("ann", &[], None));
    assert!(
        node.state
            .definitions()
            .directory
            .rights(former.as_ref(), "x")
            .is_none()
    );
    for user in ["ann", "root"] {
        let Outcome::Connected { session_present, .. } = node.login_as(user, None) else {
            panic!("{user} is kept out by a user who does not exist")
        };
        assert!(!session_present, "{user}");
        node.secure(SecurityChange::DeleteUser("ann".into()));
        node.secure(super::security::user("ann", &[], None));
    }
}

#[test]
fn a_will_is_published_with_the_rights_that_are_left() {
    let will = || Will {
        topic: topic("plant/gone"),
        payload: Bytes::from_static(b"x"),
        metadata: Metadata::empty(),
        qos: 1,
        retain: true,
        delay_s: 0,
        expiry_s: None,
    };
    for keeps_right in [true, false] {
        let mut node = secured();
        node.secure(role("plant", &["allow put plant/#"]));
        node.secure(user("ann", &["plant"], None));
        let Outcome::Connected { fence, .. } = node.login_as("ann", Some(will())) else {
            panic!("not connected")
        };
        if !keeps_right {
            node.secure(role("plant", &[]));
        }
        node.leave(Connection { fence, present: false });
        assert_eq!(node.get("plant/gone").is_some(), keeps_right);
    }
}

#[test]
fn users_and_tokens_are_stored() {
    let mut node = secured();
    node.secure(token("t", "root"));
    node.checkpoint();
    let revision = node.state.definitions().directory.revision();
    let state = State::open(Arc::new(node.store.clone())).unwrap();
    let directory = &state.definitions().directory;
    assert_eq!((directory.mode(), directory.revision()), (Mode::Enforce, revision));
    assert!(directory.token("t").is_some() && directory.administrators().len() == 1);
    node.restore();
    assert_eq!(
        node.state.definitions().directory.mode(),
        Mode::Enforce,
        "a backup contains them"
    );
}

fn put_issuer(name: &str, url: &str) -> SecurityChange {
    let issuer = Issuer {
        keys_url: Some(url.to_owned()),
        ..Issuer::default()
    };
    SecurityChange::PutIssuer {
        name: name.into(),
        issuer,
        clears_denied: false,
        login_secret: String::new(),
        login_default: None,
    }
}

fn put_imported(name: &str) -> SecurityChange {
    let user = User {
        password: Some("$6$salt$hash".into()),
        ..User::default()
    };
    SecurityChange::PutUser {
        name: name.into(),
        user,
        keeps_password: false,
    }
}

#[test]
fn stored_users_cannot_have_the_names_of_an_issuer() {
    let mut node = secured();
    for change in [put_issuer("idp", "a"), put_imported("a4:cf:12"), put_issuer("a", "a")] {
        node.secure(change);
    }
    for change in [put_imported("idp:ann"), put_issuer("a4", "a")] {
        assert_eq!(
            node.change_security(change),
            Outcome::SecurityRefused(SecurityRefusal::NameOfIssuer)
        );
    }
}

#[test]
fn upkeep_never_undoes_a_later_change() {
    let mut node = secured();
    for change in [put_imported("ann"), put_imported("ann"), put_issuer("idp", "new")] {
        node.secure(change);
    }
    let before = Arc::clone(&node.state.definitions().directory);
    let current = before.user("ann").unwrap().revision;
    for (revision, url, expected) in [
        (current - 1, "old", ("$6$salt$hash", "")),
        (current, "new", ("strong", "keys")),
    ] {
        let rehash = SecurityChange::Rehash(vec![Rehash {
            name: "ann".into(),
            revision,
            hash: "strong".into(),
        }]);
        let keys = SecurityChange::SetKeys {
            name: "idp".into(),
            url: url.to_owned(),
            keys: "keys".to_owned(),
        };
        node.batch(&[rehash.into(), keys.into()]);
        let after = &node.state.definitions().directory;
        assert_eq!(
            (
                after.user("ann").unwrap().password.as_deref().unwrap(),
                &*after.issuer("idp").unwrap().keys
            ),
            expected
        );
        assert_eq!(after.rights_changes().latest(), before.rights_changes().latest());
    }
}
