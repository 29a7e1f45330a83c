# Opens the pages of `--html` in a browser. Each must match its JSON, log no error and use no network.
# With a file name as argument, writes the README's screenshot instead. CHROMIUM names the browser.
[ -n "${CHROMIUM:-}" ] || require_package chromium chromium --version
export CHROMIUM=${CHROMIUM:-$(command -v chromium)}
use_node page
use_kafkasim
here=$interop/page

if [ $# -gt 0 ]; then
  "$KAFKASIM" run quickstart --out "$scripts/out" --html "$scripts/quickstart.html" >/dev/null
  exec node "$scripts/picture.mjs" "$scripts/quickstart.html" "$1"
fi

page() { # name, then what to run
  local name=$1
  shift
  "$KAFKASIM" "$@" --html "$scripts/$name.html" --format json --out "$scripts/out" >"$scripts/$name.json"
}
page quickstart run quickstart
page healthy run $here/healthy.toml
page museum run museum/R01-truncate-to-high-watermark
page permitted run replaced-disk
page explained run replaced-disk
"$KAFKASIM" explain replaced-disk --runs 4 --html "$scripts/explained.html" --format json >"$scripts/explanation.json"
page suite run $here/failover.toml --seeds 1..200
page sweep sweep sweeps/durability --seeds 1..4
node "$scripts/look.mjs" "$scripts"
