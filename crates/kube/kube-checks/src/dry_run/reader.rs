//! A client of the API server that can change nothing, and that needs only the verbs `get` and `list`.

use http::{Method, Request, Response, StatusCode, Uri};
use kube::Client;
use kube::client::Body;
use kube_api::client::errors::message;
use kube_api::client::transport::is_watch;
use parking_lot::Mutex;
use serde_json::Value;
use std::collections::BTreeSet;
use std::sync::Arc;

const EMPTY_LIST: &[u8] = br#"{"apiVersion":"v1","kind":"List","metadata":{"resourceVersion":"0"},"items":[]}"#;

#[derive(Clone)]
pub(super) struct Reader {
    /// Its watches never report a change, and a list that is missing or denied is empty.
    pub(super) client: Client,
    /// The namespace to check.
    pub(super) namespace: String,
    denied: Arc<Mutex<BTreeSet<String>>>,
}

impl Reader {
    pub(super) async fn connect(namespace: Option<&str>) -> Result<Reader, String> {
        let client = kube_api::forward::client().await?;
        let namespace = namespace.unwrap_or(client.default_namespace()).to_owned();
        let direct = Reader { client, namespace, denied: Arc::default() };
        let sender = direct.clone();
        let service = tower::service_fn(move |request| sender.clone().send(request));
        Ok(Reader { client: Client::new(service, direct.namespace.clone()), ..direct })
    }

    /// What the user's role has kept from the checks.
    pub(super) fn denied(&self) -> BTreeSet<String> {
        self.denied.lock().clone()
    }

    /// The objects at `path`. `None` if they are denied.
    pub(super) async fn list(&self, path: &str) -> Result<Option<Vec<Value>>, String> {
        let request = Request::get(format!("{path}?limit=0")).body(Vec::new()).map_err(|error| error.to_string())?;
        let list = self.client.request::<Value>(request).await;
        let list = list.map_err(|error| format!("cannot list {}: {}", subject(path), message(&error)))?;
        let items = list["items"].as_array().cloned().unwrap_or_default();
        Ok((!self.denied.lock().contains(&subject(path))).then_some(items))
    }

    async fn send(self, request: Request<Body>) -> kube::Result<Response<Body>> {
        if request.method() != Method::GET {
            return Err(kube::Error::Service("a check must not write".into()));
        }
        if is_watch(&request) {
            return std::future::pending().await;
        }
        let uri = request.uri().clone();
        let headers = request.headers().clone();
        let response = self.client.send(request).await?;
        let is_list = uri.query().is_some_and(|query| query.contains("limit="));
        match response.status() {
            StatusCode::NOT_FOUND if is_list => return Ok(Response::new(EMPTY_LIST.to_vec().into())),
            StatusCode::FORBIDDEN if is_list => {}
            _ => return Ok(response),
        }
        // A tenant may read its own namespace, which has most of what the checks need.
        if let Some(own) = within(&uri, &self.namespace) {
            let mut request = Request::new(Body::empty());
            *request.uri_mut() = own;
            *request.headers_mut() = headers;
            let response = self.client.send(request).await?;
            if response.status().is_success() {
                self.denied.lock().insert("other namespaces".to_owned());
                return Ok(response);
            }
        }
        self.denied.lock().insert(subject(uri.path()));
        Ok(Response::new(EMPTY_LIST.to_vec().into()))
    }
}

/// The same list in one namespace. `None` if it has one already.
fn within(uri: &Uri, namespace: &str) -> Option<Uri> {
    let (group, resource) = uri.path().rsplit_once('/').filter(|(group, _)| !group.contains("/namespaces/"))?;
    format!("{group}/namespaces/{namespace}/{resource}?{}", uri.query()?).parse().ok()
}

/// Such as `pods in namespace shop` or `routes.route.openshift.io`.
fn subject(path: &str) -> String {
    match Vec::from_iter(path.split('/'))[..] {
        [.., "namespaces", namespace, resource] => format!("{resource} in namespace {namespace}"),
        ["", "apis", group, _, resource] => format!("{resource}.{group}"),
        [.., resource] => resource.to_owned(),
        [] => String::new(),
    }
}
