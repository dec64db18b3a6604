//! `docs/tasks/model.md`, with real model servers and the `openai` client.

use super::*;
use crate::support::installed;
use std::path::Path;
use std::process::Command;

const REPLY: &str = "Hello from zero";

/// The page's first code block in this language that contains `part`.
fn block(language: &str, part: &str) -> String {
    let page = std::fs::read_to_string(repository().join("docs/tasks/model.md")).unwrap();
    let fence = format!("```{language}\n");
    let mut blocks = page.split(&fence).skip(1).map(|rest| rest.split_once("```").unwrap().0);
    blocks.find(|block| block.contains(part)).expect(part).to_owned()
}

/// The Python beside `llama-server` has the client and `gguf`, so it comes first.
fn at_home<'a>(command: &'a mut Command, home: &Path) -> &'a mut Command {
    let path = std::env::var_os("PATH").unwrap();
    let (ours, others): (Vec<_>, Vec<_>) =
        std::env::split_paths(&path).partition(|it| it.join("llama-server").exists());
    command.env_clear().env("PATH", std::env::join_paths(ours.into_iter().chain(others)).unwrap());
    command.current_dir(home).env("HOME", home)
}

/// The output of a script that must succeed.
fn run(file: &File, script: &str) -> String {
    let mut shell = Command::new("timeout");
    shell.args([&TIMEOUT.as_secs().to_string(), "bash", "-ec", script]);
    let output = at_home(&mut shell, file.folder.path()).output().unwrap();
    assert!(output.status.success(), "{script}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// Puts a model and the page's client beside the apps file, which must pass `check` without a warning.
async fn up_as_written(apps: &str, flags: &[&str]) -> (File, Instance) {
    let file = File::with(apps);
    let home = file.folder.path();
    std::fs::write(home.join("tiny_model.py"), include_str!("tiny_model.py")).unwrap();
    std::fs::write(home.join("chat.py"), block("python", "stream=True")).unwrap();
    run(&file, "python3 tiny_model.py; cp model.gguf coder.gguf");
    let checked = at_home(zeroscale(["check", "services.yaml"]).unwrap().args(flags), home).output().unwrap();
    assert!(checked.status.success() && checked.stderr.is_empty(), "{checked:?}");
    let instance = Instance::launch(at_home(zeroscale(["up", "services.yaml"]).unwrap().args(flags), home)).await;
    (file, instance.unwrap())
}

/// The client repeats a failed request by itself, which would hide a failure of the first.
async fn assert_no_request_failed(instance: &Instance) {
    let status: Value = serde_json::from_str(&output(instance, "status --json").await).unwrap();
    for revision in status[0]["revisions"].as_array().unwrap() {
        assert!(revision["recent"]["server_errors"] == 0 && revision["restarts"] == 0, "{revision}");
    }
}

#[test]
fn the_shipped_example_is_the_pages_and_its_scaled_service_is_valid() {
    let shipped = std::fs::read_to_string(repository().join("deploy/examples/local/model.yaml")).unwrap();
    assert!(shipped.ends_with(&block("yaml", "llama-server")));
    let file = File::with(block("yaml", "kind: ScaledService"));
    let checked = zeroscale(["check"]).unwrap().arg(&file.path).output().unwrap();
    assert!(checked.status.success() && checked.stderr.is_empty(), "{checked:?}");
}

#[tokio::test]
#[ignore = "needs llama.cpp"]
async fn llama_cpp_lists_its_model_asleep_and_streams_at_the_first_request() {
    let Some(_network) = exposure::network::enter() else { return };
    if !installed(&["llama-server", "--version"]) {
        return;
    }
    let (file, instance) = up_as_written(&block("yaml", "llama-server"), &[]).await;
    let list =
        "import openai; print([*openai.OpenAI(base_url='http://127.0.0.1:8081/v1', api_key='-').models.list()][0].id)";
    assert_eq!(run(&file, &format!("python3 -c \"{list}\"")), "model\n");
    assert!(instance.status().await.unwrap().is_at_zero());
    for _ in 0..2 {
        assert_eq!(run(&file, &block("bash", "8081/v1")).trim(), REPLY);
        output(&instance, "sleep model").await;
    }
    assert_no_request_failed(&instance).await;
}

#[tokio::test]
#[ignore = "needs llama.cpp"]
async fn two_models_take_turns_in_one_place() {
    let Some(_network) = exposure::network::enter() else { return };
    if !installed(&["llama-server", "--version"]) {
        return;
    }
    let (file, instance) = up_as_written(&block("yaml", "coder.gguf"), &["--max-pods=1"]).await;
    for port in ["8081", "8082", "8081"] {
        assert_eq!(run(&file, &block("bash", "8081/v1").replace("8081", port)).trim(), REPLY);
        assert_eq!(instance.apps().len(), 1);
    }
    assert_no_request_failed(&instance).await;
}

#[tokio::test]
#[ignore = "needs Ollama"]
async fn ollama_streams_at_the_first_request_and_accepts_its_published_name() {
    let Some(_network) = exposure::network::enter() else { return };
    if !installed(&["ollama", "--version"]) {
        return;
    }
    let apps = block("yaml", "ollama serve") + &block("yaml", "rewrite:");
    let (file, instance) = up_as_written(&apps, &["--listen", ":8080"]).await;
    let script = block("bash", "ollama create");
    assert_eq!(run(&file, &script).trim(), REPLY);
    output(&instance, "sleep ollama").await;
    assert!(instance.apps().is_empty());
    assert_eq!(run(&file, script.lines().last().unwrap()).trim(), REPLY);
    let by_name = Request::get("").path("/v1/models").send_to("ai.home.example", instance.address).await.unwrap();
    assert!(by_name.is_good(), "{}", by_name.text);
    assert_no_request_failed(&instance).await;
}
