# An app, its migration and its Postgres. The health check's interval is so long that only Zeroscale's own can pass.
services:
  web:
    image: localhost/postgres:1
    init: true
    environment: {PGHOST: main_db, PGUSER: postgres, VERSION: one}
    command:
    - sh
    - -ec
    - |
      psql -qc 'select from visits'
      mkdir -p /tmp/cgi-bin
      cat >/tmp/cgi-bin/page <<'END'
      #!/bin/sh
      echo
      psql -qAtc "insert into visits default values;
        select 'page:$$VERSION ' || count(*) || ' ' || (select count(*) from migrations) from visits"
      END
      chmod +x /tmp/cgi-bin/page
      exec httpd -f -p 8000 -h /tmp
    expose: [8000]
    depends_on:
      main_db: {condition: service_healthy}
      migrate: {condition: service_completed_successfully}
    labels: {zeroscale.dev/sleep-after: 1s}
  migrate:
    image: localhost/postgres:1
    environment: {PGHOST: main_db, PGUSER: postgres}
    command:
    - psql
    - -c
    - create table if not exists visits (); create table if not exists migrations (); insert into migrations default values
    depends_on:
      main_db: {condition: service_healthy}
  main_db:
    image: localhost/postgres:1
    user: postgres
    restart: unless-stopped
    volumes: [data:/tmp]
    stop_signal: SIGINT
    environment: {PGDATA: /tmp/data}
    command:
    - sh
    - -ec
    - |
      [ -d $$PGDATA ] || { initdb --no-sync --auth trust; echo 'host all all all trust' >>$$PGDATA/pg_hba.conf; }
      exec postgres -h '*' -k /tmp -c fsync=off
    healthcheck:
      test: [CMD-SHELL, pg_isready -h /tmp]
      interval: 1h
volumes:
  data:
