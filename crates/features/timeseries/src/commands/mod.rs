//! The handlers.

mod add;
mod create;
mod defaults;
mod del;
mod found;
mod get;
mod info;
mod links;
mod mrange;
mod options;
mod range;
mod range_options;
mod reply;
mod rule;
mod select;
mod words;

use command::binding::{Binding, global, keys};

pub static TABLE: &[Binding] = &[
    keys("ts.add", add::add),
    keys("ts.alter", create::alter),
    keys("ts.create", create::create),
    keys("ts.createrule", rule::createrule),
    keys("ts.decrby", add::decrby),
    keys("ts.del", del::del),
    keys("ts.deleterule", rule::deleterule),
    keys("ts.get", get::get),
    keys("ts.incrby", add::incrby),
    keys("ts.info", info::info),
    keys("ts.madd", add::madd),
    global("ts.mget", get::mget),
    global("ts.mrange", mrange::mrange),
    global("ts.mrevrange", mrange::mrevrange),
    global("ts.queryindex", select::queryindex),
    keys("ts.range", range::range),
    keys("ts.revrange", range::revrange),
];
