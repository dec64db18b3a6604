//! Selects Knative's exact behaviour or our corrected one.

/// Whether to reproduce Knative's known flaws (`ZEROSCALE_COMPAT`).
///
/// Code that does not take a `Compat` behaves the same in both modes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Compat {
    /// As Knative does, flaws included.
    Strict,
    /// With Knative's flaws corrected.
    #[default]
    Better,
}

impl std::str::FromStr for Compat {
    type Err = String;

    /// Also accepts `default` for `better`, because recordings and the manual use that name.
    fn from_str(text: &str) -> Result<Compat, String> {
        match text.to_ascii_lowercase().as_str() {
            "strict" => Ok(Compat::Strict),
            "better" | "default" => Ok(Compat::Better),
            _ => Err(format!("`{text}` is neither `strict` nor `better`")),
        }
    }
}
