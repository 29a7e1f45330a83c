name: Nightly

on:
  schedule: [{ cron: "43 1 * * *" }]
  workflow_dispatch:
    inputs:
      part: { description: "The part to run, from 1 to 7 (default: the day of the week)", type: string }

permissions: { contents: read }

jobs:
  nightly:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    env:
      NIGHTLY_PART: ${{ inputs.part }}
      CHROMIUM: /usr/bin/google-chrome
      KSQLDB_CHECKOUT: ${{ github.workspace }}/target/ksqldb
    steps:
      - uses: actions/checkout@v7
        with: { fetch-depth: 0 } # The steps install-git and linters clone the checkout.
      - uses: actions/checkout@v7
        with:
          repository: confluentinc/ksql
          ref: 354e3d1c2d217dc846460ea757f62278586ec61a
          sparse-checkout: ksqldb-functional-tests/src/test/resources/query-validation-tests
          path: target/ksqldb
      - uses: actions/setup-go@v7
        with: { go-version-file: sim/interop/kafka/franz-go/go.mod, cache: false }
      - uses: actions/setup-java@v6
        with: { distribution: temurin, java-version: 25 }
      - uses: actions/setup-node@v7
        with: { node-version: 26 }
      - uses: actions/setup-python@v7
        with: { python-version: "3.15" }
      - run: rustup toolchain install
      - run: cargo install --locked mdbook --version 0.5.2
      - run: cargo install --locked cargo-audit cargo-machete
      # Root lets the steps install Debian packages and create network namespaces. A skipped step fails the job.
      - run: sudo --preserve-env env "PATH=$PATH" .ci/nightly
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: nightly-out
          path: |
            target/nightly-out/seeds
            target/nightly-out/random-scenarios
            target/nightly-out/skipping*
