//! Lists the files of the console, with the pages of the manual for its Help, so that the program contains each of them.

#[path = "build/manual.rs"]
mod manual;

use std::path::Path;
use std::{env, fs, io};

const FOLDER: &str = "console";
/// Files with other extensions are for the type checker and for readers.
const SERVED: [&str; 4] = ["css", "html", "js", "svg"];

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-changed={FOLDER}");
    let mut names = Vec::new();
    collect("", &mut names)?;
    names.sort();
    let entry =
        |name| format!(r#"("{name}", include_bytes!(concat!(env!("CARGO_MANIFEST_DIR"), "/{FOLDER}/{name}")))"#);
    let pages = (manual::files().into_iter()).map(|(name, json)| format!("({name:?}, {json:?}.as_bytes())"));
    let entries: Vec<_> = names.iter().map(entry).chain(pages).collect();
    let out = env::var_os("OUT_DIR").expect("set by Cargo");
    fs::write(
        Path::new(&out).join("console.rs"),
        format!("const {{ &[{}] }}", entries.join(",\n")),
    )
}

fn collect(prefix: &str, names: &mut Vec<String>) -> io::Result<()> {
    for entry in fs::read_dir(Path::new(FOLDER).join(prefix))? {
        let entry = entry?;
        let name = format!("{prefix}{}", entry.file_name().display());
        let kind = entry.file_type()?;
        if kind.is_dir() {
            collect(&format!("{name}/"), names)?;
        } else if kind.is_file() && name.rsplit_once('.').is_some_and(|(_, end)| SERVED.contains(&end)) {
            names.push(name);
        }
    }
    Ok(())
}
