# Scenarios on every commit, in four shards; random plans in scheduled pipelines.
stages: [build, test, merge]

variables:
  KAFKASIM_GIT: https://example.org/kafkasim.git # the git URL of kafkasim
  KAFKASIM_REVISION: "REVISION" # the hash of a commit; not a branch, because its build stays in the cache

default:
  image: rust:1.100-trixie
  before_script:
    - export PATH="$CI_PROJECT_DIR/kit:$PATH"

# One binary and one times.json for all shards: a cache may change between two of them, an artifact does not.
build:
  stage: build
  cache:
    - { key: "kafkasim-binary-trixie-$KAFKASIM_REVISION", paths: [kit/kafkasim, kit/corpus.sh] }
    - { key: kafkasim-times, paths: [kafkasim-out/times.json], policy: pull }
  script:
    - |
      if [ ! -x kit/kafkasim ]; then
        source=$(mktemp -d)
        git clone --quiet "$KAFKASIM_GIT" "$source"
        cd "$source"
        git checkout --quiet "$KAFKASIM_REVISION" --
        rustup toolchain install
        RUSTFLAGS="--cfg madsim" cargo build --release --locked --target-dir target
        install -D -t "$CI_PROJECT_DIR/kit" target/release/kafkasim docs/guides/ci/corpus.sh
        cd "$CI_PROJECT_DIR"
      fi
    - cp kafkasim-out/times.json kit/ 2>/dev/null || echo '{}' > kit/times.json
  artifacts: { paths: [kit] }

suite:
  stage: test
  parallel: 4
  allow_failure: true # The merge decides, and also reports a shard that did not finish.
  script:
    - kafkasim suite ./scenarios --seeds 1..10 --shard auto/$CI_NODE_TOTAL --times kit/times.json
  artifacts: { when: always, paths: [kafkasim-out] }

merge:
  stage: merge
  when: always
  dependencies: [build, suite]
  cache: { key: kafkasim-times, paths: [kafkasim-out/times.json], policy: push, when: always }
  script:
    - test -x kit/kafkasim || { echo "The job build has failed." && exit 1; }
    - kafkasim merge kafkasim-out --junit kafkasim-out/junit.xml --html kafkasim-out/suite.html
  artifacts:
    when: always
    paths: [kafkasim-out]
    reports: { junit: kafkasim-out/junit.xml }

random-scenarios:
  stage: test
  rules:
    - if: $CI_PIPELINE_SOURCE == "schedule"
  cache: { key: kafkasim-corpus, paths: [corpus], when: always }
  script:
    - corpus.sh restore corpus || status=$?
    - kafkasim explore --time 30m --seed ${CI_PIPELINE_IID}000000 || status=$?
    - corpus.sh save corpus
    - exit ${status:-0}
  artifacts: { when: on_failure, paths: [kafkasim-out] }
