# What shards.rs runs on the workstation, between the sections of the cluster's guide. The shell ends at a failure.

app() { REDISCLI_AUTH=APP-PASSWORD rubellite cli -e -c --user app -h "$@"; }
field() { rubellite cli -h $1 -p ${3:-6379} INFO everything | tr -d '\r' | sed -n "s/^$2://p"; }
listed_hosts() { sed 's/:[0-9]*//g' shop.shards; }

# The cluster has this many shards of three in-sync copies, and no other node.
check_shards() {
  rubellite cli --cluster check db2:6379 >checked || { cat checked; false; }
  test "$(grep -c '^M: ' checked)" = $1
  test "$(rubellite cli -h db2 CLUSTER NODES | grep -c @)" = $((3 * $1))
  test "$(rubellite status | grep -c ' ok$')" = $((3 * $1))
  for host in $(listed_hosts); do
    test "$(field $host durability_member)" = 1
    test "$(app $host GET greeting)" = hello
  done
}

check_formed() {
  check_shards 3
  for host in $(listed_hosts); do ssh $host cat /etc/rubellite/rubellite.conf | cmp - rubellite.conf; done
  rubellite cluster --print | grep -v '^#' | diff - shop.shards
  app db1 FLUSHALL 2>&1 | grep NOPERM
  # Warnings may concern the machine that runs the test.
  rubellite doctor | tee findings
  test "$(grep -c -e CRITICAL -e certificate -e unsafe-defaults findings)" = 0
  test "$(grep -c '^db[1-9]:6379 ' findings)" = 9
}

check_examples() {
  $1 -c "import redis; $(cat example.py); assert client.get('greeting') == b'hello'"
  node -e "const Redis = require('ioredis'); $(cat example.js)
    client.get('greeting').then((value) => process.exit(value === 'hello' ? 0 : 1));"
}

check_setting() { for host in $(listed_hosts); do test "$(field $host maxclients)" = 2000; done; }
check_rotated() {
  for host in $(listed_hosts); do
    REDISCLI_AUTH=MEMBER-PASSWORD rubellite cli -h $host PING 2>&1 | grep WRONGPASS
    ssh $host cat /etc/rubellite/rubellite.conf | cmp - rubellite.conf
  done
}

check_upgraded() { for host in $(listed_hosts); do test "$(field $host rubellite_source_id)" = $1; done; }
flush_archive() { rubellite cli -e --cluster call db1:6379 ARCHIVE FLUSH --cluster-only-masters; }

make_mistake() {
  keys=$(app db2 -p 26379 DBSIZE)
  rubellite cli -e -h db2 -p 26379 FLUSHALL
  flush_archive
}

check_backed_up() {
  app db2 -p 26379 SET latest-write yes
  flush_archive
  rubellite restore $1 latest
  grep -l latest-write latest/shard-*/dump.rdb
}

check_restored() {
  check_shards 3
  test "$(app db2 -p 26379 DBSIZE)" = $keys
  check_backed_up s3://backups/shop
}

# Waits until one of three hosts has a primary again.
rejoin() {
  until for port in {6379..6381}; do field $1 durability_state $port; done | grep leading; do sleep 0.5; done
  rubellite cluster --apply
}

start_group() {
  rubellite certificates tls old1 old2 old3
  mv rubellite.conf cluster.conf
  sed 's/ db/ old/g' group.conf >rubellite.conf
  ./start old1 old2 old3
  mv cluster.conf rubellite.conf
  rubellite group wait old1:6379
  rubellite cli -e -h old1 ACL SETUSER app on '>APP-PASSWORD' '~*' '&*' +@all -@dangerous +info +role
  app old1 -p 16379 SET greeting hello
}

check_moved() {
  check_shards 3
  check_backed_up s3://backups/shop-cluster
}
