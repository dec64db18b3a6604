//! The setting that selects an app's HTTP version.

use std::str::FromStr;

/// The HTTP version used towards an app.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum AppProtocol {
    /// The client's version, unless the app shows that it speaks only the other.
    #[default]
    Auto,
    /// Always HTTP/1.1.
    Http1,
    /// Always HTTP/2 without TLS, by prior knowledge.
    H2c,
}

impl FromStr for AppProtocol {
    type Err = String;

    fn from_str(text: &str) -> Result<AppProtocol, String> {
        match text.to_ascii_lowercase().as_str() {
            "auto" => Ok(AppProtocol::Auto),
            "http1" => Ok(AppProtocol::Http1),
            "h2c" => Ok(AppProtocol::H2c),
            _ => Err(format!("`{text}` is not one of `auto`, `http1`, `h2c`")),
        }
    }
}
