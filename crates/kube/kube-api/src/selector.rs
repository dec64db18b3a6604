//! Label selectors in the text form of the scale subresource, which kube can
//! write but not read.

use crate::resource::Labels;
use kube::core::Expression;

/// Whether a Service's selector picks a pod with these labels.
pub fn selects(selector: &Labels, labels: &Labels) -> bool {
    selector.iter().all(|(key, value)| labels.get(key) == Some(value))
}

/// The label that is likeliest to match few other pods: one whose value is part of the object's name.
pub fn rarest<'a>(labels: &'a Labels, name: &str) -> Option<(&'a str, &'a str)> {
    let pairs = labels.iter().map(|(key, value)| (key.as_str(), value.as_str()));
    pairs.max_by_key(|(_, value)| (name.contains(value), value.len()))
}

/// Reads `a=b,c in (d,e),!f`.
pub fn parse(text: &str) -> Vec<Expression> {
    let mut in_set = false;
    let terms = text.split(|char| {
        in_set = (in_set || char == '(') && char != ')';
        char == ',' && !in_set
    });
    terms.map(|term| expression(term.trim())).collect()
}

fn expression(term: &str) -> Expression {
    let word = |text: &str| text.trim_matches([' ', '=', '(', ')']).to_owned();
    if let Some((key, values)) = term.split_once(" notin ") {
        Expression::NotIn(word(key), values.split(',').map(word).collect())
    } else if let Some((key, values)) = term.split_once(" in ") {
        Expression::In(word(key), values.split(',').map(word).collect())
    } else if let Some((key, value)) = term.split_once("!=") {
        Expression::NotEqual(word(key), word(value))
    } else if let Some((key, value)) = term.split_once('=') {
        Expression::Equal(word(key), word(value))
    } else if let Some(key) = term.strip_prefix('!') {
        Expression::DoesNotExist(word(key))
    } else {
        Expression::Exists(word(term))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_operator_is_read() {
        let set = || ["x".to_owned(), "y".to_owned()].into();
        let expected = [
            Expression::Equal("example.com/a".into(), "b".into()),
            Expression::In("c".into(), set()),
            Expression::NotIn("in".into(), set()),
            Expression::NotEqual("e".into(), "f".into()),
            Expression::DoesNotExist("g".into()),
            Expression::Exists("h".into()),
            Expression::Equal("i".into(), String::new()),
        ];
        assert_eq!(parse("example.com/a==b,c in (x,y), in notin (x, y),e!=f,!g,h,i="), expected);
    }
}
