# Derives feature levels, defaults and API versions from the jars of each release, and compares them with our table.
# Argument: --update writes the table.
table=broker/src/release/facts.tsv
mkdir -p "$work/releases"

files=()
for version in $(grep -oP 'measured: "\K[^"]+' broker/src/release/table.rs); do
  use_release "$version" >&2
  java -cp "$jars/*" $interop/releases/Facts.java >"$work/releases/$version"
  files+=("$work/releases/$version")
done
python3 $interop/releases/table.py "${files[@]}" >"$work/releases.tsv"
[ "${1:-}" != --update ] || cp "$work/releases.tsv" $table
diff $table "$work/releases.tsv"
