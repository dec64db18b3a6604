//! Puts two sets of guards in force together.

use super::{BasicAuth, Guards, Ranges};
use ipnet::IpNet;
use std::sync::Arc;

impl Guards {
    /// Returns guards that admit only the clients that both sets admit. If both have a guard that is not an access
    /// check, such as a rate limit, the one in `self` applies.
    pub fn and(&self, other: &Guards) -> Guards {
        // A request can go to only one auth server, so two different servers close the route.
        let has_two_auth_servers = differ(&self.external_auth, &other.external_auth);
        let mut responses = self.responses.clone();
        responses.extend(other.responses.iter().filter(|response| !self.responses.contains(response)).cloned());
        let rate_limits = if self.rate_limits.is_empty() { &other.rate_limits } else { &self.rate_limits };
        Guards {
            closed: self.closed || other.closed || has_two_auth_servers,
            deny: join(&self.deny, &other.deny, Ranges::union),
            allow: join(&self.allow, &other.allow, Ranges::intersection),
            responses,
            basic_auth: join(&self.basic_auth, &other.basic_auth, BasicAuth::with_common_users),
            external_auth: self.external_auth.clone().or_else(|| other.external_auth.clone()),
            https_redirect: self.https_redirect.or(other.https_redirect),
            rate_limits: rate_limits.clone(),
            max_connections: self.max_connections.or(other.max_connections),
            cors: self.cors.clone().or_else(|| other.cors.clone()),
            max_body_bytes: self.max_body_bytes.or(other.max_body_bytes),
            ..self.clone()
        }
    }

    /// Returns the name of an access check that the two sets configure differently. Together they may admit nobody.
    pub fn conflict(&self, other: &Guards) -> Option<&'static str> {
        let own_users = self.basic_auth.as_ref().map(|auth| &auth.source);
        let other_users = other.basic_auth.as_ref().map(|auth| &auth.source);
        if differ(&self.allow, &other.allow) {
            Some("allow")
        } else if differ(&own_users, &other_users) {
            Some("basicAuth")
        } else if differ(&self.external_auth, &other.external_auth) {
            Some("externalAuth")
        } else {
            None
        }
    }

    /// Returns only the guards that keep clients out, and the redirect that protects a password.
    pub fn access_checks(&self) -> Guards {
        let Guards { closed, deny, allow, responses, basic_auth, external_auth, https_redirect, .. } = self.clone();
        let https_redirect = if basic_auth.is_some() { https_redirect } else { None };
        Guards { closed, deny, allow, responses, basic_auth, external_auth, https_redirect, ..Guards::default() }
    }
}

/// Returns whether both values are set, and are different.
fn differ<T: PartialEq>(one: &Option<T>, other: &Option<T>) -> bool {
    one.is_some() && other.is_some() && one != other
}

/// Returns the value that is set, or merges the two values if both are.
fn join<T: Clone>(one: &Option<T>, other: &Option<T>, merge: fn(&T, &T) -> T) -> Option<T> {
    match (one, other) {
        (Some(one), Some(other)) => Some(merge(one, other)),
        _ => one.clone().or_else(|| other.clone()),
    }
}

impl BasicAuth {
    fn with_common_users(&self, other: &BasicAuth) -> BasicAuth {
        let users = match (&self.users, &other.users) {
            (Some(own), Some(others)) => own.common(others),
            _ => None,
        };
        BasicAuth { users: users.map(Arc::new), ..self.clone() }
    }
}

impl Ranges {
    fn union(&self, other: &Ranges) -> Ranges {
        Ranges::merged(self.0.iter().chain(other.0.iter()).copied().collect())
    }

    /// If two CIDR ranges overlap, one contains the other. The intersection is therefore the contained ranges.
    fn intersection(&self, other: &Ranges) -> Ranges {
        let own = self.0.iter().filter(|range| other.covers(range));
        let others = other.0.iter().filter(|range| self.covers(range));
        Ranges::merged(own.chain(others).copied().collect())
    }

    fn covers(&self, range: &IpNet) -> bool {
        self.around(range.network()).is_some_and(|own| own.contains(range))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::guards::UserSource;
    use crate::guards::users::Users;
    use std::net::IpAddr;

    fn admits(guards: &Guards, client: IpAddr, user: &str) -> bool {
        let knows = |auth: &BasicAuth| auth.users.as_ref().is_some_and(|users| users.verify(user.as_bytes(), b"1"));
        guards.allow.as_ref().is_none_or(|ranges| ranges.contains(client))
            && guards.deny.as_ref().is_none_or(|ranges| !ranges.contains(client))
            && guards.basic_auth.as_ref().is_none_or(knows)
    }

    fn address(random: &mut fastrand::Rng) -> IpAddr {
        [random.u8(..) & 0xe0, 0, 0, 0].into()
    }

    fn generate(random: &mut fastrand::Rng) -> Guards {
        let mut ranges = |shortest| {
            let ranges = (0..2).map(|_| IpNet::new(address(random), random.u8(shortest..4)).unwrap()).collect();
            random.bool().then(|| Ranges::merged(ranges))
        };
        let allow = ranges(0);
        let deny = ranges(2);
        let users = Users::parse(&format!("ann:{{PLAIN}}{}\nbob:{{PLAIN}}{}", random.u8(1..3), random.u8(1..3)));
        let mut auth = BasicAuth::new(UserSource::File("users".into()), None).unwrap();
        auth.users = users.ok().map(Arc::new);
        Guards { allow, deny, basic_auth: random.bool().then_some(auth), ..Guards::default() }
    }

    #[test]
    fn two_sets_together_admit_exactly_the_clients_that_each_admits() {
        let mut random = fastrand::Rng::with_seed(1);
        let mut admitted = 0;
        for _ in 0..2000 {
            let one = generate(&mut random);
            let other = generate(&mut random);
            let client = address(&mut random);
            let expected = admits(&one, client, "ann") && admits(&other, client, "ann");
            assert_eq!(admits(&one.and(&other), client, "ann"), expected, "{client} {one:?} {other:?}");
            admitted += usize::from(expected);
        }
        assert!((200..1800).contains(&admitted), "{admitted}");
    }
}
