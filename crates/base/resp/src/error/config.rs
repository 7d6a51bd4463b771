//! Errors of `CONFIG`, and the reasons that directives have for refusing a value.

use super::{Error, cut, naming};

pub const NO_FILE: Error = Error::fixed("ERR The server is running without a config file");

/// `reason` is the operating system's.
pub fn rewrite_failed(reason: &str) -> Error {
    naming("ERR Rewriting config file: ", reason.as_bytes(), "")
}

pub fn unknown_option(name: &[u8]) -> Error {
    naming("ERR Unknown option or number of arguments for CONFIG SET - '", name, "'")
}

/// `reason` is one of [`reason`], a directive's own, or empty.
pub fn set_failed(name: &[u8], reason: &str) -> Error {
    let head: &[u8] = b"ERR CONFIG SET failed (possibly related to argument '";
    if reason.is_empty() {
        Error::composed(&[head, cut(name), b"')"])
    } else {
        Error::composed(&[head, cut(name), b"') - ", reason.as_bytes()])
    }
}

/// Errors of `shared-config` and `member-password`.
pub mod shared {
    use super::{Error, naming};

    pub const OFF: Error = Error::fixed("ERR This node does not have shared-config yes");
    pub const IN_MULTI: Error = Error::fixed("ERR The shared configuration cannot be changed inside a transaction");
    pub const MIXED: Error = Error::fixed("ERR Shared and local directives cannot be set in one CONFIG SET");
    pub const TOO_LARGE: Error = Error::fixed("ERR The shared configuration would exceed 1 MB");
    pub const MALFORMED: Error = Error::fixed("ERR The shared configuration is malformed");
    pub const RESERVED_USER: Error = Error::fixed("ERR The user _member is defined by member-password only");
    pub const LOCK_OUT: Error =
        Error::fixed("ERR Restricting the default user could lock out other nodes; set member-password on all first");
    pub const UNLISTED_REPLICA: Error = Error::fixed(
        "NOPERM Announcing an address needs the right to run ACL SETUSER, because _member would log in there. This replica \
         can sync, but is listed with port 0",
    );
    pub const NOT_ADMIN: Error = Error::fixed("NOPERM This needs the right to run ACL SETUSER");
    pub const MEMBER_ONLY: Error = Error::fixed(
        "DENIED Running in protected mode because the default user has no password. From other hosts, only _member \
         may log in. From the loopback interface, set a password or run 'CONFIG SET protected-mode no'",
    );
    pub const GATED: Error =
        Error::fixed("LOADING This node cannot confirm that its users are current, and admits only _member");
    pub const OTHER_USERS: Error = Error::fixed(
        "ERR The users are not shared yet, and those of this node differ from those of the primary (in a cluster, the \
         owner of the lowest slot). Send the first change to that node",
    );
    pub const USERS_ARE_SHARED: Error = Error::fixed(
        "ERR The users are shared. Load them on all nodes with ACL LOAD, or run CONFIG UNSHARE users first",
    );
    pub const OTHER_NODE: Error = Error::fixed("ERR This node has another node ID");
    pub const OTHER_HISTORY: Error = Error::fixed("ERR This node has another replication ID");
    pub const CONTENDED: Error = Error::fixed("TRYAGAIN other changes have come first");

    pub fn not_shareable(name: &[u8]) -> Error {
        naming("ERR '", name, "' is neither 'users' nor a shared directive")
    }

    pub fn not_overridable(name: &[u8]) -> Error {
        naming("ERR '", name, "' is not a shared directive")
    }

    pub fn try_set_local(error: &Error) -> Error {
        Error::composed(&[error.text(), b". CONFIG SETLOCAL changes this node alone"])
    }

    pub fn stale_acl_file(user: &[u8]) -> Error {
        let rest = "'. Overwrite the file with ACL SAVE on this node, then edit it and load it";
        naming("ERR This node's ACL file is outdated, and would undo a change to the shared user '", user, rest)
    }

    pub fn retired_password(user: &[u8]) -> Error {
        let rest = "' a password that was or may have been removed. To restore it on purpose, use ACL SETUSER";
        naming("ERR The ACL file would give the user '", user, rest)
    }

    pub fn deleted_user(user: &[u8]) -> Error {
        let rest = "' without a new password. To restore it on purpose, use ACL SETUSER";
        naming("ERR The ACL file would bring back the deleted user '", user, rest)
    }

    pub fn unknown_rule(user: &[u8]) -> Error {
        naming("ERR This node does not know a rule of the shared user '", user, "'")
    }

    pub fn not_sharing(node: &str) -> Error {
        naming("ERR Node ", node.as_bytes(), " does not have shared-config yes")
    }

    pub fn copy_not_sharing(node: &str) -> Error {
        let rest = " does not have shared-config yes. Restart it with that directive first";
        naming("ERR The change was not applied: the in-sync copy ", node.as_bytes(), rest)
    }

    /// A later attempt may succeed.
    pub fn not_now(why: &str) -> Error {
        Error::composed(&[b"TRYAGAIN ", why.as_bytes()])
    }

    /// A node has taken an offer, and cannot confirm it yet.
    pub fn pending(why: &str) -> Error {
        Error::composed(&[b"UNCONFIRMED ", why.as_bytes()])
    }

    /// One of those two, as another node reports it.
    pub fn at_node(node: &str, error: &Error) -> Error {
        Error::composed(&[error.code(), b" node ", node.as_bytes(), b": ", error.message()])
    }

    pub fn not_applied(why: &Error) -> Error {
        Error::composed(&[b"ERR The change was not applied: ", why.message()])
    }

    pub fn unknown_outcome(why: &Error) -> Error {
        Error::composed(&[b"UNCONFIRMED The change may have taken effect on some nodes; repeat it: ", why.message()])
    }

    pub fn unconfirmed(why: &Error) -> Error {
        Error::composed(&[b"UNCONFIRMED The change has taken effect, but may not last; repeat it: ", why.message()])
    }
}

/// Why a value is refused.
pub mod reason {
    pub const YES_OR_NO: &str = "argument must be 'yes' or 'no'";
    pub const NOT_OCTAL: &str = "argument couldn't be parsed as an octal number";
    pub const NOT_INTEGER: &str = "argument couldn't be parsed into an integer";
    pub const NOT_MEMORY_OR_PERCENT: &str = "argument must be a memory or percent value";
    pub const NOT_MEMORY: &str = "argument must be a memory value";
    pub const ARITY: &str = "wrong number of arguments";
    pub const IMMUTABLE: &str = "can't set immutable config";
    pub const PROTECTED: &str = "can't set protected config";
    pub const DUPLICATE: &str = "duplicate parameter";

    /// `names` are the allowed words in the order of their definition.
    pub fn one_of(names: &[&str]) -> String {
        format!("argument(s) must be one of the following: {}", names.join(", "))
    }

    pub fn between(low: impl std::fmt::Display, high: impl std::fmt::Display) -> String {
        format!("argument must be between {low} and {high} inclusive")
    }

    pub const SAVE: &str = "Invalid save parameters";
    pub const DIR_EMPTY: &str = "dir can't be empty";
    pub const DBFILENAME_EMPTY: &str = "dbfilename can't be empty";
    pub const DBFILENAME_PATH: &str = "dbfilename can't be a path, just a filename";
    pub const APPENDFILENAME_EMPTY: &str = "appendfilename can't be empty";
    pub const APPENDFILENAME_PATH: &str = "appendfilename can't be a path, just a filename";
    pub const APPENDDIRNAME_EMPTY: &str = "appenddirname can't be empty";
    pub const APPENDDIRNAME_PATH: &str = "appenddirname can't be a path, just a dirname";
    pub const CLUSTER_FILE_EMPTY: &str = "cluster-config-file can't be empty";
    pub const ANNOUNCE_IP_LONG: &str = "cluster-announce-ip is too long";
    pub const ANNOUNCE_IP_CHARACTER: &str = "cluster-announce-ip contains invalid character";
    pub const ANNOUNCE_NODENAME: &str = "Announced human node name contained invalid character";
    pub const HOSTNAME_LONG: &str = "Hostnames must be less than 256 characters";
    pub const HOSTNAME_CHARACTER: &str = "Hostnames may only contain alphanumeric characters, hyphens or dots";
    pub const IPV4: &str = "Invalid IPv4 address";
    pub const IPV6: &str = "Invalid IPv6 address";
    pub const SHUTDOWN_OPTIONS: &str = "shutdown options SAVE and NOSAVE can't be used simultaneously";
    pub const EVENT_CLASS: &str = "Invalid event class character. Use 'Ag$lshzxeKEtmdn'.";
    pub const BIND_TOO_MANY: &str = "Too many bind addresses specified.";
    pub const BIND_FAILED: &str = "Failed to bind to specified addresses.";
    pub const LISTEN_FAILED: &str = "Unable to listen on this port. Check server logs.";
    pub const TLS_FAILED: &str = "Unable to update TLS configuration. Check server logs.";
    /// `possible` is how many the system allows.
    pub fn too_many_clients(possible: u64) -> String {
        format!("The operating system is not able to handle the specified number of clients, try with {possible}")
    }

    pub const PERCENTILES: &str = "Invalid latency-tracking-info-percentiles parameters";
    pub const PERCENTILES_RANGE: &str = "latency-tracking-info-percentiles parameters should sit between [0.0,100.0]";
    pub const OOM_SCORE_VALUES: &str = "Invalid oom-score-adj-values, elements must be between -2000 and 2000.";
    pub const PRIMARY_PORT: &str = "Invalid primary port";
    pub const PROCTITLE_TEMPLATE: &str = "template format is invalid or contains unknown variables";
    pub const MPTCP: &str = "MPTCP is not supported on this platform";
    pub const BUFFER_LIMIT_ARITY: &str = "Wrong number of arguments in buffer limit configuration.";
    pub const BUFFER_LIMIT_CLASS: &str = "Invalid client class specified in buffer limit configuration.";
    pub const BUFFER_LIMIT_VALUE: &str = "Error in hard, soft or soft_seconds setting in buffer limit configuration.";
}
