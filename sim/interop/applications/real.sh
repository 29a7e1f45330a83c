# Builds the sources of sim/application/example with the real rdkafka, and runs them against `serve`.
require_package make make --version
require_package g++ g++ --version
require_package zlib1g-dev gcc -E -include zlib.h -x c /dev/null
use_kafkasim
source $interop/applications/package.sh
cp $interop/applications/main.rs "$package/src"
(cd "$package" && cargo build)
for version in fixed buggy; do
  "$CARGO_TARGET_DIR/debug/shop" "$KAFKASIM" $interop/applications/cluster.toml "$scratch/out" $version
done
