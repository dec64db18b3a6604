//! A revision's name keeps its meaning, whatever happens to the state.

use super::*;
use crate::support::{python, until_logged};
use rustix::process::Signal;

fn version(number: u32, pinned: Option<&str>) -> String {
    let mut web = service("web", &python(&format!("serve(listen(), lambda _: (200, {number}))")));
    if let Some(name) = pinned {
        web["spec"]["traffic"] =
            json!([{"revisionName": name, "percent": 100}, {"latestRevision": true, "tag": "next"}]);
    }
    yaml(&[&web])
}

fn flags(file: &File) -> String {
    format!("--state-dir {}", file.folder.path().join("state").display())
}

/// The instance's own directory.
fn folder(file: &File) -> PathBuf {
    file.folder.path().join("state").read_dir().unwrap().next().unwrap().unwrap().path()
}

async fn crash(instance: Instance) {
    instance.signal(Signal::KILL).unwrap();
    instance.until_nothing_is_left().await.unwrap();
}

#[tokio::test]
async fn a_lost_name_is_refused_and_not_given_again() {
    for content in [Some(""), Some("{\"services\":{\"we"), Some("\0\0\0"), None] {
        let file = File::with(version(1, None));
        crash(file.up(&flags(&file)).await).await;
        match content {
            Some(content) => std::fs::write(folder(&file).join("revisions.json"), content).unwrap(),
            None => std::fs::remove_dir_all(folder(&file)).unwrap(),
        }
        file.save(version(2, Some("web-00001")));
        let refusal = format!("{:#}", Instance::up(&flags(&file), &file.path).await.err().unwrap());
        assert!(
            refusal.contains("spec.traffic[0].revisionName: ") && refusal.contains("no revision web-00001"),
            "{refusal}"
        );

        file.save(version(2, None));
        let status = output(&file.up(&flags(&file)).await, "status --details").await;
        assert_eq!(status.contains("web-00001"), content.is_none(), "{status}");
    }
}

#[tokio::test]
async fn a_failed_save_is_shown_and_repeated() {
    let file = File::with(version(1, None));
    let instance = file.up(&flags(&file)).await;
    // No file can replace a directory.
    let obstacle = folder(&file).join("revisions.json");
    tests::support::until("the first save", || obstacle.exists()).await;
    std::fs::remove_file(&obstacle).unwrap();
    std::fs::create_dir(&obstacle).unwrap();
    file.save(version(2, None));
    until_status_has(&instance, "error: cannot save").await;
    std::fs::remove_dir(obstacle).unwrap();
    until_logged(&instance, "the revisions are saved").await;
    crash(instance).await;

    file.save(version(3, Some("web-00002")));
    let instance = file.up(&flags(&file)).await;
    assert_eq!([text(instance.address, "web").await, text(instance.address, "next-web").await], ["2", "3"]);
}

#[tokio::test]
async fn a_service_that_comes_back_continues_its_numbering() {
    let (file, other) = (File::with(""), yaml(&[&service("other", &["true".into()])]));
    for content in [version(1, None), other] {
        file.save(content);
        crash(file.up(&flags(&file)).await).await;
    }
    file.save(version(2, None));
    assert!(output(&file.up(&flags(&file)).await, "status --details").await.contains("web-00002"));
}

#[tokio::test]
async fn a_template_that_a_release_saved_keeps_its_name() {
    let fields = json!({"ports": [{"containerPort": 8000}], "startupProbe": {"httpGet": {}}});
    let file = File::with(yaml(&[&with_container(service("web", &["true".into()]), fields)]));
    crash(file.up(&flags(&file)).await).await;
    let probe = json!({"path": null, "headers": [], "period": 0, "timeout": 0, "failures": 0});
    let template = json!({"command": ["true"], "directory": file.folder.path(), "probe": probe});
    let saved = json!({"services": {"web": {"generation": 7, "revisions": [["web-00007", template]]}}});
    std::fs::write(folder(&file).join("revisions.json"), saved.to_string()).unwrap();
    assert!(output(&file.up(&flags(&file)).await, "status --details").await.contains("web-00007"));
}
