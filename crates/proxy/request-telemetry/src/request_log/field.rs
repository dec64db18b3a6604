//! A shortcut for `{{.A.B}}` and `{{js .A.B}}`, which make up most templates.
//! Their paths are resolved once, so that a line skips the general evaluator.

use super::program::{Base, Command, Function, Operand, Pipe};
use super::value::{Member, Object, Type, member};

/// An action that prints one string or number.
pub(super) struct Field {
    pub(super) object: Object,
    pub(super) name: String,
    pub(super) js: bool,
}

impl Field {
    /// `pipe` must be at the top level of the template, where the dot is the root.
    pub(super) fn resolve(pipe: &Pipe) -> Option<Field> {
        let ([], [Command { head, args }]) = (&pipe.sets[..], &pipe.commands[..]) else { return None };
        let (path, js) = match (head, &args[..]) {
            (Operand::Path(Base::Dot, path), []) => (path, false),
            (Operand::Function(Function::Js), [Operand::Path(Base::Dot, path)]) => (path, true),
            _ => return None,
        };
        let (name, parents) = path.split_last()?;
        let object = parents.iter().try_fold(Object::Root, |object, name| match member(object, name) {
            Member::Field(Type::Object(inner)) => Some(inner),
            _ => None,
        })?;
        let (Member::Field(kind) | Member::Method(kind, 0)) = member(object, name) else { return None };
        matches!(kind, Type::Text | Type::Int | Type::Float).then(|| Field { object, name: name.clone(), js })
    }
}
