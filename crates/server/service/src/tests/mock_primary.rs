//! The primary's end of a replica's link, which a test plays.

use replication::follower::{Line, LinkError};
use session::ClientInfo;

use crate::replica::Follower;

#[derive(Default)]
pub(super) struct Primary {
    pub unread: Vec<u8>,
    /// The words of each command that the replica has sent, on either connection.
    pub requests: Vec<Vec<String>>,
}

impl Primary {
    /// Answers the handshake of a new connection up to `PSYNC`, and returns the replication ID that this asks for.
    pub fn accept(&mut self, follower: &mut Follower<'static>) -> String {
        self.requests.clear();
        let target = follower.target().expect("it is a replica");
        follower.connecting(&target);
        follower.connected(&target, ClientInfo::new(99, 0, -1, 0), self).expect("it sends PING");
        loop {
            let reply = match &self.requests.remove(0)[..] {
                [name, id, ..] if name == "PSYNC" => return id.clone(),
                [_, option, ..] if option.starts_with("durability") => "-ERR unknown option\r\n",
                _ => "+OK\r\n",
            };
            follower.received(reply.as_bytes(), self).expect("the handshake goes on");
        }
    }
}

impl Line for Primary {
    fn send(&mut self, bytes: &[u8]) -> Result<(), LinkError> {
        self.requests.push(String::from_utf8_lossy(bytes).lines().skip(2).step_by(2).map(str::to_owned).collect());
        Ok(())
    }
    fn has_channel(&self) -> bool {
        true
    }
    fn open_channel(&mut self) -> Result<(), LinkError> {
        Ok(())
    }
    fn send_on_channel(&mut self, bytes: &[u8]) -> Result<(), LinkError> {
        self.send(bytes)
    }
    fn receive_ready(&mut self, _: usize) -> Result<Option<Vec<u8>>, LinkError> {
        Ok(Some(std::mem::take(&mut self.unread)).filter(|bytes| !bytes.is_empty()))
    }
    fn create_file(&mut self, _: &[u8]) -> Result<(), LinkError> {
        Err(LinkError::Lost)
    }
    fn write_file(&mut self, _: &[u8]) -> Result<(), LinkError> {
        Err(LinkError::Lost)
    }
    fn finish_file(&mut self) -> Result<(), LinkError> {
        Err(LinkError::Lost)
    }
    fn read_file(&mut self, _: u64, _: &mut [u8]) -> Result<usize, LinkError> {
        Err(LinkError::Lost)
    }
    fn remove_file(&mut self) {}
    fn pause(&mut self, _: u64) {}
}
