//! The keys of a Knative Service, and the types of their values.

use crate::up::template::variable_problem;
use crate::up::yaml::{Field, FromField, Others, Placed, Texts, mapping};

mapping! {
    pub(super) struct TypeMeta<'a> {
        "apiVersion" => api_version: Option<&'a str>,
        "kind" => kind: Option<&'a str>,
        _ => Others::Accepted,
    }

    pub(super) struct Document<'a> {
        "metadata" => metadata: Metadata<'a>,
        "spec" => spec: Spec<'a>,
        "status" => status: Field<'a>,
        _ => Others::Among(&["apiVersion", "kind"]),
    }

    pub(super) struct Metadata<'a> {
        "name" => name: Field<'a>,
        "annotations" => annotations: Field<'a>,
        "labels" => labels: Field<'a>,
        _ => Others::Among(&[
            "namespace", "creationTimestamp", "deletionGracePeriodSeconds", "deletionTimestamp", "finalizers",
            "generateName", "generation", "managedFields", "ownerReferences", "resourceVersion", "selfLink", "uid",
        ]),
    }

    pub(super) struct Status<'a> {
        "latestCreatedRevisionName" => latest_created_revision: Option<&'a str>,
        _ => Others::Accepted,
    }

    pub(super) struct Spec<'a> {
        "template" => template: RevisionTemplate<'a>,
        "traffic" => traffic: Field<'a>,
        _ => Others::Refused,
    }

    pub(super) struct RevisionTemplate<'a> {
        "metadata" => metadata: Metadata<'a>,
        "spec" => spec: PodSpec<'a>,
        _ => Others::Refused,
    }

    /// Without a container, nothing else of it is examined.
    pub(super) struct PodSpec<'a> {
        "containers" => containers: Single<'a, Container<'a>>,
        "containerConcurrency" => concurrency: Field<'a>,
        "timeoutSeconds" => timeout: Field<'a>,
        "responseStartTimeoutSeconds" => response_start_timeout: Field<'a>,
        "idleTimeoutSeconds" => idle_timeout: Field<'a>,
        "terminationGracePeriodSeconds" => stop_timeout: Field<'a>,
        "initContainers" => init_containers: Field<'a>,
        "volumes" => volumes: Field<'a>,
        "securityContext" => security_context: Field<'a>,
        "runtimeClassName" => runtime_class: Field<'a>,
        "serviceAccountName" => service_account: Field<'a>,
        "automountServiceAccountToken" => automount_token: Field<'a>,
        "hostAliases" => host_aliases: Field<'a>,
        "dnsConfig" => dns_config: Field<'a>,
        "dnsPolicy" => dns_policy: Field<'a>,
        _ => Others::Among(&[
            "affinity", "enableServiceLinks", "hostIPC", "hostNetwork", "hostPID", "imagePullSecrets", "nodeSelector",
            "priorityClassName", "schedulerName", "shareProcessNamespace", "tolerations", "topologySpreadConstraints",
        ]),
    }

    pub(super) struct Container<'a> {
        "envFrom" => env_from: Field<'a>,
        "volumeMounts" => volume_mounts: Field<'a>,
        "workingDir" => working_dir: Placed<'a, Option<&'a str>>,
        "ports" => ports: Single<'a, Port<'a>>,
        "resources" => resources: Resources<'a>,
        /// A local command takes its place.
        "command" => command: Field<'a>,
        "args" => args: Texts,
        "env" => env: Variables,
        "image" => image: Option<&'a str>,
        "readinessProbe" => readiness_probe: Field<'a>,
        "startupProbe" => startup_probe: Field<'a>,
        "livenessProbe" => liveness_probe: Field<'a>,
        "securityContext" => security_context: Field<'a>,
        _ => Others::Among(&["imagePullPolicy", "name", "terminationMessagePath", "terminationMessagePolicy"]),
    }

    /// What the checks of the whole service name in their messages, even if there is no container.
    pub(super) struct ContainerPlaces<'a> {
        "command" => command: Field<'a>,
        "workingDir" => working_dir: Field<'a>,
        "env" => env: Field<'a>,
        "resources" => resources: Resources<'a>,
        _ => Others::Accepted,
    }

    pub(super) struct Port<'a> {
        "protocol" => protocol: Placed<'a, Option<&'a str>>,
        "containerPort" => number: PortNumber<'a>,
        "name" => name: Placed<'a, Option<&'a str>>,
        _ => Others::Refused,
    }

    pub(super) struct Resources<'a> {
        "limits" => limits: Field<'a>,
        "requests" => requests: Requests<'a>,
        _ => Others::Accepted,
    }

    pub(super) struct Requests<'a> {
        "cpu" => cpu: Field<'a>,
        /// It matters only to a memory target in percent.
        "memory" => memory: Field<'a>,
        _ => Others::Accepted,
    }

    struct EnvVar<'a> {
        "name" => name: Field<'a>,
        "value" => value: Field<'a>,
        "valueFrom" => value_from: Field<'a>,
        _ => Others::Refused,
    }
}

/// A list that may have only one item. A second one is not examined.
pub(super) struct Single<'a, T> {
    pub(super) first: Option<T>,
    pub(super) second: Option<Field<'a>>,
    pub(super) field: Field<'a>,
}

pub(super) struct PortNumber<'a> {
    /// `None` for 0, too.
    pub(super) value: Option<u16>,
    /// A probe must spell it the same way.
    pub(super) text: Option<&'a str>,
    pub(super) field: Field<'a>,
}

/// Names and values.
pub(super) struct Variables(pub(super) Vec<(String, String)>);

impl<'a> RevisionTemplate<'a> {
    pub(super) fn container_places(&self) -> ContainerPlaces<'a> {
        ContainerPlaces::from_field(match &self.spec.containers.first {
            Some(container) => container.field.clone(),
            None => self.field.get("container"),
        })
    }
}

impl<'a, T: FromField<'a>> FromField<'a> for Single<'a, T> {
    fn from_field(field: Field<'a>) -> Self {
        let mut items = field.items().into_iter();
        Single { first: items.next().map(T::from_field), second: items.next(), field }
    }
}

impl<'a> FromField<'a> for PortNumber<'a> {
    fn from_field(field: Field<'a>) -> Self {
        let value = field.parse("a port number").filter(|number| *number > 0);
        PortNumber { value, text: field.text(), field }
    }
}

impl FromField<'_> for Variables {
    fn from_field(field: Field<'_>) -> Self {
        Variables(field.items().into_iter().map(EnvVar::from_field).filter_map(EnvVar::literal).collect())
    }
}

impl EnvVar<'_> {
    fn literal(self) -> Option<(String, String)> {
        if self.value_from.exists() {
            return self.value_from.invalid("needs a cluster; set `value`, which may be $(NAME) of the environment");
        }
        let field = self.name.required();
        let name = field.text()?;
        if let Some(problem) = variable_problem(name) {
            return field.invalid(problem);
        }
        Some((name.to_owned(), self.value.text().unwrap_or_default().to_owned()))
    }
}
