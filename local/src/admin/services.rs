//! The routes for daily use: `GET /logs[/NAME]`, `GET /services/NAME[/drain]` and `POST /services/NAME/ACTION`.

use crate::instance::actions::{Action, Actions};
use crate::instance::deploy::{self, Kind, Outcome, Request};
use crate::instance::holds::HOLD_MAX;
use autoscaler::diagnostics::admin::{Page, json, text_page};
use autoscaler::diagnostics::why::api::Fault;
use http::{Method, StatusCode, Uri};
use model::duration;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;

/// The lines of an app's output that come with a failed deploy.
const LAST_LINES: usize = 20;

#[derive(Clone)]
pub(crate) struct Services {
    pub(crate) actions: Actions,
    /// Only `up` has files to deploy.
    pub(crate) deploys: Option<mpsc::Sender<Request>>,
}

/// The response to a command: what it has achieved, or why it has not.
fn conclusion(result: Result<String, String>) -> Page {
    match result {
        Ok(text) => text_page(StatusCode::OK, format!("{text}\n")),
        Err(why) => text_page(StatusCode::CONFLICT, format!("{why}\n")),
    }
}

fn unknown() -> Page {
    text_page(StatusCode::NOT_FOUND, "no such service\n")
}

impl Services {
    /// `None` for any other request.
    pub(super) async fn respond(&self, method: &Method, uri: &Uri) -> Option<Page> {
        let actions = &self.actions;
        let path: Vec<&str> = uri.path().split('/').skip(1).collect();
        let options = || uri.query().unwrap_or_default().split('&');
        let number = |name: &str| options().find_map(|pair| pair.strip_prefix(name)?.parse::<u64>().ok());
        let time = number("for_ms=").map(|millis| Duration::from_millis(millis).min(HOLD_MAX));
        let logs = |service| {
            let tail = number("tail=").and_then(|tail| tail.try_into().ok()).unwrap_or(usize::MAX);
            let page = actions.logs.lock().page(service, number("after=").unwrap_or(0), tail);
            json(StatusCode::OK, &page)
        };
        let is_service = |name: &str| actions.service_of(name).is_some_and(|service| *service == *name);
        Some(match (method, &path[..]) {
            (&Method::GET, ["logs"]) => logs(None),
            // A removed service's last lines may say why it was removed.
            (&Method::GET, ["logs", name]) if is_service(name) || actions.logs.lock().has(name) => logs(Some(name)),
            (&Method::GET, ["logs", _]) => unknown(),
            // The autoscaler explains all other services.
            (&Method::GET, ["why", name]) => {
                let error = format!("{name} is not served: {}", actions.activator.unserved().get(*name)?);
                json(StatusCode::NOT_FOUND, &Fault { kind: "invalid".to_owned(), error, near: Vec::new(), since: None })
            }
            // Its file may not have been read yet.
            (&Method::POST, ["services", name, "rollout"]) => self.roll_out(name).await,
            (_, ["services", name, ..]) if actions.named(name).is_empty() => unknown(),
            (&Method::GET, ["services", name]) => {
                json(StatusCode::OK, &Vec::from_iter(actions.named(name).into_iter().map(|id| id.name)))
            }
            (&Method::GET, ["services", name, "drain"]) => match actions.waits_for(name) {
                Some(text) => text_page(StatusCode::OK, format!("{text}\n")),
                None => text_page(StatusCode::NO_CONTENT, ""),
            },
            (&Method::POST, ["services", name, "wake"]) => {
                conclusion(self.wake(name, actions.service_of(name)?, time).await)
            }
            (&Method::POST, ["services", name, "sleep"]) => {
                let is_forced = options().any(|option| option == "force");
                conclusion(self.sleep(name, actions.service_of(name)?, time, is_forced).await)
            }
            (&Method::POST, ["services", name, "restart"]) => conclusion(self.restart(name, is_service(name)).await),
            _ => return None,
        })
    }

    async fn wake(&self, name: &str, service: Arc<str>, time: Option<Duration>) -> Result<String, String> {
        let actions = &self.actions;
        let ends_hold = time == Some(Duration::ZERO);
        if !ends_hold {
            actions.end_pause(&service);
        }
        let paused_with = if ends_hold { None } else { actions.holds.asleep_for(&service) };
        let held = if paused_with.is_none() { actions.hold(name, time) } else { None };
        actions.holds.save().await;
        if let Some((_, worker)) = paused_with {
            return Err(format!("it sleeps as long as {worker}, which it needs; wake that first"));
        }
        if ends_hold {
            actions.let_sleep(&service);
            return Ok(format!("{name} may sleep again"));
        }
        actions.perform(Action::Wake, name).await?;
        Ok(match held {
            Some(time) => format!("{name} is awake for {}", duration::text(time)),
            None => format!("{name} is awake"),
        })
    }

    async fn sleep(
        &self,
        name: &str,
        service: Arc<str>,
        time: Option<Duration>,
        is_forced: bool,
    ) -> Result<String, String> {
        let actions = &self.actions;
        match time {
            Some(Duration::ZERO) => {
                actions.end_pause(&service);
                actions.holds.save().await;
                return Ok(format!("{service} may wake again"));
            }
            Some(time) => {
                actions.pause(service.clone(), time, is_forced).await?;
                return Ok(format!("{service} is asleep for {}", duration::text(time)));
            }
            None if actions.holds.asleep_for(&service).is_some() => actions.until_stopped(&service, is_forced).await?,
            None => {
                actions.let_sleep(&service);
                actions.holds.save().await;
                actions.perform(if is_forced { Action::ForceSleep } else { Action::Sleep }, name).await?;
            }
        }
        Ok(format!("{name} is asleep"))
    }

    async fn restart(&self, name: &str, is_service: bool) -> Result<String, String> {
        let actions = &self.actions;
        let has_pods = || actions.named(name).iter().flat_map(|id| actions.view(id)).any(|view| !view.pods.is_empty());
        let had_pods = has_pods();
        match &self.deploys {
            Some(deploys) if is_service => match deploy::ask(deploys, name, Kind::Restart).await {
                Outcome::Serving(_) => {}
                Outcome::Failed { error, revisions } => return Err(self.with_last_lines(name, error, &revisions)),
                Outcome::Unsaved(_) | Outcome::Unknown(_) => return Err("an edit has removed it".to_owned()),
            },
            _ => actions.perform(Action::Restart, name).await?,
        }
        let state = if had_pods || has_pods() { "has restarted" } else { "is asleep" };
        match actions.overview.borrow().services.get(name).and_then(|route| route.failed_edit.as_ref()) {
            Some(error) => Err(format!("it {state}, but without its last edit: {error}")),
            None => Ok(format!("{name} {state}")),
        }
    }

    /// 202 asks the client to try again. 410 says that the service is unknown, with the errors of the refused files.
    async fn roll_out(&self, name: &str) -> Page {
        let outcome = match &self.deploys {
            Some(deploys) => deploy::ask(deploys, name, Kind::Status).await,
            None if self.actions.named(name).is_empty() => Outcome::Unknown(Vec::new()),
            None => {
                let revisions = Vec::from_iter(self.actions.named(name).iter().map(|id| id.name.to_string()));
                self.actions.hold(name, None);
                match self.actions.perform(Action::Wake, name).await {
                    Ok(()) => Outcome::Serving(revisions),
                    Err(error) => Outcome::Failed { error, revisions },
                }
            }
        };
        match outcome {
            Outcome::Serving(revisions) => conclusion(Ok(format!("{name} is ready with {}", revisions.join(" and ")))),
            Outcome::Failed { error, revisions } => conclusion(Err(self.with_last_lines(name, error, &revisions))),
            Outcome::Unsaved(text) => text_page(StatusCode::ACCEPTED, format!("{text}\n")),
            Outcome::Unknown(errors) => text_page(StatusCode::GONE, errors.join("\n")),
        }
    }

    /// Adds the output of the last process of these revisions that has written any.
    fn with_last_lines(&self, service: &str, mut error: String, revisions: &[String]) -> String {
        let lines = self.actions.logs.lock().page(Some(service), 0, usize::MAX).lines;
        let is_theirs =
            |pod: &str| pod.rsplit_once('-').is_some_and(|(own, _)| revisions.iter().any(|name| name == own));
        let Some(last) = lines.iter().rfind(|line| is_theirs(&line.pod)) else { return error };
        let own = Vec::from_iter(lines.iter().filter(|line| line.pod == last.pod));
        for line in &own[own.len().saturating_sub(LAST_LINES)..] {
            error += &format!("\n{} | {}", line.pod, line.text);
        }
        error
    }
}
