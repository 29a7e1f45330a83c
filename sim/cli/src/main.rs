//! The `kafkasim` binary. All logic is in the library.

/// The global allocator. With libc's, allocation took half of the CPU time of a large cluster; mimalloc needs
/// a quarter of that.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    kafkasim::commands::main()
}
