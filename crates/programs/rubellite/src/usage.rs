//! What the programs say of themselves when they are asked, and when they are called wrongly.

use std::ffi::OsString;

use arguments::version::{BUILD, Product};

pub const USAGE: &str = "\
Usage: rubellite <program> [arguments]

  server          run a server:                  rubellite server [redis.conf] [--directive value]
  cli             command-line client:           rubellite cli [-h host] [-p port] [command]
  sentinel        run a Sentinel:                rubellite sentinel /path/to/sentinel.conf
  proxy           run a proxy:                   rubellite proxy [proxy.conf] --upstream host:port
  benchmark       benchmark a server:            rubellite benchmark [-t set,get] [-P 16] [command]
  check-rdb       check an RDB file:             rubellite check-rdb dump.rdb
  check-aof       check or repair an AOF:        rubellite check-aof [--fix] file.manifest
  up              start a local topology:        rubellite up group|primary-replica|sentinel|cluster|active-active
  status          show a local topology:         rubellite status [--dir directory]
  down            stop a local topology:         rubellite down [--dir directory]
  adopt           migrate from Redis or Valkey:  rubellite adopt host:port
  upgrade         upgrade running servers:       rubellite upgrade [--dir directory]
  group           operate a group:               rubellite group task host:port
  cluster         form or change a cluster:      rubellite cluster layout [--apply]
  restore         restore to a point in time:    rubellite restore url directory [--to-time time]
  archive         list or verify backups:        rubellite archive list|verify url
  reset-identity  renew a copied directory:      rubellite reset-identity directory
  certificates    create TLS certificates:       rubellite certificates directory host...
  pod-init        prepare an operator's pod:     rubellite pod-init host settings directory
  console         serve the web console:         rubellite console [host:port]
  doctor          diagnose a deployment:         rubellite doctor [host:port]
  top             show live statistics:          rubellite top [host:port]
  man             print a man page:              rubellite man [program]
  completions     print shell completions:       rubellite completions bash|zsh|fish
  link            create Redis-named links:      rubellite link [directory]

Run `rubellite <program> --help` for a program's options. `rubellite link` creates links named redis-server, redis-cli,
valkey-server and so on, which run the matching program.
";

/// The text for `--help` or `--version` of the server or Sentinel; `None` if neither is the first argument.
pub fn of_server(args: &[OsString], is_sentinel: bool, version: &str) -> Option<String> {
    let command = arguments::invocation(args, if is_sentinel { "sentinel" } else { "server" });
    match args.get(1)?.to_str()? {
        "-v" | "--version" => Some(match Product::of(&args[0]) {
            Some(product @ Product::Redis) => product.server_line("Redis server") + "\n",
            Some(product @ Product::Valkey) => product.server_line("Valkey server") + "\n",
            None => format!("Rubellite server v={version} {BUILD}\n"),
        }),
        "-h" | "--help" if is_sentinel => Some(format!(
            "\
Usage: {command} /path/to/sentinel.conf [options]
       {command} -v or --version
       {command} -h or --help

Sentinel stores its state in the configuration file, so the file must be writable.

Examples:
       {command} /etc/sentinel.conf
       {command} /etc/sentinel.conf --port 26380
"
        )),
        "-h" | "--help" => Some(format!(
            "\
Usage: {command} [/path/to/redis.conf] [options] [-]
       {command} - (read config from stdin)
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
        )),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_server_answers_only_when_it_is_asked_first() {
        let answer = |line: &str| {
            let words: Vec<OsString> = line.split(' ').map(OsString::from).collect();
            of_server(&words, false, "1.2.3")
        };
        assert!(
            answer("redis-server --help")
                .is_some_and(|text| text.contains("redis-server /etc/sentinel.conf --sentinel"))
        );
        assert!(answer("redis-server -v").is_some_and(|text| text.starts_with("Redis server v=")));
        assert!(answer("rubellite -v").is_some_and(|text| text.starts_with("Rubellite server v=1.2.3 ")));
        assert_eq!(answer("redis-server --port 1 --help"), None);
        assert_eq!(answer("redis-server"), None);
    }
}
