# Measures Kafka's replica placers, and compares the result with the table against which ours are tested.
table=broker/src/controller/placement/kafka.tsv

measure() { # DIRECTORY with a pom.xml, CLASS
  use_jars "$1" >&2
  javac -proc:none -d "$work/placement" -cp "$jars/*" $interop/placement/{Figures,"$2"}.java
  java -cp "$work/placement:$jars/*" "$2"
}

{
  grep '^#' $table
  measure kafka KRaft
  measure zookeeper ZooKeeper
} >"$work/placement.tsv"
[ "${1:-}" != --update ] || cp "$work/placement.tsv" $table
diff $table "$work/placement.tsv"
