# Three nodes with TLS and tokens, for callers on this machine. See docs/containers.md.
#
#     docker compose -f packaging/container/compose.yaml up -d
name: troupe

x-confined: &confined
  image: troupe
  pull_policy: never
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-node: &node
  <<: *confined
  entrypoint: [tini, --, troupe-member]
  restart: unless-stopped
  stop_grace_period: 30s
  mem_limit: 1g

services:
  n1:
    <<: *node
    command: [n1, "n1,n2,n3"]
    ports: ["127.0.0.1:7470:7470", "127.0.0.1:7480:7480"]
    volumes: ["n1:/data", "invite:/run/troupe"]
  n2:
    <<: *node
    command: [n2, "n1,n2,n3"]
    ports: ["127.0.0.1:7472:7470", "127.0.0.1:7482:7480"]
    volumes: ["n2:/data", "invite:/run/troupe"]
  n3:
    <<: *node
    command: [n3, "n1,n2,n3"]
    ports: ["127.0.0.1:7474:7470", "127.0.0.1:7484:7480"]
    volumes: ["n3:/data", "invite:/run/troupe"]

  # Asks n1, at its own socket, for the invitation of the other two. Only the first time.
  invite:
    <<: *confined
    entrypoint: [tini, --, sh, -c]
    command:
      - >-
        cd /run/troupe; [ -s invite ] ||
        { troupe cluster invite --nodes 2 --data /data --timeout 60 > new && mv new invite; }
    restart: on-failure
    depends_on: [n1]
    network_mode: none
    healthcheck: {disable: true}
    volumes: ["n1:/data", "invite:/run/troupe"]

volumes: {n1: {}, n2: {}, n3: {}, invite: {}}
