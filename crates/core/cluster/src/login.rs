//! Who may use the bus. In a named cluster, both ends of a link prove the name and `member-password` by a [`challenge`] before any
//! packet counts. Other clusters keep the protocol of Redis, which has no login. Protected mode keeps every bus without a password on its host.
//!
//! ```text
//!   outbound   Called ── its nonce ──► Proving ──── its proof ──► Proven
//!   inbound    Silent ── its nonce ──► Challenged ─ its proof ──► Proven
//! ```
//!
//! A node requires the strongest [`Level`] that all the nodes it knows have proven at the same time, and keeps that in `nodes.conf`. No packet
//! lowers it. A new node knows no others, so it requires the most from the start. Only two changes pass through a lower level:
//!
//! - **An upgrade from 0.9.0, or the naming of a cluster.** The file has no level. A caller sends its ping right after its nonce, because
//!   the listener may ignore the nonce. Packets without a proof count, but only from known nodes. Logins at client ports may fall back too.
//! - **The first `member-password`.** Nodes that have it also prove and accept the name alone, until all have it.

use challenge::{Challenge, Context, Role, Subject, Token};

use crate::action::Action;
use crate::cluster::Cluster;
use crate::codec::cursor::Cursor;
use crate::codec::login::Message;
use crate::codec::{Flags, Header};
use crate::complaints::Complaint;
use crate::id::LinkId;
use crate::links::Link;
use crate::node::Node;
use crate::turn::Turn;

/// The name of the level in `nodes.conf`.
pub(crate) const VAR: &str = "busLogin";
const MISMATCH: &str = "it has another cluster name or member-password";
const PROTECTED: &str = "protected mode admits no other host, because the default user has no password. Set one, or \
                         set protected-mode no";

/// What the nodes of a named cluster prove to each other.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Login {
    pub name: Vec<u8>,
    /// `member-password`.
    pub passwords: Option<Vec<u8>>,
    /// The administrator admits any node that lacks the challenge.
    pub is_optional: bool,
    pub context: Context,
}

/// What a link has proven.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Level {
    #[default]
    Nothing,
    Name,
    Password,
}

impl Level {
    pub fn word(self) -> &'static str {
        match self {
            Level::Nothing => "optional",
            Level::Name => "name",
            Level::Password => "password",
        }
    }

    pub fn parse(word: &[u8]) -> Option<Level> {
        [Level::Nothing, Level::Name, Level::Password].into_iter().find(|level| level.word().as_bytes() == word)
    }

    /// The name alone is proven with an empty password.
    fn of(password: &[u8]) -> Level {
        if password.is_empty() { Level::Name } else { Level::Password }
    }
}

/// How far the challenge on a link has come.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Stage {
    Silent,
    Called(Token),
    Proving(Challenge),
    Challenged(Challenge),
    Proven(Level),
}

impl Cluster {
    /// Sets whether protected mode refuses clients on other hosts. It applies to the links that are opened from now on.
    pub fn set_protected(&mut self, is_protected: bool) {
        self.is_protected = is_protected;
    }

    /// Closes a new link that protected mode forbids. Returns whether the link stays.
    pub(crate) fn passes_protected_mode(&mut self, t: &mut Turn<'_>, id: LinkId) -> bool {
        let is_local = |link: &Link| link.peer == link.local || link.peer.is_some_and(|peer| peer.is_loopback());
        let passes = !self.is_protected || self.config.has_password() || self.links.get(id).is_some_and(is_local);
        if !passes {
            self.refuse(t, id, PROTECTED);
        }
        passes
    }

    /// Begins the challenge on a new outbound link, if there is one. Returns whether packets may be sent before its end.
    pub(crate) fn call(&mut self, t: &mut Turn<'_>, id: LinkId) -> bool {
        let Some(login) = &self.config.login else { return true };
        let (nonce, is_optional) = (login.context.nonce(), login.is_optional);
        self.advance(t, id, Stage::Called(nonce), Message::Nonce(nonce));
        let meets = self.links.get(id).and_then(|link| link.node).is_some_and(|key| self.nodes[key].is_handshake());
        self.required == Level::Nothing && (is_optional || !meets)
    }

    /// Whether a packet counts. Those of the challenge are consumed here.
    pub(crate) fn admit(&mut self, t: &mut Turn<'_>, id: LinkId, packet: &[u8]) -> bool {
        let (Some(login), Some(link)) = (&self.config.login, self.links.get(id)) else { return true };
        if let Some(message) = Message::read(packet) {
            self.hear_challenge(t, id, link.stage, message);
            return false;
        }
        let is_known = || {
            let named = || Header::read(&mut Cursor(packet)).and_then(|(header, ..)| self.nodes.find(&header.sender));
            link.node.or_else(named).is_some_and(|key| !self.nodes[key].is_handshake())
        };
        // While the login is optional, the name alone is enough only for a known node that still lacks the password.
        let needs_no_password = login.passwords.is_none() || login.is_optional || self.required > Level::Nothing;
        match link.stage {
            Stage::Proven(Level::Password) => return true,
            Stage::Proven(level) if level >= self.required && (needs_no_password || is_known()) => return true,
            Stage::Silent | Stage::Called(_)
                if self.required == Level::Nothing && (login.is_optional || is_known()) =>
            {
                return true;
            }
            // The caller sent it before it knew that this node would answer its nonce.
            Stage::Challenged(_) => {}
            _ => self.refuse(t, id, "it has not proven the cluster's name and member-password"),
        }
        false
    }

    fn hear_challenge(&mut self, t: &mut Turn<'_>, id: LinkId, stage: Stage, message: Message<'_>) {
        let Some(login) = self.config.login.clone() else { return };
        // An unknown caller is refused at its first packet. An unknown listener would receive one first.
        let callee = self.links.get(id).and_then(|link| link.node);
        let may_be_known = id.is_inbound() || callee.is_some_and(|key| !self.nodes[key].is_handshake());
        let takes_name = match self.required {
            Level::Nothing => may_be_known || login.is_optional,
            required => required == Level::Name,
        };
        let name_alone = (login.passwords.is_none() || takes_name).then_some(&b""[..]);
        let passwords = login.passwords.as_deref().into_iter().flat_map(challenge::passwords).chain(name_alone);
        let subject = Subject::Bus(&login.name);
        match (stage, message) {
            (Stage::Silent, Message::Nonce(caller)) => {
                let listener = login.context.nonce();
                self.advance(t, id, Stage::Challenged(Challenge { caller, listener }), Message::Nonce(listener));
            }
            (Stage::Called(caller), Message::Nonce(listener)) => {
                let challenge = Challenge { caller, listener };
                let proofs = Vec::from_iter(passwords.map(|password| challenge.prove(subject, Role::Caller, password)));
                self.advance(t, id, Stage::Proving(challenge), Message::Proofs(&proofs));
            }
            (Stage::Challenged(challenge), Message::Proofs(proofs)) => {
                let Some(password) = challenge.verify(subject, Role::Caller, passwords, proofs) else {
                    self.advance(t, id, stage, Message::Proofs(&[]));
                    return self.refuse(t, id, MISMATCH);
                };
                let proof = challenge.prove(subject, Role::Listener, password);
                self.advance(t, id, Stage::Proven(Level::of(password)), Message::Proofs(&[proof]));
            }
            (Stage::Proving(challenge), Message::Proofs(proofs)) => {
                match challenge.verify(subject, Role::Listener, passwords, proofs).zip(self.links.get_mut(id)) {
                    Some((password, link)) => link.stage = Stage::Proven(Level::of(password)),
                    None => return self.refuse(t, id, MISMATCH),
                }
                self.greet(t, id);
            }
            _ => self.refuse(t, id, "it does not follow the challenge"),
        }
    }

    /// Sends a step of the challenge. No other packet leaves on the link until that has ended.
    fn advance(&mut self, t: &mut Turn<'_>, id: LinkId, stage: Stage, message: Message<'_>) {
        let Some(link) = self.links.get_mut(id) else { return };
        let bytes = message.write();
        (link.stage, link.up) = (stage, matches!(stage, Stage::Proven(_)));
        link.queued += bytes.len() as u64;
        t.out.push(Action::Send { link: id, bytes });
    }

    fn refuse(&mut self, t: &mut Turn<'_>, id: LinkId, why: &str) {
        if let Some(peer) = self.links.get(id).and_then(|link| link.peer)
            && self.complaints.may_say(t.now, Complaint::Refused(peer))
        {
            let way = if id.is_inbound() { "from" } else { "to" };
            t.warning(|| format!("Closing the cluster bus link {way} {peer}: {why}"));
        }
        self.close(t, id);
    }

    /// Requires of every link what all known nodes prove now.
    pub(crate) fn update_required(&mut self, t: &mut Turn<'_>) {
        let Some(login) = &self.config.login else { return };
        let own = Level::of(login.passwords.as_deref().unwrap_or_default());
        let proven = |node: &Node| match node.link.and_then(|id| self.links.get(id)).map(|link| link.stage) {
            _ if node.is(Flags::MYSELF | Flags::HANDSHAKE) => own,
            Some(Stage::Proven(level)) => level,
            _ => Level::Nothing,
        };
        let required = match self.required {
            _ if login.is_optional => Level::Nothing,
            before if before >= own => own,
            before => self.nodes.iter().map(|(_, node)| proven(node)).fold(own, Level::min).max(before),
        };
        login.context.set_upgrading(required == Level::Nothing);
        if std::mem::replace(&mut self.required, required) != required {
            t.notice(|| format!("The login on the cluster bus is now: {}", required.word()));
            self.todo.save_surely();
        }
    }

    /// Closes the links that have proven only the name, so that their successors can prove a new `member-password`.
    pub(crate) fn renew_links(&mut self, t: &mut Turn<'_>) {
        let weak = self.links.iter().filter(|(_, link)| matches!(link.stage, Stage::Proven(Level::Name)));
        Vec::from_iter(weak.map(|(id, _)| id)).into_iter().for_each(|id| self.close(t, id));
    }

    /// What a link must prove, in a named cluster.
    pub fn required_login(&self) -> Option<&'static str> {
        self.config.login.as_ref().map(|_| self.required.word())
    }
}
