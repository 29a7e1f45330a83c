# Scenarios on every commit, in four shards; random plans in scheduled pipelines.
stages: [build, test, merge]

variables:
  KAFKASIM_SOURCE: . # where the sources of kafkasim are in your repository, such as a submodule
  GIT_SUBMODULE_STRATEGY: normal

default:
  image: rust:1.100
  before_script:
    - export PATH="$CI_PROJECT_DIR/kit:$PATH"

# One binary and one times.json for all shards: a cache may change between two of them, an artifact does not.
build:
  stage: build
  cache: { key: kafkasim-times, paths: [kafkasim-out/times.json], policy: pull }
  script:
    - (cd "$KAFKASIM_SOURCE" && cargo build --release --locked)
    - mkdir -p kit
    - cp "$KAFKASIM_SOURCE"/{target/release/kafkasim,docs/guides/ci/corpus.sh} kit/
    - cp kafkasim-out/times.json kit/ || echo '{}' > kit/times.json
  artifacts: { paths: [kit] }

suite:
  stage: test
  parallel: 4
  script:
    - kafkasim suite ./scenarios --seeds 1..10 --shard auto/$CI_NODE_TOTAL --times kit/times.json
  artifacts: { when: always, paths: [kafkasim-out] }

merge:
  stage: merge
  when: always
  cache: { key: kafkasim-times, paths: [kafkasim-out/times.json], policy: push, when: always }
  script:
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
