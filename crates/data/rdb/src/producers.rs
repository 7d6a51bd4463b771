//! What a stream remembers of its producers, as a note in front of its record.
//!
//! No record of a stream that every server can read has room for it, and a note that a reader does not know is passed over.
//! Only files for Redis 8.6 and later have it inside the record (`decode/build/stream.rs`).
//!
//! ```text
//!   note `stream-producers`:   duration   most   added   duplicates
//!                              producers: name   messages: name   ID (16 bytes)
//! ```

use value::StreamId;
use value::stream::Producers;

use crate::encode::{Form, length};
use crate::read::{Reader, Step};

/// The name of the note.
pub(crate) const NOTE: &[u8] = b"stream-producers";

/// Appends the note.
pub(crate) fn write(form: Form, out: &mut Vec<u8>, producers: &Producers) {
    let mut text = Vec::new();
    let Producers { duration, most, added, duplicates, .. } = producers;
    for number in [u64::from(*duration), u64::from(*most), *added, *duplicates, producers.len() as u64] {
        length(&mut text, number);
    }
    for (producer, messages) in producers.iter() {
        Form::plain(&mut text, producer);
        length(&mut text, messages.len() as u64);
        for (name, id) in messages {
            Form::plain(&mut text, name);
            text.extend_from_slice(&id.to_bytes());
        }
    }
    form.aux(out, NOTE, &text);
}

/// Reads the text of such a note; `None` if it is none.
pub(crate) fn read(text: &[u8]) -> Option<Producers> {
    let mut reader = Reader::new(text, 0);
    parse(&mut reader).ok().filter(|_| reader.at() == text.len())
}

fn parse(reader: &mut Reader<'_>) -> Step<Producers> {
    let number = |value: u64| u32::try_from(value).unwrap_or(u32::MAX);
    let mut producers = Producers::default();
    (producers.duration, producers.most) = (number(reader.length()?), number(reader.length()?));
    (producers.added, producers.duplicates) = (reader.length()?, reader.length()?);
    let (mut producer, mut name) = (Vec::new(), Vec::new());
    for _ in 0..reader.length()? {
        let text = reader.text()?;
        let producer = text.bytes(&mut producer)?;
        for _ in 0..reader.length()? {
            let text = reader.text()?;
            let mut id = [0; 16];
            id.copy_from_slice(reader.take(16)?);
            // All are remembered: whose time is over goes with the next message.
            producers.note(producer, text.bytes(&mut name)?, StreamId::from_bytes(id), 0);
        }
    }
    Ok(producers)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use structures::entry::Payload;
    use value::{Stream, Value};

    use super::*;
    use crate::{Content, Decoder, Event, Meta};

    fn some() -> Producers {
        let mut producers = Producers::default();
        (producers.duration, producers.added, producers.duplicates) = (7, 9, 3);
        for i in 0..40u64 {
            producers.note(&[(i % 3) as u8], &i.to_le_bytes(), StreamId::new(i, i), 0);
        }
        producers
    }

    #[test]
    fn the_stream_behind_the_note_gets_it_and_no_other() {
        let form = Form::COMMON;
        let mut stream = Stream::new();
        stream.producers = Some(Arc::new(some()));
        let mut out = Vec::new();
        form.header(&mut out);
        for (key, value) in [(b"a", Value::Stream(stream)), (b"b", Value::Stream(Stream::new()))] {
            form.record(&mut out, key, &Meta::default(), Payload::Value(&value)).unwrap();
        }
        Form::eof(&mut out);
        out.extend_from_slice(&[0; 8]);
        let mut decoder = Decoder::new(Default::default());
        decoder.feed(&out);
        decoder.finish();
        let mut found = Vec::new();
        while let Some(event) = decoder.next().unwrap() {
            if let Event::Key(record) = event
                && let Content::Value(Value::Stream(stream)) = record.content
            {
                found.push(format!("{:?}", stream.producers));
            }
        }
        assert_eq!(found, [format!("{:?}", Some(some())), "None".to_owned()]);
    }

    #[test]
    fn a_text_that_is_cut_off_is_none() {
        let mut out = Vec::new();
        write(Form { compress: false, ..Form::COMMON }, &mut out, &some());
        let mut reader = Reader::new(&out, 1);
        let (_, text) = (reader.text().unwrap(), reader.text().unwrap());
        let mut text = text.bytes(&mut Vec::new()).unwrap().to_vec();
        assert!(read(&text).is_some());
        while text.pop().is_some() {
            assert!(read(&text).is_none(), "{}", text.len());
        }
    }
}
