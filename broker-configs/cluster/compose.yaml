# Three nodes on the ports 1883 to 1885: docker compose up --build
# Two more: docker compose up -d --scale more=2
x-node: &node
  image: localhost/twinboard:local
  networks:
    default:
      aliases: [twinboard-nodes]

services:
  node1:
    <<: *node
    build:
      context: ../..
      dockerfile: broker-configs/cluster/Containerfile
    hostname: node1
    ports: ["1883:1883"]
  node2:
    <<: *node
    depends_on: [node1]
    hostname: node2
    ports: ["1884:1883"]
  node3:
    <<: *node
    depends_on: [node1]
    hostname: node3
    ports: ["1885:1883"]
  more:
    <<: *node
    depends_on: [node1]
    scale: 0
