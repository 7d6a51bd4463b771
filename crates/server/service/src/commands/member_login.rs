//! `AUTH _member CHALLENGE` and `AUTH _member PROOF`: the server's side of the [challenge](challenge::login).

use challenge::{Challenge, Role, Subject, login};
use node::run::effects::denials;
use resp::error;

use super::connection::authenticate;
use super::{Call, Done};

/// Runs an `AUTH _member` that has more arguments than a password.
pub(super) fn step(call: &mut Call<'_, '_>) -> Done {
    let (control, verb) = (call.executor.control(), call.args.at(0));
    let is = |step: &[u8]| call.args.at(2).eq_ignore_ascii_case(step);
    let tokens = call.args.from(3).iter().take(3).map(login::parse).collect::<Option<Vec<_>>>().unwrap_or_default();
    let reply = match (&tokens[..], call.client.challenge.take()) {
        ([caller], _) if is(b"challenge") => {
            let listener = control.config.challenges.nonce();
            call.client.challenge = Some(Box::new(Challenge { caller: *caller, listener }));
            listener
        }
        (proofs @ ([_] | [_, _]), Some(challenge)) if is(b"proof") => {
            let passwords = control.config.security.member_password.iter().flat_map(|both| challenge::passwords(both));
            let Some(password) = challenge.verify(Subject::Login, Role::Caller, passwords, proofs) else {
                denials::note_failed_login(call.executor, call.client, login::USER, verb);
                return Err(error::acl::WRONGPASS);
            };
            authenticate(call.executor, call.client, login::USER, password, verb)?;
            challenge.prove(Subject::Login, Role::Listener, password)
        }
        _ => return Err(error::common::SYNTAX),
    };
    call.client.out.status(&login::format(&reply));
    Ok(())
}
