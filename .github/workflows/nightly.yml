name: Nightly long run

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  long:
    uses: ./.github/workflows/run.yml
    with:
      targets: test-long
      as-root: true
      timeout-minutes: 240
