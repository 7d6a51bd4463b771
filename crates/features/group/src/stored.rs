//! `group.state`: one item on each line. `docs/reference/formats.md` lists them.

use config::{Endpoint, GroupList};
use resp::inline;
use roster::GroupId;
use statefile::{Damage, GROUP};

use crate::report::optional;
use crate::standbys::Standbys;

/// What a member's directory remembers.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Stored {
    /// The list that was in effect last.
    pub list: GroupList,
    /// The listed address at which this directory's server was found.
    pub address: Option<Endpoint>,
    /// The server that it replicates.
    pub upstream: Option<Endpoint>,
    /// The roster group whose data it has had.
    pub lineage: Option<GroupId>,
    /// `CONFIG SET` has given the list, and the files have had none since.
    pub is_commanded: bool,
    /// `member-password`, for as long as the files have none either.
    pub password: Option<Vec<u8>>,
    /// It has served on its own, and does so until the first roster.
    pub is_standalone: bool,
    /// The membership has turned the AOF on, and that has no base yet. An AOF in the directory is from earlier.
    pub is_aof_pending: bool,
    /// The group was founded without data, so its members have no default save points.
    pub omits_save_points: bool,
    /// `shared.state` has been written.
    pub has_shared_state: bool,
    /// The group was dissolved. The file keeps the role and the defaults until the configuration has them.
    pub is_dissolved: bool,
    /// It has not joined yet, and any data that it has are in the archive too.
    pub is_restored: bool,
    /// No member runs 0.9.0 any more, so none gets `member-password` itself.
    pub requires_challenge: bool,
    pub standbys: Standbys,
    /// The lines of its Sentinel, as in `sentinel.conf`.
    pub sentinel: Vec<String>,
}

impl Stored {
    /// A member that knows nothing but its list.
    pub fn new(list: GroupList) -> Stored {
        Stored {
            list,
            address: None,
            upstream: None,
            lineage: None,
            is_commanded: false,
            password: None,
            is_standalone: false,
            is_aof_pending: false,
            omits_save_points: false,
            has_shared_state: false,
            is_dissolved: false,
            is_restored: false,
            requires_challenge: true,
            standbys: Standbys::default(),
            sentinel: Vec::new(),
        }
    }

    /// The ID of its Sentinel, which need not be running.
    pub(crate) fn sentinel_id(&self) -> Option<&str> {
        self.sentinel.iter().find_map(|line| line.strip_prefix("sentinel myid "))
    }

    /// The whole file.
    pub fn encode(&self) -> String {
        let quoted = |bytes: &Vec<u8>| {
            let mut text = Vec::new();
            inline::quote(&mut text, bytes);
            String::from_utf8_lossy_owned(text)
        };
        let flag = |is_set: bool| is_set.then(|| "yes".to_owned());
        let items = [
            ("list", Some(self.list.to_string())),
            ("address", self.address.as_ref().map(Endpoint::to_string)),
            ("upstream", self.upstream.as_ref().map(Endpoint::to_string)),
            ("lineage", self.lineage.map(|group| group.to_string())),
            ("commanded", flag(self.is_commanded)),
            ("password", self.password.as_ref().map(quoted)),
            ("standalone", flag(self.is_standalone)),
            ("aof-pending", flag(self.is_aof_pending)),
            ("no-save-points", flag(self.omits_save_points)),
            ("shared", flag(self.has_shared_state)),
            ("dissolved", flag(self.is_dissolved)),
            ("restored", flag(self.is_restored)),
            ("challenge", flag(self.requires_challenge)),
        ];
        let standbys = self.standbys.addresses().iter().map(|address| ("standby", Some(address.to_string())));
        let items = items.into_iter().chain(standbys).filter_map(|(name, value)| Some(format!("{name} {}\n", value?)));
        GROUP.envelope().seal(&items.chain(self.sentinel.iter().map(|line| format!("{line}\n"))).collect::<String>())
    }

    /// Reads the whole file.
    pub fn decode(file: &[u8]) -> Result<Stored, Damage> {
        Stored::parse(GROUP.envelope().open(file)?).ok_or(Damage::Corrupt)
    }

    fn parse(body: &str) -> Option<Stored> {
        let lines = || body.split('\n');
        let item = |name: &str| lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
        let is_set = |name| item(name) == Some("yes");
        let (list, mut standbys) = (GroupList::parse(item("list")?)?, Standbys::default());
        for address in lines().filter_map(|line| line.strip_prefix("standby ")) {
            standbys.add(Endpoint::parse(address)?, &list);
        }
        Some(Stored {
            list,
            standbys,
            is_restored: is_set("restored"),
            requires_challenge: is_set("challenge"),
            address: optional(item("address"), Endpoint::parse)?,
            upstream: optional(item("upstream"), Endpoint::parse)?,
            lineage: optional(item("lineage"), |text| text.parse().ok())?,
            is_commanded: is_set("commanded"),
            password: optional(item("password"), |text| inline::split_owned(text.as_bytes()).ok()?.pop())?,
            is_standalone: is_set("standalone"),
            is_aof_pending: is_set("aof-pending"),
            omits_save_points: is_set("no-save-points"),
            has_shared_state: is_set("shared"),
            is_dissolved: is_set("dissolved"),
            sentinel: lines().filter(|line| line.starts_with("sentinel ")).map(str::to_owned).collect(),
        })
    }
}
