//! MONITOR.
//!
//! Every operation sends its lines before it runs, while it holds its locks, so the order in which monitors see commands is one
//! in which they took effect.

use session::Flag;

use super::{Call, ControlBinding, Done, global};

pub(super) const TABLE: &[ControlBinding] = &[global("monitor", monitor)];

fn monitor(call: &mut Call<'_, '_>) -> Done {
    if !call.client.info.is(Flag::Monitor) {
        call.client.info.set(Flag::Monitor, true);
        let me = call.client.info.listener();
        call.executor.publish_control(|control| {
            control.monitors = control.monitors.iter().cloned().chain([me]).collect();
        });
    }
    call.client.out.ok();
    Ok(())
}

#[cfg(test)]
mod tests {
    use crate::testing::Node;

    #[test]
    fn no_line_comes_after_the_end() {
        let mut node = Node::start("");
        let monitor = node.connect();
        assert_eq!(node.say(monitor, "MONITOR"), "+OK\r\n");
        node.send(monitor, b"RESET\r\nPING\r\n");
        assert_eq!(node.heard(monitor), "+RESET\r\n+PONG\r\n");
    }
}
