//! The flags with which each of Rubellite's own tools finds a server and logs in.

use std::io;
use std::os::unix::ffi::OsStringExt;

use crate::profile::Profile;
use crate::{Arguments, Flag, Flags, Server, bytes, flag};

const SHARED: [Flag<Arguments>; 7] = Server::flags();

/// Where the server is, for a tool that also takes that as an operand.
pub const SERVER: Flags = &{
    let [host, port, socket, _, _, uri, multipath] = SHARED;
    let help =
        "Server hostname or address. The default is a server of the file that RUBELLITE_CONFIG names, or 127.0.0.1.";
    [Flag { help, ..host }, port, socket, uri, multipath]
};

/// The user and the password.
pub const LOGIN: Flags = &{
    let [_, _, _, password, user, ..] = SHARED;
    let help = "Password for the default user, or for --user. The default is REDISCLI_AUTH or VALKEYCLI_AUTH.";
    [user, Flag { help, ..password }, flag!("--askpass", "Prompt for the password.")]
};

/// For a tool that also connects to Sentinels.
pub const SENTINEL: Flags = &[
    flag!("--sentinel-user", "<user>", "ACL user at Sentinels, if it is not that of the servers."),
    flag!(
        "--sentinel-pass",
        "<password>",
        "Password at Sentinels, or set RUBELLITE_SENTINEL_AUTH. An empty one sends none."
    ),
];

pub const TLS: Flags = &crate::tls();

/// The [`Grammar::operands`](crate::Grammar::operands) of a tool that inspects a whole deployment.
pub const ONE_SERVER: (usize, &str) = (1, "one server, from which the others are discovered");

/// What Sentinels get in place of the servers' user and password.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SentinelLogin {
    pub user: Option<Vec<u8>>,
    pub password: Option<Vec<u8>>,
}

impl Arguments {
    /// Takes the next operand, if there is one, as the server's address. Returns whether it or a flag names a server.
    pub fn take_server(&mut self) -> Result<bool, String> {
        let Some(place) = self.operands.pop_front() else { return Ok(self.server != Server::default()) };
        self.server.take_place(bytes(&place)).map(|()| true)
    }

    /// The server with its TLS files read, and with the password from `prompt`, a flag, a variable or the profile, in that
    /// order. Also returns whether the command line has chosen the password.
    pub fn login(&mut self, prompt: fn(&str) -> io::Result<Vec<u8>>) -> Result<(Server, bool), String> {
        let mut server = self.server.clone();
        if self.is_set("--askpass") {
            server.password = Some(prompt("Please input password: ").map_err(|error| error.to_string())?);
        }
        let is_given = server.password.is_some();
        let variable = ["REDISCLI_AUTH", "VALKEYCLI_AUTH"].into_iter().find_map(std::env::var_os);
        server.password = server.password.or(variable.map(OsStringExt::into_vec));
        self.profile()?.inspect(|profile| profile.complete(&mut server));
        server.prepare()?;
        Ok((server, is_given))
    }

    pub fn profile(&self) -> Result<Option<Profile>, String> {
        if self.reads_profile { Profile::despite_mistakes() } else { Ok(None) }
    }

    pub fn sentinel_login(&mut self) -> SentinelLogin {
        let mut value = |name| self.find(name).and_then(|_| self.value(name));
        let user = value("--sentinel-user");
        let password = value("--sentinel-pass").or_else(|| std::env::var_os("RUBELLITE_SENTINEL_AUTH"));
        SentinelLogin { user: user.map(OsStringExt::into_vec), password: password.map(OsStringExt::into_vec) }
    }
}
