//! The template evaluator.

use super::capture::Entry;
use super::field::Field;
use super::json::{JsonGuard, is_json};
use super::program::{Base, Branch, Command, Function, Node, Operand, Pipe};
use super::value::{Member, Object, Value, is_canonical, member};
use super::{escape, funcs, url};
use model::compat::Compat;
use std::borrow::Cow;

/// A run-time error, such as an index out of range or a missing field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Failed;

pub(super) type Done<T> = Result<T, Failed>;

/// The step budget of one run, so that a large range cannot block the serving thread.
const STEPS: u32 = 100_000;

/// The allocation budget of one run, including temporaries, so that a loop cannot exhaust memory. The largest accepted
/// head fits even when escaped.
const BYTES: usize = 16 << 20;

/// Runs a template to its end.
pub(super) fn run(body: &[Node], entry: &Entry<'_>, compat: Compat, out: &mut String) -> Done<()> {
    let root = Value::Object(Object::Root);
    let mut run = Run {
        entry,
        compat,
        out,
        json: JsonGuard::default(),
        variables: vec![root.clone()],
        steps: STEPS,
        bytes: BYTES,
    };
    run.nodes(body, &root)
}

struct Run<'a> {
    entry: &'a Entry<'a>,
    compat: Compat,
    out: &'a mut String,
    json: JsonGuard,
    variables: Vec<Value<'a>>,
    steps: u32,
    bytes: usize,
}

impl<'a> Run<'a> {
    /// Charges the allocation budget.
    fn pay(&mut self, bytes: usize) -> Done<()> {
        self.bytes = self.bytes.checked_sub(bytes).ok_or(Failed)?;
        Ok(())
    }

    fn nodes(&mut self, nodes: &'a [Node], dot: &Value<'a>) -> Done<()> {
        for node in nodes {
            self.steps = self.steps.checked_sub(1).ok_or(Failed)?;
            match node {
                Node::Text(text) => {
                    self.pay(text.len())?;
                    self.out.push_str(text);
                }
                Node::Action(pipe) => {
                    let value = self.pipe(pipe, dot)?;
                    if pipe.sets.is_empty() {
                        let start = self.out.len();
                        self.print(&value)?;
                        if self.compat == Compat::Better {
                            self.json.escape_value(self.out, start);
                        }
                    }
                }
                Node::Field(field) => self.field(field)?,
                Node::If(branch) => self.branch(branch, dot, false)?,
                Node::With(branch) => self.branch(branch, dot, true)?,
                Node::Range(branch) => self.range(branch, dot)?,
            }
        }
        Ok(())
    }

    fn field(&mut self, field: &'a Field) -> Done<()> {
        let start = self.out.len();
        match &self.get(field.object, &field.name, None)? {
            // The default mode's `js` is valid inside a JSON string.
            Value::Text(text) if field.js => escape::js(self.out, text, self.compat),
            Value::Text(text) => {
                self.out.push_str(text);
                if self.compat == Compat::Better {
                    self.json.escape_value(self.out, start);
                }
            }
            number => funcs::print(self.out, number)?,
        }
        self.pay(self.out.len() - start)
    }

    fn print(&mut self, value: &Value<'a>) -> Done<()> {
        self.pay(value.bytes())?;
        if let Value::Object(Object::Url) = value {
            url::write(self.out, &self.entry.request.target);
            return Ok(());
        }
        funcs::print(self.out, value)
    }

    fn branch(&mut self, branch: &'a Branch, dot: &Value<'a>, with: bool) -> Done<()> {
        let scope = self.variables.len();
        let value = self.pipe(&branch.pipe, dot)?;
        if funcs::truth(&value)? {
            self.nodes(&branch.then, if with { &value } else { dot })?;
        } else {
            self.nodes(&branch.otherwise, dot)?;
        }
        self.variables.truncate(scope);
        Ok(())
    }

    fn range(&mut self, branch: &'a Branch, dot: &Value<'a>) -> Done<()> {
        let scope = self.variables.len();
        let over = self.pipe(&branch.pipe, dot)?;
        let inside = self.variables.len();
        let count = match &over {
            Value::List(list) => i64::try_from(list.len()).map_err(|_| Failed)?,
            Value::Int(count) => *count,
            Value::Missing | Value::Nil => 0,
            _ => return Err(Failed),
        };
        for at in 0..count {
            self.steps = self.steps.checked_sub(1).ok_or(Failed)?;
            let element = match &over {
                Value::List(list) => list.get(usize::try_from(at).map_err(|_| Failed)?).cloned().map(Value::Text),
                _ => Some(Value::Int(at)),
            };
            let element = element.ok_or(Failed)?;
            match branch.pipe.sets[..] {
                [value] => self.set(value, &element)?,
                [index, value] => {
                    self.set(index, &Value::Int(at))?;
                    self.set(value, &element)?;
                }
                _ => {}
            }
            self.nodes(&branch.then, &element)?;
            self.variables.truncate(inside);
        }
        if count <= 0 {
            self.nodes(&branch.otherwise, dot)?;
        }
        self.variables.truncate(scope);
        Ok(())
    }

    fn pipe(&mut self, pipe: &'a Pipe, dot: &Value<'a>) -> Done<Value<'a>> {
        let mut last = None;
        for command in &pipe.commands {
            last = Some(self.command(command, dot, last)?);
        }
        let value = last.ok_or(Failed)?;
        for slot in &pipe.sets {
            if pipe.declares {
                self.variables.push(value.clone());
            } else {
                self.set(*slot, &value)?;
            }
        }
        Ok(value)
    }

    fn set(&mut self, slot: usize, value: &Value<'a>) -> Done<()> {
        *self.variables.get_mut(slot).ok_or(Failed)? = value.clone();
        Ok(())
    }

    fn command(&mut self, command: &'a Command, dot: &Value<'a>, piped: Option<Value<'a>>) -> Done<Value<'a>> {
        match &command.head {
            Operand::Function(function @ (Function::And | Function::Or)) => {
                self.either(*function == Function::Or, command, dot, piped)
            }
            Operand::Function(function) => {
                let args = self.args(command, dot, piped)?;
                // A function's result is at most a constant factor larger than its arguments.
                self.pay(args.iter().map(Value::bytes).sum())?;
                let made = self.function(*function, args)?;
                self.pay(made.bytes())?;
                Ok(made)
            }
            Operand::Path(base, names) => {
                let args = self.args(command, dot, piped)?;
                self.path(base, names, dot, args)
            }
            head if command.args.is_empty() && piped.is_none() => self.operand(head, dot),
            _ => Err(Failed),
        }
    }

    fn args(&mut self, command: &'a Command, dot: &Value<'a>, piped: Option<Value<'a>>) -> Done<Vec<Value<'a>>> {
        let mut args = Vec::with_capacity(command.args.len() + usize::from(piped.is_some()));
        for arg in &command.args {
            args.push(self.operand(arg, dot)?);
        }
        args.extend(piped);
        Ok(args)
    }

    fn operand(&mut self, operand: &'a Operand, dot: &Value<'a>) -> Done<Value<'a>> {
        Ok(match operand {
            Operand::Nil => Value::Nil,
            Operand::Bool(value) => Value::Bool(*value),
            Operand::Int(value) => Value::Int(*value),
            Operand::Float(value) => Value::Float(*value),
            Operand::Text(value) => Value::Text(Cow::Borrowed(value)),
            Operand::Function(_) => return Err(Failed),
            Operand::Path(base, names) => return self.path(base, names, dot, Vec::new()),
        })
    }

    /// Evaluates `and` or `or` with short-circuiting.
    fn either(&mut self, or: bool, command: &'a Command, dot: &Value<'a>, piped: Option<Value<'a>>) -> Done<Value<'a>> {
        let mut last = None;
        for arg in &command.args {
            let value = self.operand(arg, dot)?;
            if funcs::truth(&value)? == or {
                return Ok(value);
            }
            last = Some(value);
        }
        piped.or(last).ok_or(Failed)
    }

    /// Functions that need more than their arguments.
    fn function(&self, function: Function, mut args: Vec<Value<'a>>) -> Done<Value<'a>> {
        if function == Function::Index && args.first() == Some(&Value::Object(Object::Header)) {
            let [_, Value::Text(name), rest @ ..] = &args[..] else { return Err(Failed) };
            let values = if is_canonical(name) { self.values(name) } else { Vec::new() };
            let rest = rest.to_vec();
            return rest.into_iter().try_fold(Value::List(values), |value, at| funcs::index(&value, &at));
        }
        for arg in &mut args {
            if let Value::Object(Object::Url) = arg {
                let mut text = String::new();
                url::write(&mut text, &self.entry.request.target);
                *arg = Value::Text(Cow::Owned(text));
            }
        }
        funcs::call(function, &args, self.compat)
    }

    /// The id is client text. Log backends index a JSON line by it, so there it must
    /// be a real W3C or B3 id; elsewhere it only must not contain a separator.
    fn accepts_trace_id(&self, id: &str) -> bool {
        match self.compat {
            Compat::Strict => true,
            Compat::Better if is_json(self.out) => {
                matches!(id.len(), 16 | 32) && id.bytes().all(|byte| byte.is_ascii_hexdigit())
            }
            Compat::Better => id.bytes().all(|byte| byte.is_ascii_alphanumeric()),
        }
    }

    fn values(&self, name: &str) -> Vec<Cow<'a, str>> {
        let request = self.entry.request;
        let same = |known: &http::HeaderName| known.as_str().eq_ignore_ascii_case(name);
        let found = request.headers.iter().filter(|(known, _)| same(known));
        // Up to Knative 1.20 the default template prints this header instead of `.TraceID`.
        let validate = name.eq_ignore_ascii_case("x-b3-traceid");
        let values = found.map(|(_, value)| String::from_utf8_lossy(value));
        values.filter(|value| !validate || self.accepts_trace_id(value)).collect()
    }

    /// Resolves a chain of members. The arguments go to the last.
    fn path(&mut self, base: &'a Base, names: &'a [String], dot: &Value<'a>, args: Vec<Value<'a>>) -> Done<Value<'a>> {
        let mut at = match base {
            Base::Dot => dot.clone(),
            Base::Variable(slot) => {
                let value = self.variables.get(*slot).cloned().ok_or(Failed)?;
                self.pay(value.bytes())?;
                value
            }
            Base::Pipe(pipe) => self.pipe(pipe, dot)?,
        };
        let Some((last, before)) = names.split_last() else {
            return if args.is_empty() { Ok(at) } else { Err(Failed) };
        };
        for name in before {
            at = self.member(&at, name, &[])?;
        }
        self.member(&at, last, &args)
    }

    fn member(&self, of: &Value<'a>, name: &'a str, args: &[Value<'a>]) -> Done<Value<'a>> {
        let Value::Object(object) = of else { return Err(Failed) };
        let takes = match member(*object, name) {
            Member::Field(_) => 0,
            Member::Method(_, count) => count,
            Member::Unsupported | Member::Unknown => return Err(Failed),
        };
        if args.len() != takes {
            return Err(Failed);
        }
        self.get(*object, name, args.first())
    }

    fn get(&self, object: Object, name: &'a str, arg: Option<&Value<'a>>) -> Done<Value<'a>> {
        let entry = self.entry;
        let request = self.entry.request;
        let text = |text: &'a str| Value::Text(Cow::Borrowed(text));
        Ok(match (object, name) {
            (Object::Root, "Request") => Value::Object(Object::Request),
            (Object::Root, "Response") => Value::Object(Object::Response),
            (Object::Root, "Revision") => Value::Object(Object::Revision),
            (Object::Root, "Time") => {
                let mut time = String::new();
                crate::go_time::iso8601(&mut time, runtime::clock::to_wall(runtime::clock::now()));
                Value::Text(time.into())
            }
            (Object::Root, "TraceID") => match request.trace_id() {
                id if self.accepts_trace_id(&id) => Value::Text(id),
                _ => text(""),
            },
            (Object::Request, "Method") => text(request.method.as_str()),
            (Object::Request, "RequestURI") => text(&request.target),
            (Object::Request, "Host") => text(&request.host),
            (Object::Request, "Proto") => text(request.protocol),
            (Object::Request, "RemoteAddr") => Value::Text(Cow::Owned(request.remote_addr())),
            (Object::Request, "UserAgent") => Value::Text(request.first("user-agent")),
            (Object::Request, "Referer") => Value::Text(request.first("referer")),
            (Object::Request, "ContentLength") => Value::Int(request.content_length),
            (Object::Request, "ProtoMajor") => Value::Int(if request.protocol == "HTTP/2.0" { 2 } else { 1 }),
            (Object::Request, "ProtoMinor") => Value::Int(i64::from(request.protocol == "HTTP/1.1")),
            (Object::Request, "Header") => Value::Object(Object::Header),
            (Object::Request, "URL") => Value::Object(Object::Url),
            (Object::Response, "Code") => Value::Int(i64::from(entry.code)),
            (Object::Response, "Size") => Value::Int(i64::try_from(entry.size).unwrap_or(i64::MAX)),
            (Object::Response, "Latency") => Value::Float(entry.seconds),
            (Object::Revision, "Name") => text(&entry.who.revision),
            (Object::Revision, "Namespace") => text(&entry.who.namespace),
            (Object::Revision, "Service") => text(&entry.who.service),
            (Object::Revision, "Configuration") => text(&entry.who.configuration),
            (Object::Revision, "PodName") => text(&entry.who.pod),
            (Object::Revision, "PodIP") => text(&entry.who.pod_ip),
            (Object::Header, name) => return self.header(name, arg),
            (Object::Url, "IsAbs") => Value::Bool(url::is_absolute(&request.target)),
            (Object::Url, name) => Value::Text(url::part(&request.target, name).ok_or(Failed)?),
            _ => return Err(Failed),
        })
    }

    fn header(&self, name: &'a str, arg: Option<&Value<'a>>) -> Done<Value<'a>> {
        let Some(arg) = arg else {
            let values = if is_canonical(name) { self.values(name) } else { Vec::new() };
            return Ok(if values.is_empty() { Value::Missing } else { Value::List(values) });
        };
        let Value::Text(wanted) = arg else { return Err(Failed) };
        let mut values = self.values(wanted);
        match name {
            "Values" => Ok(Value::List(values)),
            _ if values.is_empty() => Ok(Value::Text(Cow::Borrowed(""))),
            _ => Ok(Value::Text(values.swap_remove(0))),
        }
    }
}
