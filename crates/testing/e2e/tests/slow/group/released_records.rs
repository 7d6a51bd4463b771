//! The tasks of `rubellite group` resume from their records as 0.9.0 wrote them.

use std::fs;

use super::operator::{Operator, STANDBY};

#[test]
fn a_task_that_0_9_0_has_left_unfinished_resumes() {
    let group = Operator::start();
    let [a, b, c, standby] = [0, 1, 2, STANDBY].map(|at| group.address(at));
    let write = |name: &str, text: String| {
        fs::create_dir_all(group.file("rubellite-group")).unwrap();
        fs::write(group.file(&format!("rubellite-group/{name}")), text).unwrap();
    };

    // Only the standby is still the process that ran when the restart began. The files may have changed since.
    let (gone, left) = ("cd7d78c80eeba4166ecaa2f088befbd25c293e87", group.servers[STANDBY].info("run_id"));
    let processes = format!("{gone} {gone} {gone} {left}");
    let servers = format!("{a} {b} {c} {standby}");
    write("restart", format!("current:{c}\nnamed:{a}\nprocesses:{processes}\nservers:{servers}\nstage:restarting\n"));
    let plan = group.run("restart", 0, "").success();
    assert!([&a, &b, &c, &standby].iter().all(|it| plan.contains(&format!(". restart {it}"))), "{plan}");

    let name = "restore-20200103T102433.000Z";
    let [dir0, dir1, dir2] = [0, 1, 2].map(|at| {
        let server = &group.servers[at];
        fs::create_dir(server.file(name)).unwrap();
        fs::write(server.file(name).join("valid"), "").unwrap();
        server.folder().display().to_string()
    });
    // The exchange has begun on one member.
    fs::create_dir(group.servers[0].file(name).join("former")).unwrap();
    for (stage, first_step) in [("prepared", "stop all members"), ("exchanged", "start all members")] {
        let record = format!(
            "appenddirname0:appendonlydir\nappenddirname1:appendonlydir\nappenddirname2:appendonlydir\n\
             appendfilename0:appendonly.aof\nappendfilename1:appendonly.aof\nappendfilename2:appendonly.aof\n\
             archive:file:///archive\ndbfilename0:dump.rdb\ndbfilename1:dump.rdb\ndbfilename2:dump.rdb\n\
             dir0:{dir0}\ndir1:{dir1}\ndir2:{dir2}\nfounders:1\nhistory:84cd1a93a72111faf8daeee5dea42e32d3d7aef5\n\
             list:shop {a} {b} {c}\nnamed:{a}\nservers:{a} {b} {c}\nstage:{stage}\nstandbys:{standby}\ntime:2020-01-03T10:24:33.000Z\n"
        );
        write(name, record);
        let plan = group.run("restore", 0, "--to-time 2020-01-03T10:24:33Z --shell sh").success();
        assert!(plan.contains(&format!("1. {first_step}")) && plan.contains(&format!("data of {standby}")), "{plan}");
    }

    group.servers[STANDBY].connect().expect("REPLICAOF NO ONE", "OK");
    assert!(group.run("switch", STANDBY, "").stderr.contains("this task has not promoted it"));
    write(&format!("switch-{standby}"), format!("members:\nnamed:{standby}\nstage:promoting\n"));
    assert!(group.run("switch", STANDBY, "").success().contains(&format!("1. promote {standby}")));
}
