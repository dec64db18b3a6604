//! The users of an htpasswd file, and their password hashes.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, SHA1_OUTPUT_LEN, digest};
use sha_crypt::{PasswordVerifier, ShaCrypt};
use std::collections::BTreeMap;
use std::fmt;
use subtle::ConstantTimeEq;

/// Each takes about a second.
const BCRYPT_COST_MAX: u32 = 14;
const SHA_ROUNDS_MAX: u32 = 1_000_000;
/// The most that `htpasswd` accepts. The work of some hashes grows with the length.
const PASSWORD_BYTES_MAX: usize = 256;

#[derive(PartialEq)]
pub struct Users(BTreeMap<Box<[u8]>, (Scheme, Box<str>)>);

#[derive(Clone, Copy, PartialEq)]
enum Scheme {
    Bcrypt,
    ShaCrypt,
    Apr1,
    Md5Crypt,
    Sha1,
    Plaintext,
}

impl fmt::Debug for Users {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} users", self.0.len())
    }
}

impl Users {
    /// Reads lines of `USER:HASH`, of which a user's first counts. An error quotes nothing of them.
    pub fn parse(text: &str) -> Result<Users, String> {
        let mut users = BTreeMap::new();
        let lines =
            text.trim_start_matches('\u{feff}').split_terminator('\n').flat_map(|line| line.trim_end().split('\r'));
        for (line, number) in
            lines.map(str::trim).zip(1..).filter(|(line, _)| !line.is_empty() && !line.starts_with('#'))
        {
            let (user, rest) = line.split_once(':').ok_or_else(|| format!("line {number} is not USER:HASH"))?;
            // A comment may follow.
            let hash = rest.split(':').next().unwrap_or_default().trim();
            let scheme = Scheme::of(hash).map_err(|error| format!("line {number}: {error}"))?;
            users.entry(user.as_bytes().into()).or_insert((scheme, hash.into()));
        }
        if users.is_empty() { Err("there is no user".into()) } else { Ok(Users(users)) }
    }

    /// The users that have the same hash in both lists. `None` if there is none.
    pub(super) fn common(&self, other: &Users) -> Option<Users> {
        let mut users = self.0.clone();
        users.retain(|user, hash| other.0.get(user) == Some(hash));
        (!users.is_empty()).then_some(Users(users))
    }

    /// Blocks for up to a second. An unknown user takes as long as a known one.
    pub fn verify(&self, user: &[u8], password: &[u8]) -> bool {
        let own = self.0.get(user);
        let Some((scheme, hash)) = own.or(self.0.values().next()) else { return false };
        password.len() <= PASSWORD_BYTES_MAX && scheme.verify(password, hash) && own.is_some()
    }
}

impl Scheme {
    fn of(hash: &str) -> Result<Scheme, String> {
        let too_slow = |what, max| Err(format!("the hash is too slow to check; the limit for its {what} is {max}"));
        let (scheme, is_whole) = match *hash.split('$').collect::<Vec<_>>() {
            _ if hash.starts_with("{PLAIN}") => (Scheme::Plaintext, hash.len() > "{PLAIN}".len()),
            _ if hash.starts_with("{SHA}") || hash.starts_with("{SSHA}") => (Scheme::Sha1, sha1_parts(hash).is_some()),
            ["", "2a" | "2b" | "2y", ..] => match hash.parse::<bcrypt::HashParts>().map(|parts| parts.get_cost()) {
                Ok(cost) if cost > BCRYPT_COST_MAX => return too_slow("cost", BCRYPT_COST_MAX),
                cost => (Scheme::Bcrypt, cost.is_ok()),
            },
            ["", kind @ ("5" | "6"), first, .., sum] => match first.strip_prefix("rounds=").map(str::parse::<u64>) {
                Some(Ok(rounds)) if rounds > SHA_ROUNDS_MAX.into() => return too_slow("rounds", SHA_ROUNDS_MAX),
                _ => (Scheme::ShaCrypt, sum.len() == if kind == "5" { 43 } else { 86 }),
            },
            ["", "apr1", _, sum] => (Scheme::Apr1, sum.len() == 22),
            ["", "1", _, sum] => (Scheme::Md5Crypt, sum.len() == 22),
            _ => return Err("the hash is not bcrypt, SHA-crypt, MD5 or SHA-1; make one with `htpasswd -B`".into()),
        };
        if is_whole && (scheme == Scheme::Plaintext || hash.is_ascii()) {
            Ok(scheme)
        } else {
            Err("the hash is damaged".into())
        }
    }

    fn verify(self, password: &[u8], hash: &str) -> bool {
        match self {
            Scheme::Bcrypt => bcrypt::verify(password, hash).unwrap_or(false),
            Scheme::ShaCrypt => ShaCrypt::default().verify_password(password, hash).is_ok(),
            Scheme::Apr1 => crypt3_rs::crypt::apr1::verify(password, hash),
            Scheme::Md5Crypt => crypt3_rs::crypt::md5::verify(password, hash),
            Scheme::Sha1 => sha1_parts(hash).is_some_and(|(sum, salt)| {
                digest(&SHA1_FOR_LEGACY_USE_ONLY, &[password, &salt].concat()).as_ref().ct_eq(&sum).into()
            }),
            Scheme::Plaintext => hash.as_bytes()["{PLAIN}".len()..].ct_eq(password).into(),
        }
    }
}

/// The digest, and the salt that follows it.
fn sha1_parts(hash: &str) -> Option<(Vec<u8>, Vec<u8>)> {
    let bytes = STANDARD.decode(hash.split_once('}')?.1).ok()?;
    bytes.split_at_checked(SHA1_OUTPUT_LEN).map(|(sum, salt)| (sum.to_vec(), salt.to_vec()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Of `sésame:1`, made by Apache's `htpasswd` and by `openssl passwd`.
    const HASHES: [&str; 7] = [
        "$2y$05$Xm3Y1N/cI05FoPc4xBTp2OOabAwoy/a8PO3OFeQa6PsZfTPZiQN8.",
        "$5$uDXEvMhCsKJtYzs1$WpDTr29d70FxNro2HtLIPQgM5uaCPrWquVb48bV8Ny3",
        "$6$OZwoikKjOwmc75Sm$pe6H4q6dUUeooH74yidkarmNDWo0jMsU9v8iFvQnvCWop00/caSpGbShy0.RTfIvE.1zkNsuLI2aPzJ1zphId.",
        "$apr1$dlPUDlJ/$Rylr3MsX4N2pg3B.pIAo51",
        "{SHA}P8sXUw+lKBR1Z3YIEPcnJ0aPOJs=",
        "$1$HSLmGUqF$tCEbTpXdh3w1Q0In9XJ/e/",
        "{PLAIN}sésame",
    ];

    #[test]
    fn each_scheme_accepts_only_its_user_and_password() {
        for hash in HASHES {
            let password = if hash.starts_with("{PLAIN}") { "sésame" } else { "sésame:1" }.as_bytes();
            let users =
                Users::parse(&format!("\u{feff}# staff\r\n\r\n ann:{hash}:a comment\r\nann:{{PLAIN}}x\n")).unwrap();
            assert!(users.verify(b"ann", password), "{hash}");
            for (user, password) in [(&b"bob"[..], password), (b"ann", b"x"), (b"ann", b""), (b"ann", hash.as_bytes())]
            {
                assert!(!users.verify(user, password), "{hash}");
            }
        }
    }

    #[test]
    fn a_line_that_cannot_be_checked_is_named_but_not_quoted() {
        let slow = [HASHES[0].replace("$05$", "$15$"), HASHES[2].replace("$6$", "$6$rounds=2000000$")];
        let cut = HASHES[..6].iter().map(|hash| hash[..hash.len() - 5].to_owned());
        for hash in cut.chain(slow).chain(["hunter2".into(), String::new()]) {
            let error = Users::parse(&format!("ann:{}\nbob:{hash}", HASHES[0])).unwrap_err();
            assert!(error.starts_with("line 2") && !error.contains("hunter2"), "{hash}: {error}");
        }
        assert!(Users::parse("# nobody\n").is_err());
    }
}
