# Vaultwarden behind Traefik. Traefik's labels are on Zeroscale's container, so each request passes Zeroscale.
#   DOMAIN=vault.example.org docker compose up -d
name: vault
services:
  traefik:
    image: traefik:v3
    command:
    - --providers.docker.exposedByDefault=false
    - --providers.docker.network=vault-front
    - --entryPoints.web.address=:80
    - --entryPoints.web.http.redirections.entryPoint.to=secure
    - --entryPoints.secure.address=:443
    - --certificatesResolvers.acme.acme.tlsChallenge=true
    - --certificatesResolvers.acme.acme.storage=/data/acme.json
    ports: ["80:80", "443:443"]
    volumes:
    - /var/run/docker.sock:/var/run/docker.sock:ro
    - certificates:/data
    networks: [front]
    restart: unless-stopped

  zeroscale:
    image: localhost/zeroscale/zeroscale:0.8.0
    command: [up, --compose, vault, --listen, ":8080", --trusted-proxies, 172.30.7.0/24]
    environment: {ZEROSCALE_STATE_DIR: /state}
    # The engine's socket belongs to root.
    user: "0"
    volumes:
    - /var/run/docker.sock:/var/run/docker.sock
    - state:/state
    networks: [front, default]
    restart: unless-stopped
    stop_grace_period: 1m
    labels:
      traefik.enable: "true"
      traefik.http.routers.vault.rule: Host(`${DOMAIN:-vault.localhost}`)
      traefik.http.routers.vault.entryPoints: secure
      traefik.http.routers.vault.tls.certResolver: acme
      traefik.http.services.zeroscale.loadBalancer.server.port: 8080

  vault:
    image: vaultwarden/server:latest
    environment:
      DOMAIN: https://${DOMAIN:-vault.localhost}
    volumes: [vault:/data]
    restart: unless-stopped
    labels:
      zeroscale.dev/container-port: 80
      zeroscale.dev/hosts: ${DOMAIN:-vault.localhost}
      zeroscale.dev/sleep-after: 10m

networks:
  # Only the proxy and Zeroscale are in it, so no app can pose as the proxy.
  front:
    name: vault-front
    ipam:
      config: [{subnet: 172.30.7.0/24}]

volumes:
  certificates:
  state:
  vault:
