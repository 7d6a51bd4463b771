//! A member's side of [`Standbys`]: `REPLCONF standby` and `REPLCONF forget-standby`, and which standbys are stale.

use ::group::Standbys;
use ::group::driver::Group;
use config::Endpoint;
use node::run::admission::login;
use node::run::call::{Call, Done};
use node::server::Server;
use resp::error::common::SYNTAX;
use resp::error::group::refused;

/// A replica acknowledges once a second.
const STALE_AFTER_SECONDS: i64 = 10;

/// The argument is `host:port`. With only a port, the host is the sender.
pub(crate) fn serve(call: &mut Call<'_, '_>, forgets: bool) -> Done {
    let server = call.executor.server;
    // Tools log in at these addresses.
    login::protect_member(server, &call.executor.control(), call.client)?;
    let text = String::from_utf8_lossy(call.args.at(2)).into_owned();
    let address = match (text.parse(), call.client.info.addr) {
        (Ok(port), Some(sender)) => std::net::SocketAddr::new(sender.ip().to_canonical(), port).to_string(),
        _ => text,
    };
    let address = Endpoint::parse(&address).ok_or(SYNTAX)?;
    let changed = server.features.get::<Group>().and_then(|group| {
        group.with(|member| {
            member.stored.as_mut().filter(|stored| !stored.is_dissolved).map(|stored| match forgets {
                true => {
                    stored.standbys.remove(&address);
                    true
                }
                false => stored.standbys.add(address, &stored.list),
            })
        })
    });
    if !changed.ok_or_else(|| refused("this server is no member"))? {
        return Err(refused("the list of standbys is full. Remove one with REPLCONF forget-standby"));
    }
    call.client.out.ok();
    Ok(())
}

pub(crate) fn known(group: &Group) -> Standbys {
    group.with(|member| member.membership().map(|stored| stored.standbys.clone())).unwrap_or_default()
}

/// Those that do not replicate from this server.
pub(crate) fn stale(server: &Server, group: &Group) -> Standbys {
    let (mut standbys, now) = (known(group), server.engine.now().0);
    for replica in server.replication.replicas() {
        if replica.is_online() && replica.lag(now) < STALE_AFTER_SECONDS {
            standbys.remove(&Endpoint { host: replica.ip().into_bytes(), port: replica.announced().port });
        }
    }
    standbys
}
