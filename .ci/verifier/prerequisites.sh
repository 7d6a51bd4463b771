# shellcheck shell=bash
# Installs what a check needs, and exports the variables with which its tests find it.

install_book_tools() {
  export PATH=$PATH:$tools/book/bin
  install_command python3 python3
  command -v mdbook >/dev/null && command -v lychee >/dev/null && return
  command -v micromamba >/dev/null && micromamba create -q -y -p "$tools/book" -c conda-forge 'mdbook>=0.5.2' 'lychee>=0.23' && return
  install_rust
  cargo install --quiet --debug --locked --root "$tools/book" mdbook@0.5.4 lychee@0.25.1
}

# An S3 server for the tests of archives.
install_seaweedfs() {
  export PATH=$PATH:$tools/seaweedfs/bin
  command -v weed >/dev/null || micromamba create -q -y -p "$tools/seaweedfs" -c conda-forge seaweedfs ||
    fail "cannot install seaweedfs from conda-forge with micromamba"
}

# Unpacked, because installing Debian's package would start a Prometheus. From Debian 13 on, promtool has its own package.
install_prometheus() {
  export PATH=$PATH:$tools/prometheus/usr/bin
  command -v prometheus >/dev/null && command -v promtool >/dev/null && return
  as_root apt-get -qq update
  mkdir -p "$tools/prometheus"
  (
    cd "$tools/prometheus"
    apt-get -qq download prometheus
    apt-get -qq download promtool 2>/dev/null || true
    for package in ./*.deb; do dpkg-deb -x "$package" .; done
  )
}

# The C library of AlmaLinux 9 with its NSS modules.
install_almalinux() {
  [ -d "$tools/almalinux" ] || micromamba create -q -y -p "$tools/almalinux" -c conda-forge "sysroot_linux-$(uname -m | sed s/x86_//)=2.34" ||
    fail "cannot install the sysroot of AlmaLinux from conda-forge with micromamba"
}

# Usage: install_venv NAME REQUIREMENT...
install_venv() {
  export RUBELLITE_VENVS=$tools/venvs
  local venv=$RUBELLITE_VENVS/$1
  [ -x "$venv/bin/pip" ] || python3 -m venv "$venv"
  "$venv/bin/pip" install --quiet --disable-pip-version-check "${@:2}"
}

# One virtual environment for each Python job queue.
install_job_queues() {
  local requirement
  for requirement in arq==0.28.0 'celery[redis]==5.7.0' 'dramatiq[redis]==2.2.1' rq==3.1.0; do
    install_venv "${requirement%%[^a-z]*}" "$requirement"
  done
}

# Usage: install_for CHECK
install_for() {
  case $1 in
    operations | upgrade) return ;;
    install) install_packages adduser binutils ca-certificates git iproute2 mount util-linux; return ;;
    instructions) install_command valgrind valgrind; return ;;
    power) install_packages e2fsprogs mount util-linux; return ;;
    valkey) install_packages iproute2 procps tcl util-linux; install_peers; return ;;
    static) install_packages ca-certificates iproute2 mount strace util-linux; install_almalinux; return ;;
    book) install_book_tools; return ;;
    kubernetes)
      install_packages binutils ca-certificates curl iproute2 libseccomp2 openssl python3 skopeo util-linux
      install_seaweedfs
      utils/kubernetes/kube-up install
      install_peers
      return
      ;;
    clients)
      install_packages python3-venv
      install_venv frameworks langchain-redis==0.2.6 langgraph==1.3.7 langgraph-checkpoint-redis==0.5.2 redis==8.2.1 \
        redis-om==1.2.0 redisvl==0.30.0
      ;;
    console) install_command chromium chromium ;;
    group)
      install_packages adduser binutils git haproxy libseccomp2 mount python3-venv systemd
      export PATH=$PATH:/usr/sbin
      install_job_queues
      install_prometheus
      install_seaweedfs
      ;;
    persistence) install_seaweedfs ;;
    tools) install_prometheus ;;
    server) install_packages libseccomp2 ;;
    active_active | proxy)
      install_packages python3-django python3-django-redis python3-venv ruby-sidekiq
      install_job_queues
      ;;
    comparisons) install_command lua5.1 lua5.1 ;;
  esac
  install_packages ca-certificates curl iproute2 openssl procps python3 python3-redis util-linux
  install_npm "$tools/clients" axe-core@4.14.2 bull@4.16.5 bullmq@6.9.14 ioredis@6.2.0 playwright-core@1.66.1
  export NODE_PATH=$tools/clients/node_modules
  install_peers
}

install_peers() {
  if [ -z "${RUBELLITE_PEERS:-}" ]; then
    .ci/peers "$tools/peers"
    export RUBELLITE_PEERS=$tools/peers
  fi
}

# Usage: prepare CHECK
prepare() { in_turn prerequisites install_for "$1"; }
