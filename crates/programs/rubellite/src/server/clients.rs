//! Whether the clients of a running server could connect to its next start: their number, addresses and users.
//!
//! An edit of the files replaces a shared setting or user soon after the start, so it counts if the files have changed.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use acl::Users;
use config::Config;
use node::server::Server;
use session::{ClientKind, Flag, Place};

use super::facts::{Lines, Words, parse};
use super::listeners::Port;

/// The directive, the clients that it counts, its value, and its value in the files.
const LIMIT: &str = "client-limit";
/// The name of a port, and an address of it that clients have connected to.
const ADDRESS: &str = "client-address";
/// The path of the Unix socket, if it has clients.
const SOCKET: &str = "client-socket";
/// A user with clients, whether the files admit those, and then its logins.
const USER: &str = "client-user";
const NOPASS: &[u8] = b"nopass";

fn limits(Config { clients, .. }: &Config) -> [(&'static str, u32); 3] {
    [
        ("maxclients", clients.maxclients),
        ("maxclients-per-address", clients.per_address),
        ("maxclients-per-user", clients.per_user),
    ]
}

/// Whether a user accepts one of these logins. Clients that have none use a certificate.
fn admits(users: &Users, name: &[u8], logins: &[Vec<u8>]) -> bool {
    let user = users.named(name).filter(|user| user.on);
    user.is_some_and(|it| {
        it.nopass || logins.is_empty() || it.passwords().iter().any(|hash| logins.contains(&hash.hex()))
    })
}

/// Describes the clients, apart from the `caller`. Whether the other servers could connect is left to `peer_check`.
pub fn describe(server: &Server, caller: u64, lines: &mut Lines) {
    let (control, files, connected) =
        (server.control.load().clone(), server.files.stored.lock().clone(), &server.clients.connected);
    let (mut per_address, mut per_user, mut addresses, mut names) = (0, 0, BTreeSet::new(), BTreeSet::new());
    for client in connected.all().iter().filter(|it| it.id != caller && !it.is(Flag::Disconnected)) {
        let name = client.texts.lock().user.clone();
        if matches!(client.kind(), ClientKind::Normal | ClientKind::PubSub)
            && control.users.member_named(&name).is_none()
        {
            per_address = per_address.max(if client.is_local() { 0 } else { connected.with_address_of(client) });
            per_user = per_user.max(if name == acl::DEFAULT_USER { 0 } else { connected.of_user(&name) });
            addresses.insert(client.laddr.map(|it| SocketAddr::new(it.ip().to_canonical(), it.port())));
            names.insert(name);
        }
    }
    let counts = [connected.count(Place::Regular).saturating_sub(1), per_address, per_user];
    for ((count, (name, present)), (_, stored)) in
        counts.into_iter().zip(limits(&control.config)).zip(limits(&files.config))
    {
        lines.add(LIMIT, [name.to_owned(), count.to_string(), present.to_string(), stored.to_string()]);
    }
    for port in super::listeners::all(&control.config) {
        let used = addresses.iter().flatten().filter(|it| it.port() == port.number);
        used.for_each(|address| lines.add(ADDRESS, [port.port.name().to_owned(), address.to_string()]));
    }
    if let Some(path) = control.config.network.unixsocket.as_deref().filter(|_| addresses.contains(&None)) {
        lines.add(SOCKET, [path]);
    }
    for user in names.iter().filter_map(|name| control.users.named(name)).filter(|user| user.on) {
        let logins: Words =
            user.passwords().iter().map(|hash| hash.hex()).chain(user.nopass.then(|| NOPASS.to_vec())).collect();
        let is_stored = admits(&files.users, &user.name, &logins).to_string().into_bytes();
        lines.add(USER, [user.name.clone(), is_stored].into_iter().chain(logins));
    }
}

/// Fails if the `next` server, which listens on these `sockets`, would refuse clients that are connected now.
pub fn compare(lines: &Lines, next: &Server, sockets: &[(Port, SocketAddr)]) -> Result<(), String> {
    let (control, files) = (next.control.load().clone(), next.files.stored.lock().clone());
    for ((name, shared), (_, of_files)) in limits(&control.config).into_iter().zip(limits(&files.config)) {
        let line = lines.all(LIMIT).find(|it| it.first().is_some_and(|it| it == name.as_bytes()));
        let Some([_, count, present, stored]) = line else { continue };
        let [count, present, stored] = [count, present, stored].map(|word| parse::<u32>(word).unwrap_or_default());
        let limit = if of_files == stored { shared } else { of_files };
        if (1..count).contains(&limit) && (present == 0 || limit < present) {
            return Err(format!(
                "{name} would fall to {limit}, but it counts {count} clients now. Correct the file, or run CONFIG SET first"
            ));
        }
    }
    for words in lines.all(ADDRESS) {
        let Some((port, used)) = words.first().zip(words.get(1).and_then(|it| parse::<SocketAddr>(it))) else {
            continue;
        };
        let covers =
            |it: &SocketAddr| it.ip() == used.ip() || it.ip().is_unspecified() && it.is_ipv4() == used.is_ipv4();
        if !sockets.iter().any(|(kind, it)| kind.name().as_bytes() == port && it.port() == used.port() && covers(it)) {
            let port = port.escape_ascii();
            return Err(format!(
                "{port} or bind would change, but clients are connected to {used}. Correct the file, or move them first"
            ));
        }
    }
    if lines.get(SOCKET).is_some_and(|path| control.config.network.unixsocket.as_deref() != Some(path)) {
        return Err(
            "unixsocket would change, but clients are connected to it. Correct the file, or move them first".to_owned()
        );
    }
    for words in lines.all(USER) {
        let [name, is_stored, logins @ ..] = words else { continue };
        // A member that has lost the shared users fetches them again.
        if !admits(&control.users, name, logins) && !control.lacks_users
            || parse(is_stored) == Some(true) && !admits(&files.users, name, logins)
        {
            let (name, remedy) = (name.escape_ascii(), "Correct the files, or run ACL SETUSER first and save the user");
            return Err(format!("the connected clients of the user {name} could not log in again. {remedy}"));
        }
    }
    Ok(())
}
