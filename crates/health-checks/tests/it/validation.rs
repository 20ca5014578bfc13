//! Constructors and setters never fail; `register` reports the first problem.

use health_checks::http::HttpCheck;
use health_checks::net::TcpCheck;
use health_checks::system::{CpuLoadCheck, DescriptorCheck, DiskCheck};
use health_core::{CheckExt, Registration};

use crate::support::problem;

#[test]
fn register_names_the_check_and_its_first_problem() {
    let disk = || DiskCheck::new("/");
    let checks: [(Registration, &str); 8] = [
        (
            disk().limits(0.9, 0.5).inode_limits(2.0, 3.0).into(),
            "0.9, 0.5",
        ),
        (
            disk().limits(0.5, 0.9).inode_limits(2.0, 3.0).into(),
            "inode_limits",
        ),
        (CpuLoadCheck::new().limits(4.0, 2.0).into(), "4, 2"),
        (DescriptorCheck::new().limits(0.5, 80.0).into(), "0.5, 80"),
        (TcpCheck::new("db").into(), "`db`"),
        (Registration::new("db", TcpCheck::new("db")), "`db`"),
        (HttpCheck::new("ftp://db").method("CONNECT").into(), "URL"),
        (
            HttpCheck::new("http://db")
                .method("CONNECT")
                .method("GET")
                .into(),
            "method",
        ),
    ];
    for (check, fact) in checks {
        let problem = problem(check.named("renamed").critical()).unwrap();
        assert!(
            problem.contains("renamed") && problem.contains(fact),
            "{problem}"
        );
    }
}
