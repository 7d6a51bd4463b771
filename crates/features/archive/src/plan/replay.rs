//! Downloads the objects of one shard's plan, and feeds them to a target.

use super::{Point, ShardPlan};
use crate::catalog::History;
use crate::format::{BaseInfo, Log};
use crate::read::{self, Target};
use crate::time::AHEAD_MS;
use crate::{Error, Store};

/// The part of a log that a restore uses.
struct Link<'a> {
    history: &'a History,
    log: Log,
    size: u64,
    from: u64,
    to: u64,
}

impl<'a> ShardPlan<'a> {
    /// The time of the restored data. For an offset, that of the last write before it.
    pub fn data_time(&self, store: &dyn Store) -> Result<i64, Error> {
        let base = self.chain.base.1.time;
        match self.point {
            Point::Time(time) => Ok(time),
            Point::Offset(offset) => {
                let marks = read::segment(store, self.last)?.marks;
                Ok(marks.iter().rfind(|mark| mark.offset < offset).map_or(base, |mark| mark.time))
            }
            Point::Latest => Ok(base),
        }
    }

    /// Reads the description of its base.
    pub fn base_info(&self, store: &dyn Store) -> Result<BaseInfo, Error> {
        read::base_info(store, self.chain.base.0, self.chain.base.1)
    }

    /// Lists the logs that have the bytes from its base to its end.
    fn links(&self, store: &dyn Store) -> Result<Vec<Link<'a>>, Error> {
        let (mut links, mut at) = (Vec::new(), self.chain.base.1.offset);
        for &(history, limit) in &self.lineage {
            let (start, limit) = (at, limit.min(self.end));
            let spans = history.spans.iter().filter(|it| start < it.last.to.min(limit) && it.first.from < limit);
            for found in history.logs(store, spans) {
                let ((log, size), from) = (found?, at);
                if log.advance(&mut at, limit) && at > from {
                    links.push(Link { history, log, size, from, to: at });
                }
            }
        }
        if at < self.end { Err(Error::missing_logs(&self.last.0.directory, at, self.end)) } else { Ok(links) }
    }

    /// Whether the times of these logs go back at a fork before `time`, because a clock was wrong. The inherited bytes are then
    /// older than `time`, whatever their marks say.
    fn goes_back(&self, links: &[Link<'_>], time: i64) -> bool {
        let began = self.chain.history.origin.began;
        let later = self.last.1.until.max(began.saturating_add(AHEAD_MS));
        began < time && links.iter().any(|link| self.is_inherited(link) && link.log.until >= later)
    }

    fn is_inherited(&self, link: &Link<'_>) -> bool {
        !std::ptr::eq(link.history, self.chain.history)
    }

    /// Feeds the target. `progress` gets the size of each download.
    pub fn restore(
        &self,
        store: &dyn Store,
        info: &BaseInfo,
        target: &mut dyn Target,
        progress: &dyn Fn(u64),
    ) -> Result<(), Error> {
        let ((history, base), links) = (self.chain.base, self.links(store)?);
        // The checksum tells a damaged object from data that the target cannot load.
        let mut loaded = Ok(());
        read::read_base(store, history, base, info, &mut |bytes| {
            loaded = loaded.clone().and_then(|()| target.snapshot(bytes));
            progress(bytes.len() as u64);
        })?;
        loaded.map_err(Error::Local)?;
        self.feed_logs(store, info, &links, target, progress)
    }

    /// Feeds the target only the stream that follows the base.
    pub fn read_stream(&self, store: &dyn Store, info: &BaseInfo, target: &mut dyn Target) -> Result<(), Error> {
        self.feed_logs(store, info, &self.links(store)?, target, &|_| ())
    }

    fn feed_logs(
        &self,
        store: &dyn Store,
        info: &BaseInfo,
        links: &[Link<'_>],
        target: &mut dyn Target,
        progress: &dyn Fn(u64),
    ) -> Result<(), Error> {
        target.begin_stream(info, self.chain.base.1.offset).map_err(Error::Local)?;
        let segments = read::segments(store, links.iter().map(|link| (link.history, link.log, link.size)));
        let goes_back = matches!(self.point, Point::Time(time) if self.goes_back(links, time));
        for (link, segment) in links.iter().zip(segments) {
            let segment = segment?;
            let cut = match self.point {
                Point::Time(_) if goes_back && self.is_inherited(link) => None,
                Point::Time(time) => segment.cut(link.from, time),
                Point::Offset(offset) => Some(offset),
                Point::Latest => None,
            };
            let to = cut.unwrap_or(link.to).clamp(link.from, link.to);
            let bytes = &segment.stream[(link.from - link.log.from) as usize..(to - link.log.from) as usize];
            target.stream(bytes).map_err(Error::Local)?;
            progress(link.size);
            if to < link.to {
                break;
            }
        }
        Ok(())
    }
}
