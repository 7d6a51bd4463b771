//! The login of `_member` at a client port.
//!
//! ```text
//!   AUTH _member CHALLENGE <nonce>          +<nonce>        64 hexadecimal digits each
//!   AUTH _member PROOF <proof> [<proof>]    +<proof>
//! ```
//!
//! To 0.9.0, Redis and Valkey the first is a syntax error. Any host can claim that, so only the caller's own [`Context`] decides
//! whether `AUTH _member <password>` follows.

use resp::{Value, error};

use crate::{Challenge, Context, Role, Subject, Token, passwords};

/// The user that `member-password` defines.
pub const USER: &[u8] = b"_member";

/// The caller's side of one login, as any user.
pub struct Attempt {
    /// The arguments of a plain `AUTH`.
    login: Vec<Vec<u8>>,
    may_fall_back: bool,
    stage: Stage,
}

#[derive(Clone, Copy, Debug)]
enum Stage {
    Plain,
    Called(Token),
    Proving(Challenge),
}

/// What follows a reply.
#[derive(Debug, PartialEq)]
pub enum Step {
    /// Send this command, and pass its reply to [`Attempt::answer`].
    Send(Vec<Vec<u8>>),
    /// The login has ended as if a plain `AUTH` had got this reply.
    Done(Value),
}

/// Whether these arguments of `AUTH` are a login of `_member`.
pub fn is_member(login: &[Vec<u8>]) -> bool {
    matches!(login, [user, _] if user == USER)
}

impl Attempt {
    /// Begins a login with these arguments of `AUTH`, and returns its first command.
    pub fn begin(context: &Context, login: &[Vec<u8>]) -> (Attempt, Vec<Vec<u8>>) {
        let stage = if is_member(login) { Stage::Called(context.nonce()) } else { Stage::Plain };
        let attempt = Attempt { login: login.to_vec(), may_fall_back: context.may_fall_back(), stage };
        let command = if let Stage::Called(nonce) = stage { command("CHALLENGE", [nonce]) } else { attempt.plain() };
        (attempt, command)
    }

    pub fn answer(&mut self, reply: Value) -> Step {
        let passwords = self.login.last().into_iter().flat_map(|both| passwords(both));
        let lacks_challenge = reply.as_error() == Some(error::common::SYNTAX.text());
        match (self.stage, reply.as_bytes().and_then(parse)) {
            (Stage::Called(_), _) if lacks_challenge && self.may_fall_back => {
                self.stage = Stage::Plain;
                Step::Send(self.plain())
            }
            (Stage::Called(_), _) if lacks_challenge => {
                Step::Done(Value::Error(error::acl::LACKS_CHALLENGE.text().to_vec()))
            }
            (stage, _) if matches!(stage, Stage::Plain) || reply.as_error().is_some() => Step::Done(reply),
            (Stage::Called(caller), Some(listener)) => {
                let challenge = Challenge { caller, listener };
                self.stage = Stage::Proving(challenge);
                Step::Send(command("PROOF", passwords.map(|it| challenge.prove(Subject::Login, Role::Caller, it))))
            }
            (Stage::Proving(challenge), Some(proof))
                if challenge.verify(Subject::Login, Role::Listener, passwords, &[proof]).is_some() =>
            {
                Step::Done(Value::Simple(b"OK".to_vec()))
            }
            _ => Step::Done(Value::Error(error::acl::UNPROVEN.text().to_vec())),
        }
    }

    fn plain(&self) -> Vec<Vec<u8>> {
        [&[b"AUTH".to_vec()], &self.login[..]].concat()
    }
}

/// It shows no password.
impl std::fmt::Debug for Attempt {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.stage.fmt(f)
    }
}

fn command(step: &str, tokens: impl IntoIterator<Item = Token>) -> Vec<Vec<u8>> {
    let head = [b"AUTH".to_vec(), USER.to_vec(), step.into()];
    head.into_iter().chain(tokens.into_iter().map(|token| format(&token).into_bytes())).collect()
}

/// A nonce or proof as an argument or reply.
pub fn format(token: &Token) -> String {
    base16ct::lower::encode_string(token)
}

pub fn parse(text: &[u8]) -> Option<Token> {
    base16ct::mixed::decode(text, &mut Token::default()).ok()?.try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether a server that replies like this gets the password, and whether the login succeeds.
    fn meet(context: &Context, reply: impl Fn(&[Vec<u8>]) -> Value) -> (bool, bool) {
        let (mut attempt, mut command) = Attempt::begin(context, &[USER.to_vec(), b"secret".to_vec()]);
        loop {
            match attempt.answer(reply(&command)) {
                Step::Send(next) => command = next,
                Step::Done(reply) => return (command.contains(&b"secret".to_vec()), reply.is_ok()),
            }
        }
    }

    #[test]
    fn only_the_caller_decides_whether_the_password_is_sent() {
        let ok = || Value::Simple(b"OK".to_vec());
        let old = |command: &[Vec<u8>]| if command.len() == 3 { ok() } else { Value::Error("ERR syntax error".into()) };
        let context = Context::default();
        assert_eq!(meet(&context, old), (false, false));
        assert_eq!(meet(&context.with_fallback(true), old), (true, true));
        context.set_upgrading(true);
        assert_eq!(meet(&context, old), (true, true));
        assert_eq!(meet(&context, |_| ok()), (false, false));
        assert_eq!(meet(&context, |_| Value::Error("ERR unknown command".into())), (false, false));
        assert_eq!(meet(&context, |command| Value::Simple(command[3].clone())), (false, false), "an echo");
    }
}
