//! The Events that the controller publishes.

use super::plan::Write;
use k8s_openapi::api::core::v1::ObjectReference;
use kube::runtime::events::{Event, EventType};
use kube_api::client::calls::code;
use kube_api::client::errors;
use kube_api::resource::condition::Reason;
use kube_checks::context::Context;

/// The API's limits for an Event.
const ACTION_BYTES_MAX: usize = 128;
const NOTE_BYTES_MAX: usize = 1024;

/// Why a ScaledService gets an Event. A variant's name is the Event's reason.
#[derive(Debug)]
pub(super) enum EventReason {
    Scaled,
    ScaleUndone,
    PodReplaced,
    RestoreFailed,
    NoSelector,
    /// A condition has changed, and the Event has its reason.
    Condition(Reason),
}

/// Returns the write that publishes an Event. [`record`] is what sends one.
pub(super) fn publish(type_: EventType, reason: EventReason, note: &str) -> Write {
    let reason = match reason {
        EventReason::Condition(reason) => reason.to_string(),
        other => format!("{other:?}"),
    };
    Write::Event(event(type_, &reason, note))
}

pub(super) fn event(type_: EventType, reason: &str, note: &str) -> Event {
    let cut = |text: &str, bytes| text[..text.floor_char_boundary(bytes)].to_owned();
    // The recorder merges Events that differ only in their note, and would show an earlier failure's cause.
    let action = cut(note, ACTION_BYTES_MAX);
    let note = Some(cut(note, NOTE_BYTES_MAX));
    Event { type_, reason: reason.to_owned(), note, action, secondary: None }
}

pub(super) async fn record(context: &Context, object: &ObjectReference, event: &Event) {
    // A namespace that is being deleted forbids new Events, so a 403 is not logged.
    if let Err(error) = context.events.publish(event, object).await
        && code(&error) != Some(403)
    {
        tracing::warn!(
            namespace = object.namespace,
            name = object.name,
            error = errors::message(&error),
            "cannot publish an Event"
        );
    }
}
