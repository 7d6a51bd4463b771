//! What the programs say of themselves when they are asked, and when they are called wrongly.

use std::ffi::OsString;

use arguments::version::{BUILD, Product};
use config::CommandLine;

use crate::programs::SECTIONS;

/// The text of `rubellite help`.
pub fn overview() -> String {
    let mut text = "Usage: rubellite <program> [arguments]\n".to_owned();
    for (heading, programs) in SECTIONS {
        text += &format!("\n{heading}:\n");
        text.extend(programs.iter().map(|program| format!("  {:<16}{}\n", program.name, program.summary)));
    }
    text + "\nRun `rubellite help <program>` for a program's options, and `rubellite version` for the version.\n"
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Request {
    Help,
    Version,
}

/// What a program whose flags are directives is asked to print. A directive's value may look like such a flag.
pub fn request(args: &[OsString]) -> Option<Request> {
    let line = CommandLine::parse(&Vec::from_iter(args.iter().skip(1).map(arguments::bytes)));
    String::from_utf8_lossy(&line.options).lines().find_map(|option| match option.split(' ').next()? {
        "help" | "\"-h\"" => Some(Request::Help),
        "version" | "\"-v\"" => Some(Request::Version),
        _ => None,
    })
}

/// The answer of the server or Sentinel.
pub fn of_server(args: &[OsString], program: &str, request: Request) -> String {
    let command = arguments::invocation(args, program);
    match request {
        Request::Version => match Product::of(&args[0]) {
            Some(product @ Product::Redis) => product.server_line("Redis server") + "\n",
            Some(product @ Product::Valkey) => product.server_line("Valkey server") + "\n",
            None => format!("Rubellite server v={} {BUILD}\n", env!("CARGO_PKG_VERSION")),
        },
        Request::Help if program == "sentinel" => format!(
            "\
Usage: {command} /path/to/sentinel.conf [options]
       {command} -v or --version
       {command} -h or --help

Sentinel stores its state in the configuration file, so the file must be writable.

Examples:
       {command} /etc/sentinel.conf
       {command} /etc/sentinel.conf --port 26380
"
        ),
        Request::Help => format!(
            "\
Usage: {command} [/path/to/redis.conf] [options] [-]
       {command} - (read config from stdin)
       {command} --check [/path/to/redis.conf] [options] (check the files, and exit)
       {command} -v or --version
       {command} -h or --help

Any configuration directive can be given as --name value.

Examples:
       {command}
       echo 'maxmemory 128mb' | {command} -
       {command} /etc/redis/6379.conf
       {command} --port 7777
       {command} --port 7777 --replicaof 127.0.0.1 8888
       {command} /etc/myredis.conf --loglevel verbose -

Sentinel mode:
       {command} /etc/sentinel.conf --sentinel
"
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_server_answers_a_flag_but_not_the_value_of_a_directive() {
        let answer = |line: &str| {
            let words: Vec<OsString> = line.split(' ').map(OsString::from).collect();
            request(&words).map(|request| of_server(&words, "server", request))
        };
        assert!(
            answer("redis-server --help")
                .is_some_and(|text| text.contains("redis-server /etc/sentinel.conf --sentinel"))
        );
        assert!(answer("redis-server -v").is_some_and(|text| text.starts_with("Redis server v=")));
        assert!(
            answer("rubellite -v")
                .is_some_and(|text| text.starts_with(concat!("Rubellite server v=", env!("CARGO_PKG_VERSION"))))
        );
        for words in ["-h", "x.conf -h", "x.conf --help", "--port 1 --help", "--help --port 1"] {
            assert_eq!(answer(&format!("redis-server {words}")), answer("redis-server --help"), "{words}");
        }
        assert_eq!(answer("redis-server --requirepass --help"), None);
        assert_eq!(answer("redis-server"), None);
    }
}
