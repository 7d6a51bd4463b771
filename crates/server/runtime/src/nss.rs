//! Keeps glibc from loading the host's libraries.
//!
//! For each source in `nsswitch.conf` but `files` and `dns`, glibc loads a module. In a static binary that also loads the
//! host's `libc.so.6`, and a version other than the linked one ends the process with SIGFPE. glibc loads nothing else
//! for us: we use neither `iconv`, locales nor `AI_IDN`, and a static binary has its own unwinder.

/// Limits all lookups of hosts, users and groups to the sources that are built into glibc 2.34 and later. The caller has
/// made no lookup, and has started no thread. Other C libraries have no modules.
pub fn use_builtin_sources() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    {
        unsafe extern "C" {
            fn __nss_configure_lookup(database: *const libc::c_char, sources: *const libc::c_char) -> libc::c_int;
        }
        let hosts = host_sources(&std::fs::read_to_string("/etc/nsswitch.conf").unwrap_or_default());
        let others = [c"passwd", c"group", c"initgroups", c"services"].map(|database| (database, c"files"));
        for (database, sources) in others.into_iter().chain([(c"hosts", hosts)]) {
            // SAFETY: both are C strings, and no other thread uses NSS. It fails only for a database that it lacks.
            unsafe { __nss_configure_lookup(database.as_ptr(), sources.as_ptr()) };
        }
    }
}

/// Both sources, in the host's order.
#[cfg(all(target_os = "linux", target_env = "gnu"))]
fn host_sources(nsswitch: &str) -> &'static std::ffi::CStr {
    let line = nsswitch.lines().find_map(|line| line.split('#').next()?.trim().strip_prefix("hosts:"));
    let builtin = line.unwrap_or_default().split_whitespace().filter(|source| ["files", "dns"].contains(source));
    if builtin.eq(["dns", "files"]) { c"dns files" } else { c"files dns" }
}

#[cfg(all(test, target_os = "linux", target_env = "gnu"))]
mod tests {
    #[test]
    fn the_order_of_the_host_is_kept_and_its_modules_are_not() {
        for (nsswitch, expected) in [
            ("", c"files dns"),
            ("hosts: files mdns4_minimal [NOTFOUND=return] dns myhostname", c"files dns"),
            ("hosts: resolve [!UNAVAIL=return] files # dns", c"files dns"),
            ("# hosts: files dns\npasswd: files\nhosts:\tdns myhostname files", c"dns files"),
        ] {
            assert_eq!(super::host_sources(nsswitch), expected, "{nsswitch}");
        }
    }
}
