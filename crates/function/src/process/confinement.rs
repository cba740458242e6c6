//! The seccomp filter of a function process: standard input and output, its own memory, and nothing else.

use seccompiler::SeccompCmpOp::{self, Eq, MaskedEq};
use seccompiler::{BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCondition, SeccompFilter, SeccompRule};

use crate::EngineError;

const UNCONDITIONAL: &[libc::c_long] = &[
    // The allocator.
    libc::SYS_brk,
    libc::SYS_madvise,
    libc::SYS_mremap,
    libc::SYS_munmap,
    // The channel between the two threads.
    libc::SYS_futex,
    libc::SYS_sched_yield,
    // The duration of a batch and the hash seeds of QuickJS. JavaScript can read neither.
    libc::SYS_clock_gettime,
    libc::SYS_getrandom,
    // Exiting and aborting.
    libc::SYS_exit,
    libc::SYS_exit_group,
    libc::SYS_getpid,
    libc::SYS_gettid,
    libc::SYS_restart_syscall,
    libc::SYS_rt_sigaction,
    libc::SYS_rt_sigprocmask,
    libc::SYS_rt_sigreturn,
    libc::SYS_sigaltstack,
];

/// Confines all threads of this process, irreversibly.
pub fn enter() -> Result<(), EngineError> {
    filter()
        .and_then(|filter| seccompiler::apply_filter_all_threads(&filter))
        .map_err(|error| {
            EngineError::Unavailable(format!(
                "cannot confine the function process ({error}): permit the seccomp system call, \
             under systemd with SystemCallFilter=seccomp"
            ))
        })
}

fn filter() -> seccompiler::Result<BpfProgram> {
    let argument = |index, comparison: SeccompCmpOp, value| {
        SeccompCondition::new(index, SeccompCmpArgLen::Dword, comparison, value)
    };
    let not_executable = argument(2, MaskedEq(libc::PROT_EXEC as u64), 0)?;
    let anonymous = argument(3, MaskedEq(libc::MAP_ANONYMOUS as u64), libc::MAP_ANONYMOUS as u64)?;
    let conditional = [
        (libc::SYS_read, vec![argument(0, Eq, libc::STDIN_FILENO as u64)?]),
        (libc::SYS_write, vec![argument(0, Eq, libc::STDOUT_FILENO as u64)?]),
        (libc::SYS_mmap, vec![not_executable.clone(), anonymous]),
        (libc::SYS_mprotect, vec![not_executable]),
        (libc::SYS_tgkill, vec![argument(0, Eq, std::process::id().into())?]),
    ];
    let mut rules: std::collections::BTreeMap<_, _> = UNCONDITIONAL.iter().map(|&call| (call, Vec::new())).collect();
    for (call, conditions) in conditional {
        rules.insert(call, vec![SeccompRule::new(conditions)?]);
    }
    // An error rather than a kill: allocators and C libraries probe optional files and cope with a refusal.
    let refusal = SeccompAction::Errno(libc::EPERM as u32);
    Ok(SeccompFilter::new(rules, refusal, SeccompAction::Allow, std::env::consts::ARCH.try_into()?)?.try_into()?)
}

#[cfg(test)]
mod tests {
    use std::fs::File;
    use std::io::{ErrorKind, Read, Write};
    use std::os::unix::net::UnixStream;

    #[test]
    fn confined_thread_cannot_use_files_or_sockets() {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        let confined = || {
            seccompiler::apply_filter(&super::filter().unwrap()).unwrap();
            [
                File::open(file.path()).err(),
                file.read(&mut [0]).err(),
                file.write(b"x").err(),
                UnixStream::pair().err(),
            ]
        };
        let errors = std::thread::scope(|scope| scope.spawn(confined).join().unwrap());
        assert_eq!(
            errors.map(|error| error.map(|error| error.kind())),
            [Some(ErrorKind::PermissionDenied); 4]
        );
    }
}
