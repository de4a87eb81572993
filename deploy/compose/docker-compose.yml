# Two clusters, joined by gateways over the network "wan", and a leafnode below EAST,
# whose three servers have streams. Build the image first: make image.
x-midge: &midge
  image: midge:latest
  volumes:
    - ./:/etc/midge:ro

services:
  east-1:
    <<: *midge
    command: ["-c", "/etc/midge/east-1.conf"]
    volumes: ["./:/etc/midge:ro", "east-1:/data"]
    networks: [east, wan, edge]
    ports: ["127.0.0.1:4222:4222", "127.0.0.1:8222:8222"]

  east-2:
    <<: *midge
    command: ["-c", "/etc/midge/east-2.conf"]
    volumes: ["./:/etc/midge:ro", "east-2:/data"]
    networks: [east, wan, edge]

  east-3:
    <<: *midge
    command: ["-c", "/etc/midge/east-3.conf"]
    volumes: ["./:/etc/midge:ro", "east-3:/data"]
    networks: [east, wan, edge]

  west-1:
    <<: *midge
    command: ["-c", "/etc/midge/west-1.conf"]
    networks: [west, wan]

  west-2:
    <<: *midge
    command: ["-c", "/etc/midge/west-2.conf"]
    networks: [west, wan]

  edge:
    <<: *midge
    command: ["-c", "/etc/midge/edge.conf"]
    networks: [edge]

networks:
  east: {}
  west: {}
  wan: {}
  edge: {}

# The streams outlive the containers. "down --volumes" deletes them.
volumes:
  east-1: {}
  east-2: {}
  east-3: {}
