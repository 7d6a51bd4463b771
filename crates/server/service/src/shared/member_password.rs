//! A `member-password` that a rotation has ended stays retired, although an outdated file still has it.
//!
//! The directive is local, so each node keeps these tags in its own baseline. During a rotation, that also has a tag of
//! both words together, by which a start distinguishes them from a passphrase.

use std::sync::Arc;

use acl::PasswordHash;
use config::Config;
use config::directives::security::MEMBER_USER;
use config::member_password::{PASSPHRASE, may_be_passphrase};
use platform::Platform;

use super::files;
use super::retired::{self, Retired};

const ONLY_RETIRED: &str = "member-password has only a password that a rotation has retired. Put the current one in that \
                            line. To return to the retired one on purpose, write member-password RETIRED CURRENT";
const IGNORED: &str = "The second word of member-password is ignored, because a rotation has retired it. Remove it";

fn words(config: &Config) -> Vec<&[u8]> {
    config.security.member_password.iter().flat_map(|passwords| passwords.split(|byte| *byte == b' ')).collect()
}

fn tag(password: &[u8]) -> u64 {
    retired::password_tag(MEMBER_USER, &PasswordHash::of(password).hex())
}

fn rotation_tag(config: &Config) -> Option<u64> {
    config.security.member_password.as_deref().filter(|both| may_be_passphrase(both)).map(tag)
}

/// The directive has changed. Going from two passwords to one of them retires the other, and no valid one is retired.
pub(super) fn note_set(retired: &mut Retired, before: &Config, after: &Config) {
    let (old, new) = (words(before), words(after));
    if matches!(new[..], [kept] if old.contains(&kept)) {
        retired.add(old.into_iter().map(|password| tag(password) | retired::LASTING));
    }
    new.into_iter().map(tag).chain(rotation_tag(before)).for_each(|tag| retired.remove(tag));
    retired.add(rotation_tag(after).map(|tag| tag | retired::LASTING));
}

/// The first password is valid, although this node has retired it before a deliberate return, or another node has.
pub(super) fn keep_current(retired: &mut Retired, config: &Config) {
    words(config).into_iter().take(1).for_each(|password| retired.remove(tag(password)));
}

/// Takes a retired second password out of the configuration of a starting server, and refuses a passphrase.
/// The error is for the log.
pub(crate) fn at_start(config: &mut Arc<Config>, has_data: bool, platform: &Platform) -> Result<(), String> {
    let baseline = (has_data && config.security.shared_config).then(|| files::peek_baseline(&*platform.disk)).flatten();
    let (retired, words) = (baseline.unwrap_or_default().retired, words(config));
    match Vec::from_iter(words.iter().map(|password| retired.has(tag(password))))[..] {
        [true] | [true, true] => return Err(format!("Shared configuration: {ONLY_RETIRED}")),
        [false, true] => {
            let first = words[0].to_vec();
            Arc::make_mut(config).security.member_password = Some(first);
            platform.warning(IGNORED);
        }
        [false, false] if config.has_member_passphrase() && !rotation_tag(config).is_some_and(|it| retired.has(it)) => {
            return Err(format!("member-password is refused: {PASSPHRASE}"));
        }
        // A retired first word beside a valid one is a deliberate return.
        _ => {}
    }
    Ok(())
}
