# Runs the tests of franz-go, at the version in go.mod, against `kafkasim serve`. The tests of SASL
# skip themselves. Arguments go to `go test`, for example `-v -run TestTxnEtl`.
require Go go version
use_kafkasim
here=$interop/kafka/franz-go
# One test sends a record that is too large.
coproc "$KAFKASIM" serve --port=0 --set 'expect.accept=["failed"]'
server=$COPROC_PID
trap 'kill -9 "$server" 2>/dev/null || true' EXIT
exec {said}<&"${COPROC[0]}"
read -r servers <&"$said"
go_test() {
  KGO_SEEDS=${servers#*=} KGO_TEST_RECORDS=5000 go -C "$here" test -count=1 -parallel=8 github.com/twmb/franz-go/pkg/kgo "$@"
}
# These tests can read __consumer_offsets with read_uncommitted, so they run before any transaction can abort a commit there.
first='^(TestConsumeRegex|Test848RegexBrokerResolves)'
go_test -run "$first"
go_test -skip "$first" "$@"

# The checks of the cluster must have held too.
kill -INT "$server"
cat <&"$said"
wait "$server"
