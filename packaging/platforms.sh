# shellcheck shell=bash disable=SC2034
# The platforms that have release files, and their names in each tool.

platforms=(linux-amd64 linux-arm64 macos-amd64 macos-arm64 windows-amd64)
notices=THIRD-PARTY-NOTICES.txt
packaging=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)

# select_platform NAME
# Sets the variables that describe a platform, or fails if it is unknown. `amd64` and `arm64` mean Linux.
select_platform() {
  case $1 in amd64 | arm64) platform=linux-$1 ;; *) platform=$1 ;; esac
  [[ " ${platforms[*]} " == *" $platform "* ]] || return 1
  os=${platform%-*} arch=${platform#*-} program=streamkeeper
  case $arch in
    amd64) machine=x86_64 node_cpu=x64 ;;
    arm64) machine=aarch64 node_cpu=arm64 ;;
  esac
  # `format` matches what file(1) prints for the binary.
  case $os in
    linux) target=$machine-unknown-linux-musl node_os=linux format="ELF *${machine/_/-}*" ;;
    macos) target=$machine-apple-darwin node_os=darwin format="Mach-O 64-bit ${arch/amd64/x86_64} *" ;;
    windows) target=$machine-pc-windows-gnu node_os=win32 format="PE32+ *x86-64*" program=streamkeeper.exe ;;
  esac
}

# write_notices BINARY DIRECTORY
# Writes the third-party notices of a binary for the selected platform.
write_notices() {
  local built_for=$target
  # A binary from a plain `cargo build` uses the system's glibc, and has neither musl nor mimalloc.
  if [[ $os == linux && $(file --brief --dereference "$1") == *'dynamically linked'* ]]; then
    built_for=${target%musl}gnu
  fi
  mkdir -p "$2"
  "$packaging/notices" "$built_for" >"$2/$notices"
}

# Prints the name of this machine's platform.
host_platform() {
  local system
  case $(uname -s) in Darwin) system=macos ;; MINGW* | MSYS*) system=windows ;; *) system=linux ;; esac
  echo "$system-$(uname -m | sed 's/x86_64/amd64/; s/aarch64/arm64/')"
}
