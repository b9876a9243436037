# The steps of .ci/run as parallel jobs, and two more for which it has no time.
name: Merge gate

on:
  pull_request:
  push:
    branches: [main]

permissions:
  contents: read

concurrency:
  group: gate-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  lint:
    uses: ./.github/workflows/run.yml
    with:
      targets: lint docs

  test:
    uses: ./.github/workflows/run.yml
    with:
      targets: test
      as-root: true

  # Tests that run as root cannot notice that the server needs a privilege.
  test-unprivileged:
    uses: ./.github/workflows/run.yml
    with:
      targets: test QUIRE_WITHOUT=mounts

  extended:
    uses: ./.github/workflows/run.yml
    with:
      targets: test-extended
      as-root: true

  release-build:
    uses: ./.github/workflows/run.yml
    with:
      targets: build

  simulator:
    uses: ./.github/workflows/run.yml
    with:
      targets: sim SIM_FROM=1 SIM_SEEDS=150
