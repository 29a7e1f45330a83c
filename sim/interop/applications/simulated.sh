# Runs the fixed versions of the example on SHOP_SEEDS seeds (default 100). Then follows docs/guides/rust-applications.md
# in a package outside of the workspace, and runs the example's tests there. The arguments are those of the test binary.
SHOP_SEEDS=${SHOP_SEEDS:-100} cargo sim --release --locked fixed_
source $interop/applications/package.sh
# This build cannot be shared, and optimising it would take longer than the tests.
(cd "$package" && SHOP_SEEDS=1 cargo sim --config 'profile.sim.package."*".opt-level = 0' -- "$@")
