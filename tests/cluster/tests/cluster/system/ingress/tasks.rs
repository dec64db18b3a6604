//! The manual's tasks for the ingress work as pasted.

use super::networking::HOST;
use super::*;

#[test]
fn a_password_and_https() {
    enable();
    let ns = Namespace::new("task");
    ns.deploy(&App::new("web"));
    ns.do_task("tasks/restrict-access");
    ns.do_task("kubernetes/ingress");
    ns.until_status(&format!("-H 'Host: staff.example.com' {HOST}/"), 401);
    assert!(ns.pods("web").is_empty());
    ns.until_status(&format!("-u ann:change-me -H 'Host: staff.example.com' {HOST}/"), 200);
    ns.until_status(&format!("-H 'Host: shop.example' {HOST}/"), 308);
    let secure = format!("--connect-to shop.example:443:{HOST}:443 https://shop.example/");
    ns.until_prints(&secure, "subject: CN=shop.example");
    ns.until_status(&secure, 200);
}
