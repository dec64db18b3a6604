//! The routes for daily use: `GET /logs[/NAME]`, `GET /services/NAME[/drain]` and `POST /services/NAME/ACTION`.

use crate::instance::actions::{Action, Actions};
use autoscaler::diagnostics::admin::{Page, json, text_page};
use http::{Method, StatusCode, Uri};
use model::duration;
use std::time::Duration;

const HOLD_MAX: Duration = Duration::from_secs(365 * 86_400);

/// `None` for any other request.
pub(super) async fn respond(actions: &Actions, method: &Method, uri: &Uri) -> Option<Page> {
    let path: Vec<&str> = uri.path().split('/').skip(1).collect();
    let unknown = || text_page(StatusCode::NOT_FOUND, "no such service\n");
    let number = |name: &str| uri.query()?.split('&').find_map(|pair| pair.strip_prefix(name)?.parse::<u64>().ok());
    let logs = |service| {
        let tail = number("tail=").and_then(|tail| tail.try_into().ok()).unwrap_or(usize::MAX);
        let page = actions.logs.lock().page(service, number("after=").unwrap_or(0), tail);
        json(StatusCode::OK, &page)
    };
    let is_service = |name: &str| actions.snapshots.borrow().revisions.values().any(|view| *view.spec.service == *name);
    Some(match (method, &path[..]) {
        (&Method::GET, ["logs"]) => logs(None),
        // A removed service's last lines may say why it was removed.
        (&Method::GET, ["logs", name]) if is_service(name) || actions.logs.lock().has(name) => logs(Some(name)),
        (&Method::GET, ["logs", _]) => unknown(),
        (_, ["services", name, ..]) if actions.named(name).is_empty() => unknown(),
        (&Method::GET, ["services", name]) => {
            json(StatusCode::OK, &Vec::from_iter(actions.named(name).into_iter().map(|id| id.name)))
        }
        (&Method::GET, ["services", name, "drain"]) => match actions.drain_waits_for(name) {
            Some(text) => text_page(StatusCode::OK, format!("{text}\n")),
            None => text_page(StatusCode::NO_CONTENT, ""),
        },
        (&Method::POST, ["services", name, action]) => {
            let action = match Action::ALL.into_iter().find(|known| known.name() == *action)? {
                Action::Sleep if uri.query() == Some("force") => Action::ForceSleep,
                action => action,
            };
            let time = number("for_ms=").map(Duration::from_millis).map(|time| time.min(HOLD_MAX));
            let held = match action {
                Action::Wake => actions.hold(name, time),
                Action::Sleep | Action::ForceSleep => actions.hold(name, Some(Duration::ZERO)),
                Action::Restart => None,
            };
            if action == Action::Wake && held == Some(Duration::ZERO) {
                return Some(text_page(StatusCode::OK, format!("{name} may sleep again\n")));
            }
            let had_pods = {
                let snapshot = actions.snapshots.borrow().clone();
                actions
                    .named(name)
                    .iter()
                    .any(|id| snapshot.revisions.get(id).is_some_and(|view| !view.pods.is_empty()))
            };
            let state = match action {
                Action::Wake if let Some(time) = held => &format!("is awake for {}", duration::text(time)),
                Action::Wake => "is awake",
                Action::Restart if had_pods => "has restarted",
                Action::Sleep | Action::ForceSleep | Action::Restart => "is asleep",
            };
            match actions.perform(action, name).await {
                Ok(()) => text_page(StatusCode::OK, format!("{name} {state}\n")),
                Err(why) => text_page(StatusCode::CONFLICT, format!("{why}\n")),
            }
        }
        _ => return None,
    })
}
