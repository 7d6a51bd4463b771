//! The operator's own HTTP port: `/healthz`, `/readyz` and `/metrics`.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use kube::api::ListParams;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use super::reconcile::{Context, Managed};
use crate::resource::Rubellite;

const TIMEOUT: Duration = Duration::from_secs(10);

pub async fn listen(port: u16) -> io::Result<TcpListener> {
    match TcpListener::bind(("::", port)).await {
        Err(_) => TcpListener::bind(("0.0.0.0", port)).await,
        listener => listener,
    }
}

/// It shares the controller's thread, so `/healthz` fails if that is blocked.
pub async fn serve(listener: TcpListener, context: Arc<Context>, resources: kube::Api<Rubellite>) {
    loop {
        match listener.accept().await {
            Ok((stream, _)) => {
                tokio::spawn(tokio::time::timeout(TIMEOUT, answer(stream, context.clone(), resources.clone())));
            }
            Err(_) => tokio::time::sleep(Duration::from_secs(1)).await,
        }
    }
}

async fn answer(mut stream: TcpStream, context: Arc<Context>, resources: kube::Api<Rubellite>) -> io::Result<()> {
    let (mut head, mut length) = ([0; 8192], 0);
    let path = loop {
        let count = stream.read(&mut head[length..]).await?;
        length += count;
        let mut headers = [httparse::EMPTY_HEADER; 64];
        let mut request = httparse::Request::new(&mut headers);
        match request.parse(&head[..length]) {
            Ok(httparse::Status::Complete(_)) => break request.path.unwrap_or_default().to_owned(),
            Ok(httparse::Status::Partial) if count > 0 => {}
            _ => return Ok(()),
        }
    };
    let (status, body) = match path.as_str() {
        "/healthz" => ("200 OK", "ok\n".to_owned()),
        "/readyz" => match resources.list_metadata(&ListParams::default().limit(1)).await {
            Ok(_) => ("200 OK", "ok\n".to_owned()),
            Err(error) => ("503 Service Unavailable", format!("cannot list the resources: {error}\n")),
        },
        "/metrics" => {
            ("200 OK", page(context.passes.load(Relaxed), context.failures.load(Relaxed), &context.managed()))
        }
        _ => ("404 Not Found", String::new()),
    };
    let headers = format!("Content-Type: text/plain; version=0.0.4\r\nContent-Length: {}", body.len());
    stream.write_all(format!("HTTP/1.1 {status}\r\n{headers}\r\nConnection: close\r\n\r\n{body}").as_bytes()).await
}

/// Names and reasons need no escaping: Kubernetes restricts the former, and the latter are the operator's own.
fn page(passes: u64, failures: u64, managed: &BTreeMap<String, Managed>) -> String {
    let mut text = format!(
        "# HELP rubellite_operator_passes_total Passes over a resource.\n\
         # TYPE rubellite_operator_passes_total counter\n\
         rubellite_operator_passes_total {passes}\n\
         # HELP rubellite_operator_failed_passes_total Passes that ended without a status.\n\
         # TYPE rubellite_operator_failed_passes_total counter\n\
         rubellite_operator_failed_passes_total {failures}\n\
         # HELP rubellite_operator_condition The conditions of the resources that this operator manages.\n\
         # TYPE rubellite_operator_condition gauge\n"
    );
    for (name, resource) in managed {
        for it in &resource.status.conditions {
            let labels = format!(r#"group="{name}",type="{}",reason="{}""#, it.r#type, it.reason);
            _ = writeln!(text, "rubellite_operator_condition{{{labels}}} {}", u8::from(it.status == "True"));
        }
    }
    text
}
