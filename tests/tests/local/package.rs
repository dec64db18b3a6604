//! `deploy/package`, `deploy/images` and `deploy/smoke-test`, given the programs of this build.

use serde_json::Value;
use std::path::Path;
use std::process::Command;
use tests::support::binaries;

/// Runs a shell command in `directory`, requires success and returns its output.
fn sh(directory: &Path, command: &str) -> String {
    let mut bash = Command::new("bash");
    bash.args(["-eo", "pipefail", "-c", command]).current_dir(directory);
    bash.env("DEPLOY", concat!(env!("CARGO_MANIFEST_DIR"), "/../deploy"));
    let output = bash.env("ZEROSCALE_BIN_DIR", ".").env("ZEROSCALE_GZIP_LEVEL", "1").output().unwrap();
    assert!(output.status.success(), "{command}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

fn link_programs(directory: &Path) {
    for binary in [binaries::zeroscale(), binaries::queue_proxy(), binaries::activator(), binaries::autoscaler()] {
        let binary = binary.unwrap().canonicalize().unwrap();
        std::os::unix::fs::symlink(&binary, directory.join(binary.file_name().unwrap())).unwrap();
    }
}

/// Checks the SBOM and the licences of a program under `prefix`, and returns the names of its components.
fn components(prefix: &Path, program: &str, file: &str) -> Vec<String> {
    let read = |name: &str| std::fs::read_to_string(prefix.join("share/doc/zeroscale").join(name)).unwrap();
    assert!(read("LICENSE").contains("Apache License"));
    let sbom: Value = serde_json::from_str(&read(&format!("{program}.cdx.json"))).unwrap();
    let checksum = sbom["metadata"]["component"]["hashes"][0]["content"].as_str().unwrap();
    sh(prefix, &format!("echo '{checksum}  {file}' | sha256sum --check"));

    let licences = read("THIRD-PARTY-LICENSES");
    let mut names = Vec::new();
    for component in sbom["components"].as_array().unwrap() {
        let text = |key: &str| component[key].as_str().unwrap_or_default();
        let name = text("name");
        if text("purl").starts_with("pkg:deb/") {
            assert!(prefix.join(format!("share/doc/{name}/copyright")).is_file(), "{name}");
        } else if !text("purl").is_empty() {
            assert!(licences.contains(&format!("\n{name} {} (", text("version"))), "no licence for {name}");
        }
        names.push(name.to_owned());
    }
    names
}

#[test]
#[ignore = "needs dpkg and skopeo, and packs the programs"]
fn the_archive_and_the_deb_hold_working_programs_completions_and_man_pages() {
    if Command::new("dpkg-deb").arg("--version").output().is_err() {
        tests::skip("dpkg-deb is not installed");
        return;
    }
    let directory = tempfile::tempdir().unwrap();
    let run = |command: &str| sh(directory.path(), command);
    assert!(run(r#"! "$DEPLOY/package" out 2>&1"#).contains("./zeroscale is missing"));

    link_programs(directory.path());
    let printed = run(r#""$DEPLOY/package" "out dir""#);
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
            let parts = components(&directory.path().join(prefix), program, &format!("bin/{program}"));
            let has = |name: &str| parts.iter().any(|part| part == name);
            assert!(has("tokio") && has("libc.so.6"), "{program}: {parts:?}");
            assert_eq!(has("preact"), program == "zeroscale", "{program}");
            let help = run(&format!("bin/{program} --help"));
            assert!(help.lines().all(|line| line.len() <= 80), "{help}");
        }
        let completed = run(". share/bash-completion/completions/zeroscale
            COMP_WORDS=(zeroscale run --max-s) COMP_CWORD=2; _zeroscale zeroscale --max-s run; echo $COMPREPLY");
        assert_eq!(completed, "--max-scale\n");
        run("grep -q max-scale share/zsh/*/_zeroscale; grep -q max-scale share/fish/*/zeroscale.fish");
    }
    let tried = run(r#""$DEPLOY/smoke-test" 'out dir'/*.tar.gz 'out dir'/*.deb"#);
    assert_eq!(tried.matches(" requests, 0 lost, ").count(), 2, "{tried}");
}

#[test]
#[ignore = "needs dpkg and skopeo, and packs the programs"]
fn the_smoke_test_fails_for_a_missing_program_another_version_and_a_failed_demo() {
    let directory = tempfile::tempdir().unwrap();
    let run = |command: &str| sh(directory.path(), command);
    let stand_in = format!(
        "#!/bin/sh\n[ $1 = --version ] || {{ echo 3 lost; exit 1; }}\necho ${{0##*/}} {}\n",
        env!("CARGO_PKG_VERSION")
    );
    std::fs::write(directory.path().join("stand-in"), stand_in).unwrap();
    for (fault, reason) in [
        ("rm top/bin/activator", "activator does not start"),
        ("sed -i '$s/$/-rc1/' top/bin/autoscaler", "-rc1', not version"),
        (":", "the demo failed:\n3 lost"),
    ] {
        run("for program in zeroscale queue-proxy activator autoscaler; do install -D stand-in top/bin/$program; done");
        let output = run(&format!(r#"{fault}; tar -czf it.tar.gz top; ! "$DEPLOY/smoke-test" it.tar.gz 2>&1"#));
        assert!(output.contains(reason), "{output}");
    }
}

#[test]
#[ignore = "needs dpkg and skopeo, and packs the programs"]
fn an_image_has_root_certificates_or_is_not_built() {
    let directory = tempfile::tempdir().unwrap();
    let run = |command: &str| sh(directory.path(), command);
    let certificate = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
    let key = "-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----\n";
    std::fs::write(directory.path().join("both.pem"), format!("# A root\n{certificate}{key}")).unwrap();
    std::fs::write(directory.path().join("key.pem"), key).unwrap();
    let build = |file: &str| format!(r#"ZEROSCALE_ROOT_CERTIFICATES={file} "$DEPLOY/rootfs" root /bin/true"#);
    let bundle = "cat root/etc/ssl/certs/ca-certificates.crt";
    assert!(run(&format!("{}; {bundle}", build(""))).matches("BEGIN CERTIFICATE").count() > 50);
    assert_eq!(run(&format!("{}; {bundle}", build("both.pem"))), certificate);
    for file in ["key.pem", "missing.pem"] {
        assert!(run(&format!("! {} 2>&1", build(file))).contains("has no root certificates"), "{file}");
    }
}

#[test]
#[ignore = "needs dpkg and skopeo, and packs the programs"]
fn an_image_finds_a_library_from_outside_the_loaders_own_folders() {
    let directory = tempfile::tempdir().unwrap();
    let script = r#"echo 'int zero(void) { return 0; }' | cc -shared -x c -o libzero.so - &&
        echo 'int zero(void); int main(void) { return zero(); }' | cc -x c -o app - -L. -lzero &&
        LD_LIBRARY_PATH=$PWD "$DEPLOY/rootfs" root ./app && unshare --map-root-user --root root /bin/app && echo ran"#;
    assert_eq!(sh(directory.path(), script).trim(), "ran");
}

#[test]
#[ignore = "needs dpkg and skopeo, and packs the programs"]
fn each_image_passes_the_smoke_test() {
    let directory = tempfile::tempdir().unwrap();
    let run = |command: &str| sh(directory.path(), command);
    let may_enter = "{ [ $(id -u) = 0 ] || unshare --map-root-user true; } && type -P dpkg-query || true";
    if run(may_enter).is_empty() {
        return tests::skip("it takes dpkg, and root or a user namespace to enter an image's file system");
    }
    link_programs(directory.path());
    run(r#""$DEPLOY/images" images; "$DEPLOY/images" images zeroscale"#);
    assert_eq!(run(r#""$DEPLOY/smoke-test" images/*.tar"#).lines().count(), 4);
}

#[test]
#[ignore = "needs dpkg and skopeo, and packs the programs"]
fn skopeo_copies_each_image_with_its_labels_licences_and_sbom() {
    if ["skopeo", "dpkg-query"].iter().any(|tool| Command::new(tool).arg("--version").output().is_err()) {
        return tests::skip("skopeo or dpkg is not installed");
    }
    let directory = tempfile::tempdir().unwrap();
    let run = |command: &str| sh(directory.path(), command);
    link_programs(directory.path());
    run(r#"export ZEROSCALE_IMAGE_REVISION=abc123
        "$DEPLOY/images" images; umask 077; "$DEPLOY/images" again; diff -r images again"#);
    let version = env!("CARGO_PKG_VERSION");
    let containerfile = run(r#"cat "$DEPLOY/Containerfile""#);

    for program in ["queue-proxy", "activator", "autoscaler"] {
        for (format, suffix) in [("oci", ""), ("oci", "-strict"), ("docker", ""), ("docker", "-strict")] {
            let repository = if format == "oci" { String::new() } else { format!("localhost/zeroscale/{program}:") };
            let image = format!("{format}-archive:images/{program}.tar:{repository}{version}{suffix}");
            run(&format!("skopeo --insecure-policy copy {image} dir:copy"));
            let copy: Value = serde_json::from_str(&run("skopeo inspect --config dir:copy")).unwrap();
            let config = &copy["config"];
            assert_eq!(config["Entrypoint"][0], format!("/bin/{program}"));
            assert_eq!(config["Env"].to_string().contains("ZEROSCALE_COMPAT=strict"), !suffix.is_empty(), "{image}");
            assert_eq!(config["Labels"]["org.opencontainers.image.version"], version);
            for (key, value) in config["Labels"].as_object().unwrap() {
                let value = match value.as_str().unwrap() {
                    "" => "$SOURCE",
                    "abc123" => "$REVISION",
                    value => value,
                };
                assert!(containerfile.contains(&format!("{key}=\"{value}\"")), "the Containerfile lacks {key}={value}");
            }
        }

        let layer = run("skopeo inspect --format '{{index .Layers 0}}' dir:copy").replace("sha256:", "copy/");
        run(&format!("rm -rf root; mkdir root; tar -C root -xf {layer}"));
        assert_eq!(run(&format!("root/bin/{program} --version")), format!("{program} {version}\n"));
        let parts = components(&directory.path().join("root/usr"), program, &format!("../bin/{program}"));
        let has = |name: &str| parts.iter().any(|part| part == name);
        assert!(has("tokio") && has("rust-std") && has("libc6"), "{program}: {parts:?}");
        assert_eq!(has("kube"), program != "queue-proxy", "{program}");
        // A macro, a build script's dependency, a test's and another program's.
        assert!(!["serde_derive", "cc", "criterion", "ratatui"].into_iter().any(has), "{program}: {parts:?}");
    }
}
