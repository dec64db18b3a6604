//! The one way into the YAML parser: the options of each kind of file, and its error messages.

use crate::error::Error;
use crate::yaml::Node;
use serde::de::DeserializeOwned;
use serde_json::Value;
use serde_saphyr::{DuplicateKeyPolicy, MessageFormatter, NonFiniteFloatPolicy, UserMessageFormatter};

/// Kubernetes' `managedFields`, the deepest part of a saved Service, needs about half of it.
const DEPTH_MAX: usize = 32;
/// Values in one file, with aliases expanded.
const NODES_MAX: usize = 250_000;
/// Text in one file, with aliases expanded.
const SCALAR_BYTES_MAX: usize = 8 << 20;

/// The values, and the MiB of text, that aliases may add to all files of one input.
const ALIASED_VALUES_MAX: usize = 500_000;
const ALIASED_MIB_MAX: usize = 64;

/// Bounds what aliases add to an input. The parser's own bounds start anew with each document.
#[derive(Clone, Copy, Default)]
pub struct Expansion {
    written_bytes: usize,
    values: usize,
    text_bytes: usize,
}

impl Expansion {
    fn add(&mut self, value: &Value) {
        self.values += 1;
        match value {
            Value::String(text) => self.text_bytes += text.len(),
            Value::Array(items) => items.iter().for_each(|item| self.add(item)),
            Value::Object(fields) => {
                self.text_bytes += fields.keys().map(String::len).sum::<usize>();
                fields.values().for_each(|field| self.add(field));
            }
            Value::Null | Value::Bool(_) | Value::Number(_) => {}
        }
    }

    /// Without aliases, a value takes two bytes of the input or more, and an escape grows by at most a half.
    fn check(&self) -> Result<(), Error> {
        let is_within = self.values <= self.written_bytes / 2 + ALIASED_VALUES_MAX
            && self.text_bytes <= 2 * self.written_bytes + (ALIASED_MIB_MAX << 20);
        let problem = || {
            format!("aliases expand too far; the limit is {ALIASED_VALUES_MAX} values or {ALIASED_MIB_MAX} MiB in all")
        };
        if is_within { Ok(()) } else { Err(Error { problem: problem(), ..Error::default() }) }
    }
}

/// How a kind of file differs from the parser's defaults, which bound depth, size and aliases.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Dialect {
    /// No difference.
    Standard,
    /// `on` and `yes` are text, also where no type is expected.
    StrictBooleans,
    /// `0644` is octal, a document may be large, and of a repeated key the last counts.
    Kubectl,
    /// The bounds that `up` and the simulator document.
    Bounded,
    /// The file has credentials, so a syntax error quotes nothing of it.
    Secret,
    /// Like `Secret`, but of a repeated key the last counts.
    Kubeconfig,
}

/// Joining files with `cat` leaves each one's byte order mark at the start of a line.
fn without_inner_marks(text: &str) -> String {
    text.replace("\n\u{feff}", "\n")
}

impl Dialect {
    /// The documents that are not empty, with their scalars as they were written.
    pub fn trees(self, text: &str) -> Result<Vec<Node>, Error> {
        let text = &without_inner_marks(text);
        let mut options = self.options();
        options.non_finite_float_policy = NonFiniteFloatPolicy::PassThrough;
        let mut documents: Vec<Node> = serde_saphyr::from_str_multiple_with_options(text, options)
            .map_err(|error| self.error(text, "invalid YAML: ", &error))?;
        documents.iter_mut().for_each(|document| document.restore_scalars(text));
        Ok(documents)
    }

    /// The documents that are not empty, with YAML's own types. `expansion` has that of the input's earlier files, and
    /// stays as it is after an error.
    pub fn values(self, text: &str, expansion: &mut Expansion) -> Result<Vec<Value>, Error> {
        let text = &without_inner_marks(text);
        let mut total = Expansion { written_bytes: expansion.written_bytes + text.len(), ..*expansion };
        let mut documents = Vec::new();
        for document in serde_saphyr::read_with_options(&mut text.as_bytes(), self.options()) {
            let document = document.map_err(|error| self.error(text, "invalid YAML: ", &error))?;
            total.add(&document);
            total.check()?;
            documents.push(document);
        }
        *expansion = total;
        Ok(documents)
    }

    /// The only document. It builds no tree, so it suits a large file.
    pub fn typed<T: DeserializeOwned>(self, text: &str) -> Result<T, Error> {
        serde_saphyr::from_str_with_options(text, self.options()).map_err(|error| {
            // Tracking the field allocates for every key, so only an invalid file pays for it.
            let mut track = serde_path_to_error::Track::new();
            let _ = serde_saphyr::with_deserializer_from_str_with_options(text, self.options(), |yaml| {
                T::deserialize(serde_path_to_error::Deserializer::new(yaml, &mut track))
            });
            let field = track.path().to_string().trim_end_matches(['.', '?']).to_owned();
            Error { field, ..self.error(text, "", &error) }
        })
    }

    fn options(self) -> serde_saphyr::Options {
        let mut options = serde_saphyr::options! {
            with_snippet: false,
            coerce_quoted_scalars: true,
            strict_booleans: self == Dialect::StrictBooleans,
            legacy_octal_numbers: self == Dialect::Kubectl,
        };
        if self == Dialect::Bounded {
            options.budget = serde_saphyr::budget! {
                max_depth: DEPTH_MAX,
                max_nodes: NODES_MAX,
                max_documents: 10_000,
                max_total_scalar_bytes: SCALAR_BYTES_MAX,
                // Hundreds of services may well share one anchor.
                enforce_alias_anchor_ratio: false,
            };
        }
        if self == Dialect::Kubectl {
            // One list may have all of a cluster's objects of a kind.
            options.budget = serde_saphyr::budget! { max_nodes: 4_000_000, max_events: 8_000_000 };
        }
        if matches!(self, Dialect::Kubectl | Dialect::Kubeconfig) {
            options.duplicate_keys = DuplicateKeyPolicy::LastWins;
        }
        options
    }

    fn error(self, text: &str, prefix: &str, error: &serde_saphyr::Error) -> Error {
        let message = UserMessageFormatter.format_message(error);
        // The parser's messages can quote a password that starts with `*` or `!`.
        let message = match self {
            _ if text.trim_start().starts_with("```") => "remove Markdown's ``` lines around it",
            Dialect::Secret if message.contains("duplicate") => "a key appears twice",
            Dialect::Secret | Dialect::Kubeconfig if message.contains("tab") => "it cannot be indented with tabs",
            Dialect::Secret | Dialect::Kubeconfig => "check the indentation, and quote values with special characters",
            _ => message.lines().next().unwrap_or_default(),
        };
        let line = error.location().map_or(1, |at| at.line().max(1));
        let column = error.location().map(|at| format!(" (column {})", at.column())).unwrap_or_default();
        // The parser notices a no-break space, which looks like a plain one, only on a later line.
        let is_pasted = text.lines().take(line as usize).any(|line| line.contains('\u{a0}'));
        let hint = if is_pasted { "; replace the file's no-break spaces (U+00A0) with plain ones" } else { "" };
        Error { line: Some(line), problem: format!("{prefix}{message}{column}{hint}"), ..Error::default() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::Errors;
    use crate::field::Field;
    use std::collections::BTreeMap;

    #[test]
    fn a_type_error_names_the_file_the_line_and_the_field() {
        let error = Dialect::Standard.typed::<BTreeMap<String, Vec<u8>>>("a: [1]\nb: [2, x]\n").unwrap_err();
        assert_eq!(error.to_string(), "line 2: b[1]: invalid u8 (column 8)");
        assert_eq!(Error { file: "f.yaml".into(), ..error }.to_string(), "f.yaml:2: b[1]: invalid u8 (column 8)");
    }

    #[test]
    fn a_number_or_a_boolean_may_be_in_quotes() {
        assert_eq!(Dialect::Standard.typed::<(u8, f64, bool)>("['1', \"1.5\", 'true']").unwrap(), (1, 1.5, true));
    }

    #[test]
    fn a_tree_has_the_text_that_a_string_field_gets() {
        type Texts = BTreeMap<String, Option<String>>;
        let scalars = "0x1F|1.10|007|no|~|NULL|''|.nan|-.inf|1e999|1_0|&a 0o7|!!str 1.0|123456789012345678901234567890";
        for text in scalars.split('|').map(|scalar| format!("ü: {scalar} # note")) {
            let trees = Dialect::Secret.trees(&text).unwrap();
            let errors = Errors::default();
            let texts = Field::root(&trees[0], "".as_ref(), &errors).typed::<Texts>(|_, _| None);
            assert_eq!(texts, Some(Dialect::Standard.typed(&text).unwrap()), "{text}");
        }
    }

    #[test]
    fn aliases_are_bounded_over_all_documents_and_files() {
        let list = |item: &str, count| vec![item; count].join(",");
        let of_values = format!("a: &a [{}]\nb: [{}]\n", list("1", 2000), list("*a", 50));
        let of_text = format!("a: &a {}\nb: [{}]\n", "x".repeat(300_000), list("*a", 50));
        for text in [of_values, of_text] {
            let error = Dialect::Kubectl.values(&[&*text; 8].join("---\n"), &mut Expansion::default()).unwrap_err();
            assert!(error.problem.contains("the limit is 500000 values or 64 MiB"), "{error}");
            let expansion = &mut Expansion::default();
            let read = (0..8).take_while(|_| Dialect::Kubectl.values(&text, expansion).is_ok()).count();
            assert!((4..8).contains(&read), "{read}");
            Dialect::Kubectl.values("a: 1", expansion).unwrap();
        }
    }

    #[test]
    fn a_pasted_markdown_fence_is_named() {
        assert!(Dialect::Secret.trees("```yaml\na: 1\n```\n").unwrap_err().problem.contains("Markdown"));
    }

    #[test]
    fn only_the_secret_dialect_hides_what_the_parser_quotes() {
        let error = |dialect: Dialect| dialect.trees("hunter2: 1\nhunter2: 2\n").unwrap_err().to_string();
        assert!(error(Dialect::Bounded).contains("hunter2"));
        assert_eq!(error(Dialect::Secret), "line 2: invalid YAML: a key appears twice (column 1)");
    }
}
