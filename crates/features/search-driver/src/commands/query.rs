//! FT.SEARCH, FT.AGGREGATE, FT.EXPLAIN, FT.TAGVALS, FT.INFO and FT._LIST.

use std::collections::BTreeSet;
use std::sync::Arc;

use cluster_driver::fanout::error::MALFORMED;
use config::directives::search::OnTimeout;
use resp::Error;
use search::engine::{Activity, Answer, Command, Part, Request, Statistics};
use structures::frames;

use super::caller::{Answered, Caller};
use super::cursor::{self, INLINE_BYTES};
use super::parts::{self, Operation};
use super::read::{Budget, INLINE_ROWS, Reader, is_timeout, timeout_ms};
use super::sync::{self, Target, on_index};
use crate::error;

pub async fn search(caller: Arc<Caller>) -> Answered {
    on_index(&caller, 1, |target| query(&caller, target, Command::Search)).await
}

pub async fn aggregate(caller: Arc<Caller>) -> Answered {
    on_index(&caller, 1, |target| query(&caller, target, Command::Aggregate)).await
}

async fn parse(caller: &Caller, target: &Target, command: Command) -> Result<Request, Error> {
    let request = Request::parse(command, &target.definition, &caller.args_from(2), &caller.settings());
    // This node may not know yet of a field that was added.
    if request.is_err() && sync::newest(caller).await.is_ok_and(|newest| newest.stamp != target.stamp) {
        return Err(error::STALE);
    }
    request
}

async fn query(caller: &Arc<Caller>, target: Target, command: Command) -> Answered {
    let (request, definition) = (parse(caller, &target, command).await?, target.definition.clone());
    let mut answer = match answer(caller, target, command, request.clone()).await {
        Err(error) if is_timeout(&error) && caller.control.config.search.on_timeout == OnTimeout::Return => {
            request.timed_out()
        }
        answer => answer?,
    };
    if let Some(options) = request.cursor() {
        return cursor::open(caller, definition.name(), answer, options).await;
    }
    let mut reply = caller.task.reply();
    let written = caller.task.compute(answer.memory() > INLINE_BYTES, move || {
        answer.write(usize::MAX, &mut reply);
        Ok(reply)
    });
    written.await
}

async fn answer(caller: &Arc<Caller>, target: Target, command: Command, request: Request) -> Result<Answer, Error> {
    let (task, millis) = (&caller.task, timeout_ms(caller, &request));
    if !caller.is_cluster_wide() {
        let reader = Arc::new(Reader { caller: caller.clone(), target, scope: None });
        if let Some(options) = request.cursor().filter(|_| request.is_pageable()) {
            let mut answer = Answer::paged(request.clone(), reader.open(&request).await?);
            return cursor::fill(caller, 1, &mut answer, options.count).await.map(|()| answer);
        }
        let (part, rows, _) = reader.query(&request).await?;
        let budget = Budget::new(task, millis);
        return task
            .compute(rows > INLINE_ROWS, move || budget.run(None, |context| request.merge(vec![part], context)))
            .await;
    }
    let operation = match command {
        Command::Search => Operation::Search(request.clone()),
        Command::Aggregate => Operation::Aggregate(request.clone()),
    };
    let parts = parts::collect(caller.clone(), target, operation).await?;
    let budget = Budget::new(task, millis);
    let merged = task.compute(parts.iter().map(Vec::len).sum::<usize>() > INLINE_BYTES, move || {
        let parts = parts.into_iter().map(|part| Part::decode(&part)).collect::<Option<_>>().ok_or(MALFORMED)?;
        budget.run(None, |context| request.merge(parts, context))
    });
    merged.await
}

pub async fn explain(caller: Arc<Caller>) -> Answered {
    let caller = &caller;
    let text =
        on_index(caller, 1, |target| async move { parse(caller, &target, Command::Search).await }).await?.explain();
    caller.reply(|reply| {
        if caller.name == "ft.explain" {
            return reply.bulk(&text);
        }
        let lines = text.split(|byte| *byte == b'\n');
        reply.array(lines.clone().count());
        lines.for_each(|line| reply.bulk(line));
    })
}

pub async fn tagvals(caller: Arc<Caller>) -> Answered {
    let parts = on_index(&caller, 1, |target| {
        parts::collect(caller.clone(), target, Operation::TagValues(caller.arg(2).to_vec()))
    })
    .await?;
    let mut reply = caller.task.reply();
    let written = caller.task.compute(parts.iter().map(Vec::len).sum::<usize>() > INLINE_BYTES, move || {
        let lists = parts.iter().map(|part| frames::split(part)).collect::<Option<Vec<_>>>().ok_or(MALFORMED)?;
        let values: BTreeSet<&[u8]> = lists.into_iter().flatten().collect();
        reply.set(values.len());
        values.into_iter().for_each(|value| reply.bulk(value));
        Ok(reply)
    });
    written.await
}

pub async fn info(caller: Arc<Caller>) -> Answered {
    on_index(&caller, 1, |target| describe(&caller, target)).await
}

async fn describe(caller: &Arc<Caller>, target: Target) -> Answered {
    let parts = parts::collect(caller.clone(), target.clone(), Operation::Info).await?;
    let (mut total, mut sums) = (None::<Statistics>, [0.0; 5]);
    for part in &parts {
        let [statistics, numbers] = frames::fields(part).ok_or(MALFORMED)?;
        let mut statistics = Statistics::decode(statistics).ok_or(MALFORMED)?;
        total.iter().for_each(|total| statistics.add(total));
        total = Some(statistics);
        sums.iter_mut().zip(numbers.as_chunks().0).for_each(|(sum, number)| *sum += f64::from_le_bytes(*number));
    }
    let ([progress, indexing_ms, uses, cursors, all_cursors], shards) = (sums, parts.len() as f64);
    let activity = Activity {
        progress: (progress < shards).then_some(progress / shards),
        indexing_ms,
        uses: (uses / shards) as u64,
        cursors: cursors as usize,
        all_cursors: all_cursors as usize,
        cursor_limit: caller.control.config.search.index_cursor_limit as usize,
    };
    let total = total.ok_or(MALFORMED)?;
    caller.reply(|reply| search::engine::write_info(&target.definition, &total, &activity, reply))
}

/// `FT._DEFINITIONS`, by which `rubellite move` copies the catalog.
pub async fn definitions(caller: Arc<Caller>) -> Answered {
    caller.may_access(b"", false).ok_or(error::NO_PERMISSION)?;
    let commands = sync::newest(&caller).await?.catalog.commands(b"FT.CREATE", b"FT.ALIASADD");
    caller.reply(|reply| {
        reply.array(commands.len());
        for words in &commands {
            reply.array(words.len());
            words.iter().for_each(|word| reply.bulk(word));
        }
    })
}

pub async fn list(caller: Arc<Caller>) -> Answered {
    let newest = sync::newest(&caller).await?;
    caller.reply(|reply| {
        reply.set(newest.catalog.indexes.len());
        for name in newest.catalog.indexes.names() {
            if name.iter().all(u8::is_ascii_graphic) { reply.status_bytes(name) } else { reply.bulk(name) }
        }
    })
}
