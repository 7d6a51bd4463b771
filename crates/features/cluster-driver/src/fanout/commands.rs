//! Runs the data commands with `Traits::GATHERS` in a cluster. A part is requested as `COMMAND scope db name args...`.

use std::sync::Arc;

use cluster::Slot;
use command::context::{Gather, Readable};
use command::registry::RowId;
use command::traits::Traits;
use command::{Flags, Row, family};
use keyspace::DbIndex;
use node::run::call::{ControlBinding, Done};
use node::run::feature_call::{FeatureCall, stepwise};
use node::run::task::{Lock, Task};
use resp::Error;
use resp::args::OwnedArgs;
use structures::number::parse_i64;

use crate::fanout::error::MALFORMED;
use crate::fanout::{Query, Scope, gather};

/// These commands have no time limit of their own.
const WORK_MS: u64 = 10_000;

fn rows() -> impl Iterator<Item = &'static Row> {
    family::all().flat_map(|family| family.rows()).filter(|row| row.is(Traits::GATHERS))
}

/// The handlers for the installed families.
pub fn table() -> impl Iterator<Item = ControlBinding> {
    rows().map(|row| stepwise(row.fullname, if row.has(Flags::ADMIN) { serve_part } else { coordinate }))
}

fn coordinate(call: &mut FeatureCall<'_, '_>) -> Done {
    call.run_task(|call, task| {
        let (id, row, db, args) = (call.id(), call.row, call.client.db, call.args.to_owned_args());
        let internal =
            rows().find(|it| it.group == row.group && it.has(Flags::ADMIN)).expect("the group has a command for parts");
        Ok(async move {
            let db_name = db.0.to_string();
            let words: Vec<&[u8]> = [db_name.as_bytes(), row.fullname.as_bytes()]
                .into_iter()
                .chain(args.as_args().from(1).iter())
                .collect();
            let query = Query { command: internal.fullname, args: &words, work_ms: WORK_MS };
            let parts = gather(&task, query, |scope| part(task.clone(), scope, db, id, args.clone())).await?;
            let merge = Gather::Merge(parts.into_iter().map(|(_, part)| part).collect());
            task.locked(Lock::Nothing, move |call| call.run_data(id, args.as_args(), Some(merge))).await
        })
    })
}

fn serve_part(call: &mut FeatureCall<'_, '_>) -> Done {
    call.run_task(|call, task| {
        let (scope, args, registry) = (Scope::decode(call.args.at(1))?, call.args.from(3), call.server.registry);
        let is_valid = |row: &Row| row.is(Traits::GATHERS) && row.group == call.row.group && row.accepts(args.len());
        let id = registry.by_fullname(args.at(0)).filter(|id| is_valid(registry.row(*id))).ok_or(MALFORMED)?;
        let db = parse_i64(call.args.at(2)).and_then(|db| u16::try_from(db).ok());
        let db = db.filter(|db| *db < call.control().env.databases).ok_or(resp::error::common::DB_OUT_OF_RANGE)?;
        let args = args.to_owned_args();
        Ok(async move {
            let mut reply = task.reply();
            reply.bulk(&part(task, scope, DbIndex(db), id, args).await?);
            Ok(reply)
        })
    })
}

async fn part(task: Task, scope: Scope, db: DbIndex, id: RowId, args: OwnedArgs) -> Result<Vec<u8>, Error> {
    task.locked(Lock::Global, move |call| {
        let control = call.control();
        let coverage = Arc::new(scope.cover(&control, &call.lease().space(db), |_| true)?);
        let visible = coverage.clone();
        let visible = Readable(Arc::new(move |key| visible.includes(Slot::of(key).number(), key)));
        let selected = std::mem::replace(&mut call.client.db, db);
        let part = call.run_data(id, args.as_args(), Some(Gather::Part(visible)));
        call.client.db = selected;
        call.hold_reply();
        Ok(coverage.encode(&part?.bytes.into_vec()))
    })
    .await
}
