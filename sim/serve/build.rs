//! Compiles the clock library of `kafkasim test`, which the crate embeds.

use std::path::{Path, PathBuf};
use std::{env, io};

const CLOCK: &str = "src/test/clock.c";

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-changed={CLOCK}");
    if env::var("CARGO_CFG_TARGET_OS").is_ok_and(|system| system == "linux") {
        let directory = PathBuf::from(env::var_os("OUT_DIR").expect("Cargo sets this variable"));
        compile_library(CLOCK, &directory.join("clock.so"))?;
    }
    Ok(())
}

/// Compiles a C23 file to a shared library for the target.
fn compile_library(source: &str, library: &Path) -> io::Result<()> {
    let mut compiler =
        cc::Build::new().std("gnu2x").opt_level(2).debug(false).pic(true).get_compiler().to_command();
    let status = compiler.args(["-shared", "-s", source, "-ldl", "-pthread", "-o"]).arg(library).status()?;
    if status.success() {
        Ok(())
    } else {
        Err(io::Error::other(format!("failed to compile {source}: {status}")))
    }
}
