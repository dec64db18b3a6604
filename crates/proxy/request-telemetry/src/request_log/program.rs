//! A compiled template.

use super::capture::{Entry, Wanted};
use super::field::Field;
use super::{check, lex, parse, run};
use model::compat::Compat;

/// A template, ready to be run.
pub struct Template {
    pub(super) body: Vec<Node>,
    wanted: Wanted,
}

/// A piece of a template.
pub(super) enum Node {
    Text(String),
    Action(Pipe),
    /// Replaces a simple action once the template has been checked.
    Field(Field),
    If(Branch),
    With(Branch),
    Range(Branch),
}

/// An `if`, `with` or `range` block.
pub(super) struct Branch {
    pub(super) pipe: Pipe,
    pub(super) then: Vec<Node>,
    pub(super) otherwise: Vec<Node>,
}

/// Commands, each of which gets the value of the one before.
#[derive(Default)]
pub(super) struct Pipe {
    /// Stack indices of the variables that the pipeline sets.
    pub(super) sets: Vec<usize>,
    /// True when they are declared here.
    pub(super) declares: bool,
    pub(super) commands: Vec<Command>,
}

/// A function or operand with its arguments.
pub(super) struct Command {
    pub(super) head: Operand,
    pub(super) args: Vec<Operand>,
}

pub(super) enum Operand {
    Nil,
    Bool(bool),
    Int(i64),
    Float(f64),
    Text(String),
    Function(Function),
    /// A base value and a chain of member names.
    Path(Base, Vec<String>),
}

pub(super) enum Base {
    Dot,
    Variable(usize),
    Pipe(Pipe),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Function {
    And,
    Or,
    Not,
    Len,
    Index,
    Print,
    Printf,
    Println,
    Html,
    Js,
    Urlquery,
    Eq,
    Ne,
    Lt,
    Le,
    Gt,
    Ge,
}

impl Function {
    pub(super) fn named(name: &str) -> Option<Function> {
        Some(match name {
            "and" => Function::And,
            "or" => Function::Or,
            "not" => Function::Not,
            "len" => Function::Len,
            "index" => Function::Index,
            "print" => Function::Print,
            "printf" => Function::Printf,
            "println" => Function::Println,
            "html" => Function::Html,
            "js" => Function::Js,
            "urlquery" => Function::Urlquery,
            "eq" => Function::Eq,
            "ne" => Function::Ne,
            "lt" => Function::Lt,
            "le" => Function::Le,
            "gt" => Function::Gt,
            "ge" => Function::Ge,
            _ => return None,
        })
    }
}

impl Template {
    /// Compiles a template, adding a final newline if it has none.
    ///
    /// # Errors
    /// A syntax error, or every unsupported feature by name.
    pub fn compile(text: &str) -> Result<Template, Vec<String>> {
        let text = if text.ends_with('\n') { text.to_owned() } else { format!("{text}\n") };
        let pieces = lex::pieces(&text).map_err(|error| vec![error])?;
        let mut body = parse::body(pieces).map_err(|error| vec![error])?;
        let wanted = check::check(&body)?;
        for node in &mut body {
            if let Node::Action(pipe) = node
                && let Some(field) = Field::resolve(pipe)
            {
                *node = Node::Field(field);
            }
        }
        Ok(Template { body, wanted })
    }

    /// Headers that it reads.
    pub(crate) fn headers(&self) -> &Wanted {
        &self.wanted
    }

    /// Renders one request's line into `out`.
    pub(super) fn run(&self, entry: &Entry<'_>, compat: Compat, out: &mut String) -> Result<(), run::Failed> {
        run::run(&self.body, entry, compat, out)
    }
}
