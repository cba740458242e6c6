//! Tables as people save them: each gives the right values, or a message with the cause.

use clap::{Args, Command, FromArgMatches};

use super::{Table, TableOptions};
use crate::commands::import::source::transcript;

fn read(table: impl AsRef<[u8]>, options: &str) -> String {
    let line = format!("import --topic d/{{id}} {options}");
    let matches = TableOptions::augment_args(Command::new("import")).get_matches_from(line.split_whitespace());
    transcript(Table::open(
        table.as_ref(),
        &TableOptions::from_arg_matches(&matches).unwrap(),
    ))
}

#[test]
fn all_forms_of_a_table_give_the_same_values() {
    let expected = r#"d/007 {"name":"Süd, 2","max":1234.5,"on":true}
d/8 {"max":-1.250,"on":false}"#;
    for table in [
        "id,name,max,on\n007,\"Süd, 2\",1234.5,true\n8,,-1.250,false",
        "ID , name , max, on\r007, \"Süd, 2\" , \"1,234.5\", TRUE\r  \r8, , −1.250, False\r",
        "sep=;\r\nid;name;max;on;\r\n007;Süd, 2;1.234,5;TRUE;\r\n;;;;\r\n8;;-1,250;FALSE;\r\n",
        "Devices, by id\nid\t17\n\nid\tname\tmax\ton\n'007\tSüd, 2\t1\u{a0}234,5\ttrue\n8\t\t-1,250\tfalse\n",
    ] {
        assert_eq!(read(table, ""), expected, "{table}");
    }
}

#[test]
fn last_cell_can_make_its_column_text() {
    for last in ["01067", "8949020000123456789", "+4930123"] {
        let values = read(format!("id,n\n{}b,{last}", "a,10115\n".repeat(200)), "");
        assert!(values.starts_with(r#"d/a {"n":"10115"}"#) && values.ends_with(&format!(r#"{{"n":"{last}"}}"#)));
    }
}

#[test]
fn options_and_other_columns_decide() {
    for (table, options, expected) in [
        ("id;n\na;1.234", "--decimal comma", r#"d/a {"n":1234}"#),
        ("id;n;m\na;1.234;0,5", "", r#"d/a {"n":1234,"m":0.5}"#),
        ("id,n\na,1.234", "", r#"d/a {"n":1.234}"#),
        (
            "id,n\na,12345678901234567890",
            "--type n=number",
            r#"d/a {"n":12345678901234567890}"#,
        ),
        (
            "id,n,m\n1,2,3",
            "--type id=number --type *=text --type m=skip",
            r#"d/1 {"id":1,"n":"2"}"#,
        ),
        (
            "id;n;m\na;1,5;x\nb;n/a;y",
            "--value n --type n=mixed",
            "d/a 1.5\nd/b n/a",
        ),
        (",id,n:boolean\n0,a,1", "--type =skip", r#"d/a {"n":true}"#),
        ("id,n\na,1\n\u{feff}\"id\",n\nb,2", "--value n", "d/a 1\nomitted\nd/b 2"),
    ] {
        assert_eq!(read(table, options), expected);
    }
    assert_eq!(read(b"id\nS\xfcd\x80", "--encoding windows-1252"), "d/Süd€ {}");
    assert!(read(b"id\nS\xfcd", "").starts_with("stopped: row 2 has another encoding"));
}

#[test]
fn doubtful_cells_are_reported_with_their_place() {
    for (table, message) in [
        (
            "id;t;n\r\n\r\na;\"x\ny\";1\r\nb;z;1.234",
            "row 4: column C (n): `1.234` is ambiguous",
        ),
        ("id,n\na,\"1,234\"", "`1,234` is ambiguous"),
        ("id;version;n\na;1.2;1.200", "`1.200` is ambiguous"),
        (
            "id;n\na;1,5\nb;1.5",
            "row 3: column B (n): `1.5` has another decimal separator",
        ),
        (
            "id,n\na,1\nb,#DIV/0!",
            "row 3: column B (n): `#DIV/0!` is in a column of the type number",
        ),
        ("id,n\na,\"x\nb,y", "stopped: row 2: a cell begins with a quote"),
        ("id,n\na,\"x\nb,\"y\"", "stopped: row 2: a cell begins with a quote"),
        ("id,n,n\na,1,2", "two columns are named `n`"),
        ("id,n,\na,1,5", "row 2: column C: `5` has no name"),
        ("serial;n\na;1", "Row 1 contains: serial, n"),
        ("id,n\na,1,5", "rejected: the header has 2 cells, and this row 3"),
        ("id,n,m\na,1", "rejected: the header has 3 cells, and this row 2"),
        ("id,n\n,kg\na,1", "rejected: column A (id): the cell is empty"),
        ("id\na/b", "would add a level"),
        ("id\n8.94902E+18", "rounded by a spreadsheet"),
        ("id,n\na,1\nTotal,1\n,\n", "rejected: the last row"),
    ] {
        assert!(read(table, "").contains(message), "{}", read(table, ""));
    }
}
