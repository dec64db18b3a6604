//! The part of GJSON's path syntax that selects one value. Its wildcards, multipaths and modifiers are
//! left out, because they let one user's path take exponential time or memory in a shared autoscaler.

use serde_json::Value;

#[derive(Clone)]
pub(crate) struct Path(Vec<Step>);

#[derive(Clone)]
enum Step {
    /// An object's key or an array's index.
    Key(String),
    /// `#`: the length of an array.
    Length,
    /// `#(key==value)`: the first such element of an array.
    First(String, String),
}

impl Path {
    pub(super) fn parse(mut text: &str) -> Option<Path> {
        let mut steps = Vec::new();
        if text == "@this" {
            return Some(Path(steps));
        }
        if text.starts_with("$.") {
            return None;
        }
        loop {
            let (step, rest) = step(text)?;
            steps.push(step);
            if rest.is_empty() {
                return Some(Path(steps));
            }
            text = rest.strip_prefix('.')?;
        }
    }

    pub(super) fn find(&self, document: Value) -> Option<Value> {
        self.0.iter().try_fold(document, |value, step| match (value, step) {
            (Value::Object(mut object), Step::Key(key)) => object.remove(key),
            (Value::Array(array), Step::Key(index)) => array.into_iter().nth(index.parse().ok()?),
            (Value::Array(array), Step::Length) => Some(array.len().into()),
            (Value::Array(array), Step::First(key, wanted)) => {
                array.into_iter().find(|item| equals(&item[key], wanted))
            }
            _ => None,
        })
    }
}

/// As in GJSON, the element's type decides how the text is read.
fn equals(element: &Value, text: &str) -> bool {
    match element {
        Value::String(element) => element == text,
        Value::Number(element) => text.parse().ok() == element.as_f64(),
        Value::Bool(element) => text.parse() == Ok(*element),
        Value::Null => text == "null",
        _ => false,
    }
}

/// The first step of `text`, and the rest.
fn step(text: &str) -> Option<(Step, &str)> {
    if let Some(query) = text.strip_prefix("#(") {
        let (condition, rest) = query.split_once(')')?;
        let (key, value) = condition.split_once('=').filter(|(key, _)| !key.contains(['<', '>', '!', '%', '.']))?;
        let value = value.trim_start_matches('=').trim();
        let value = if value.starts_with('"') { serde_json::from_str(value).ok()? } else { value.to_owned() };
        return Some((Step::First(key.trim().to_owned(), value), rest));
    }
    if let Some(rest) = text.strip_prefix('#') {
        return Some((Step::Length, rest));
    }
    let mut key = String::new();
    let mut chars = text.chars();
    while !chars.as_str().is_empty() && !chars.as_str().starts_with('.') {
        match chars.next()? {
            '\\' => key.push(chars.next()?),
            '*' | '?' | '|' | '[' | '{' => return None,
            c => key.push(c),
        }
    }
    (!key.is_empty()).then_some((Step::Key(key), chars.as_str()))
}
