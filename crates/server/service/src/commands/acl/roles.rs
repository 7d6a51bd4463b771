//! ACL SETROLE, DELROLE, GETROLE and ROLES.

use super::{permissions, replace, words};
use crate::commands::{Call, Done};
use crate::revocations::Revocations;
use crate::shared::{self, Edit};

pub(super) fn setrole(call: &mut Call<'_, '_>) -> Done {
    if shared::applies(call) {
        return shared::change(call, Edit::SetRole);
    }
    let (name, rules) = (call.args.at(2), Vec::from_iter(call.args.from(3).iter()));
    let users = call.executor.control().users.with_role(name, &rules, words(call.executor))?;
    let holders = users.holders(name).map(|user| user.name.clone()).collect();
    replace(call, users)?;
    let start = call.client.out.len();
    call.client.out.ok();
    Revocations::confirm(call, start, holders);
    Ok(())
}

pub(super) fn delrole(call: &mut Call<'_, '_>) -> Done {
    if shared::applies(call) {
        return shared::change(call, Edit::DeleteRoles);
    }
    let before = call.executor.control().users.clone();
    let users = before.without_roles(call.args.from(2).iter())?;
    let deleted = before.roles().count() - users.roles().count();
    replace(call, users)?;
    call.client.out.integer(deleted as i64);
    Ok(())
}

pub(super) fn getrole(call: &mut Call<'_, '_>) -> Done {
    let (control, out) = (call.executor.control(), &mut call.client.out);
    let Some(role) = control.users.role(call.args.at(2)) else {
        out.null();
        return Ok(());
    };
    out.map(6);
    permissions(out, role);
    out.bulk(b"users");
    out.array(control.users.holders(&role.name).count());
    control.users.holders(&role.name).for_each(|user| out.bulk(&user.name));
    Ok(())
}

pub(super) fn roles(call: &mut Call<'_, '_>) -> Done {
    let control = call.executor.control();
    call.client.out.array(control.users.roles().count());
    control.users.roles().for_each(|role| call.client.out.bulk(&role.name));
    Ok(())
}
