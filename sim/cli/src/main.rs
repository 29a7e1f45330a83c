//! The `kafkasim` binary. All logic is in the library.

use allocator as _;

fn main() -> std::process::ExitCode {
    kafkasim::commands::main()
}
