# The clusters in docs/operate/migrate-from-etcd.md: three etcd members with users and leases, and
# three empty Raftwerk nodes.

use_member() {
  local names=(a b c)
  NAME=${names[$1 - 1]} HOST=10.0.0.$1
}

# Starts that member with its usual flags, and the data directory $1.
start_etcd() {
  local clients=http://$HOST:2379
  if [[ $NAME == a ]]; then clients+=,http://127.0.0.1:2379; fi
  etcd --name "$NAME" --data-dir "$1" --bcrypt-cost 4 \
    --listen-client-urls "$clients" --advertise-client-urls "http://$HOST:2379" \
    --listen-peer-urls "http://$HOST:2380" --initial-advertise-peer-urls "http://$HOST:2380" \
    --initial-cluster a=http://10.0.0.1:2380,b=http://10.0.0.2:2380,c=http://10.0.0.3:2380 \
    2>> "$NAME.log" &
}

in_etcd() { etcdctl --endpoints 127.0.0.1:2379 "$@"; }
in_raftwerk() { etcdctl --endpoints https://127.0.0.1:7878 --cacert ca.pem "$@"; }

# Holds the key `lock` through the function $1, until the process $KEEP_ALIVE is killed.
hold_lock() {
  local lease
  lease=$($1 lease grant 10 | cut -d' ' -f2)
  $1 put lock held --lease "$lease"
  local flags=(--endpoints 127.0.0.1:2379)
  if [[ $1 == in_raftwerk ]]; then flags=(--endpoints https://127.0.0.1:7878 --cacert ca.pem); fi
  etcdctl "${flags[@]}" lease keep-alive "$lease" &>> keep-alive.log &
  KEEP_ALIVE=$!
}

# Waits until both stores differ from the snapshot, which has the lock.
lock_expires() {
  eventually '[[ $(in_etcd get lock -w fields) == *"\"Count\" : 0"* ]]'
  eventually '[[ $(in_raftwerk get lock -w fields) == *"\"Count\" : 0"* ]]'
}

is_migrated() { compare "$(jq .revision restore.json)" "$(jq .new_revision restore.json)"; }

# What happens between the two migrations.
work_in_raftwerk() {
  test "$(jq -c '[.written, .leases, .users]' restore.json)" = '[3,2,2]'
  test "$(in_raftwerk member list | wc -l)" = 3
  # The check must notice each of these changes, and pass again once it is undone.
  while IFS=, read -r late undo; do
    in_etcd $late
    if is_migrated; then false; fi
    in_etcd $undo
    is_migrated
  done <<< 'user revoke-role ada shop,user grant-role ada shop
    role grant-permission shop read more,role revoke-permission shop more
    user add eve:secret,user delete eve'
  # A revoked lease must not live on. Without keys, only the list of leases shows it.
  local lease
  lease=$(in_raftwerk lease grant 3600 | cut -d' ' -f2)
  if is_migrated; then false; fi
  in_raftwerk lease revoke "$lease"
  is_migrated
  # The check must fail for an application that was not stopped. The put restores the key count.
  for late in 'del shop/city' 'put shop/late write'; do
    in_etcd $late
    if is_migrated; then false; fi
  done
  # etcd exits with the status of the signal.
  for name in a b c; do stop_node $name.etcd || test $? = 143; done
  ETCDCTL_USER=ada:secret in_raftwerk put shop/city Bern
  hold_lock in_raftwerk
}

# The members are one cluster, with the keys, users and leases of both earlier ones.
check_etcd() {
  test "$(raftwerk inspect --check back.db --json | jq -c '[.keys, .leases]')" = '[3,2]'
  test "$(in_etcd get shop/city --print-value-only)" = Bern
  export ETCDCTL_USER=ada:secret
  in_etcd put shop/city Chur
  test "$(etcdctl --endpoints 10.0.0.3:2379 get shop/city --print-value-only)" = Chur
  if in_etcd get service; then false; fi
  ETCDCTL_USER=root:secret in_etcd lease timetolive "$SERVICE_LEASE" --keys | grep -F '[service]'
}

for i in 1 2 3; do
  use_member $i
  start_etcd "$NAME.etcd"
done
raftwerk node --data n1 --bootstrap --listen https://:7878 2> n1.log &
eventually 'cp n1/tls/ca.pem .'
for i in 2 3; do
  raftwerk node --data n$i --listen https://:$((7877 + i)) --tls-dir n1/tls --join :7878 2> n$i.log &
done
eventually '[ $(raftwerk member list --endpoint https://:7878 --cacert ca.pem | grep -c voter) = 3 ]'

export ETCDCTL_COMMAND_TIMEOUT=30s ETCDCTL_DIAL_TIMEOUT=30s
eventually 'in_etcd put shop/city Basel'
in_etcd user add root:secret
in_etcd user grant-role root root
in_etcd user add ada:secret
in_etcd role add shop
in_etcd role grant-permission shop readwrite shop/ --prefix
# etcd now keeps two grants for one interval, which a restore merges.
for right in read readwrite; do
  in_etcd role grant-permission shop $right news
  in_etcd role grant-permission shop $right news --prefix
done
in_etcd user grant-role ada shop
in_etcd auth enable
export ETCDCTL_USER=root:secret RAFTWERK_USER=root:secret
SERVICE_LEASE=$(in_etcd lease grant 3600 | cut -d' ' -f2)
in_etcd put service up --lease "$SERVICE_LEASE"
hold_lock in_etcd
