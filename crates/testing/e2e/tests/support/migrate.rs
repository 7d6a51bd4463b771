//! Keys of every type for MIGRATE to move.

use e2e::Server;

/// Moves keys of one server to another in small groups, several groups at a time.
pub fn move_all(from: &Server, to: &Server, prefix: &str, keys: usize) {
    std::thread::scope(|scope| {
        for part in 0..4 {
            scope.spawn(move || {
                let mut client = from.connect();
                let port = to.port().to_string();
                let names: Vec<String> = (0..keys).filter(|i| i % 4 == part).map(|i| format!("{prefix}:{i}")).collect();
                for group in names.chunks(10) {
                    let mut words = vec!["MIGRATE", "127.0.0.1", &port, "", "0", "10000", "KEYS"];
                    words.extend(group.iter().map(String::as_str));
                    assert_eq!(client.call(&words).unwrap().to_string(), "OK");
                }
            });
        }
    });
}

pub fn fill(server: &Server, prefix: &str, keys: usize) {
    let commands = Vec::from_fn(keys, |i| {
        let words = ["RPUSH".to_string(), format!("{prefix}:{i}"), i.to_string(), "x".repeat(i % 300)];
        words.to_vec()
    });
    server.connect().pipeline(&commands).unwrap();
}
