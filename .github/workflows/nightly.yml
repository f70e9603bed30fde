name: Nightly

on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/test.yml
    strategy:
      fail-fast: false
      matrix:
        shard: [1/4, 2/4, 3/4, 4/4]
    with:
      command: .ci/run --release --shard=${{ matrix.shard }}

  # Fails when a pinned package cannot be installed on a new Python, where `npm test` would skip real Celery.
  newest-python:
    uses: ./.github/workflows/test.yml
    with:
      python: '3'
      command: CI=true npm test
