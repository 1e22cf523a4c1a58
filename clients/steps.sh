# shellcheck shell=bash disable=SC2154
# The steps that clients/check and packaging/check share. They also run in macOS's bash 3.2 and in Git Bash on Windows.
# The caller sets `clients` to this directory and `work` to an empty one outside the checkout.
#
# test_LANGUAGE runs a package's own tests against STREAMKEEPER_BINARY. try_LANGUAGE then installs the built package in
# `work` with the first command of its README, and runs the README's first example with the bundled binary.

# code_block PAGE LANGUAGE N prints the Nth code block in that language.
code_block() {
  awk -v start="\`\`\`$2" -v wanted="$3" '
    /^```/ { inside = 0 }
    inside && seen == wanted
    $0 == start { inside = 1; seen++ }
  ' "$1"
}

# example PACKAGE LANGUAGE [N] prints a code block (default: the first) of the package's README.
example() {
  code_block "$clients/$1/README.md" "$2" "${3:-1}"
}

# run_readme_command PACKAGE [N] runs a shell block (default: the first) of the package's README.
run_readme_command() {
  local block
  block=$(example "$1" sh "${2:-1}")
  bash -ec "${block:?the README of $1 has no such shell block}"
}

# Commits the working copy of the packages to a temporary repository with the tags of a release, and points
# STREAMKEEPER_REPOSITORY to it.
create_repository() {
  local repository version address
  git init -q --bare --initial-branch main "$work/streamkeeper.git"
  # On Windows, this is a path that programs outside Git Bash understand.
  repository=$(git -C "$work/streamkeeper.git" rev-parse --absolute-git-dir)
  local git=(git -C "$clients/.." --git-dir "$repository" --work-tree . -c user.name=check -c user.email=check@localhost)
  version=$(awk -F '"' '/^version = / { print $2; exit }' "$clients/../Cargo.toml")
  "${git[@]}" add clients
  "${git[@]}" commit -q -m packages
  "${git[@]}" tag "v$version"
  "${git[@]}" tag "clients/go/v$version"

  # Go requires a host name, so git maps a fake one to the repository. Go also caches a version forever, so the address
  # differs for each commit.
  address=https://git.invalid/$("${git[@]}" rev-parse --short HEAD)/streamkeeper
  export GIT_CONFIG_COUNT=1 GIT_CONFIG_KEY_0=url.file://${repository%.git}.insteadOf GIT_CONFIG_VALUE_0=$address
  export GIT_ALLOW_PROTOCOL=file:https GOPRIVATE=git.invalid STREAMKEEPER_REPOSITORY=$address.git
}

# for_each_language FUNCTION_PREFIX [LANGUAGE...] calls PREFIX_LANGUAGE in a subshell with its own `work`.
for_each_language() {
  local prefix=$1 parent=$work work language
  shift
  [ $# -gt 0 ] || set -- python java node go
  for language; do
    echo "== $language"
    work=$parent/$language
    mkdir "$work"
    ("${prefix}_$language")
  done
}

create_venv() {
  python3 -m venv "$work/venv"
  PATH=$work/venv/bin:$work/venv/Scripts:$PATH
  pip install -q -r "$clients/python/requirements.txt"
}

test_python() {
  (cd "$clients/python" && python -W error -m pytest -q -n 2)
}

# try_python DIRECTORY
try_python() {
  mkdir -p "$work/tests/vendor"
  cd "$work/tests" || exit
  cp "$1"/*.whl vendor
  example python python >test_orders.py
  pip uninstall -q -y streamkeeper
  run_readme_command python
  env -u STREAMKEEPER_BINARY pytest -q
}

test_java() {
  mvn -q -B -ntp -f "$clients/java" verify
}

# try_java DIRECTORY
try_java() {
  cp -r "$clients/examples/java" "$work"
  mkdir -p "$work/java/src/test/java"
  example java java >"$work/java/src/test/java/OrdersTest.java"
  mkdir "$work/java/libs"
  cp "$1"/*.jar "$work/java/libs"
  (cd "$work/java" && run_readme_command java)
  XDG_CACHE_HOME=$work/cache env -u STREAMKEEPER_BINARY mvn -q -B -ntp -f "$work/java" test
  ls "$work"/cache/streamkeeper/*/streamkeeper* >/dev/null
}

npm_install() {
  npm install --prefer-offline --no-audit --no-fund --loglevel error "$@"
}

test_node() {
  (cd "$clients/node" && npm_install --no-package-lock && npm test --silent)
}

# Runs the tests in the current directory with the Jest and the Kafka client that `test_node` has installed.
run_jest() {
  NODE_PATH=$clients/node/node_modules "$clients/node/node_modules/.bin/jest" --rootDir . --silent
}

# try_node DIRECTORY
try_node() {
  mkdir -p "$work/tests/vendor"
  cd "$work/tests" || exit
  cp "$1"/*.tgz vendor
  echo '{}' >package.json
  example node js >orders.test.js
  npm_config_audit=false npm_config_fund=false run_readme_command node
  (unset STREAMKEEPER_BINARY && run_jest)
}

test_go() {
  (cd "$clients/go" && go test -count 1 . && cd scenarios && go test -count 1 .)
}

# try_go DIRECTORY_WITH_THE_BINARY
try_go() {
  mkdir "$work/tests"
  cd "$work/tests" || exit
  example go go >orders_test.go
  go mod init orders
  run_readme_command go
  PATH=$1:$PATH env -u STREAMKEEPER_BINARY go test .
}
