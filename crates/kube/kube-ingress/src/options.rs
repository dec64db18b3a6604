//! The chart's values for the ingress.

use runtime::config::env::Env;

/// The activators and the controller must have the same options, because both translate the routes.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// Only the namespace that owns a host may have Ingress rules for it.
    pub reserves_hosts: bool,
    /// A host with a `tls` section redirects to HTTPS, if the section lists it or it has a certificate.
    pub redirects_to_https: bool,
}

impl Default for Options {
    fn default() -> Options {
        Options { reserves_hosts: false, redirects_to_https: true }
    }
}

impl Options {
    /// From the environment; errors are collected in `env`.
    pub fn read(env: &mut Env) -> Options {
        const REDIRECT: &str = "ZEROSCALE_INGRESS_HTTPS_REDIRECT";
        Options {
            reserves_hosts: env.flag("ZEROSCALE_INGRESS_RESERVE_HOSTS"),
            redirects_to_https: env.raw(REDIRECT).is_none_or(str::is_empty) || env.flag(REDIRECT),
        }
    }
}
