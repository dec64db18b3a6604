//! Credentials that log a connection in, and that the ingress adds itself.

use crate::support::*;
use std::future::ready;
use std::sync::{Arc, OnceLock};
use tests::support::wire::dual::{self, Reply};
use tests::support::*;

#[tokio::test]
async fn a_login_that_a_rule_or_an_auth_server_adds_reaches_no_other_client() {
    // Each response names the first credentials that its connection has carried.
    let app = listen(|socket| {
        let login = Arc::new(OnceLock::new());
        dual::serve(socket, move |call| {
            if let Some(credentials) = call.fields.get("authorization") {
                login.get_or_init(|| credentials.as_bytes().to_vec());
            }
            ready(Reply::ok("").with("x-user", login.get().map_or("nobody", |user| str::from_utf8(user).unwrap())))
        })
    });
    let app = app.await;
    let auth = dual::app(|_| ready(Reply::ok("").with("authorization", "NTLM a"))).await;
    for adds_login in [
        "requestHeaders: {set: {authorization: NTLM a}}".to_owned(),
        format!("guards: {{externalAuth: {{url: 'http://{auth}', responseHeaders: [Authorization]}}}}"),
    ] {
        let private = format!("{{matches: [{{path: /private}}], {adds_login}, backends: [{{upstream: a}}]}}");
        let routes = vec![format!("{{name: r, rules: [{private}, {{backends: [{{upstream: a}}]}}]}}")];
        let file = File { upstreams: vec![upstream("a", &[app])], routes, ..File::default() };
        let ingress = Ingress::start(&file, &[]).await;
        for (request, user) in [("GET x/", "nobody"), ("GET x/private", "NTLM a"), ("GET x/", "nobody")] {
            for response in ingress.send_each_way(request, &[]).await {
                assert_eq!(response.header("x-user"), user, "{adds_login}");
            }
        }
    }
}
