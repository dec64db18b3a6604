//! Generates the JSON Schema of the short form, so that editors know the keys that `up` reads.

use super::{apps, flat};
use model::settings::{Kind, METRIC, Platform, Setting, TARGET, UNBOUNDED};
use serde_json::{Map, Value, json};

const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/apps.schema.json");
const DURATION: &str =
    r"^(0|([0-9]*\.?[0-9]+ *(ns|us|µs|ms|s|secs?|seconds?|m|mins?|minutes?|h|hrs?|hours?|d|days?) *)+)$";

fn of_setting(setting: &Setting) -> Value {
    let mut schema = match setting.kind {
        _ if *setting == METRIC => json!({"enum": ["concurrency", "rps", "cpu", "memory"]}),
        Kind::Choice(["false", "true"]) => json!({"type": "boolean"}),
        Kind::Choice(["false", "true", other]) => json!({"enum": [false, true, other]}),
        Kind::Choice(words) => json!({"enum": words}),
        Kind::Count => json!({"type": "integer"}),
        _ if *setting == TARGET => json!({"type": ["number", "string"]}),
        Kind::Number => json!({"type": "number"}),
        Kind::Percent => json!({"type": ["number", "string"]}),
        Kind::Duration => json!({"anyOf": [{"type": "string", "pattern": DURATION}, {"const": 0}]}),
        Kind::Text { .. } => json!({"type": ["string", "number"]}),
        Kind::List { .. } => json!({"type": ["string", "array"], "items": {"type": "string"}}),
    };
    if matches!(setting.kind, Kind::Count | Kind::Number | Kind::Percent) {
        schema["minimum"] = json!(setting.range.start());
        if *setting.range.end() < UNBOUNDED {
            schema["maximum"] = json!(setting.range.end());
        }
    }
    let default = setting.default_text(Platform::Local);
    schema["description"] = format!("{}. Values: {}. Default: {default}.", setting.help, setting.range_text()).into();
    schema
}

fn of_other(key: &str) -> Value {
    let text = json!({"type": "string"});
    let words = json!({"type": ["string", "array"], "items": {"type": ["string", "number", "boolean"]}});
    let port = json!({"type": "integer", "minimum": 1, "maximum": 65535});
    let quantity = json!({"type": ["string", "number"]});
    let list = json!({"type": ["string", "array"]});
    let mapping = json!({"type": ["string", "object"]});
    let (mut schema, description) = match key {
        "command" => (words, "A line for `sh`, or a list of a program and its arguments. It serves HTTP on `$PORT`"),
        "directory" => (text, "The working directory, relative to this file's. `~` and `$HOME` are your home"),
        "environment" => {
            (json!({"type": ["object", "array"]}), "Further variables, as a mapping or a list of `NAME=value`")
        }
        "environment-file" => (words, "One or more files of `NAME=value` lines. `environment` overrides them"),
        "app-port" => (port, "The port of an app that ignores `$PORT`. It limits the service to one pod"),
        "app-protocol" => (
            json!({"enum": ["auto", "http1", "h2c"]}),
            "The HTTP version that the app speaks: `auto`, `http1` or `h2c`",
        ),
        "readiness-path" => (text, "A pod is ready when a GET of this path returns 200 to 399"),
        "readiness-command" => (words, "A pod is ready when this command exits with 0"),
        "release-command" => {
            (words, "It runs once for each deploy, before the new version starts. See docs/machine/deploy.md")
        }
        "sleep-after" => (
            json!({"type": "string", "pattern": DURATION}),
            "The idle time before the last pod stops, such as `10m` or `2d`",
        ),
        "port" => (
            json!({"type": ["integer", "string"]}),
            "An address for this service alone: `8081` on loopback, `\":8081\"` on all interfaces, or `IP:PORT`",
        ),
        "hosts" => {
            (words, "The names under which other machines reach the service, such as `shop.example, *.shop.example`")
        }
        "rewrite" => (mapping, "The `Host` that the app gets for the names in `hosts`, such as `{host: localhost}`"),
        "guards" => (mapping, "Who may reach the service. See docs/reference/guards.md"),
        "needs" => (list, "The services that wake and sleep with this one. See docs/tasks/database.md"),
        "worker" => (json!({"type": "boolean"}), "The command serves no requests. See docs/tasks/queue.md#workers"),
        "triggers" => (
            json!({"type": ["string", "array", "object"]}),
            "Event sources that wake and scale the service. See docs/reference/triggers.md",
        ),
        "static-responses" => {
            (list, "Responses that do not wake the service. See docs/tasks/stays-awake.md#static-responses")
        }
        "waiting-page" => (
            json!({"type": ["boolean", "string", "object"]}),
            "A page for browsers while the service starts: `true`, or a `title` and a `message`",
        ),
        "affinity" => (mapping, "Which requests go to the same pod, such as `{cookie: session, sticky: true}`"),
        "cpu-request" => (quantity, "The CPU that counts as 100% of a pod, such as `250m`"),
        "memory-request" => (quantity, "The memory that counts as 100% of a pod, such as `512Mi`"),
        _ => panic!("{key} has no schema"),
    };
    schema["description"] = format!("{description}.").into();
    schema
}

#[test]
fn the_published_schema_has_every_key() {
    let of_key = |key: &str| model::settings::named(key).map_or_else(|| of_other(key), of_setting);
    let properties = Map::from_iter(flat::keys().chain(apps::KEYS).map(|key| (key.to_owned(), of_key(key))));
    let app =
        json!({"type": "object", "required": ["command"], "properties": properties, "additionalProperties": false});
    let schema = json!({
        "$schema": "http://json-schema.org/draft-07/schema#",
        "title": "Apps for zeroscale up",
        "type": "object",
        "properties": {
            "apps": {
                "description": "The services, by name.",
                "type": "object",
                "propertyNames": {"pattern": "^[a-z]([a-z0-9-]{0,46}[a-z0-9])?$"},
                "additionalProperties": app,
            },
            "ingress": {"description": "Further ports, with or without TLS.", "type": "object"},
        },
    });
    let text = serde_json::to_string_pretty(&schema).unwrap() + "\n";
    if std::env::var_os("UPDATE_GENERATED").is_some() {
        std::fs::write(FILE, &text).unwrap();
    }
    let published: Value = serde_json::from_str(&std::fs::read_to_string(FILE).unwrap()).unwrap();
    assert!(published == schema, "the schema is out of date; run this test with UPDATE_GENERATED=1");
}
