//! `deploy/package`, given the programs of this build.

use std::path::Path;
use std::process::Command;
use tests::support::binaries;

/// Runs a shell command in `directory`, requires success and returns its output.
fn sh(directory: &Path, command: &str) -> String {
    let mut bash = Command::new("bash");
    bash.args(["-eo", "pipefail", "-c", command]).current_dir(directory);
    bash.env("PACKAGE", concat!(env!("CARGO_MANIFEST_DIR"), "/../deploy/package"));
    let output = bash.env("ZEROSCALE_BIN_DIR", ".").env("ZEROSCALE_GZIP_LEVEL", "1").output().unwrap();
    assert!(output.status.success(), "{command}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn the_archive_and_the_deb_hold_working_programs_completions_and_man_pages() {
    if Command::new("dpkg-deb").arg("--version").output().is_err() {
        tests::skip("dpkg-deb is not installed");
        return;
    }
    let directory = tempfile::tempdir().unwrap();
    let run = |command: &str| sh(directory.path(), command);
    assert!(run(r#"! "$PACKAGE" out 2>&1"#).contains("./zeroscale is missing"));

    for binary in [binaries::zeroscale(), binaries::queue_proxy(), binaries::activator(), binaries::autoscaler()] {
        let binary = binary.unwrap().canonicalize().unwrap();
        std::os::unix::fs::symlink(&binary, directory.path().join(binary.file_name().unwrap())).unwrap();
    }
    let printed = run(r#""$PACKAGE" "out dir""#);
    run("mkdir archive; tar -xf 'out dir'/*.tar.gz -C archive --strip-components=1; dpkg-deb -x 'out dir'/*.deb .");

    let glibc = printed.split_once("needs glibc ").unwrap().1.split(' ').next().unwrap();
    assert_eq!(run("objdump -p usr/bin/* | grep -oP 'GLIBC_\\K[0-9.]+' | sort -V | tail -n 1").trim(), glibc);
    assert!(run("dpkg-deb -f 'out dir'/*.deb Depends").contains(&format!("libc6 (>= {glibc})")));
    assert!(run("cat archive/share/doc/zeroscale/INSTALL").contains(&format!("glibc {glibc} or newer")));

    for prefix in ["archive", "usr"] {
        let run = |command: &str| sh(&directory.path().join(prefix), command);
        for (program, page, term) in [
            ("zeroscale", "zeroscale-run", r"\-\-max\-scale"),
            ("queue-proxy", "queue-proxy", "USER_PORT"),
            ("activator", "activator", "ZEROSCALE_PLATFORM"),
            ("autoscaler", "autoscaler", r"\-\-snapshots"),
        ] {
            assert_eq!(run(&format!("bin/{program} --version")), format!("{program} {}\n", env!("CARGO_PKG_VERSION")));
            assert!(run(&format!("zcat share/man/man1/{page}.1.gz")).contains(term), "{page}");
            let help = run(&format!("bin/{program} --help"));
            assert!(help.lines().all(|line| line.len() <= 80), "{help}");
        }
        let completed = run(". share/bash-completion/completions/zeroscale
            COMP_WORDS=(zeroscale run --max-s) COMP_CWORD=2; _zeroscale zeroscale --max-s run; echo $COMPREPLY");
        assert_eq!(completed, "--max-scale\n");
        run("grep -q max-scale share/zsh/*/_zeroscale; grep -q max-scale share/fish/*/zeroscale.fish");
    }
}
