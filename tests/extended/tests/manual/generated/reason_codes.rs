//! The page of each reason code, from its row and its comment in `reason_code.rs`.

use super::comment::Comment;
use super::table;
use crate::read;
use http_proxy::message::reason_code::{ReasonCode, ReasonKind};
use regex::Regex;

const SOURCE: &str = "crates/proxy/http-proxy/src/message/reason_code.rs";

fn comment(code: ReasonCode) -> Comment {
    let row = Regex::new(&format!(r#"(?m)((?:^ +///.*\n)+) +[A-Za-z]+ = "{code}","#)).unwrap();
    Comment::parse(&row.captures(&read(SOURCE)).unwrap_or_else(|| panic!("{code} has no comment"))[1])
}

fn status(code: ReasonCode, comment: &Comment) -> String {
    let own = code.status().as_u16().to_string();
    comment.labelled("Status").map_or(own, |text| text.trim_end_matches('.').to_owned())
}

fn retry(comment: &Comment) -> Option<&str> {
    comment.labelled("Retry").map(|text| text.trim_end_matches('.'))
}

pub(super) fn page(code: ReasonCode) -> String {
    let comment = comment(code);
    let mut text = format!("<!-- Generated from {SOURCE}. -->\n\n# `{code}`\n\n{}\n\n", comment.text().join("\n\n"));
    text += &format!("- Status: {}\n", status(code, &comment));
    if let Some(retry) = retry(&comment) {
        text += &format!("- Safe to retry: {retry}\n");
    }
    match comment.labelled("Remedy") {
        Some(remedy) => text += &format!("\n## What to do\n\n{remedy}\n"),
        None => assert_ne!(code.kind(), ReasonKind::Refusal, "{code} has no remedy"),
    }
    text
}

pub(super) fn index() -> String {
    let rows = ReasonCode::ALL.iter().map(|&code| {
        let comment = comment(code);
        [format!("[`{code}`]({code}.md)"), status(code, &comment), comment.text()[0].to_owned()]
    });
    table(["Code", "Status", "Meaning"], rows)
}
