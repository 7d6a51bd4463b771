//! Downloads the objects of one shard's plan, and feeds them to a target.

use super::{Point, ShardPlan};
use crate::format::BaseInfo;
use crate::read::{self, Target};
use crate::{Error, Store};

impl ShardPlan<'_> {
    /// The time of the restored data. For an offset, that of the last write before it.
    pub fn data_time(&self, store: &dyn Store) -> Result<i64, Error> {
        let base = self.chain.base.1.time;
        match (self.point, self.links.last()) {
            (Point::Time(time), _) => Ok(time),
            (Point::Offset(offset), Some(link)) => {
                let marks = read::segment(store, link.history, link.log, link.size)?.marks;
                Ok(marks.iter().rfind(|mark| mark.offset < offset).map_or(base, |mark| mark.time))
            }
            _ => Ok(base),
        }
    }

    /// Reads the description of its base.
    pub fn base_info(&self, store: &dyn Store) -> Result<BaseInfo, Error> {
        read::base_info(store, self.chain.base.0, self.chain.base.1)
    }

    /// The bytes of the logs to download.
    pub fn log_bytes(&self) -> u64 {
        self.links.iter().filter(|link| link.from < link.to).map(|link| link.size).sum()
    }

    /// Feeds the target. `progress` gets the size of each download.
    pub fn restore(
        &self,
        store: &dyn Store,
        info: &BaseInfo,
        target: &mut dyn Target,
        progress: &dyn Fn(u64),
    ) -> Result<(), Error> {
        let (history, base) = self.chain.base;
        // The checksum tells a damaged object from data that the target cannot load.
        let mut loaded = Ok(());
        read::read_base(store, history, base, info, &mut |bytes| {
            loaded = loaded.clone().and_then(|()| target.snapshot(bytes));
            progress(bytes.len() as u64);
        })?;
        loaded.and_then(|()| target.begin_stream(info, base.offset)).map_err(Error::Local)?;
        let links = self.links.iter().filter(|link| link.from < link.to);
        let segments = read::segments(store, links.clone().map(|link| (link.history, link.log, link.size)));
        for (link, segment) in links.zip(segments) {
            let segment = segment?;
            let cut = match self.point {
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
