//! The function process with the node's allocator, whose system calls the confinement must permit.

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    banyan_function::serve(|| mimalloc::collect(true))
}
