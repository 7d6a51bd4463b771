//! Shows how far a reshard or a rebalance has come, and how long the rest will take at the rate so far.

use std::time::{Duration, Instant};

use cluster_admin::load::Loads;
use cluster_admin::{Picture, Transfer};

use super::cluster::Cluster;
use super::transfer::Event;
use super::{Manager, Voice};
use crate::failure::Failure;
use crate::live::{self, Live};

/// A run that is shorter than this prints nothing.
const PERIOD: Duration = Duration::from_secs(2);

/// What is printed while slots move.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Style {
    /// A line for each slot, as `reshard` does.
    Slots,
    /// A line for each transfer, then a mark for each slot. A terminal gets a progress bar instead of the marks.
    Transfers,
}

impl Cluster<'_> {
    /// [`Cluster::transfer_all`] for a person or a script.
    pub fn transfer_and_show(&mut self, transfers: &[Transfer], sizes: &Loads, style: Style) -> Result<(), Failure> {
        let mut view = View {
            manager: self.manager,
            picture: self.picture.clone(),
            style,
            progress: Progress::new(transfers.iter().map(|transfer| transfer.slots.len()).sum()),
            bar: Some(Live::open()).filter(|bar| style == Style::Transfers && bar.is_on()),
            is_in_line: false,
        };
        let voice = if style == Style::Slots { Voice::Loud } else { Voice::Quiet };
        let ended = self.transfer_all(transfers, sizes, voice, &mut |event| view.show(event));
        if ended.is_err() || style == Style::Transfers {
            view.end_line()?;
        }
        ended.or_else(|error| self.manager.abort(error))
    }
}

struct View<'m> {
    manager: &'m Manager,
    picture: Picture,
    style: Style,
    progress: Progress,
    bar: Option<Live>,
    /// Marks have been printed since the last line end.
    is_in_line: bool,
}

impl View<'_> {
    fn show(&mut self, event: Event<'_>) -> Result<(), Failure> {
        let manager = self.manager;
        match event {
            Event::Started(_) if self.style == Style::Slots => (),
            Event::Started(Transfer { from, to, slots }) => {
                let [from, to] = [from, to].map(|id| self.picture.node(id).map_or_default(|it| it.address()));
                self.end_line()?;
                manager.print(&format!("Moving {} slots from {from} to {to}\n", slots.len()))?;
            }
            Event::FellBack(why) => {
                self.end_line()?;
                manager.warn(&format!("[WARNING] Moving keys with MIGRATE. Atomic slot migration failed: {why}\n"))?;
            }
            Event::Evicted(node, keys) => {
                self.end_line()?;
                manager.warn(&format!("[WARNING] Node {node} evicted {keys} keys while it received slots.\n"))?;
            }
            Event::Moved(slots) if self.bar.is_some() => self.progress.moved += slots,
            Event::Moved(slots) => {
                // Redis marks slots only where it does not show them otherwise.
                if !manager.words.is_redis || self.style == Style::Transfers || manager.request.atomic == Some(true) {
                    manager.print(&"#".repeat(slots))?;
                    self.is_in_line = true;
                }
                if let Some(line) = self.progress.advance(slots, self.progress.began.elapsed()) {
                    self.end_line()?;
                    manager.info(&line)?;
                }
            }
        }
        let Progress { moved, total, began, .. } = self.progress;
        let lines = || vec![live::bar(moved as u64, total as u64), self.progress.text(began.elapsed())];
        self.bar.as_mut().map_or(Ok(()), |bar| bar.draw(lines))
    }

    /// Makes room for a line of text.
    fn end_line(&mut self) -> Result<(), Failure> {
        if let Some(bar) = &mut self.bar {
            bar.close()?;
            *bar = Live::open();
        }
        if std::mem::take(&mut self.is_in_line) { self.manager.print("\n") } else { Ok(()) }
    }
}

struct Progress {
    total: usize,
    moved: usize,
    began: Instant,
    /// When the last line was due.
    shown: Duration,
}

impl Progress {
    fn new(slots: usize) -> Progress {
        Progress { total: slots, moved: 0, began: Instant::now(), shown: Duration::ZERO }
    }

    /// Counts slots that have moved. Returns a line if one is due.
    fn advance(&mut self, slots: usize, elapsed: Duration) -> Option<String> {
        self.moved += slots;
        if self.moved >= self.total || elapsed < self.shown + PERIOD {
            return None;
        }
        self.shown = elapsed;
        Some(format!(">>> {}\n", self.text(elapsed)))
    }

    fn text(&self, elapsed: Duration) -> String {
        let done = format!("Moved {} of {} slots", self.moved, self.total);
        match (elapsed.as_secs_f64() * (self.total - self.moved) as f64 / self.moved as f64).ceil() as u64 {
            _ if self.moved == 0 => done,
            left @ ..120 => format!("{done}, about {left} s left"),
            left => format!("{done}, about {} min left", left.div_ceil(60)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_due_every_two_seconds_until_the_last_slot() {
        let (mut progress, at) = (Progress::new(1000), Duration::from_secs);
        assert_eq!(progress.advance(5, at(1)), None);
        assert_eq!(progress.advance(5, at(2)).unwrap(), ">>> Moved 10 of 1000 slots, about 4 min left\n");
        assert_eq!(progress.advance(90, at(3)), None);
        assert_eq!(progress.advance(400, at(10)).unwrap(), ">>> Moved 500 of 1000 slots, about 10 s left\n");
        assert_eq!(progress.advance(500, at(20)), None);
    }
}
