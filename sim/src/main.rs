//! The `kafkasim` binary. All logic is in the library.

// This package is declared only for its features: see `Cargo.toml`.
use regex_syntax as _;

/// The global allocator. With libc's, allocation took half of the CPU time of a large cluster; mimalloc needs
/// a quarter of that.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    kafkasim::cli::main()
}
