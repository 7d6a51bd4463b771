//! SENTINEL: its subcommands are the machine's.

use node::run::admission::{guest, login};
use sentinel::Sender;

use super::{Call, ControlBinding, Done, free};

pub(super) const TABLE: &[ControlBinding] = &[
    free("sentinel|ckquorum", ask),
    free("sentinel|config", configure),
    free("sentinel|debug", ask),
    free("sentinel|failover", ask),
    free("sentinel|flushconfig", ask),
    free("sentinel|get-master-addr-by-name", ask),
    free("sentinel|get-primary-addr-by-name", ask),
    free("sentinel|help", super::help::help),
    free("sentinel|info-cache", ask),
    free("sentinel|is-master-down-by-addr", ask),
    free("sentinel|is-primary-down-by-addr", ask),
    free("sentinel|master", ask),
    free("sentinel|masters", ask),
    free("sentinel|monitor", monitor),
    free("sentinel|myid", ask),
    free("sentinel|pending-scripts", ask),
    free("sentinel|primaries", ask),
    free("sentinel|primary", ask),
    free("sentinel|remove", ask),
    free("sentinel|replicas", ask),
    free("sentinel|reset", ask),
    free("sentinel|sentinels", ask),
    free("sentinel|set", configure),
    free("sentinel|simulate-failure", ask),
    free("sentinel|slaves", ask),
];

fn monitor(call: &mut Call<'_, '_>) -> Done {
    login::protect_member(call.executor.server, &call.executor.control(), call.client)?;
    ask(call)
}

/// Other Sentinels log in at the announced address, and a renamed command could reveal the arguments of a login.
fn configure(call: &mut Call<'_, '_>) -> Done {
    let is_guarded = |word: &[u8]| {
        ["announce-ip", "announce-port", "rename-command"].iter().any(|it| word.eq_ignore_ascii_case(it.as_bytes()))
    };
    let reads =
        call.row.fullname == "sentinel|config" && call.args.get(2).is_some_and(|it| it.eq_ignore_ascii_case(b"get"));
    if reads && call.args.from(3).iter().any(|pattern| structures::glob::matches_nocase(pattern, b"sentinel-pass")) {
        login::check_admin(call.executor.server, &call.executor.control(), call.client)?;
    }
    if !reads && call.args.from(2).iter().any(is_guarded) {
        login::protect_member(call.executor.server, &call.executor.control(), call.client)?;
    }
    ask(call)
}

/// How far the Sentinel may believe this client.
pub(super) fn sender(call: &mut Call<'_, '_>) -> Sender {
    let addr = call.client.info.addr.filter(|_| guest::is_guest(&call.executor.control(), call.client));
    addr.map_or(Sender::Trusted, |addr| Sender::Guest(addr.ip().to_canonical()))
}

fn ask(call: &mut Call<'_, '_>) -> Done {
    let server = call.executor.server;
    match server.features.get::<sentinel::driver::SentinelHost>() {
        Some(watch) => watch.command(&server.handle(), sender(call), call.args, call.client),
        // Its names are known to a Sentinel's table only.
        None => unreachable!("SENTINEL reached a server that is none"),
    }
}
