name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    name: Node.js ${{ matrix.node }}, shard ${{ matrix.shard }}
    runs-on: ubuntu-latest
    timeout-minutes: 45
    strategy:
      fail-fast: false
      matrix:
        # The oldest version that package.json allows, and the later ones with long-term support.
        node: ['20.19', '22', '24', '26']
        shard: [1/4, 2/4, 3/4, 4/4]
    container:
      # The tests take Redis, Chromium and the databases from the packages of Debian 12.
      image: node:${{ matrix.node }}-bookworm
      # Tests kill workers and expect their orphaned children to disappear, which takes an init process.
      options: --init
    steps:
      - uses: actions/checkout@v5
        with:
          # test/compat builds the released versions from the history.
          fetch-depth: 0
          persist-credentials: false
      - name: Let Git read a checkout that belongs to the runner's user
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - name: Install what "Getting started" expects of Python
        run: apt-get update -qq && apt-get install -y -qq --no-install-recommends python3-venv
      - run: .ci/run --shard=${{ matrix.shard }}
