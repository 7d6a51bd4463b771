//! On which channels a keyspace event is published, and in which words.
//!
//! ```text
//!   K   __keyspace@0__:key                   event
//!   E   __keyevent@0__:event                 key
//!   S   __subkeyspace@0__:key                event|1:a,2:bc
//!   T   __subkeyevent@0__:event              3:key|1:a,2:bc
//!   I   __subkeyspaceitem@0__:key⏎field      event              one for each field; none if the key has a line end of its own
//!   V   __subkeyspaceevent@0__:event|key     1:a,2:bc
//! ```

use super::{Event, class};

impl Event {
    /// Gives `publish` the channel and the text of each message that `notify`, bits of [`class`], asks for.
    pub fn messages(&self, notify: u32, mut publish: impl FnMut(&[u8], &[u8])) {
        let (name, key) = (self.name.as_bytes(), &*self.key);
        let wants = |bit: u32| notify & bit != 0;
        let channel = |kind: &str, parts: &[&[u8]]| {
            let mut channel = format!("__{kind}@{}__:", self.db.0).into_bytes();
            parts.iter().for_each(|part| channel.extend_from_slice(part));
            channel
        };
        // The end of fields is of class `x` for their key, and recorded for their own sake without it.
        if wants(self.class) && wants(class::KEYSPACE) {
            publish(&channel("keyspace", &[key]), name);
        }
        if wants(self.class) && wants(class::KEYEVENT) {
            publish(&channel("keyevent", &[name]), key);
        }
        if self.fields.is_empty() {
            return;
        }
        let fields = self.fields.iter().map(|field| with_length(field)).collect::<Vec<_>>().join(&b',');
        if wants(class::SUBKEYSPACE) {
            publish(&channel("subkeyspace", &[key]), &[name, b"|", &fields].concat());
        }
        if wants(class::SUBKEYEVENT) {
            publish(&channel("subkeyevent", &[name]), &[&with_length(key)[..], b"|", &fields].concat());
        }
        if wants(class::SUBKEYSPACE_ITEM) && !key.contains(&b'\n') {
            self.fields.iter().for_each(|field| publish(&channel("subkeyspaceitem", &[key, b"\n", field]), name));
        }
        if wants(class::SUBKEYSPACE_EVENT) {
            publish(&channel("subkeyspaceevent", &[name, b"|", key]), &fields);
        }
    }
}

fn with_length(text: &[u8]) -> Vec<u8> {
    [format!("{}:", text.len()).as_bytes(), text].concat()
}
