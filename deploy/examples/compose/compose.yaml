# The feed reader Miniflux with its migration and its Postgres. All three wake with a request, and sleep after ten
# idle minutes. Run `docker compose up -d` and `zeroscale up --compose news`, then open http://reader.localhost:8080.
name: news
services:
  reader:
    image: miniflux/miniflux:latest
    environment:
      DATABASE_URL: postgres://news:change-me@db/news?sslmode=disable
      BASE_URL: http://reader.localhost:8080
      LISTEN_ADDR: 0.0.0.0:8080
      CREATE_ADMIN: 1
      ADMIN_USERNAME: admin
      ADMIN_PASSWORD: change-me
    depends_on:
      db: {condition: service_healthy}
      migrate: {condition: service_completed_successfully}
    labels:
      zeroscale.dev/container-port: 8080
      zeroscale.dev/sleep-after: 10m
  migrate:
    image: miniflux/miniflux:latest
    command: [miniflux, -migrate]
    environment:
      DATABASE_URL: postgres://news:change-me@db/news?sslmode=disable
    depends_on:
      db: {condition: service_healthy}
  db:
    image: postgres:17
    environment: {POSTGRES_USER: news, POSTGRES_PASSWORD: change-me}
    volumes: [data:/var/lib/postgresql/data]
    stop_grace_period: 1m
    healthcheck:
      test: [CMD, pg_isready, -U, news]
      interval: 10s
volumes:
  data:
