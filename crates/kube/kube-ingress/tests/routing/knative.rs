//! KIngresses. kube-watch tests what is served of them, because it decides their status.

use crate::objects::name;
use kube_ingress::knative::parse::Parsed;
use serde_json::json;

#[test]
fn the_hash_is_that_of_gos_json() {
    let split = json!({"servicePort": 80, "serviceName": "web", "serviceNamespace": "shop", "percent": 0});
    let path = json!({"appendHeaders": {"b": "<&>", "a": ""}, "splits": [split], "path": ""});
    let rule = json!({"hosts": ["a.example"], "visibility": "ExternalIP", "http": {"paths": [path]}});
    let spec = json!({"httpOption": "Enabled", "tls": [], "rules": [rule]});
    let go = concat!(
        r#"{"rules":[{"hosts":["a.example"],"visibility":"ExternalIP","http":{"paths":[{"splits":[{"#,
        r#""serviceNamespace":"shop","serviceName":"web","servicePort":80}],"#,
        r#""appendHeaders":{"a":"","b":"\u003c\u0026\u003e"}}]}}],"httpOption":"Enabled"}shopweb"#,
    );
    let sum = ring::digest::digest(&ring::digest::SHA256, go.as_bytes());
    let hash = Parsed::new(&name("shop/web"), spec).hash.unwrap();
    assert_eq!(format!("SHA256:{}", hash.to_str().unwrap()), format!("{sum:?}"));
}
