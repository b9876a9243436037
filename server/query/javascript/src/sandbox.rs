//! Confines a worker process, assuming that a script may gain native code execution in it.
//!
//! Resource limits bound memory and forbid new descriptors, processes and core dumps. A seccomp allow-list then leaves
//! only the server's socket, anonymous memory, clocks and random numbers. Where seccomp is unavailable (user-mode
//! emulators, kernels built without it) the resource limits still apply and the server logs a warning.

use rustix::process::{
    DumpableBehavior, Resource, Rlimit, Signal, getrlimit, set_dumpable_behavior,
    set_parent_process_death_signal, setrlimit,
};
use seccompiler::{
    BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCmpOp, SeccompCondition, SeccompFilter,
    SeccompRule,
};
use std::collections::BTreeMap;
use std::os::fd::AsRawFd;
use std::os::unix::net::UnixStream;
use std::{fs, io};

/// Writable memory that a worker needs regardless of its heap: static data and allocator metadata.
const BASE_BYTES: usize = 24 << 20;

/// Address space beyond the writable memory, mostly for the executable.
const READ_ONLY_BYTES: usize = 1 << 30;

const STACK_BYTES: usize = 8 << 20;

/// Workers run at a lower priority, so that a busy script cannot starve the server of CPU.
const NICENESS: i32 = 10;

/// Performs the setup that must precede the sandbox, while the worker can still open files.
pub(crate) fn prepare() -> io::Result<()> {
    // Kill this worker when the server dies. If the server is already dead, the first read finds
    // the socket closed.
    set_parent_process_death_signal(Some(Signal::KILL))?;
    // Seed the ObjectId generator before sandboxing, because a static executable reads /dev/urandom
    // to do so.
    quire_bson::ObjectId::new();
    // Best effort, since /proc may be missing: set the name for `ps`, and make the OOM killer
    // prefer this process.
    let _ = fs::write("/proc/self/comm", "quired-script");
    let _ = fs::write("/proc/self/oom_score_adj", "1000");
    Ok(())
}

/// Sandboxes this process irreversibly. Returns `Some(reason)` if system call filtering is
/// unavailable.
pub(crate) fn enter(socket: &UnixStream, heap_bytes: usize) -> io::Result<Option<String>> {
    // Some service managers forbid `nice`; the worker then keeps the server's priority.
    let _ = rustix::process::nice(NICENESS);
    set_dumpable_behavior(DumpableBehavior::NotDumpable)?;
    // Arguments and results are converted outside the script's heap, which can double the memory
    // use.
    let data_bytes = heap_bytes.saturating_mul(2).saturating_add(BASE_BYTES);
    for (resource, limit) in [
        (Resource::Data, data_bytes),
        (Resource::As, data_bytes.saturating_add(READ_ONLY_BYTES)),
        (Resource::Stack, STACK_BYTES),
        (Resource::Core, 0),
        (Resource::Fsize, 0),
        (Resource::Nofile, 0),
        (Resource::Nproc, 0),
    ] {
        let inherited = getrlimit(resource).maximum.unwrap_or(u64::MAX);
        let limit = Some(inherited.min(limit as u64));
        setrlimit(resource, Rlimit { current: limit, maximum: limit })?;
    }
    let installed =
        allow_list(socket).and_then(|list| seccompiler::apply_filter_all_threads(&list));
    Ok(installed.err().map(|error| error.to_string()))
}

/// Builds the seccomp allow-list. Other system calls fail with `EPERM`: killing the worker would
/// turn a harmless probe by another C library version into a failed query.
fn allow_list(socket: &UnixStream) -> seccompiler::Result<BpfProgram> {
    let argument = |index, comparison, value: i32| {
        let value = value.cast_unsigned().into();
        SeccompCondition::new(index, SeccompCmpArgLen::Dword, comparison, value)
    };
    let masked = |mask: i32| SeccompCmpOp::MaskedEq(mask.cast_unsigned().into());
    let on_socket = SeccompRule::new(vec![argument(0, SeccompCmpOp::Eq, socket.as_raw_fd())?])?;
    // Allow only private anonymous mappings, because shared mappings and stacks would escape
    // `RLIMIT_DATA`.
    let private = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS;
    let private_memory = SeccompRule::new(vec![
        argument(2, masked(libc::PROT_EXEC), 0)?,
        argument(3, masked(private | libc::MAP_SHARED | libc::MAP_GROWSDOWN), private)?,
    ])?;

    let mut rules = BTreeMap::from([(libc::SYS_mmap, vec![private_memory])]);
    for call in [libc::SYS_read, libc::SYS_write, libc::SYS_recvfrom, libc::SYS_sendto] {
        rules.insert(call, vec![on_socket.clone()]);
    }
    for call in [
        libc::SYS_brk,
        libc::SYS_madvise,
        libc::SYS_munmap,
        libc::SYS_futex,
        libc::SYS_getrandom,
        libc::SYS_clock_gettime,
        libc::SYS_gettimeofday,
        libc::SYS_clock_nanosleep,
        libc::SYS_nanosleep,
        libc::SYS_restart_syscall,
        // Allow the signal system calls: Rust's SIGSEGV handler needs them to restore the default
        // action, or a crash would loop forever.
        libc::SYS_rt_sigaction,
        libc::SYS_rt_sigprocmask,
        libc::SYS_rt_sigreturn,
        libc::SYS_exit,
        libc::SYS_exit_group,
    ] {
        rules.insert(call, Vec::new());
    }
    let denied = SeccompAction::Errno(libc::EPERM.cast_unsigned());
    let architecture = std::env::consts::ARCH.try_into()?;
    let filter = SeccompFilter::new(rules, denied, SeccompAction::Allow, architecture)?;
    Ok(filter.try_into()?)
}

#[cfg(test)]
mod tests {
    use super::allow_list;
    use rustix::process::{getpid, test_kill_process};
    use std::fs;
    use std::io::{ErrorKind, Write};
    use std::net::TcpListener;
    use std::os::unix::net::UnixStream;
    use std::process::Command;

    #[test]
    fn filter_allows_only_server_socket() {
        let (mut socket, mut other) = UnixStream::pair().unwrap();
        let (filter, process) = (allow_list(&socket).unwrap(), getpid());
        // The seccomp filter applies only to the thread that installs it.
        let confined = || {
            let mut errors = Vec::with_capacity(7);
            seccompiler::apply_filter(&filter).unwrap();
            errors.extend([
                socket.write_all(b"x").err(),
                other.write_all(b"x").err(),
                fs::File::open("Cargo.toml").err(),
                fs::remove_file("no such file").err(),
                TcpListener::bind("127.0.0.1:0").err(),
                test_kill_process(process).err().map(Into::into),
                Command::new("/bin/true").status().err(),
            ]);
            errors
        };
        let errors = std::thread::scope(|scope| scope.spawn(confined).join().unwrap());
        let kinds: Vec<_> = errors.iter().map(|error| error.as_ref().map(|e| e.kind())).collect();
        assert_eq!(kinds[0], None);
        assert_eq!(kinds[1..], [Some(ErrorKind::PermissionDenied); 6]);
    }
}
