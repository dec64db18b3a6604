//! A chart with an app, a real Postgres and a migration hook.

use crate::support::*;

const UPGRADES: usize = 10;

/// Packs the libraries of this machine's Postgres, and returns the folder of its programs.
fn load_image() -> String {
    let bin =
        sh("dirname $(find /usr/lib/postgresql -name initdb | sort --version-sort | tail -n 1)").trim().to_owned();
    let folder = own_node();
    // initdb starts a shell.
    sh(&format!("cp $(command -v busybox) {folder}/sh"));
    let programs = format!("{folder}/sh $(command -v busybox) {bin}/postgres {bin}/initdb {bin}/psql");
    sh(&format!("deploy/pack-image {folder}/postgres.tar localhost/zeroscale-test/postgres:1 {programs}"));
    node(&format!("load {folder}/postgres.tar"));
    bin
}

/// A pod that runs `script` with Postgres' own files.
fn postgres_pod(bin: &str, script: &str, own_mounts: &[Value]) -> Value {
    let folders =
        [("lib", "/usr/lib/postgresql"), ("share", "/usr/share/postgresql"), ("zones", "/usr/share/zoneinfo")];
    let mounts = folders.map(|(name, path)| json!({"name": name, "mountPath": path, "readOnly": true}));
    let environment = [("PATH", &*format!("{bin}:/bin")), ("PGDATA", "/data/pg"), ("PGDATABASE", "postgres")];
    let container = json!({
        "image": "localhost/zeroscale-test/postgres:1",
        "command": ["/bin/sh", "-ec", script],
        "env": environment.map(|(name, value)| json!({"name": name, "value": value})),
        "volumeMounts": Vec::from_iter(mounts.iter().chain(own_mounts)),
    });
    let volumes = folders.map(|(name, path)| json!({"name": name, "hostPath": {"path": path}}));
    merged(pod_spec(container), json!({"volumes": volumes}))
}

fn templates(ns: &Namespace, bin: &str) -> String {
    let serve = "test -d $PGDATA || { initdb -A trust; echo host all all all trust >>$PGDATA/pg_hba.conf; }
                 exec postgres -h '*' -k /data";
    let mut server = postgres_pod(bin, serve, &[json!({"name": "data", "mountPath": "/data"})]);
    let probe = json!({"exec": {"command": ["pg_isready", "-h", "/data"]}, "periodSeconds": 1});
    server["containers"][0]["readinessProbe"] = probe;
    let database = App::database(ns, 1).workload(json!({"replicas": null, "template": {"spec": server}}));
    let database = database.service(json!({"ports": [{"port": 5432}]}));

    let migrate = "until pg_isready -h db -t 1; do busybox sleep 1; done
        psql -h db -c 'create table if not exists releases (n int); insert into releases values ({{ .Release.Revision }})'";
    let pod = merged(postgres_pod(bin, migrate, &[]), json!({"restartPolicy": "Never"}));
    let template = json!({"metadata": {"annotations": {"zeroscale.dev/needs": "db"}}, "spec": pod});
    let mut hook = object("batch/v1", "Job", "migrate", json!({"backoffLimit": 0, "template": template}));
    hook["metadata"]["annotations"] = json!({"helm.sh/hook": "pre-upgrade"});

    let release = json!({"metadata": {"annotations": {"release": "r{{ .Release.Revision }}"}}});
    let app = App::new("web").workload(json!({"replicas": null, "template": release}));
    let app = app.service(json!({"selector": null})).scaled(json!({"needs": [{"name": "db", "ready": true}]}));
    format!("{}{}---\n{hook}\n", database.yaml(), app.yaml())
}

#[test]
#[ignore = "slow: runs with --slow, or by name"]
fn a_chart_with_a_migration_hook_upgrades_from_sleep_and_keeps_its_rows_on_own_node() {
    let ns = Namespace::with("postgres", json!({"zeroscale.dev/inject": "enabled"}));
    ns.add_volumes(1);
    let chart = format!("{}/{}-chart", own_node(), ns.0);
    std::fs::create_dir_all(format!("{chart}/templates")).unwrap();
    std::fs::write(format!("{chart}/Chart.yaml"), "{apiVersion: v2, name: shop, version: 1.0.0}").unwrap();
    std::fs::write(format!("{chart}/templates/all.yaml"), templates(&ns, &load_image())).unwrap();
    for _ in 0..=UPGRADES {
        sh(&format!("helm upgrade --install shop {chart} -n {} --wait --timeout 150s", ns.0));
        sh(&format!("zeroscale rollout-status web -n {} --timeout 150s", ns.0));
        ns.until_pods("web", 0);
        ns.until_pods("db", 0);
    }
    sh(&format!("zeroscale wake db --kube -n {} --for 5m", ns.0));
    let rows = ns.kubectl("exec db-0 -- psql -h /data -Atc 'select n from releases order by n'");
    println!("figure: after {UPGRADES} upgrades from sleep, the table has the rows {:?}", rows.replace('\n', " "));
    assert!(rows.lines().map(|row| row.parse::<usize>().unwrap()).eq(2..UPGRADES + 2), "{rows}");
}
