//! `banyanctl user import`.

use std::os::unix::fs::PermissionsExt;

use serde_json::json;

use super::{AS_ROOT, Site, assert_contains};

fn site_with(table: &str) -> Site {
    let site = Site::secured();
    site.run("role set device", 0);
    site.write("t.csv", table);
    site
}

#[test]
fn every_form_of_a_table_gives_the_same_users() {
    let site = site_with("name,roles,city,client_id\n007,device everyone,Köln,v*\n");
    site.run("user import t.csv", 0);
    let user = site.json("/v1/security/users/007");
    assert_eq!(
        json!([user["roles"], user["attributes"], user["client_ids"]]),
        json!([["device", "everyone"], { "city": "Köln" }, ["v*"]])
    );
    for table in [
        "\u{feff}Devices of 2026\r\n\r\nUser Name;Role;city\r\n'007 ;\"everyone, device\";Köln\r\n",
        "NAME,CITY\n007,Köln",
        " name | city\n------+------\n 007  | Köln\n(1 row)\n",
        "| name | city |\n|:-----|------|\n| 007 | Köln |\n",
        r#"[{"name":"007","roles":["everyone","device"],"disabled":false,"tenant":null}]"#,
        r#"{"total":1,"data":[{"login":"007","city":"Köln"}]}"#,
    ] {
        site.write("t", table);
        let options = if table.contains("User Name") {
            "--name-column user_name"
        } else {
            ""
        };
        assert_eq!(
            site.run(&format!("user import t {options}"), 0).stdout,
            "no changes\n",
            "{table}"
        );
    }
}

#[test]
fn generated_passwords_are_private_and_stay() {
    let site = site_with("name,password\n=v1,\nv2,given\n");
    let import = "user import t.csv --role device --generate-passwords out/p.csv";
    site.run(&format!("{import} --dry-run"), 1);
    assert!(!site.folder.path().join("out").exists());
    site.run(import, 0);
    let first = site.read("out/p.csv");
    let password = first.strip_prefix("name,password\n'=v1,").unwrap().trim();
    assert!(site.admits("=v1", password) && site.admits("v2", "given"));
    assert_eq!(
        site.folder
            .path()
            .join("out/p.csv")
            .metadata()
            .unwrap()
            .permissions()
            .mode()
            & 0o77,
        0
    );
    // As if the import had been killed before this user.
    site.run("user delete =v1", 0);
    site.write("t.csv", "name\n=v1\nv2\nv3\n");
    assert_contains(&site.run(import, 0).stdout, "2 changes");
    assert!(site.read("out/p.csv").starts_with(&first));
    assert!(site.admits("=v1", password) && site.admits("v2", "given"));
    assert_contains(
        &site.run("user import t.csv --generate-passwords t.csv", 2).stderr,
        "other columns",
    );
}

#[test]
fn a_wrong_row_stops_the_import_before_its_first_user() {
    let site = site_with("");
    for (table, expected) in [
        (
            "name,roles\na,device\nb,divice",
            "row 3: users.b.roles: unknown role `divice`; did you mean `device`?",
        ),
        ("name,city\na,x\na,y", "row 3: users.a is in row 2 too"),
        ("name,city\na,x\n,y", "row 3: users.\"\": the name is not valid"),
        ("name,city\na,x\nb,y,z", "row 3: the header has 2 cells"),
        ("name,disabled\na,maybe", "row 2: disabled: write true or false"),
        ("name,Passwort\na,hunter2", "`Passwort` seems to be secret"),
        (
            r#"[{"name":"a","auth":{"password":"hunter2"}}]"#,
            "the column `auth` has objects",
        ),
        ("serial,city\na,x", "--name-column"),
        ("[{\"name\":\"a\"},\n", "the array has no end"),
    ] {
        site.write("t.csv", table);
        assert_contains(&site.run("user import t.csv", 2).stderr, expected);
    }
    assert_eq!(site.json("/v1/security")["users"], 1);
}

#[test]
fn totals_and_near_misses_of_columns_are_refused_with_a_remedy() {
    let site = Site::new();
    site.apply("[security]\nmode = 'enforce'\n[users.root]\nroles = ['admin']\npassword = { file = 'secrets/root', generate = true }", "--yes", 0);
    let import = |table: &str, options: &str, code| {
        site.write("t.csv", table);
        site.run(&format!("user import t.csv {options} {AS_ROOT}"), code).stderr
    };
    for (table, expected) in [
        ("name,city\na,x\nTotal,1", "row 3: the row is labelled as a total"),
        ("name\na\nGrand Total:\n\n", "row 3: the row is labelled"),
        ("city,name\nx,a\nSumme,1", "row 3: the row is labelled"),
        ("name,seats\na,1\nAcme Total,1\nb,2", "row 3: the row is labelled"),
        (" name \n------\n a\n b\n(2 rows)", "row 2: `------` is no name"),
        ("name\na\nb\n(2 rows)", "row 4: `(2 rows)` is no name"),
        ("name,city\na,x\nName,City\nb,y", "row 3: the row repeats the header"),
        ("name,city\n#N/A,x", "row 2: `#N/A` is no name"),
        ("name,city\nNULL,x", "row 2: `NULL` is no name"),
        ("name,can_login\na,false", "name it `disabled`"),
        ("name,expired\na,true", "name it `disabled`"),
        ("name,status\na,0\nb,1", "name it `disabled`"),
        ("name,enabled\na,false", "name it `disabled`, with true for each user"),
        ("name,active\na,0", "name it `attributes.active`"),
        ("name,Status\na,blocked", "name it `disabled`"),
        ("name,tennant\na,acme", "did you mean `tenant`?"),
        (
            r#"[{"name":"a"},{"name":"b","isActive":false}]"#,
            "the column `isActive`",
        ),
        ("# exported today\n{\"name\":\"a\"}\n", "JSON begins in line 2"),
        ("// id, name\n\n[\n  {\"name\": \"a\"}\n]\n", "JSON begins in line 3"),
    ] {
        assert_contains(&import(table, "", 2), expected);
    }
    assert_contains(
        &site
            .run(&format!("import t.csv --topic d/{{name}} {AS_ROOT}"), 2)
            .stderr,
        "JSON begins in line 3",
    );
    assert!(!site.run(&format!("dump {AS_ROOT}"), 0).stdout.contains("[users.a]"));

    import(
        "name,attributes.active,enabled,state\ntotal-1,yes,no,Texas",
        "--skip enabled",
        0,
    );
    let dump = site.run(&format!("dump {AS_ROOT}"), 0).stdout;
    assert_contains(&dump, r#"attributes = { active = "yes", state = "Texas" }"#);
}

#[test]
fn more_users_than_a_page_are_imported_and_dumped() {
    let rows = String::from_iter((0..1_100).map(|number| format!("v{number},c{}\n", number % 7)));
    let site = site_with(&format!("name,city\n{rows}"));
    assert!(
        site.run("user import t.csv --role device", 0)
            .stdout
            .ends_with("…\n1,100 changes\n")
    );
    assert_eq!(site.run("user import t.csv", 0).stdout, "no changes\n");
    site.write("t.csv", "name\nv1");
    site.run("user import t.csv --role everyone", 0);
    assert_eq!(
        site.json("/v1/security/users/v1")["roles"],
        json!(["device", "everyone"])
    );
    assert_eq!(site.run("dump", 0).stdout.matches("[users.v").count(), 1_100);
}
