# shellcheck shell=bash disable=SC2154
# The steps that clients/check and packaging/check share. They also run in macOS's bash 3.2 and in Git Bash on Windows.
# The caller sets `clients` to this directory and `work` to an empty one outside the checkout.
#
# test_LANGUAGE runs a package's own tests against STREAMKEEPER_BINARY. try_LANGUAGE then installs the built package in
# `work` with the command of its README, and runs the README's first example with the bundled binary.

# The shell blocks under "Installation" in each README, in order.
# shellcheck disable=SC2034
from_checkout=1 from_git=2 from_release_file=3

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

# run_block PAGE N runs the Nth shell block of a page. It prints the output only after a failure.
run_block() {
  local block
  block=$(code_block "$1" sh "$2")
  bash -ec "${block:?$1 has no shell block $2}" >"$work/output" 2>&1 || { cat "$work/output" && return 1; }
}

# run_readme_command PACKAGE N
run_readme_command() {
  run_block "$clients/$1/README.md" "$2"
}

# Commits the working copy to a temporary repository without tags, and clones it. Exports the locations of both.
create_repository() {
  local repository
  git init -q --bare --initial-branch main "$work/streamkeeper.git"
  # On Windows, this is a path that programs outside Git Bash understand.
  repository=$(git -C "$work/streamkeeper.git" rev-parse --absolute-git-dir)
  local git=(git -C "$clients/.." --git-dir "$repository" --work-tree . -c user.name=check -c user.email=check@localhost)
  "${git[@]}" add .
  "${git[@]}" commit -q -m source
  export STREAMKEEPER_REPOSITORY=file://$repository STREAMKEEPER_CHECKOUT=$work/checkout
  git clone -q "$STREAMKEEPER_REPOSITORY" "$STREAMKEEPER_CHECKOUT"
}

# Creates an empty directory in `work`, and changes to it.
enter_new_project() {
  cd "$(mktemp -d "$work/project.XXXXXX")" || exit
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

# python_example BLOCK installs the package with that block of the README, and runs the first example.
python_example() {
  example python python >test_orders.py
  pip uninstall -q -y streamkeeper 2>/dev/null
  run_readme_command python "$1"
  env -u STREAMKEEPER_BINARY pytest -q
}

# try_python DIRECTORY
try_python() {
  enter_new_project
  mkdir vendor
  cp "$1"/*.whl vendor
  python_example $from_release_file
}

test_java() {
  mvn -q -B -ntp -f "$clients/java" verify
}

# java_example BLOCK
java_example() {
  cp "$clients/examples/java/pom.xml" .
  mkdir -p src/test/java
  example java java >src/test/java/OrdersTest.java
  run_readme_command java "$1"
  XDG_CACHE_HOME=$PWD/cache env -u STREAMKEEPER_BINARY mvn -q -B -ntp test
}

# try_java DIRECTORY
try_java() {
  enter_new_project
  mkdir libs
  cp "$1"/*.jar libs
  java_example $from_release_file
  ls cache/streamkeeper/*/streamkeeper* >/dev/null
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

# node_example BLOCK
node_example() {
  echo '{}' >package.json
  example node js >orders.test.js
  npm_config_audit=false npm_config_fund=false run_readme_command node "$1"
  (unset STREAMKEEPER_BINARY && run_jest)
}

# try_node DIRECTORY
try_node() {
  enter_new_project
  mkdir vendor
  cp "$1"/*.tgz vendor
  node_example $from_release_file
}

test_go() {
  (cd "$clients/go" && go test -count 1 . && cd scenarios && go test -count 1 .)
}

# go_example BLOCK
go_example() {
  example go go >orders_test.go
  go mod init orders 2>/dev/null
  run_readme_command go "$1"
  go mod tidy 2>"$work/output" || { cat "$work/output" && return 1; }
  env -u STREAMKEEPER_BINARY go test -count 1 ./...
}

# try_go DIRECTORY_WITH_THE_BINARY
try_go() {
  enter_new_project
  PATH=$1:$PATH go_example $from_git
}

# add_rust_fixture BLOCK creates a crate with the Rust example, and adds its dependencies with that block of docs/install.md.
add_rust_fixture() {
  enter_new_project
  cargo init --quiet --lib --name orders --vcs none
  mkdir tests
  code_block "$clients/../docs/testing.md" rust 1 >tests/orders.rs
  run_block "$clients/../docs/install.md" "$1"
}
