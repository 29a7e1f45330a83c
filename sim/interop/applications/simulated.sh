# Follows docs/guides/rust-applications.md in a package outside of the workspace, and runs the example's tests there,
# the fixed versions on SHOP_SEEDS seeds (default 100). The arguments are those of the test binary.
source $interop/applications/package.sh
(cd "$package" && SHOP_SEEDS=${SHOP_SEEDS:-100} cargo sim -- "$@")
