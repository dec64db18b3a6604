//! The variable `ZEROSCALE_HTTP1`, which releases had. It selects nothing, because there is one HTTP/1 codec.

use runtime::config::env::Env;

pub const SETTING: &str = "ZEROSCALE_HTTP1";

/// The value of [`SETTING`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Http1 {
    /// Ours: [`crate::protocol::h1`].
    #[default]
    Own,
    /// A build with this feature accepts `hyper`, warns, and uses our codec too.
    #[cfg(feature = "hyper-http1")]
    Hyper,
}

impl Http1 {
    /// Reads `ZEROSCALE_HTTP1`: `own` (the default) or `hyper`.
    pub fn read(env: &mut Env) -> Http1 {
        env.own(SETTING, Http1::parse).unwrap_or_default()
    }

    /// Logs that `hyper` has no effect, if it is set. Call this once, after the logger is installed.
    #[doc(hidden)]
    pub fn warn_if_deprecated(self) {
        if self != Http1::Own {
            tracing::warn!("{SETTING}=hyper has no effect, because the hyper fallback was removed; unset it");
        }
    }

    fn parse(text: &str) -> Result<Http1, String> {
        match text {
            "own" => Ok(Http1::Own),
            #[cfg(feature = "hyper-http1")]
            "hyper" => Ok(Http1::Hyper),
            #[cfg(not(feature = "hyper-http1"))]
            "hyper" => Err("the hyper fallback was removed; unset the variable".to_owned()),
            other => Err(format!("`{other}` is neither `own` nor `hyper`")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_is_our_own_and_an_error_names_the_setting() {
        let read = |value: Option<&str>| {
            let mut env = Env::new(value.map(|value| (SETTING.into(), value.into())));
            let http1 = Http1::read(&mut env);
            env.finish(http1).map_err(|faults| faults.to_string())
        };
        assert_eq!([None, Some(""), Some("own")].map(read), [const { Ok(Http1::Own) }; 3]);
        assert!(read(Some("Hyper")).unwrap_err().contains("ZEROSCALE_HTTP1: `Hyper` is neither"));
        match read(Some("hyper")) {
            Ok(other) => assert!(cfg!(feature = "hyper-http1") && other != Http1::Own),
            Err(fault) => assert!(fault.contains("ZEROSCALE_HTTP1: ") && fault.contains("was removed")),
        }
    }
}
