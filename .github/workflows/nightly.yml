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
        node: ['20.19', '22', '24', '26']
        shard: [1/4, 2/4, 3/4, 4/4]
    with:
      node: ${{ matrix.node }}
      command: .ci/run --release --shard=${{ matrix.shard }}

  # Fails when a pinned package cannot be installed on a new Python, where `npm test` would skip real Celery.
  newest-python:
    uses: ./.github/workflows/test.yml
    with:
      node: '24'
      command: |
        python3 -m venv "$RUNNER_TEMP/uv"
        "$RUNNER_TEMP/uv/bin/pip" install uv
        "$RUNNER_TEMP/uv/bin/uv" python install
        python=$("$RUNNER_TEMP/uv/bin/uv" python find --managed-python)
        CI=true CELERIAC_PYTHON="$python" npm test
