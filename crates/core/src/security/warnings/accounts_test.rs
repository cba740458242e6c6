use std::sync::Arc;

use super::Accounts;
use crate::security::{Directory, Issuer, Role, Tenancy, User};

const VEHICLE: &str = "allow put fleet/%{customer}/%u/state";

fn with_role(rules: &[&str]) -> Directory {
    let role = Role {
        rules: rules.iter().map(|text| text.parse().unwrap()).collect(),
        ..Role::default()
    };
    let mut directory = Directory::default();
    directory.set_role(&"r".into(), Some(Arc::new(role)));
    directory
}

fn user(attributes: &[(&str, &str)]) -> User {
    User {
        roles: ["r".into()].into(),
        attributes: attributes
            .iter()
            .map(|&(name, value)| (name.into(), value.into()))
            .collect(),
        password: Some("hash".into()),
        ..User::default()
    }
}

fn add(directory: &mut Directory, name: &str, user: User) {
    directory.set_user(&name.into(), Some(Arc::new(user)));
}

fn issuer() -> Issuer {
    Issuer {
        roles: ["r".into()].into(),
        ..Issuer::default()
    }
}

fn of_role(directory: &Directory) -> String {
    let role = directory.role("r").unwrap();
    Accounts::new(directory).of_role("r", role).join("\n")
}

fn of_user(directory: &Directory, name: &str, user: &User) -> String {
    Accounts::new(directory).of_user(name, user).join("\n")
}

fn of_issuer(directory: &Directory, issuer: &Issuer) -> String {
    Accounts::new(directory).of_issuer(issuer).join("\n")
}

#[track_caller]
fn assert_ends(text: &str, end: &str) {
    assert!(text.ends_with(end), "{text}");
}

#[test]
fn a_role_before_its_users_gets_a_warning_only_for_a_near_name() {
    for rules in [&[VEHICLE][..], &["allow read %{tenant}/%{cn}/%c/%{line1}/%{line2}"]] {
        assert_eq!(of_role(&with_role(rules)), "");
    }
    assert_ends(&of_role(&with_role(&["allow read %{tennant}"])), "`%{tenant}`?");
    assert_ends(&of_role(&with_role(&["allow read %{username}"])), "`%u`?");
    let found = of_role(&with_role(&[VEHICLE, VEHICLE, "allow read %{custmer}"]));
    assert!(found.starts_with("Rule 3 ") && found.lines().count() == 1, "{found}");
    assert_ends(&found, "Did you mean `%{customer}`?");
}

#[test]
fn a_role_sums_up_its_users_without_a_value() {
    let mut directory = with_role(&[VEHICLE]);
    add(&mut directory, "a", user(&[]));
    assert_ends(
        &of_role(&directory),
        "no user with this role has a value for `%{customer}`.",
    );
    add(&mut directory, "b", user(&[("Customer", "acme")]));
    assert_ends(&of_role(&directory), "Did you mean `%{Customer}`?");
    add(&mut directory, "c", user(&[("customer", "acme")]));
    assert_ends(
        &of_role(&directory),
        "2 users with this role, such as `a`, have no value for `%{customer}`.",
    );
    let (disabled, roles) = (true, ["r".into(), "admin".into()].into());
    add(&mut directory, "a", User { disabled, ..user(&[]) });
    add(&mut directory, "b", User { roles, ..user(&[]) });
    assert_eq!(of_role(&directory), "");
}

#[test]
fn a_user_is_judged_by_its_roles() {
    let directory = with_role(&[VEHICLE]);
    assert_eq!(of_user(&directory, "a", &user(&[("customer", "acme")])), "");
    for (name, attributes, part) in [
        (
            "a",
            ("city", "x"),
            "allows nothing: the user has no attribute `customer`.",
        ),
        ("a", ("custmer", "x"), "only `custmer`."),
        ("a", ("customer", "x/y"), "`x/y` cannot fill `%{customer}`"),
        ("a", ("customer", ""), "is empty"),
        ("a+b", ("customer", "x"), "`a+b` cannot fill `%u`"),
    ] {
        let found = of_user(&directory, name, &user(&[attributes]));
        assert!(found.contains(part), "{found}");
    }
    assert!(of_user(&with_role(&["deny put a/%c"]), "a", &user(&[])).contains("denies every value"));
}

#[test]
fn the_check_of_a_user_makes_no_pass_over_the_others() {
    let directory = with_role(&[VEHICLE, "allow operate"]);
    let (accounts, tenant) = (Accounts::new(&directory), Some("acme".into()));
    assert_eq!(accounts.of_user("a", &User { tenant, ..user(&[]) }).len(), 2);
    assert!(!accounts.has_counted());
}

#[test]
fn an_issuer_may_supply_what_its_kind_can() {
    let directory = with_role(&[VEHICLE]);
    let (mut of_tokens, ca) = (issuer(), Some(String::new()));
    assert_eq!(of_issuer(&directory, &of_tokens), "");
    assert_eq!(of_role(&directory.clone().with_issuer("i", of_tokens.clone())), "");
    of_tokens.claims.attributes.insert("custmer".into(), "org".into());
    assert_ends(&of_issuer(&directory, &of_tokens), "`%{custmer}`?");
    assert_ends(
        &of_role(&directory.clone().with_issuer("i", of_tokens)),
        "`%{custmer}`?",
    );
    let of_certificates = Issuer { ca, ..issuer() };
    assert_ends(&of_issuer(&directory, &of_certificates), "not `%{customer}`.");
    assert_eq!(of_issuer(&with_role(&["allow read %{cn}/%c"]), &of_certificates), "");
    assert_ends(&of_issuer(&with_role(&["allow read %c"]), &issuer()), "no `%c`.");
}

#[test]
fn rights_over_the_cluster_reach_all_tenants() {
    let (tenant, tenancy) = (Some("acme".into()), Some(Tenancy::Claimed("org".into())));
    let (user, issuer) = (User { tenant, ..user(&[]) }, Issuer { tenancy, ..issuer() });
    for (rule, count) in [("allow admin", 4), ("allow operate", 4), ("allow monitor,mint", 0)] {
        let mut directory = with_role(&[rule]).with_issuer("i", issuer.clone());
        add(&mut directory, "a", user.clone());
        let all = of_role(&directory) + &of_user(&directory, "a", &user) + &of_issuer(&directory, &issuer);
        assert_eq!(all.matches("reaches all tenants").count(), count, "{all}");
    }
}

#[test]
fn the_name_of_a_tenant_can_reach_the_dead_letters_of_all() {
    for (rule, name, count) in [
        ("allow read %{tenant}/#", "dead-letters", 2),
        ("allow read dead-letters/%{tenant}/#", "tenants", 2),
        ("allow read %{tenant}/#", "tenants", 0),
        ("allow read fleet/%{tenant}/#", "dead-letters", 0),
        ("allow read dead-letters/tenants/%{tenant}/#", "dead-letters", 0),
    ] {
        let (tenant, tenancy) = (Some(name.into()), Some(Tenancy::Fixed(name.into())));
        let (user, issuer) = (User { tenant, ..user(&[]) }, Issuer { tenancy, ..issuer() });
        let directory = with_role(&[rule]);
        let all = of_user(&directory, "a", &user) + &of_issuer(&directory, &issuer);
        assert_eq!(
            all.matches("dead letters of all tenants").count(),
            count,
            "{rule}: {all}"
        );
    }
}

#[test]
fn a_template_needs_an_attribute_that_somebody_has_or_is_expected_to_have() {
    let found = |directory: &Directory, template| Accounts::new(directory).of_template(template).concat();
    let mut directory = with_role(&[VEHICLE]);
    assert_eq!(found(&directory, "p/%{customer}/%{city}"), "");
    assert_ends(&found(&directory, "p/%{custmer}"), "`%{customer}`?");
    add(&mut directory, "a", user(&[]));
    assert_eq!(found(&directory, "p/%{customer}"), "");
    assert_ends(&found(&directory, "p/%{city}"), "no user has a value for `%{city}`.");
    assert_eq!(found(&directory.with_issuer("i", issuer()), "p/%{city}"), "");
}
