//! What the command line tool prints, byte for byte beside `valkey-cli`.
//!
//! ```text
//!   commands.txt ──► Valkey ──► resp2.replies ──► a server that answers from the recording ──► valkey-cli ──► resp2.raw …
//!                 once, with RUBELLITE_RECORD=1                    │
//!                                                                  └──► ours: must print the same
//! ```
//!
//! The recording makes the test independent of what our server knows and of what time it is. Where Valkey is at hand,
//! the recording itself is checked against its tool, and both tools are run side by side against both servers, in a
//! session and with a process for each command.

use e2e::Program;

use crate::support::cli_formats::{PROTOCOLS, STYLES, assert_same, lines, read, replay, session, whole_list};

#[test]
fn recorded_replies_are_printed_as_valkey_cli_prints_them() {
    assert!(lines().len() >= 200);
    for protocol in PROTOCOLS {
        for style in STYLES {
            let printed = session(&Program::ours(), replay(protocol), protocol, style, &whole_list());
            let recorded = read(&format!("resp{protocol}.{style}"));
            assert_same(&printed, &recorded, &format!("RESP{protocol}, --{style}"));
        }
    }
}
