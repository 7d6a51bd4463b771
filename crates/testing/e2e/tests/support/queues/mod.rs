//! Programs that use a job queue library.
//!
//! Each program starts one worker. For each line of input it submits a batch of jobs, checks their results and prints `working`.
//! Between lines it keeps the worker busy and ignores errors, because a failure can lose a job that is in flight.
//!
//! With `ROLE=worker` it only runs the worker. With `ROLE=producer` it only submits the batches that are requested.

use std::io::{BufRead, BufReader, Write};
use std::process::{Child, ChildStdout, Command, Stdio};

use e2e::{Server, require};

pub struct Application {
    child: Child,
    output: BufReader<ChildStdout>,
}

impl Application {
    /// A producer with its worker, once they work.
    pub fn start(command: Command, server: &Server) -> Application {
        let mut application = Application::spawn(command, server, "both");
        application.works_after("the start");
        application
    }

    pub fn spawn(command: Command, server: &Server, role: &str) -> Application {
        Application::spawn_at(command, &format!("redis://{}/0", server.address()), role)
    }

    pub fn spawn_at(mut command: Command, url: &str, role: &str) -> Application {
        command.current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/support/queues"));
        command.env("REDIS_URL", url).env("ROLE", role);
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        Application { output: BufReader::new(child.stdout.take().unwrap()), child }
    }

    pub fn works_after(&mut self, event: &str) {
        self.submit();
        self.has_results_after(event);
    }

    pub fn submit(&mut self) {
        writeln!(self.child.stdin.as_mut().unwrap()).unwrap();
    }

    pub fn has_results_after(&mut self, event: &str) {
        let mut line = String::new();
        self.output.read_line(&mut line).unwrap();
        assert_eq!(line, "working\n", "after {event}");
    }
}

impl Drop for Application {
    fn drop(&mut self) {
        // Waiting closes the program's input, at which it stops its worker.
        let _ = self.child.wait();
    }
}

/// Each library has its own virtual environment, because they need different versions of redis-py.
pub fn python(library: &str) -> Command {
    let mut command = require::virtual_environment(library);
    command.arg(format!("{library}_jobs.py"));
    command
}

pub fn node(library: &str) -> Command {
    let mut command = require::ioredis();
    command.arg(format!("{library}_jobs.cjs"));
    command
}
