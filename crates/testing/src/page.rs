//! Pages of the documentation that tests generate.

/// Asserts that `docs/NAME` contains `page`. With `BANYAN_WRITE=1`, writes it first.
#[track_caller]
pub fn assert_current(name: &str, page: &str) {
    let path = format!("{}/../../docs/{name}", env!("CARGO_MANIFEST_DIR"));
    if std::env::var_os("BANYAN_WRITE").is_some() {
        std::fs::write(&path, page).expect("a page");
    }
    let committed = std::fs::read_to_string(&path).unwrap_or_default();
    let is_new = |line: &&str| !committed.lines().any(|committed| committed == *line);
    let new: Vec<_> = page.lines().filter(is_new).collect();
    assert!(
        committed == page,
        "docs/{name} differs, BANYAN_WRITE=1 writes it. New lines:\n{}",
        new.join("\n")
    );
}
