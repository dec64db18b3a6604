//! Errors of API calls, in words that are safe to log.

/// The API server's own message, or what went wrong on the way. kube's text would add a dump
/// of the status, or quote the value that did not decode, which may be from a Secret.
pub fn message(error: &kube::Error) -> String {
    match error {
        kube::Error::Api(status) => status.message.clone(),
        kube::Error::SerdeError(error) => format!("the response does not decode: {}", without_values(error)),
        // hyper's own message says only that it could not connect.
        kube::Error::Service(error) => match std::iter::successors(error.source(), |cause| cause.source()).last() {
            Some(cause) if !error.to_string().contains(&cause.to_string()) => format!("{error}: {cause}"),
            _ => error.to_string(),
        },
        other => other.to_string(),
    }
}

/// What a decoder expected, without what it found.
pub fn without_values(error: &serde_json::Error) -> String {
    let text = error.to_string();
    let is_mismatch = ["invalid type: ", "invalid value: "].iter().any(|start| text.starts_with(start));
    match text.rsplit_once(", expected ") {
        Some((_, expected)) if is_mismatch => format!("expected {expected}"),
        _ if text.starts_with("missing field ") || !error.is_data() => text,
        _ => "a value is invalid".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use k8s_openapi::api::core::v1::Pod;

    #[test]
    fn a_decode_error_quotes_no_value() {
        for (json, expected) in [
            (r#"{"spec": {"priority": "hunter2, expected hunter2"}}"#, "expected i32"),
            (r#"{"kind": "hunter2"}"#, "expected Pod"),
            (r#"{"status": {"startTime": "hunter2"}}"#, "a value is invalid"),
            ("hunter2", "line 1 column 1"),
        ] {
            let text = message(&kube::Error::SerdeError(serde_json::from_str::<Pod>(json).unwrap_err()));
            assert!(text.contains(expected) && !text.contains("hunter2"), "{text}");
        }
    }
}
