//! A proxy in front of the cluster or the Sentinels, for scenarios with `proxy-clients`.

use config::Config;

use super::{SLICE, World};
use crate::fault::Name;
use crate::process::proxy::ProxyProgram;
use crate::process::proxy_client::ProxyClient;
use crate::process::{Process, Program, sentinel, server};
use crate::world::Pid;

impl World<'_> {
    pub(super) fn begin_proxy(&mut self) {
        if self.scenario.proxy_clients == 0 {
            return;
        }
        let (seeds, port, tags) = match &self.cluster {
            Some(watch) => (0..self.servers, server::PORT, watch.tags()),
            None => (self.servers..self.servers + self.sentinels, sentinel::PORT, vec!["a".to_owned(), "b".to_owned()]),
        };
        let is_kept = |number: &usize| self.keep.as_ref().is_none_or(|keep| keep.contains(number));
        let is_strict = (0..self.faults.len()).filter(is_kept).all(|number| self.faults[number].name == Name::Failover);
        // A retransmission takes 200 ms, and can make an error the only true reply. Sentinels disconnect a write that is still in
        // flight by then. A cluster node can refuse a write, become the primary again, and run the next one of the pipeline.
        if is_strict {
            self.u.net.loss = 0;
        }
        let clients = (0..self.scenario.proxy_clients)
            .map(|n| ProxyClient::new(n, &tags, self.think, is_strict, self.u.random.fork()))
            .collect();
        let pid = Pid(self.processes.len() as u16);
        let seeds: Vec<Pid> = seeds.map(|n| Pid(n as u16)).collect();
        let mut process = Process::new(pid, &mut self.u);
        let config = Config { proxy: self.template.config.proxy.clone(), ..Config::default() };
        let proxy = ProxyProgram::new(pid, config, &seeds, port, clients, &self.u);
        process.start(Program::Proxy(Box::new(proxy)), &mut self.u);
        self.processes.push(process);
    }

    fn proxy_clients(&mut self) -> impl Iterator<Item = &mut ProxyClient> {
        self.processes.iter_mut().flat_map(|process| match &mut process.program {
            Some(Program::Proxy(proxy)) => &mut proxy.clients[..],
            _ => &mut [],
        })
    }

    pub(super) fn quieten_proxy(&mut self) {
        self.proxy_clients().for_each(ProxyClient::quieten);
    }

    /// Lets the proxy's clients check their lists once more, now that the servers agree.
    pub(super) fn check_proxy(&mut self) -> Result<(), String> {
        self.quieten_proxy();
        let limit = self.u.now + self.scenario.heal_ms * 1000;
        while !self.proxy_clients().all(|client| client.is_done()) {
            if self.u.now >= limit {
                return Err("the proxy does not serve its clients after everything was healed".to_owned());
            }
            self.pass(self.u.now + SLICE)?;
        }
        let acknowledged: usize = self.proxy_clients().map(|client| client.acknowledged()).sum();
        self.progress.acknowledged += acknowledged;
        if self.proxy_clients().any(|client| client.acknowledged() == 0) {
            return Err("a client of the proxy has had no write acknowledged".to_owned());
        }
        Ok(())
    }
}
