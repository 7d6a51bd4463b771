//! `# CPU`: processor time of all threads. No thread is the main one, so its fields tell the sum too; a thread is
//! active while it does not wait.

use super::Page;

pub(super) fn write(page: &mut Page<'_>) {
    let cpu = page.server.host.cpu();
    let seconds = |micros: u64| format!("{}.{:06}", micros / 1_000_000, micros % 1_000_000);
    page.field("used_cpu_sys", seconds(cpu.system));
    page.field("used_cpu_user", seconds(cpu.user));
    page.field("used_cpu_sys_children", seconds(cpu.system_children));
    page.field("used_cpu_user_children", seconds(cpu.user_children));
    page.field("used_cpu_sys_main_thread", seconds(cpu.system));
    page.field("used_cpu_user_main_thread", seconds(cpu.user));
    let server = page.server;
    page.field("used_cpu_busy_poll", seconds(server.life.busy_poll_micros.load(std::sync::atomic::Ordering::Relaxed)));
    for (number, counters) in server.stats.counters.iter().take(server.clients.mailboxes.len()).enumerate() {
        let active = seconds(counters.loop_nanos.get() / 1000);
        match number {
            0 => page.field("used_active_time_main_thread", active),
            _ => page.field(&format!("used_active_time_io_thread_{number}"), active),
        }
    }
}
