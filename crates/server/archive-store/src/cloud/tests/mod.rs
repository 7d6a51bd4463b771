//! Buckets against an HTTP server on the loopback address, whose replies each test chooses.

mod credentials;
mod requests;

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;

use parking_lot::Mutex;

use super::Bucket;
use crate::{BadUrl, Retries};

const KEYS: &[(&str, &str)] =
    &[("AWS_ACCESS_KEY_ID", "not-a-real-key"), ("AWS_SECRET_ACCESS_KEY", "not-a-real-secret")];
/// In place of a status: the server never replies.
const HANG: u16 = 0;
const NO_OBJECTS: &str = "<ListBucketResult></ListBucketResult>";

struct Mock {
    endpoint: String,
    /// The request line and the headers of each request.
    seen: Arc<Mutex<Vec<String>>>,
}

impl Mock {
    fn new(reply: impl Fn(&str) -> (u16, String) + Send + Sync + 'static) -> Mock {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let mock = Mock { endpoint: format!("http://{}", listener.local_addr().unwrap()), seen: Arc::default() };
        let seen = mock.seen.clone();
        let reply = Arc::new(move |head: &str| {
            seen.lock().push(head.to_owned());
            reply(head)
        });
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let reply = reply.clone();
                std::thread::spawn(move || serve(stream, &*reply));
            }
        });
        mock
    }

    /// Gives these replies in order, and then repeats the last.
    fn scripted(replies: &[(u16, &str)]) -> Mock {
        let replies = Mutex::new(Vec::from_iter(replies.iter().map(|(status, body)| (*status, (*body).to_owned()))));
        Mock::new(move |_| {
            let mut replies = replies.lock();
            if replies.len() > 1 { replies.remove(0) } else { replies[0].clone() }
        })
    }

    /// Every endpoint is the mock, which is also the proxy for all other hosts. No request can leave the machine.
    fn open(&self, scheme: &str, prefix: &str, variables: &[(&str, &str)], retries: Retries) -> Result<Bucket, BadUrl> {
        let endpoints = [
            "AWS_ENDPOINT_URL",
            "AWS_METADATA_ENDPOINT",
            "AWS_ENDPOINT_URL_STS",
            "AZURE_MSI_ENDPOINT",
            "GOOGLE_BASE_URL",
        ];
        let mut all = Vec::from(endpoints.map(|name| (name.to_owned(), self.endpoint.clone())));
        for cloud in ["AWS", "AZURE", "GOOGLE"] {
            all.push((format!("{cloud}_PROXY_URL"), self.endpoint.clone()));
            all.push((format!("{cloud}_PROXY_EXCLUDES"), "127.0.0.1".to_owned()));
        }
        all.extend(variables.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())));
        Bucket::open(scheme, "bucket", prefix, all.into_iter().collect(), retries)
    }

    fn s3(&self) -> Bucket {
        self.open("s3", "db", KEYS, Retries::Brief).unwrap()
    }

    fn count(&self, text: &str) -> usize {
        self.seen.lock().iter().filter(|head| head.contains(text)).count()
    }
}

fn serve(stream: TcpStream, reply: &dyn Fn(&str) -> (u16, String)) -> io::Result<()> {
    let (mut reader, mut head) = (BufReader::new(&stream), String::new());
    while reader.read_line(&mut head)? > 2 {}
    if head.is_empty() {
        return Ok(());
    }
    let len = head.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    io::copy(&mut reader.by_ref().take(len.unwrap_or(0)), &mut io::sink())?;
    let (status, body) = reply(&head);
    if status == HANG {
        return io::copy(&mut reader, &mut io::sink()).map(drop);
    }
    let (len, last) = (body.len(), body.len().saturating_sub(1));
    let headers =
        format!("Content-Length: {len}\r\nContent-Range: bytes 0-{last}/{len}\r\nETag: 1\r\nConnection: close");
    (&stream).write_all(format!("HTTP/1.1 {status} -\r\n{headers}\r\n\r\n{body}").as_bytes())
}
