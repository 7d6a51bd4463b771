//! The link of an active-active site, whose peer answers anything.

use bytes::Bytes;
use node::run::effects::output_gate::OutputGate;
use platform::links::Network;
use service::testing::Node;
use site::LinkId;
use site::driver::SiteLinks;

use crate::lines_of_words;

/// Remembers the newest connection, and whether it has yet to be established.
#[derive(Default)]
struct Wire(Option<LinkId>, bool);

impl Network<LinkId> for Wire {
    fn connect(&mut self, link: LinkId, _: &str, _: u16) {
        *self = Wire(Some(link), true);
    }

    fn send(&mut self, _: LinkId, _: Bytes) {}

    fn close(&mut self, _: LinkId) {}
}

/// Each word of each line is a reply of site `us`: as it is if it begins with `+` or `-`, and otherwise as a bulk string.
pub fn replies(bytes: &[u8]) {
    Node::lend("site-name eu\nsite-peers us=127.0.0.1:1\nsite-serve-stale-data yes\n", 1, 1, |mut node| {
        let (server, client, mut wire) = (node.server, node.connect(), Wire::default());
        let mut site =
            SiteLinks::new(server.handle(), OutputGate::new(server), &server.features, 1, || {}).expect("it is a site");
        for word in lines_of_words(bytes).flatten().take(48) {
            node.say(client, "SETRANGE k 600 v");
            node.pass(200);
            site.turn(&mut wire);
            let Some(link) = wire.0 else { continue };
            if std::mem::take(&mut wire.1) {
                site.links.connected(link);
            }
            site.turn(&mut wire);
            let head =
                if matches!(word.first(), Some(b'+' | b'-')) { String::new() } else { format!("${}\r\n", word.len()) };
            site.links.received(link, &[head.as_bytes(), &word, b"\r\n"].concat());
            site.turn(&mut wire);
        }
        node.close(client);
    });
}
