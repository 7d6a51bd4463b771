//! The users with which a server starts, and what is written of them into its configuration.

use std::collections::HashSet;

use ::acl::{Declared, Kind, Misdeclared, RuleError, User, Users, Vocabulary};
use command::registry::Registry;
use config::directives::security::{MEMBER_USER, PubsubDefault};
use config::redact::REDACTED;
use config::{Config, Generated, Line, LineError, Reason};
use resp::{error, inline};

use platform::Platform;
use platform::disk::{self, Disk};

/// The text of a file of users, or why there is none.
pub fn read(disk: &dyn Disk, path: &[u8]) -> Result<Vec<u8>, Vec<u8>> {
    let text =
        disk.read(disk::path(path)).map_err(String::from).and_then(|text| text.ok_or(disk::NOT_THERE.to_owned()));
    text.map_err(|why| [b"Error loading ACLs, opening file '", path, b"': ", why.as_bytes()].concat())
}

/// The users that the text of the ACL file gives, in the places of the `present` ones.
pub fn load(present: &Users, text: &[u8], config: &Config, registry: &Registry) -> Result<Users, Vec<u8>> {
    let users = present.load(text, &config.security.aclfile, vocabulary(config, registry))?;
    Ok(users.requiring(config.security.requirepass.as_deref()))
}

/// The users that `requirepass` and the `user` lines give.
pub fn declare(declared: &[Declared], config: &Config, registry: &Registry) -> Result<Users, Misdeclared> {
    let password = config.security.requirepass.as_deref();
    let users = Users::with_password(password.unwrap_or_default()).declare(declared, vocabulary(config, registry))?;
    Ok(users.requiring(password))
}

/// Reads the `user` and `role` lines of a configuration file.
pub fn declared(lines: &[Line], config: &Config, registry: &Registry) -> Result<Vec<Declared>, LineError> {
    let words = vocabulary(config, registry);
    let mut names = HashSet::new();
    let read = |line: &Line| {
        let (kind, rules) = (Kind::of_keyword(&line.words[0]), &line.words[1..]);
        let duplicate = if kind == Kind::Role { RuleError::DuplicateRole } else { RuleError::DuplicateUser };
        let user = match rules.first() {
            Some(name) if !names.insert(kind.key(name)) => Err((name.clone(), duplicate)),
            _ => Declared::parse(kind, rules, words),
        };
        user.map_err(|(word, why)| {
            // Any other word may be a password, or a part of one.
            let is_permission =
                matches!(word[..], [b'+' | b'-' | b'~' | b'%' | b'&' | b'(', ..]) && !word.contains(&b'>');
            let word = if is_permission || why == duplicate { &word[..] } else { REDACTED };
            line.refuse(Reason::new(text(&error::acl::in_declaration(kind.keyword(), word, why.text()))))
        })
    };
    lines.iter().map(read).collect()
}

/// The `role` and `user` lines of the main configuration file. What an included file declares as it is stays there. What it
/// declares and has been deleted gets a line without rights, because no line can remove it.
///
/// The default user has no line while `requirepass` describes it fully. The line would override that directive from then on.
pub(crate) fn config_lines(users: &Users, config: &Config, registry: &Registry) -> [Generated; 2] {
    let included: Vec<Line> = config.sources.included("role").chain(config.sources.included("user")).cloned().collect();
    let declared = declared(&included, config, registry).unwrap_or_default();
    // An included user may hold a role of the main file.
    let with_roles = Vec::from_iter(users.roles().map(Declared::of).chain(declared.iter().cloned()));
    let there = declare(&with_roles, config, registry).unwrap_or_default();
    let stands_there = |it: &User| {
        (it.kind == Kind::User || declared.iter().any(|role| role.name == it.key()))
            && there.entry(&it.key()).is_some_and(|included| included.config_line() == it.config_line())
    };
    [(Kind::Role, "resetchannels"), (Kind::User, "off")].map(|(kind, no_rights)| {
        let changed = users.entries().filter(|it| it.kind == kind && !stands_there(it));
        let mut lines: Vec<Vec<u8>> = changed.map(User::config_line).collect();
        let gone = declared.iter().filter(|it| users.entry(&it.name).is_none()).map(|it| Kind::split(&it.name));
        for (_, name) in gone.filter(|(of, _)| *of == kind) {
            let mut word = Vec::new();
            inline::word(&mut word, name);
            lines.push([kind.keyword().as_bytes(), &word, no_rights.as_bytes()].join(&b' '));
        }
        Generated { option: kind.keyword().into(), lines }
    })
}

/// The users with which a server starts: those of its configuration file, or those of the ACL file. The error is
/// for the log; what else there is to say is logged before.
pub fn at_start(
    config: &Config,
    declared: &[Declared],
    registry: &Registry,
    platform: &Platform,
) -> Result<Users, String> {
    let security = &config.security;
    if !security.aclfile.is_empty() && !declared.is_empty() {
        return Err(log_text::acl::FILE_AND_LINES.to_owned());
    }
    let users = declare(declared, config, registry).map_err(|wrong| {
        platform.warning(match wrong {
            Misdeclared::Name => log_text::acl::SPACES.to_owned(),
            Misdeclared::Rule { rule, user, why } => log_text::acl::bad_rule(&text(&rule), &text(&user), why.text()),
        });
        log_text::acl::CRITICAL.to_owned()
    })?;
    for user in declared {
        if users.named(&user.name).is_some_and(|user| !user.on) {
            platform.notice(log_text::acl::disabled(&text(&user.name)));
        }
    }
    let path = &security.aclfile;
    let users = match path.is_empty() {
        true => Ok(users),
        false => read(&*platform.disk, path).and_then(|text| load(&users, &text, config, registry)),
    };
    let users = users.map_err(|errors| log_text::acl::aborting(&text(&errors)))?;
    let password = security.requirepass.as_deref().filter(|password| !password.is_empty());
    if password.is_some_and(|password| users.authenticate(::acl::DEFAULT_USER, password).is_none()) {
        platform.warning(match path.is_empty() {
            true => {
                "requirepass has no effect, because a 'user default' line overrides it. Change or remove that line."
            }
            false => "requirepass has no effect, because the aclfile defines the default user.",
        });
    }
    if security.member_password.is_some() && users.knows(MEMBER_USER) {
        return Err("The user _member is defined by member-password, and cannot be declared as well".to_owned());
    }
    Ok(with_member(&users, config))
}

/// The same users, with the one that `member-password` defines.
pub fn with_member(users: &Users, config: &Config) -> Users {
    users.with_member(MEMBER_USER, config.security.member_password.as_deref())
}

/// What rules may refer to here.
pub fn vocabulary<'a>(config: &Config, registry: &'a Registry) -> Vocabulary<'a> {
    let all_channels = config.security.acl_pubsub_default == PubsubDefault::AllChannels;
    Vocabulary { registry, all_channels }
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}
