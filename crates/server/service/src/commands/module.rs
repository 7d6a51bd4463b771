//! MODULE: monitoring tools and client libraries ask which modules there are. They are the built-in families; none can be
//! loaded.

use command::family;
use resp::error;
use resp::reply::Reply;

use super::{Call, ControlBinding, Done, free};

pub(super) const TABLE: &[ControlBinding] = &[
    free("module|help", super::help::help),
    free("module|list", list),
    free("module|load", refuse),
    free("module|loadex", refuse),
    free("module|unload", refuse),
];

fn list(call: &mut Call<'_, '_>) -> Done {
    describe(&mut call.client.out, false);
    Ok(())
}

/// The list of modules, as `MODULE LIST` and `HELLO` have it.
pub(super) fn describe(out: &mut Reply, is_sentinel: bool) {
    let modules = family::all().filter(|_| !is_sentinel);
    out.array(modules.clone().count());
    for family in modules {
        out.map(4);
        out.bulk(b"name");
        out.bulk(family.module.as_bytes());
        out.bulk(b"ver");
        out.integer(family.version.into());
        out.bulk(b"path");
        out.bulk(b"");
        out.bulk(b"args");
        out.array(0);
    }
}

fn refuse(_: &mut Call<'_, '_>) -> Done {
    Err(error::server::NO_MODULES)
}

#[cfg(test)]
mod tests {
    use crate::testing::Node;

    #[test]
    fn modules_cannot_be_loaded() {
        let mut node = Node::start("");
        let client = node.connect();
        assert_eq!(node.say(client, "MODULE LIST"), "*0\r\n");
        for command in ["MODULE LOAD m.so 1", "MODULE LOADEX m.so CONFIG a 1 ARGS b", "MODULE UNLOAD m"] {
            assert_eq!(node.say(client, command), "-ERR This server has no loadable modules\r\n");
        }
        assert!(node.say(client, "MODULE HELP").contains("MODULE <subcommand>"));
    }
}
