//! Puts two sets of guards in force together.

use super::{BasicAuth, Guards, Ranges};
use ipnet::IpNet;
use std::sync::Arc;

impl Guards {
    /// Guards that admit only the clients that both admit. Of a guard that is no access check, `self` has the say.
    pub fn and(&self, other: &Guards) -> Guards {
        let has_two_auth_servers = differ(&self.external_auth, &other.external_auth);
        let mut responses = self.responses.clone();
        responses.extend(other.responses.iter().filter(|response| !self.responses.contains(response)).cloned());
        Guards {
            closed: self.closed || other.closed || has_two_auth_servers,
            deny: join(&self.deny, &other.deny, Ranges::union),
            allow: join(&self.allow, &other.allow, Ranges::intersection),
            responses,
            basic_auth: join(&self.basic_auth, &other.basic_auth, BasicAuth::with_common_users),
            external_auth: self.external_auth.clone().or_else(|| other.external_auth.clone()),
            https_redirect: self.https_redirect.or(other.https_redirect),
            rate_limits: if self.rate_limits.is_empty() { &other.rate_limits } else { &self.rate_limits }.clone(),
            max_connections: self.max_connections.or(other.max_connections),
            cors: self.cors.clone().or_else(|| other.cors.clone()),
            max_body_bytes: self.max_body_bytes.or(other.max_body_bytes),
            ..self.clone()
        }
    }

    /// An access check of which both have their own version, so that together they may admit nobody.
    pub fn conflict(&self, other: &Guards) -> Option<&'static str> {
        let [own_source, other_source] = [self, other].map(|guards| Some(&guards.basic_auth.as_ref()?.source));
        let checks = [
            ("allow", differ(&self.allow, &other.allow)),
            ("basicAuth", differ(&own_source, &other_source)),
            ("externalAuth", differ(&self.external_auth, &other.external_auth)),
        ];
        checks.into_iter().find_map(|(name, differs)| differs.then_some(name))
    }

    /// Only the guards that keep clients out, and the redirect that protects a password.
    pub fn access_checks(&self) -> Guards {
        let Guards { closed, deny, allow, responses, basic_auth, external_auth, https_redirect, .. } = self.clone();
        let https_redirect = if basic_auth.is_some() { https_redirect } else { None };
        Guards { closed, deny, allow, responses, basic_auth, external_auth, https_redirect, ..Guards::default() }
    }
}

fn differ<T: PartialEq>(one: &Option<T>, other: &Option<T>) -> bool {
    one.is_some() && other.is_some() && one != other
}

/// The one that is set, or what `both` makes of the two.
fn join<T: Clone>(one: &Option<T>, other: &Option<T>, both: fn(&T, &T) -> T) -> Option<T> {
    match (one, other) {
        (Some(one), Some(other)) => Some(both(one, other)),
        _ => one.clone().or_else(|| other.clone()),
    }
}

impl BasicAuth {
    fn with_common_users(&self, other: &BasicAuth) -> BasicAuth {
        let users = self.users.as_ref().zip(other.users.as_ref()).and_then(|(own, others)| own.common(others));
        BasicAuth { users: users.map(Arc::new), ..self.clone() }
    }
}

impl Ranges {
    fn union(&self, other: &Ranges) -> Ranges {
        Ranges::merged(self.0.iter().chain(other.0.iter()).copied().collect())
    }

    /// Of two ranges that overlap, one lies wholly in the other.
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
