//! The request log: one line per request, from the operator's template.
//!
//! Templates use a subset of Go's `text/template`, listed in `docs/reference/telemetry.md`.
//! Anything else is reported at startup and leaves the log off, as an invalid template does in
//! Knative.

mod capture;
mod check;
mod escape;
mod field;
mod funcs;
mod json;
mod lex;
mod number;
mod parse;
mod printf;
mod program;
mod run;
mod url;
mod value;

#[cfg(test)]
mod golden;
#[cfg(test)]
mod tests;

pub use program::Template;

pub(crate) use capture::{Captured, Entry};

use super::arrival::Arrival;
use super::component::Component;
use super::identity::Identity;
use super::trace::RequestTrace;
use model::compat::Compat;
use runtime::telemetry::log_writer::LogWriter;
use std::cell::RefCell;
use std::fmt::Write;

/// Knative's template when none is configured.
pub const DEFAULT_TEMPLATE: &str = concat!(
    r#"{"httpRequest": {"requestMethod": "{{.Request.Method}}", "requestUrl": "{{js .Request.RequestURI}}", "#,
    r#""requestSize": "{{.Request.ContentLength}}", "status": {{.Response.Code}}, "#,
    r#""responseSize": "{{.Response.Size}}", "userAgent": "{{js .Request.UserAgent}}", "#,
    r#""remoteIp": "{{js .Request.RemoteAddr}}", "serverIp": "{{.Revision.PodIP}}", "#,
    r#""referer": "{{js .Request.Referer}}", "latency": "{{.Response.Latency}}s", "#,
    r#""protocol": "{{.Request.Proto}}"}, "traceId": "{{.TraceID}}"}"#
);

/// The most capacity that the line buffer keeps.
const LINE_KEPT: usize = 16 << 10;

thread_local! {
    /// Reused for every line.
    static LINE: RefCell<String> = const { RefCell::new(String::new()) };
}

/// An enabled request log.
pub(crate) struct RequestLog {
    template: Template,
    /// The sidecar's identity. At an activator each request has its own.
    who: Identity,
    component: Component,
    compat: Compat,
    /// True when probes are logged too.
    pub(crate) probes: bool,
    lines: LogWriter,
}

impl RequestLog {
    pub(crate) fn new(
        template: Template,
        who: Identity,
        component: Component,
        compat: Compat,
        probes: bool,
        lines: LogWriter,
    ) -> RequestLog {
        RequestLog { template, who, component, compat, probes, lines }
    }

    /// Copies what the template needs from a request.
    pub(crate) fn capture(&self, arrival: &Arrival<'_>, trace: Option<&RequestTrace>) -> Captured {
        Captured { trace: self.trace_id(trace), ..Captured::of(arrival, self.template.headers()) }
    }

    /// `None` means that `.TraceID` comes from the request's headers.
    fn trace_id(&self, trace: Option<&RequestTrace>) -> Option<String> {
        match (self.component, self.compat) {
            (Component::Sidecar, _) => None,
            // Knative's activator leaves it empty.
            (Component::Activator, Compat::Strict) => Some(String::new()),
            (Component::Activator, Compat::Better) => trace.map(RequestTrace::id),
        }
    }

    /// Captures a header that the proxy added, if the template reads it.
    pub(crate) fn capture_header(&self, captured: &mut Captured, name: &str, value: &[u8]) {
        captured.add(self.template.headers(), name, value);
    }

    /// Writes a request's line. An activator does not log one without a revision.
    pub(crate) fn write(&self, request: &Captured, who: Option<&Identity>, outcome: (u16, u64), seconds: f64) {
        let who = match (who, self.component) {
            (Some(who), _) => who,
            (None, Component::Sidecar) => &self.who,
            (None, Component::Activator) => return,
        };
        let (code, size) = outcome;
        let entry = Entry { request, code, size, seconds, who };
        LINE.with_borrow_mut(|line| {
            line.clear();
            self.template.line(&entry, self.compat, line);
            self.lines.push(line.as_bytes());
            line.clear();
            line.shrink_to(LINE_KEPT);
        });
    }
}

impl Template {
    /// The line of one request, as [`super::Observer`] would write it.
    pub fn show(
        &self,
        arrival: &Arrival<'_>,
        (code, size, seconds): (u16, u64, f64),
        who: &Identity,
        compat: Compat,
    ) -> String {
        let request = Captured::of(arrival, self.headers());
        let mut line = String::new();
        self.line(&Entry { request: &request, code, size, seconds, who }, compat, &mut line);
        line
    }

    /// Renders one line, or Knative's error line if the template fails.
    pub(crate) fn line(&self, entry: &Entry<'_>, compat: Compat, line: &mut String) {
        if self.run(entry, compat, line).is_ok() {
            // Restore a newline that the last action trimmed. Empty output may be deliberate.
            if compat == Compat::Better && !line.is_empty() && !line.ends_with('\n') {
                line.push('\n');
            }
            return;
        }
        line.clear();
        let method = entry.request.method.as_str();
        let code = entry.code;
        let _ = write!(line, "Invalid request log template: method: {method}, response code: {code}, latency: ");
        super::go_text::float(line, entry.seconds);
        line.push_str(", url: ");
        url::write(line, &entry.request.target);
        line.push('\n');
    }
}
