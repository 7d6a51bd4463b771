//! ARCHIVE STATUS, BASE, FLUSH and TAKEOVER.

use archive::driver::{Archive, Goal, Request};
use resp::error::persistence::{ARCHIVE_OFF, ARCHIVE_ON_REPLICA};
use session::Wait;

use super::{Call, ControlBinding, Done, free};

pub(super) const TABLE: &[ControlBinding] = &[
    free("archive|base", |call| wait_for(call, Goal::Base)),
    free("archive|flush", |call| wait_for(call, Goal::Flush)),
    free("archive|help", super::help::help),
    free("archive|status", status),
    free("archive|takeover", |call| wait_for(call, Goal::Takeover)),
];

fn status(call: &mut Call<'_, '_>) -> Done {
    let control = call.executor.control();
    let archive = call.executor.server.features.get::<Archive>();
    let fields = archive.map_or_else(|| vec![("state", "off".to_owned())], |archive| archive.fields(&control));
    call.client.out.map(fields.len());
    for (name, value) in fields {
        call.client.out.bulk(name.trim_start_matches("archive_").as_bytes());
        match value.parse() {
            Ok(number) => call.client.out.integer(number),
            Err(_) => call.client.out.bulk(value.as_bytes()),
        }
    }
    Ok(())
}

fn wait_for(call: &mut Call<'_, '_>, goal: Goal) -> Done {
    let server = call.executor.server;
    let archive = server.features.get::<Archive>().ok_or(ARCHIVE_OFF)?;
    if call.executor.control().is_replica() {
        return Err(ARCHIVE_ON_REPLICA);
    }
    let (_, time) = server.journal.seal_time(server.engine.clock().unix_millis());
    archive.request(Request { goal, time, client: call.client.id(), thread: call.executor.me });
    call.client.suspend(Wait::Action);
    Ok(())
}
