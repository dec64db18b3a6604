//! The chart's CustomResourceDefinition matches the types. `UPDATE_GENERATED=1` rewrites it.

use kube::CustomResourceExt;
use kube_api::resource::spec::ScaledService;

/// Among the templates, because Helm never upgrades what is in `crds/`.
const FILE: &str = "../../../deploy/helm/zeroscale/templates/crd.yaml";

#[test]
fn the_charts_definition_is_current() {
    let yaml = serde_saphyr::to_string(&ScaledService::crd()).unwrap();
    // Helm's directives are in comments, so that kubectl can apply the file as it is.
    let labels = "metadata:\n  # {{ include \"zeroscale.objectLabels\" (list . \"crd\") | nindent 2 }}\n";
    let generated = format!(
        "# {{{{ if and (include \"zeroscale.enabled\" .) (dig \"crds\" \"install\" true .Values.AsMap) }}}}\n\
         # Generated from crates/kube/kube-api/src/resource by: UPDATE_GENERATED=1 cargo test --test crd\n{}# {{{{ end }}}}\n",
        yaml.replacen("metadata:\n", labels, 1)
    );
    if std::env::var_os("UPDATE_GENERATED").is_some() {
        std::fs::write(FILE, &generated).unwrap();
    }
    assert_eq!(std::fs::read_to_string(FILE).unwrap(), generated, "{FILE} is stale");
}
