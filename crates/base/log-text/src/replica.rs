//! A replica about its primary.

pub const STARTED: &str = "MASTER <-> REPLICA sync started";
pub const CONNECTED: &str = "Non blocking connect for SYNC fired the event.";
pub const PONG: &str = "Master replied to PING, replication can continue...";
pub const NO_CACHED_PRIMARY: &str = "Partial resynchronization not possible (no cached master)";
pub const SHAKE_TIMEOUT: &str = "Timeout connecting to the PRIMARY...";
pub const SYNC_TIMEOUT: &str = "Timeout receiving bulk data from PRIMARY... If the problem persists try to set the \
                                'repl-timeout' parameter to a larger value.";
pub const DISCARDING: &str = "MASTER <-> REPLICA sync: Discarding the half-loaded data";
pub const FILE_REMOVED: &str = "Removing the RDB file obtained from the primary. This replica has persistence disabled";
pub const PROMOTED_EMPTY: &str = "The dataset was flushed for a full sync that did not complete. The previous data \
                        stays on disk until the next save: run SHUTDOWN NOSAVE and restart to recover it";
pub const FLUSHING: &str = "MASTER <-> REPLICA sync: Flushing old data";
pub const LOADING: &str = "MASTER <-> REPLICA sync: Loading DB in memory";
pub const FINISHED: &str = "MASTER <-> REPLICA sync: Finished with success";
pub const CUT_OFF: &str = "the connection with the primary is lost";
pub const TIMEOUT: &str = "MASTER timeout: no data nor PING received...";
pub const LOST: &str = "Connection with master lost.";
pub const PARTIAL_ACCEPTED: &str = "Successful partial resynchronization with master.";

pub fn connecting(primary: &str) -> String {
    format!("Connecting to PRIMARY {primary}")
}

pub fn trying_partial(id: &str, offset: u64) -> String {
    format!("Trying a partial resynchronization (request {id}:{offset}).")
}

pub fn full_resync(id: &str, offset: u64) -> String {
    format!("Full resync from master: {id}:{offset}")
}

/// `target` is `disk` or `parser`.
pub fn streamed(target: &str) -> String {
    format!("MASTER <-> REPLICA sync: receiving streamed RDB from master with EOF to {target}")
}

/// `target` is `disk` or `parser`.
pub fn receiving(bytes: u64, target: &str) -> String {
    format!("MASTER <-> REPLICA sync: receiving {bytes} bytes from master to {target}")
}

/// A copy that the primary has sent cannot be loaded, and nothing has been given up for it.
pub fn cannot_read(why: &str) -> String {
    format!("Cannot load the RDB received from the primary: {why}")
}

/// A copy is gathered in a file, and there is no place for it.
pub fn cannot_store(why: &str) -> String {
    format!("Cannot store the RDB received from the primary: {why}. Set 'repl-diskless-load' to load it without a file")
}

/// A copy was refused.
pub fn rests(seconds: u64) -> String {
    format!("Retrying the full sync in {seconds} seconds, or immediately after another REPLICAOF")
}

pub fn cannot_rename(target: &str, dir: &str, why: &str) -> String {
    format!(
        "Failed trying to rename the temp DB into {target} (in server root dir {dir}) in MASTER <-> REPLICA \
         synchronization: {why}"
    )
}

pub fn socket_error(why: &str) -> String {
    format!("Error condition on socket for SYNC: {why}")
}

pub fn auth_refused(reply: &str) -> String {
    format!("Unable to AUTH to PRIMARY: {reply} (see the directives 'primaryauth' and 'primaryuser')")
}

pub fn member_refused(reply: &str) -> String {
    format!("Unable to AUTH to PRIMARY: {reply} (see the directive 'member-password')")
}

pub fn auth_missing(reply: &str) -> String {
    format!("The primary requires a password, and the directive 'primaryauth' (or 'masterauth') is not set: {reply}")
}

pub fn ping_refused(reply: &str) -> String {
    format!("Error reply to PING from master: '{reply}'")
}

pub fn unexpected_reply(reply: &str) -> String {
    format!("Unexpected reply to PSYNC from master: {reply}")
}

/// A replicated command was answered with an error.
pub fn command_failed(name: &str, reply: &str) -> String {
    format!(
        "== CRITICAL == This replica is sending an error to its primary: '{reply}' after processing the command \
         '{name}'"
    )
}

/// The primary writes to a database that does not exist here.
pub fn no_database(number: &str) -> String {
    format!(
        "The primary uses database {number}, which does not exist on this replica. Replication stops before that \
         command: raise 'databases'"
    )
}

/// The primary's stream has a command that does not exist here.
pub fn stops_before(name: &str) -> String {
    format!(
        "The primary uses '{name}', which this server does not support. Replication stops before that command. Set \
         'propagation-error-behavior ignore' to skip it"
    )
}

/// The stream has a journal record that this server cannot decode. `offset` is where its transaction starts.
pub fn stops_before_record(why: &str, offset: u64) -> String {
    format!(
        "Replication stops at offset {offset}: {why}. Upgrade this server, or set 'propagation-error-behavior ignore' to \
         skip the record"
    )
}

/// A command of the primary's stream has failed.
pub fn stops_behind(name: &str, reply: &str) -> String {
    format!(
        "Replicated command '{name}' failed with '{reply}': the dataset has diverged from the primary, requesting a \
         full sync. Set 'propagation-error-behavior ignore' to skip such commands"
    )
}

/// `propagation-error-behavior` ends the process after a command that has failed.
pub fn panicked(name: &str) -> String {
    format!("This replica panicked sending an error to its primary after processing the command '{name}'")
}

pub const CANNOT_WRITE: &str = "Replica was unable to write command to disk.";
pub const APPLIES_UNWRITTEN: &str = "Replica is applying a command even though it is unable to write to disk.";

pub fn second_id(old: &str, offset: u64, new: &str) -> String {
    format!("Setting secondary replication ID to {old}, valid up to offset: {offset}. New replication ID is {new}")
}

/// `client` is the line of `CLIENT LIST`.
pub fn following(primary: &str, client: &str) -> String {
    format!("REPLICAOF {primary} enabled (user request from '{client}')")
}

/// `client` is the line of `CLIENT LIST`.
pub fn promoted(client: &str) -> String {
    format!("MASTER MODE enabled (user request from '{client}')")
}

pub fn full_sync_loaded(keys: u64, bytes: u64, seconds: f64) -> String {
    format!("Full sync received from the primary: {keys} keys, {bytes} bytes in {seconds:.3} seconds")
}

pub const PRIMARY_BEHIND: &str = "the primary has older data than this replica's";
pub const PRIMARY_UNRELATED: &str =
    "the server at the primary's address does not have this replica's replication history";
pub const PRIMARY_FOREIGN: &str = "the server at the primary's address is monitored by other Sentinels";

/// A replica under Sentinel keeps its data; `why` is one of the three above.
pub fn sync_refused(why: &str) -> String {
    format!(
        "Refusing a full sync: {why}. Waiting for the Sentinels to decide. To sync anyway, repeat REPLICAOF on this replica"
    )
}

pub const SAVING_FIRST: &str =
    "The primary has other data than this replica. Saving a snapshot to keep in diverged-files before the full sync";

/// `outcome` says where the files are, or why they are not kept.
pub fn overwritten(outcome: &str) -> String {
    format!("The primary lacks data of this server, which a full sync discards. {outcome}")
}

pub const PRIMARY_LOADING: &str = "the primary is still loading its data";

/// A replica keeps its data while it can reach only the last known address of its primary's name.
pub fn sync_unconfirmed(why: &str) -> String {
    format!("Refusing a full sync until the DNS resolver confirms the primary's address: {why}")
}

/// A replica with `repl-sync-guard` keeps its data.
pub fn sync_guarded(why: &str) -> String {
    format!("Refusing a full sync: {why}. To discard this replica's data, set repl-sync-guard no")
}

/// A replica keeps its data from a primary that has lost its own.
pub fn primary_started_empty(host: &str, port: u16) -> String {
    format!(
        "Refusing a full sync: the primary has started empty, and lacks this replica's data. To keep the data, restore the \
         primary or promote this replica. To discard the data, send REPLICAOF {host} {port} to this replica"
    )
}
