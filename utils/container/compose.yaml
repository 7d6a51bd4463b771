# A group of three identical servers, on the image that utils/container/build makes:
#
#   export PASSWORD=... MEMBER_PASSWORD=...
#   docker compose up --detach --wait
#   docker compose exec db1 sh -c 'REDISCLI_AUTH=$MEMBER_PASSWORD rubellite doctor --user _member'
#
# To change PASSWORD, export one that was not used before, and run `docker compose up --detach --wait NAME` for each
# member in turn. If a command has changed the default user, the old password stays, and doctor reports the conflict.
#
# Other services reach the primary at db:16379, or ask the Sentinels db1:26379, db2:26379 and db3:26379 for "main".
# On one machine the group survives the loss of a container or a volume, but not that of the machine.
name: rubellite

x-member: &member
  image: rubellite
  # The shell inserts the passwords, so `docker ps` does not show them. The server hides its own arguments from `ps`.
  command:
    - sh
    - -c
    - >-
      exec redis-server --group "main db1:6379 db2:6379 db3:6379" --metrics-port 9121
      --requirepass "$$PASSWORD" --member-password "$$MEMBER_PASSWORD"
  environment:
    PASSWORD: ${PASSWORD:?}
    MEMBER_PASSWORD: ${MEMBER_PASSWORD:?}
  networks:
    default:
      aliases: [db]
  read_only: true
  tmpfs: /tmp
  restart: unless-stopped
  # A primary hands over and saves before it exits.
  stop_grace_period: 5m
  # A new group needs all its members, so none may depend on the health of another.
  healthcheck:
    test: [CMD, wget, -q, -O, /dev/null, "http://127.0.0.1:9121/readyz"]
    interval: 5s
    start_period: 5m

services:
  db1:
    <<: *member
    volumes: ["db1:/data"]
  db2:
    <<: *member
    volumes: ["db2:/data"]
  db3:
    <<: *member
    volumes: ["db3:/data"]

volumes:
  db1:
  db2:
  db3:
