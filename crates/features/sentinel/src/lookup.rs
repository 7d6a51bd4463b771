//! Follows a hostname to its current address.
//!
//! A name is looked up before each connection, periodically while connected, and when a new process answers: its server may have moved
//! while another one has received the old address. A lookup that fails leaves the connections alone, so a DNS outage causes no failover.
//! But a process that is not known as a member receives no orders until a lookup has confirmed its address.

use std::net::IpAddr;

use newtypes::LogLevel;

use crate::event::{Action, Outbox};
use crate::instance::{Instance, InstanceId, Ms};
use crate::machine::Sentinel;
use crate::text::text;

/// How often the name of a connected instance is looked up.
const PERIOD: Ms = 5_000;

impl Sentinel {
    /// Asks for a lookup if one is due.
    pub(crate) fn look_up_if_due(&mut self, id: InstanceId, out: &mut Outbox) {
        let instance = self.instance(id);
        let is_due = instance.looked_up.is_none_or(|at| self.now - at >= PERIOD);
        if !is_due || !self.is_named(instance) || !self.link(id).commands.is_ready() {
            return;
        }
        let (addr, now) = (instance.addr.clone(), self.now);
        // The answer serves all instances with this name.
        self.named(&addr.host).for_each(|instance| instance.looked_up = Some(now));
        out.push(Action::Resolve { name: addr.host, port: addr.port });
    }

    /// Records the answer to a lookup, and closes the connections to a former address.
    pub(crate) fn note_address(&mut self, name: &[u8], ip: Option<IpAddr>, out: &mut Outbox) {
        let mut moved = Vec::new();
        for instance in self.named(name) {
            instance.is_name_confirmed = ip.is_some();
            let Some(ip) = ip else { continue };
            if instance.addr.ip.replace(ip).is_some_and(|former| former != ip) {
                moved.push((instance.id, ip));
            }
        }
        for (id, ip) in moved {
            self.log(LogLevel::Notice, text!(self.described(id), " now resolves to ", ip.to_string().as_str()), out);
            self.close_both(id, out);
            self.reopen(id, out);
        }
    }

    /// Whether the server that the connection reaches is the one that its address stands for.
    pub(crate) fn is_at_its_name(&self, server: &Instance) -> bool {
        !self.is_named(server) || server.is_name_confirmed || self.is_member(server) || self.lists_us(server)
    }

    fn is_named(&self, instance: &Instance) -> bool {
        self.names.resolve && instance.addr.is_named()
    }

    fn named<'a>(&'a mut self, name: &'a [u8]) -> impl Iterator<Item = &'a mut Instance> {
        self.instances.values_mut().filter(move |instance| instance.addr.host.eq_ignore_ascii_case(name))
    }
}
