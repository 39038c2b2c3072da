# Stand-ins for the hosts in docs/operate/deploy.md: each is a directory named after its address.

# Runs the command here, with each absolute path moved into the folder of the machine.
ssh() {
  local root=$PWD/${1#root@}
  mkdir -p "$root/var/tmp"
  ROOT=$root bash -e -c "${2// \// $root/}"
}

# What the package brings, apart from the program.
apt-get() {
  test -f "${@: -1}"
  mkdir -p "$ROOT/etc/raftwerk" "$ROOT/usr/share/doc/raftwerk"
  ln -s "$DOCS" "$ROOT/usr/share/doc/raftwerk/docs"
}

# There is no user `raftwerk` here.
install() {
  test "$1 $2 $3" = "-d -o raftwerk"
  command install -d "${@:4}"
}

systemctl() {
  case $* in
    daemon-reload) ;;
    "enable --now raftwerk" | "start raftwerk")
      sed "s,\"/,\"$ROOT/," "$ROOT/etc/raftwerk/raftwerk.toml" > "$ROOT/moved.toml"
      raftwerk node --config "$ROOT/moved.toml" >> "$ROOT/log" 2>&1 &
      echo $! > "$ROOT/pid"
      ;;
    "stop raftwerk")
      local pid=$(cat "$ROOT/pid")
      kill "$pid"
      while test -e "/proc/$pid/fd/1"; do sleep 1; done
      rm "$ROOT/pid"
      ;;
    "restart raftwerk") systemctl stop raftwerk && systemctl start raftwerk ;;
    *) return 1 ;;
  esac
}

# Outside `ssh`, the reader is on host A.
journalctl() { cat "${ROOT:-$A}/log"; }

# The page waits for as long as a person does.
sleep() {
  ((SECONDS < 60)) && command sleep 0.05
}

export -f apt-get install journalctl systemctl sleep
trap 'kill -KILL $(cat ./*/pid); tail ./*/log >&2' EXIT
mkdir -p target/package
touch target/package/raftwerk_0_all.deb
