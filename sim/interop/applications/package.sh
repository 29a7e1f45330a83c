# Sets `package` to a copy of sim/application/example outside of the repository, so that none of the workspace's
# settings apply. Its manifest and its Cargo config are the first two TOML blocks of the guide.
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
package=$scratch/shop
mkdir -p "$package/.cargo"
ln -s "$PWD" "$scratch/kafkasim"
cp -r sim/application/example/{src,scenarios,tests} rust-toolchain.toml "$package"

guide_block() { # NUMBER
  awk -v wanted="$1" '/^```/ { is_inside = /^```toml/ && ++count == wanted; next } is_inside' \
    docs/guides/rust-applications.md
}
guide_block 1 >"$package/Cargo.toml"
guide_block 2 >"$package/.cargo/config.toml"
printf '[dev-dependencies]\nfutures-core = "0.3" # For the tests of the example.\n' >>"$package/Cargo.toml"
export CARGO_TARGET_DIR=$work/applications
