//! Whether ACLs are enforced, and who stands above them.

use std::collections::BTreeSet;

use super::Config;

/// Kafka's own authorizers, of today and of earlier versions, without their packages. They all mean ours.
const CLASSES: [&str; 3] = ["StandardAuthorizer", "AclAuthorizer", "SimpleAclAuthorizer"];

/// The settings of the authorizer.
#[derive(Debug)]
pub(crate) struct Authorizer {
    /// Principals, each with its type.
    pub(crate) super_users: BTreeSet<String>,
    pub(crate) allows_without_acls: bool,
}

impl Config {
    /// Whether ACLs are enforced.
    pub(crate) fn has_authorizer(&self) -> bool {
        let class = self.authorizer_class_name.rsplit('.').next().unwrap_or_default();
        CLASSES.iter().any(|known| known.eq_ignore_ascii_case(class))
    }

    pub(crate) fn authorizer(&self) -> Option<Authorizer> {
        // Not by commas: the names in certificates have them.
        let super_users = self.super_users.split(';').map(str::trim).filter(|user| !user.is_empty());
        self.has_authorizer().then(|| Authorizer {
            super_users: super_users.map(str::to_owned).collect(),
            allows_without_acls: self.allow_everyone_if_no_acl_found.eq_ignore_ascii_case("true"),
        })
    }

    /// What is odd about these settings: the key, and a sentence.
    pub(super) fn authorizer_warning(&self) -> Option<(&'static str, String)> {
        const OPEN: &str = "every client may do everything; set authorizer.class.name=StandardAuthorizer";
        let class = &self.authorizer_class_name;
        match self.authorizer() {
            None if !class.is_empty() => Some((
                "authorizer.class.name",
                format!("no effect: the Java class {class} cannot be loaded, so {OPEN}"),
            )),
            None if !self.super_users.is_empty() => {
                Some(("super.users", format!("no effect: super.users without an authorizer; {OPEN}")))
            }
            None => None,
            Some(Authorizer { super_users, allows_without_acls: false }) if super_users.is_empty() => {
                let text = "super.users names nobody: clients may do only what the ACLs allow that are stored already";
                Some(("authorizer.class.name", text.to_owned()))
            }
            Some(Authorizer { super_users, .. }) => {
                let odd = super_users.iter().find(|user| !user.starts_with("User:") || user.contains(",User:"))?;
                Some(("super.users", format!("super.users: {odd} is nobody; write them as User:alice;User:bob")))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_that_protect_less_or_more_than_they_seem_to_are_warned_of() {
        for (class, users, is_enforced, warning) in [
            ("", "", false, ""),
            ("kafka.security.authorizer.AclAuthorizer", "User:a; User:CN=b,O=c;", true, ""),
            ("com.example.Mine", "", false, "every client may do everything"),
            ("", "User:a", false, "every client may do everything"),
            ("StandardAuthorizer", "", true, "names nobody"),
            ("StandardAuthorizer", "admin", true, "admin is nobody"),
            ("StandardAuthorizer", "User:a,User:b", true, "is nobody"),
        ] {
            let settings = [("authorizer.class.name".into(), class.into()), ("super.users".into(), users.into())];
            let (config, told) = Config::from_sources(&[], &settings).unwrap();
            assert_eq!(
                (config.has_authorizer(), told.is_empty()),
                (is_enforced, warning.is_empty()),
                "{class} {users}"
            );
            assert!(told.iter().all(|told| told.message.contains(warning)), "{told:?}");
        }
    }
}
