//! Libraries for `LD_PRELOAD`, which replace functions of the C library in a node.

use std::fs;
use std::process::Command;
use std::time::Duration;

use crate::cluster::Cluster;

/// Compiles `source`, which is C, into the folder of `cluster`. Returns the path of the library.
///
/// # Panics
/// If there is no C compiler, or it fails.
pub fn build(cluster: &Cluster, source: &str) -> String {
    let [file, library] = ["preload.c", "preload.so"].map(|name| cluster.data_dir(0).with_file_name(name));
    fs::write(&file, source).expect("written");
    let built = Command::new("cc")
        .args(["-shared", "-fPIC", "-O2", "-o"])
        .args([&library, &file])
        .arg("-ldl")
        .status();
    assert!(built.expect("a C compiler").success());
    library.display().to_string()
}

/// A library that sets the wall clock back by `shift`.
///
/// # Panics
/// As [`build`].
pub fn earlier_clock(cluster: &Cluster, shift: Duration) -> String {
    const SOURCE: &str = r#"
#define _GNU_SOURCE
#include <dlfcn.h>
#include <time.h>
int clock_gettime(clockid_t clock, struct timespec *time) {
    static int (*next)(clockid_t, struct timespec *);
    if (!next) next = (int (*)(clockid_t, struct timespec *))dlsym(RTLD_NEXT, "clock_gettime");
    int result = next(clock, time);
    if (result == 0 && clock == CLOCK_REALTIME) time->tv_sec -= SHIFT_S;
    return result;
}
"#;
    build(cluster, &SOURCE.replace("SHIFT_S", &shift.as_secs().to_string()))
}
