//! MULTI, EXEC, DISCARD, WATCH, UNWATCH.

use node::run::locking::watch;
use node::run::transaction;
use resp::error;

use super::{Call, ControlBinding, Done, free, keys};

pub(super) const TABLE: &[ControlBinding] = &[
    free("multi", multi),
    keys("exec", exec),
    free("discard", discard),
    keys("watch", watch),
    free("unwatch", unwatch),
];

fn multi(call: &mut Call<'_, '_>) -> Done {
    if call.client.multi.is_some() {
        return Err(error::multi::not_in_multi(call.row.fullname));
    }
    transaction::begin(call.client);
    call.client.out.ok();
    Ok(())
}

/// `node::run::transaction` runs a client's `EXEC`, so this one has no transaction.
fn exec(_: &mut Call<'_, '_>) -> Done {
    Err(error::multi::EXEC_WITHOUT_MULTI)
}

fn discard(call: &mut Call<'_, '_>) -> Done {
    if call.client.multi.is_none() {
        return Err(error::multi::DISCARD_WITHOUT_MULTI);
    }
    transaction::discard(call.executor, call.client);
    call.client.out.ok();
    Ok(())
}

fn watch(call: &mut Call<'_, '_>) -> Done {
    if call.client.multi.is_some() {
        return Err(error::multi::not_in_multi(call.row.fullname));
    }
    for name in call.args.from(1).iter() {
        watch::watch(call.executor, call.client, name);
    }
    call.client.out.ok();
    Ok(())
}

fn unwatch(call: &mut Call<'_, '_>) -> Done {
    watch::unwatch(call.executor, call.client);
    call.client.out.ok();
    Ok(())
}
