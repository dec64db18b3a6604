//! Chooses the HTTP version in which a request reaches an app, and learns which versions the app speaks.
//!
//! A request goes in HTTP/1 unless it needs HTTP/2, or the app speaks nothing else. Whatever has been learned falls
//! back to unproven when the app contradicts it.

/// The versions that an app is known to speak.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Evidence {
    #[default]
    Unknown,
    /// HTTP/2 is unproven.
    Http1,
    Http1Only,
    /// HTTP/1 is unproven.
    Http2(Uploads),
    Http2Only,
    Both(Uploads),
}

/// Whether an app's HTTP/2 is for more than gRPC. That of etcd is not.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Uploads {
    Unproven,
    Served,
    Refused,
}

/// How much a request needs HTTP/2.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Need {
    Nothing,
    /// An HTTP/2 client's body. The app may respond while it reads, and Go's HTTP/1 server would then drop the rest.
    Upload,
    /// It keeps its version if the app speaks that.
    Stream,
    /// It cannot work in HTTP/1.
    Grpc,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Choice {
    Http1,
    Http2,
    /// With its body buffered, so that it can be sent again in HTTP/2.
    GuessHttp1,
    /// The same, the other way round.
    GuessHttp2,
    /// A probe must first find out whether the app speaks HTTP/2.
    Probe,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Observation {
    ServedHttp1,
    /// It has refused HTTP/1 as such.
    RefusedHttp1,
    /// It has dropped or refused a request in HTTP/1, for a cause that may be the version.
    DoubtedHttp1,
    GreetedInHttp2,
    /// It has responded to HTTP/2's preface in HTTP/1.
    GreetedInHttp1,
    Upload(Uploads),
    /// It cannot be reached, or has failed a proven version. Its successor may speak another.
    Replaced,
}

/// `has_probed`: this request has had its probe, or it is too early for another.
#[inline]
pub fn choose(known: Evidence, need: Need, has_probed: bool) -> Choice {
    use Evidence::{Both, Http1, Http1Only, Http2, Http2Only, Unknown};
    match (known, need) {
        (Http2Only, _) => Choice::Http2,
        (Unknown | Http1, Need::Upload | Need::Stream | Need::Grpc) if !has_probed => Choice::Probe,
        // A reload may have turned HTTP/2 on.
        (Http1Only, Need::Grpc) if !has_probed => Choice::Probe,
        (Unknown | Http1, Need::Grpc) => Choice::Http2,
        (Http2(_) | Both(_), Need::Stream | Need::Grpc) => Choice::Http2,
        (Http2(Uploads::Served) | Both(Uploads::Served), Need::Upload) => Choice::Http2,
        (Http2(Uploads::Unproven) | Both(Uploads::Unproven), Need::Upload) => Choice::GuessHttp2,
        (Unknown | Http2(_), _) => Choice::GuessHttp1,
        (Http1 | Http1Only | Both(_), _) => Choice::Http1,
    }
}

pub fn learn(known: Evidence, seen: Observation) -> Evidence {
    use Evidence::{Both, Http1, Http1Only, Http2, Http2Only, Unknown};
    match (seen, known) {
        (Observation::Replaced, _) => Unknown,
        (Observation::RefusedHttp1, _) => Http2Only,
        (Observation::GreetedInHttp1, _) => Http1Only,
        (Observation::ServedHttp1, Unknown) => Http1,
        (Observation::ServedHttp1, Http2(uploads)) => Both(uploads),
        (Observation::ServedHttp1, Http2Only) => Both(Uploads::Unproven),
        (Observation::DoubtedHttp1, Http1 | Http1Only) => Unknown,
        (Observation::DoubtedHttp1, Both(uploads)) => Http2(uploads),
        (Observation::GreetedInHttp2, Unknown) => Http2(Uploads::Unproven),
        (Observation::GreetedInHttp2, Http1 | Http1Only) => Both(Uploads::Unproven),
        (Observation::Upload(uploads), Http2(_)) => Http2(uploads),
        (Observation::Upload(uploads), Both(_)) => Both(uploads),
        _ => known,
    }
}

impl Evidence {
    pub fn speaks_http1(self) -> bool {
        matches!(self, Evidence::Http1 | Evidence::Http1Only | Evidence::Both(_))
    }

    pub fn speaks_http2(self) -> bool {
        matches!(self, Evidence::Http2(_) | Evidence::Http2Only | Evidence::Both(_))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Uploads::{Refused, Served, Unproven};

    const NEEDS: [Need; 4] = [Need::Nothing, Need::Upload, Need::Stream, Need::Grpc];
    /// The choices for [`NEEDS`], before and after a probe. A guess has a question mark.
    const TABLE: [(Evidence, &str, &str); 10] = [
        (Evidence::Unknown, "1? probe probe probe", "1? 1? 1? 2"),
        (Evidence::Http1, "1 probe probe probe", "1 1 1 2"),
        (Evidence::Http1Only, "1 1 1 probe", "1 1 1 1"),
        (Evidence::Http2(Unproven), "1? 2? 2 2", "1? 2? 2 2"),
        (Evidence::Http2(Served), "1? 2 2 2", "1? 2 2 2"),
        (Evidence::Http2(Refused), "1? 1? 2 2", "1? 1? 2 2"),
        (Evidence::Http2Only, "2 2 2 2", "2 2 2 2"),
        (Evidence::Both(Unproven), "1 2? 2 2", "1 2? 2 2"),
        (Evidence::Both(Served), "1 2 2 2", "1 2 2 2"),
        (Evidence::Both(Refused), "1 1 2 2", "1 1 2 2"),
    ];

    #[test]
    fn each_state_has_its_choices() {
        let word = |choice| match choice {
            Choice::Http1 => "1",
            Choice::Http2 => "2",
            Choice::GuessHttp1 => "1?",
            Choice::GuessHttp2 => "2?",
            Choice::Probe => "probe",
        };
        for (known, before, after) in TABLE {
            let row = |has_probed| NEEDS.map(|need| word(choose(known, need, has_probed))).join(" ");
            assert_eq!([row(false), row(true)], [before, after], "{known:?}");
        }
    }

    #[test]
    fn the_last_observation_holds_whatever_was_known() {
        for (known, ..) in TABLE {
            let after = |seen| learn(known, seen);
            assert!(after(Observation::ServedHttp1).speaks_http1(), "{known:?}");
            assert!(after(Observation::GreetedInHttp2).speaks_http2(), "{known:?}");
            assert!(!after(Observation::DoubtedHttp1).speaks_http1(), "{known:?}");
            assert!(!after(Observation::RefusedHttp1).speaks_http1(), "{known:?}");
            assert!(!after(Observation::GreetedInHttp1).speaks_http2(), "{known:?}");
            assert_eq!(after(Observation::Replaced), Evidence::Unknown);
            // What is seen of one version says nothing of the other.
            assert_eq!(after(Observation::DoubtedHttp1).speaks_http2(), known.speaks_http2(), "{known:?}");
            assert_eq!(after(Observation::GreetedInHttp2).speaks_http1(), known.speaks_http1(), "{known:?}");
        }
    }
}
