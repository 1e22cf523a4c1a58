# shellcheck shell=bash
# Installs the tools that the stages of .ci/run need, unless they are present.

tools=${XDG_CACHE_HOME:-$HOME/.cache}/streamkeeper-ci
PATH=$PATH:$tools/bin
mkdir -p "$tools"

apt_install() {
  apt-get update -qq
  DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "$@" >/dev/null
}

# install_debian COMMAND:PACKAGE[,PACKAGE]...
install_debian() {
  local pair packages missing=()
  for pair; do
    IFS=, read -ra packages <<<"${pair#*:}"
    command -v "${pair%%:*}" >/dev/null || missing+=("${packages[@]}")
  done
  [ ${#missing[@]} = 0 ] || apt_install "${missing[@]}"
}

install_rust_target() {
  rustup target list --installed | grep -qx "$1" || rustup --quiet target add "$1"
}

install_venv() {
  python3 -c 'import ensurepip, venv' 2>/dev/null || apt_install python3-venv
}

# install_conda PACKAGE=VERSION fails if micromamba is missing. Compiling these tools instead takes minutes.
install_conda() {
  command -v micromamba >/dev/null || return
  micromamba create --quiet --yes --prefix "$tools/conda/${1%=*}" -c conda-forge "$1" || return
  mkdir -p "$tools/bin"
  ln -sf "$tools/conda/${1%=*}/bin/${1%=*}" "$tools/bin"
}

install_cargo_deny() {
  command -v cargo-deny >/dev/null || install_conda cargo-deny=0.19.0 ||
    cargo install --quiet --locked --debug --root "$tools" cargo-deny@0.19.0
}

install_actionlint() {
  command -v actionlint >/dev/null || install_conda actionlint=1.7.12 ||
    GOBIN=$tools/bin go install github.com/rhysd/actionlint/cmd/actionlint@v1.7.12
}

install_mdbook() {
  command -v mdbook >/dev/null || install_conda mdbook=0.5.2 ||
    cargo install --quiet --locked --debug --root "$tools" mdbook@0.5.2
}
