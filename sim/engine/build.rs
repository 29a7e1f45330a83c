//! Stops a build that lacks `--cfg madsim`, without which madsim is not deterministic, and says how to set it.

/// What to do for each way of building. Cargo hides `RUSTFLAGS` from a build script, so it cannot select one.
const MESSAGE: &str = r#"kafkasim must be compiled with `--cfg madsim`, which makes its scheduler deterministic.

If RUSTFLAGS is set, it replaces all other flags. Add ours, and repeat your cargo or pip command:

    export RUSTFLAGS="$RUSTFLAGS --cfg madsim"

If your Cargo configuration has `rustflags` in a [target] table, add "--cfg", "madsim" to that list,
or pass the flag to cargo like this:

    --config 'target."cfg(all())".rustflags=["--cfg","madsim"]'

Otherwise, to install from a git URL, pass the flag on the command line:

    cargo install --locked --git URL kafkasim --config 'build.rustflags=["--cfg","madsim"]'

To build from a checkout, run cargo inside it, where .cargo/config.toml sets the flag:

    cargo install --locked --path sim/cli

To test a Rust application of your own, run `cargo sim`: see docs/guides/rust-applications.md."#;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    if std::env::var_os("CARGO_CFG_MADSIM").is_none() {
        eprintln!("{MESSAGE}");
        std::process::exit(1);
    }
}
