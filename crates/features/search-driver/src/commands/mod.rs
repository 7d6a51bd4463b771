//! The `FT.*` handlers. All but `FT.CONFIG` run in steps (`node::run::task`).
//!
//! ```text
//!   define, query, cursor, vocabulary, settings, refused     the commands of clients
//!   parts      an operation on this server's documents, or on those of all shards
//!   read       a query on one version        documents     those that it loads        sync     the catalog of a cluster
//!   caller     the arguments, settings and permissions of one command
//! ```

mod caller;
mod cursor;
mod define;
mod documents;
mod parts;
mod query;
mod read;
mod refused;
mod settings;
mod sync;
mod vocabulary;

use node::run::call::ControlBinding;
use node::run::feature_call::{global, stepwise};

use self::caller::run;
use self::define::{Change, change};

/// The handlers, by name.
pub const TABLE: &[ControlBinding] = &[
    stepwise("ft._aliasaddifnx", |call| run(call, |caller| change(caller, Change::AddAlias))),
    stepwise("ft._aliasdelifx", |call| run(call, |caller| change(caller, Change::DeleteAlias))),
    stepwise("ft._alterifnx", |call| run(call, |caller| change(caller, Change::Alter))),
    stepwise("ft._catalog", |call| run(call, sync::serve_catalog)),
    stepwise("ft._createifnx", |call| run(call, |caller| change(caller, Change::Create))),
    stepwise("ft._cursor", |call| run(call, cursor::serve)),
    stepwise("ft._definitions", |call| run(call, query::definitions)),
    stepwise("ft._delpart", |call| run(call, parts::serve)),
    stepwise("ft._dropifx", |call| run(call, |caller| define::drop_index(caller, true))),
    stepwise("ft._dropindexifx", |call| run(call, |caller| define::drop_index(caller, false))),
    stepwise("ft._list", |call| run(call, query::list)),
    stepwise("ft._part", |call| run(call, parts::serve)),
    stepwise("ft._sync", |call| run(call, sync::serve_sync)),
    stepwise("ft.add", |call| run(call, refused::refuse)),
    stepwise("ft.aggregate", |call| run(call, query::aggregate)),
    stepwise("ft.aliasadd", |call| run(call, |caller| change(caller, Change::AddAlias))),
    stepwise("ft.aliasdel", |call| run(call, |caller| change(caller, Change::DeleteAlias))),
    stepwise("ft.aliasupdate", |call| run(call, |caller| change(caller, Change::UpdateAlias))),
    stepwise("ft.alter", |call| run(call, |caller| change(caller, Change::Alter))),
    global("ft.config", settings::config),
    stepwise("ft.create", |call| run(call, |caller| change(caller, Change::Create))),
    stepwise("ft.cursor", |call| run(call, cursor::cursor)),
    stepwise("ft.del", |call| run(call, refused::refuse)),
    stepwise("ft.dictadd", |call| run(call, |caller| change(caller, Change::AddTerms))),
    stepwise("ft.dictdel", |call| run(call, |caller| change(caller, Change::DeleteTerms))),
    stepwise("ft.dictdump", |call| run(call, vocabulary::dictdump)),
    stepwise("ft.drop", |call| run(call, |caller| define::drop_index(caller, true))),
    stepwise("ft.dropindex", |call| run(call, |caller| define::drop_index(caller, false))),
    stepwise("ft.explain", |call| run(call, query::explain)),
    stepwise("ft.explaincli", |call| run(call, query::explain)),
    stepwise("ft.get", |call| run(call, refused::refuse)),
    stepwise("ft.hybrid", |call| run(call, refused::refuse)),
    stepwise("ft.info", |call| run(call, query::info)),
    stepwise("ft.mget", |call| run(call, refused::refuse)),
    stepwise("ft.profile", |call| run(call, refused::refuse)),
    stepwise("ft.search", |call| run(call, query::search)),
    stepwise("ft.spellcheck", |call| run(call, vocabulary::spellcheck)),
    stepwise("ft.synadd", |call| run(call, refused::refuse)),
    stepwise("ft.syndump", |call| run(call, vocabulary::syndump)),
    stepwise("ft.synupdate", |call| run(call, |caller| change(caller, Change::AddSynonyms))),
    stepwise("ft.tagvals", |call| run(call, query::tagvals)),
];
