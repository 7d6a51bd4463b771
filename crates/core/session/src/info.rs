//! What the whole server may know of a client.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicI32, AtomicI64, AtomicU32, AtomicU64, Ordering};

use crate::pubsub::{Line, Subscriber};
use keyspace::WaitEntry;
use parking_lot::Mutex;
use structures::hint::unlikely;

/// What sort of peer a client is; the letter in CLIENT LIST and the class of its output buffer limit follow from it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ClientKind {
    /// An ordinary client.
    Normal,
    /// A subscriber.
    PubSub,
    /// One of our replicas.
    Replica,
    /// Our primary.
    Primary,
}

/// Boolean facts about a client, as bits of [`ClientInfo::flags`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(u32)]
pub enum Flag {
    /// `O`: MONITOR.
    Monitor = 1 << 0,
    /// `S`: a replica.
    Replica = 1 << 1,
    /// `M`: our primary.
    Primary = 1 << 2,
    /// `P`: subscribed.
    PubSub = 1 << 3,
    /// `x`: in MULTI.
    Multi = 1 << 4,
    /// `b`: blocked.
    Blocked = 1 << 5,
    /// `d`: a watched key has been touched.
    Dirty = 1 << 6,
    /// `c`: to be closed when its output has gone out.
    CloseAfterReply = 1 << 7,
    /// `A`: to be closed at once.
    CloseAsap = 1 << 8,
    /// `U`: connected by a Unix socket.
    Unix = 1 << 9,
    /// `e`: never evicted.
    NoEvict = 1 << 10,
    /// `T`: does not touch the access clock.
    NoTouch = 1 << 11,
    /// `r`: READONLY in the cluster.
    ReadOnly = 1 << 12,
    /// `r` of `capa`: understands redirections.
    CapaRedirect = 1 << 13,
    /// Blocked by a pause only: neither timeout nor CLIENT UNBLOCK ends it.
    Paused = 1 << 14,
    /// `I`: brings data from another server (CLIENT IMPORT-SOURCE).
    ImportSource = 1 << 15,
    /// Speaks TLS.
    Tls = 1 << 16,
    /// `t`: keeps copies of keys, and hears of their changes (CLIENT TRACKING).
    Tracking = 1 << 17,
    /// `B`: hears of all changes under its prefixes.
    Broadcast = 1 << 18,
    /// `R`: the client that was to hear it is gone.
    BrokenRedirect = 1 << 19,
    /// Does not hear of its own changes.
    NoLoop = 1 << 20,
    /// What its blocked command reads when it is served is to be remembered.
    Remembers = 1 << 21,
    /// Connected beyond `maxclients`, so only some commands may run.
    Surplus = 1 << 22,
    /// `i`: the source of an atomic slot migration, on its target.
    SlotImport = 1 << 23,
    /// `E`: the connection to the target of an atomic slot migration.
    SlotExport = 1 << 24,
    /// Its peer has closed, and only held replies keep the connection open. `INFO` and `CLIENT LIST` omit it.
    Disconnected = 1 << 25,
    /// Protected mode would have refused it, and has admitted it so that it can log in as `_member`.
    MemberOnly = 1 << 26,
    /// Connected to the group port, directly or through another member.
    GroupPort = 1 << 27,
    /// Has published a Sentinel's hello. That identifies a Sentinel that may not run `CLIENT SETNAME`.
    SentHello = 1 << 30,
    /// Has connected from another host to a Sentinel in protected mode.
    Guest = 1 << 29,
}

/// One client as others see it. Everything is an atomic or behind a small mutex, so that CLIENT LIST on one thread never
/// waits for another.
pub struct ClientInfo {
    /// The client's id, unique for the life of the server.
    pub id: u64,
    /// The thread that owns it.
    pub thread: usize,
    /// The peer's address, `None` for a Unix socket.
    pub addr: Option<SocketAddr>,
    /// The local address, `None` for a Unix socket.
    pub laddr: Option<SocketAddr>,
    /// `None` for a direct TCP connection.
    pub via: Option<Box<Via>>,
    /// The descriptor, for CLIENT LIST.
    pub fd: i32,
    /// When it connected, in ms.
    pub created: i64,
    /// When it last sent a command, in ms.
    pub last_seen: AtomicI64,
    /// Bits of [`Flag`].
    pub flags: AtomicU32,
    /// The selected database.
    pub db: AtomicU32,
    /// Protocol version, 2 or 3.
    pub resp: AtomicU32,
    /// Subscriptions to channels, patterns and shard channels.
    pub subscriptions: [AtomicU32; 3],
    /// Commands queued in MULTI, -1 outside.
    pub multi: AtomicI32,
    /// Watched keys.
    pub watched: AtomicU32,
    /// Who hears of changed keys in its place; 0 if nobody does.
    pub redirect: AtomicU64,
    /// Bytes of what it is registered with: subscriptions, watched and awaited keys, prefixes.
    pub registered: AtomicU64,
    /// Bytes of the commands queued in MULTI.
    pub multi_bytes: AtomicU64,
    /// Bytes of the arguments of the command in progress.
    pub args_bytes: AtomicU64,
    /// Bytes of the query buffer in use.
    pub query_used: AtomicU64,
    /// Bytes of the query buffer not in use.
    pub query_free: AtomicU64,
    /// Bytes of output not sent yet.
    pub output: AtomicU64,
    /// Bytes that are freed as soon as its thread closes it, once it is to make room; below 0 when it is gone.
    pub leaving: AtomicI64,
    /// Bytes read from it.
    pub bytes_in: AtomicU64,
    /// Bytes sent to it.
    pub bytes_out: AtomicU64,
    /// Commands it has sent.
    pub commands: AtomicU64,
    /// Row of its newest command, `u32::MAX` when it has sent none.
    pub last_command: AtomicU32,
    /// What others have for it, and its socket while that is open.
    pub line: Arc<Line>,
    /// The wait for keys in progress: CLIENT UNBLOCK and CLIENT KILL end it as any other party does.
    pub wait: Mutex<Option<Arc<WaitEntry>>>,
    /// Texts that change rarely.
    pub texts: Mutex<Texts>,
}

/// How a client is connected.
#[derive(PartialEq, Eq, Debug)]
pub enum Via {
    /// By the Unix socket with this path.
    Unix(String),
    /// Through the member of a group that this number identifies. The client's address is the one that this member has reported.
    Relay(u64),
}

/// What a client can say about itself.
#[derive(Clone, Copy, Debug)]
pub enum Label {
    /// `CLIENT SETNAME`.
    Name,
    /// `CLIENT SETINFO lib-name`.
    LibName,
    /// `CLIENT SETINFO lib-ver`.
    LibVersion,
}

/// A client's user and labels.
#[derive(Clone, Default, Debug)]
pub struct Texts {
    /// The authenticated user.
    pub user: Vec<u8>,
    /// In the order of [`Label`], separated by spaces, which a label cannot contain.
    labels: Box<[u8]>,
}

impl Texts {
    /// A label, which is empty unless it was set.
    pub fn label(&self, label: Label) -> &[u8] {
        self.labels.splitn(3, |byte| *byte == b' ').nth(label as usize).unwrap_or_default()
    }

    /// Sets a label.
    pub fn set_label(&mut self, label: Label, text: &[u8]) {
        let mut labels = [Label::Name, Label::LibName, Label::LibVersion].map(|label| self.label(label));
        labels[label as usize] = text;
        self.labels = labels.join(&b' ').trim_ascii_end().into();
    }
}

impl ClientInfo {
    /// The info of a client that has just connected at `now` (ms).
    pub fn new(id: u64, thread: usize, fd: i32, now: i64) -> Self {
        ClientInfo {
            id,
            thread,
            addr: None,
            laddr: None,
            via: None,
            fd,
            created: now,
            last_seen: AtomicI64::new(now),
            flags: AtomicU32::new(0),
            db: AtomicU32::new(0),
            resp: AtomicU32::new(2),
            subscriptions: Default::default(),
            multi: AtomicI32::new(-1),
            watched: AtomicU32::new(0),
            redirect: AtomicU64::new(0),
            registered: AtomicU64::new(0),
            multi_bytes: AtomicU64::new(0),
            args_bytes: AtomicU64::new(0),
            query_used: AtomicU64::new(0),
            query_free: AtomicU64::new(0),
            output: AtomicU64::new(0),
            leaving: AtomicI64::new(0),
            bytes_in: AtomicU64::new(0),
            bytes_out: AtomicU64::new(0),
            commands: AtomicU64::new(0),
            last_command: AtomicU32::new(u32::MAX),
            line: Arc::default(),
            wait: Mutex::new(None),
            texts: Mutex::new(Texts { user: b"default".to_vec(), ..Texts::default() }),
        }
    }

    /// The client as one who hears from others.
    pub fn listener(&self) -> Subscriber {
        Subscriber { client: self.id, thread: self.thread, line: self.line.clone() }
    }

    /// Whether a fact holds.
    #[inline(always)]
    pub fn is(&self, flag: Flag) -> bool {
        unlikely(self.flags.load(Ordering::Relaxed) & flag as u32 != 0)
    }

    /// States a fact; true when it did not hold before. Of several threads one is told so.
    pub fn claim(&self, flag: Flag) -> bool {
        self.flags.fetch_or(flag as u32, Ordering::AcqRel) & flag as u32 == 0
    }

    /// States or withdraws a fact.
    pub fn set(&self, flag: Flag, on: bool) {
        if on {
            self.flags.fetch_or(flag as u32, Ordering::Relaxed);
        } else {
            self.flags.fetch_and(!(flag as u32), Ordering::Relaxed);
        }
    }

    /// It is registered with something more, of so many bytes. Only its own thread says so.
    pub fn register(&self, bytes: usize) {
        self.registered.store(self.registered.load(Ordering::Relaxed) + bytes as u64, Ordering::Relaxed);
    }

    /// A registration has ended.
    pub fn deregister(&self, bytes: usize) {
        let left = self.registered.load(Ordering::Relaxed).saturating_sub(bytes as u64);
        self.registered.store(left, Ordering::Relaxed);
    }

    /// What sort of peer it is.
    pub fn kind(&self) -> ClientKind {
        if self.is(Flag::Primary) {
            ClientKind::Primary
        } else if self.is(Flag::Replica) && !self.is(Flag::Monitor) {
            ClientKind::Replica
        } else if self.is(Flag::PubSub) {
            ClientKind::PubSub
        } else {
            ClientKind::Normal
        }
    }

    /// Whether the client is certain to be on this host, and so has local privileges.
    pub fn is_local(&self) -> bool {
        self.has_local_address() && !self.is(Flag::GroupPort)
    }

    /// Whether the other end of the socket is on this host: loopback or a Unix socket.
    pub fn has_local_address(&self) -> bool {
        match self.addr {
            Some(addr) => addr.ip().to_canonical().is_loopback(),
            None => true,
        }
    }

    /// The peer as CLIENT LIST names it: `ip:port`, `[ip6]:port` or `path:0`.
    pub fn address(&self) -> String {
        self.text(self.addr)
    }

    /// The local end in the same form.
    pub fn local_address(&self) -> String {
        self.text(self.laddr)
    }

    fn text(&self, addr: Option<SocketAddr>) -> String {
        match (addr, self.via.as_deref()) {
            (Some(SocketAddr::V6(a)), _) => match a.ip().to_ipv4_mapped() {
                Some(v4) => format!("{v4}:{}", a.port()),
                None => a.to_string(),
            },
            (Some(a), _) => a.to_string(),
            (None, Some(Via::Unix(path))) => format!("{path}:0"),
            (None, _) => "?:0".to_owned(),
        }
    }
}
