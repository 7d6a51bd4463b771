//! FT.CURSOR. In a cluster a cursor stays on the node that has opened it, and the others forward to that node.

use std::sync::Arc;

use cluster_driver::fanout::peers;
use node::run::task::Lock;
use resp::error::common::SYNTAX;
use resp::reply::Proto;
use resp::{Error, Reply};
use search::engine::{Answer, CursorOptions};
use structures::number::parse_i64;

use super::caller::{Answered, Caller};
use super::read::Reader;
use super::sync::on_index;
use crate::cursors::{Cursor, may_belong_to};
use crate::error;

/// A larger result is merged and written on another thread.
pub const INLINE_BYTES: usize = 256 * 1024;

#[derive(Clone, Copy)]
enum Action {
    Read { count: Option<usize> },
    Delete,
}

/// Reads `READ|DEL index id [COUNT count]`.
fn parse(args: &[&[u8]]) -> Result<(Action, u64), Error> {
    let number = |word| parse_i64(word).and_then(|n| u64::try_from(n).ok()).ok_or(resp::error::common::NOT_INTEGER);
    let action = match (&args[0].to_ascii_uppercase()[..], &args[3..]) {
        (b"DEL", []) => Action::Delete,
        (b"READ", []) => Action::Read { count: None },
        (b"READ", [word, count]) if word.eq_ignore_ascii_case(b"COUNT") => {
            Action::Read { count: Some(number(count)? as usize).filter(|count| *count > 0) }
        }
        _ => return Err(SYNTAX),
    };
    Ok((action, number(args[2])?))
}

/// Replies with the first rows of an answer, and keeps the others.
pub async fn open(caller: &Arc<Caller>, index: &[u8], answer: Answer, options: CursorOptions) -> Answered {
    let (config, cursors) = (&caller.control.config.search, caller.cursors.clone());
    if cursors.count(Some(index)) >= config.index_cursor_limit as usize {
        return Err(error::TOO_MANY_CURSORS);
    }
    // Cursors are working memory, so a read evicts no key.
    let (env, memory) = (&caller.control.env, cursors.memory() + answer.memory());
    if memory > env.max_string || env.max_memory != 0 && memory as u64 > env.max_memory {
        return Err(error::CURSOR_MEMORY);
    }
    let node = caller.control.cluster.as_ref().map(|view| view.me().id);
    let id = caller
        .task
        .locked(Lock::Nothing, move |call| cursors.new_id(node.as_ref(), || call.server.host.entropy()))
        .await;
    let max_idle_ms = options.max_idle_ms.unwrap_or(u64::MAX).min(config.cursor_max_idle.into());
    read(caller, id, Cursor { index: index.to_vec(), answer, count: options.count, max_idle_ms }, caller.task.reply())
        .await
}

/// Builds the rows that the next read of a cursor lacks. The argument `at` names the index.
pub async fn fill(caller: &Arc<Caller>, at: usize, answer: &mut Answer, count: usize) -> Result<(), Error> {
    let Some(missing) = &answer.missing(count) else { return Ok(()) };
    let page = on_index(caller, at, |target| async move {
        if !target.definition.extends(missing.0.definition()) {
            return Err(error::NO_CURSOR);
        }
        Arc::new(Reader { caller: caller.clone(), target, scope: None }).page(missing.clone()).await
    });
    page.await.map(|(part, remaining)| answer.append(part, remaining))
}

async fn read(caller: &Caller, id: u64, mut cursor: Cursor, mut reply: Reply) -> Answered {
    let (cursors, now_ms) = (caller.cursors.clone(), caller.task.millis());
    let written = caller.task.compute(cursor.answer.memory() > INLINE_BYTES, move || {
        reply.array(2);
        cursor.answer.write(cursor.count, &mut reply);
        if cursor.answer.is_exhausted() {
            reply.integer(0);
        } else {
            reply.integer(id as i64);
            cursors.put(id, cursor, now_ms);
        }
        Ok(reply)
    });
    written.await
}

/// Runs the action whose arguments begin at `at` on a cursor of this node.
async fn act(caller: &Arc<Caller>, at: usize, mut reply: Reply) -> Answered {
    let (action, id) = parse(&caller.args_from(at))?;
    let index = on_index(caller, at + 1, |target| async move { Ok(target.definition) }).await?;
    match (action, caller.cursors.take(id, index.name())) {
        (Action::Read { count }, Some(mut cursor)) => {
            cursor.count = count.unwrap_or(cursor.count);
            if let Err(error) = fill(caller, at + 1, &mut cursor.answer, cursor.count).await {
                // The read can be repeated.
                caller.cursors.put(id, cursor, caller.task.millis());
                return Err(error);
            }
            read(caller, id, cursor, reply).await
        }
        (Action::Read { .. }, None) => Err(error::NO_CURSOR),
        (Action::Delete, None) => Err(error::NO_CURSOR_TO_DELETE),
        (Action::Delete, Some(_)) => {
            reply.ok();
            Ok(reply)
        }
    }
}

pub async fn cursor(caller: Arc<Caller>) -> Answered {
    let is_missing = |result: &Answered| {
        result
            .as_ref()
            .is_err_and(|it| it.text() == error::NO_CURSOR.text() || it.text() == error::NO_CURSOR_TO_DELETE.text())
    };
    let mut result = act(&caller, 1, caller.task.reply()).await;
    let (Some(view), (_, id)) = (&caller.control.cluster, parse(&caller.args_from(1))?) else { return result };
    let protocol: &[u8] = if caller.task.reply().is_resp3() { b"3" } else { b"2" };
    let words = [vec![b"FT._CURSOR", protocol], caller.args_from(1)].concat();
    for node in view.nodes() {
        if is_missing(&result) && node.id != view.me().id && may_belong_to(id, &node.id) {
            let forwarded = peers::ask(&caller.task, peers::request(&caller.control, node, &words, 0)).await;
            result = forwarded.and_then(|bytes| caller.reply(|reply| reply.raw(&bytes)));
        }
    }
    result
}

/// `FT._CURSOR protocol args...`: the encoded reply of `FT.CURSOR args...`.
pub async fn serve(caller: Arc<Caller>) -> Answered {
    let inner = act(&caller, 2, Reply::new(if caller.arg(1) == b"3" { Proto::Resp3 } else { Proto::Resp2 })).await?;
    caller.reply(|reply| reply.bulk(&inner.bytes.into_vec()))
}
